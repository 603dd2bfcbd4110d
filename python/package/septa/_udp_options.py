"""The options of a UDP socket that QUIC needs. Their numbers and layouts are those of Linux."""

import socket
import struct
import sys
from functools import lru_cache

IS_LINUX = sys.platform == "linux"
# The module `socket` lacks these, at least on some systems.
IP_PKTINFO = 8
IP_MTU_DISCOVER = 10
IPV6_MTU_DISCOVER = 23
IPV6_RECVPKTINFO = 49
PMTUDISC_PROBE = 3

# Interface, source and destination.
IN_PKTINFO = struct.Struct("I4s4s")
# Address and interface.
IN6_PKTINFO = struct.Struct("16sI")
# Room for either, with its header.
CONTROL_LEN = 64

Control = tuple[int, int, bytes]


def forbid_fragments(udp: socket.socket) -> bool:
    """Make the system drop datagrams that are too long. Return whether it will."""
    return _set(udp, IP_MTU_DISCOVER if udp.family == socket.AF_INET else IPV6_MTU_DISCOVER, PMTUDISC_PROBE)


def report_local_ips(udp: socket.socket) -> bool:
    """Make `recvmsg` tell at which address a datagram has arrived. Return whether it will."""
    return _set(udp, IP_PKTINFO if udp.family == socket.AF_INET else IPV6_RECVPKTINFO, 1)


@lru_cache
def local_ip(control: Control) -> str:
    """Return the address in a control message of `recvmsg`."""
    level, _, data = control
    if level == socket.IPPROTO_IP:
        return socket.inet_ntop(socket.AF_INET, IN_PKTINFO.unpack(data)[2])
    return socket.inet_ntop(socket.AF_INET6, IN6_PKTINFO.unpack(data)[0])


@lru_cache
def from_ip(ip: str) -> Control:
    """Return the control message that makes `sendmsg` send from `ip`."""
    if ":" in ip:
        return socket.IPPROTO_IPV6, socket.IPV6_PKTINFO, IN6_PKTINFO.pack(socket.inet_pton(socket.AF_INET6, ip), 0)
    return socket.IPPROTO_IP, IP_PKTINFO, IN_PKTINFO.pack(0, socket.inet_aton(ip), b"")


def _set(udp: socket.socket, option: int, value: int) -> bool:
    # A simulated socket has no `recvmsg`, and must behave alike on every system.
    if not IS_LINUX or not hasattr(udp, "recvmsg"):
        return False
    try:
        udp.setsockopt(socket.IPPROTO_IP if udp.family == socket.AF_INET else socket.IPPROTO_IPV6, option, value)
    except OSError:
        return False
    return True
