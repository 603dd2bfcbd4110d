"""The UDP sockets of mDNS, one for each network."""

import asyncio
import socket
import struct
import sys
from collections.abc import Callable
from contextlib import ExitStack

from ._handlers import log
from ._native import Host, interfaces

PORT, GROUP_V4, GROUP_V6, HOPS = 5353, "224.0.0.251", "ff02::fb", 255
# Seconds between two looks at the interfaces.
SCAN_INTERVAL = 2
# More than any packet that the host accepts.
RECEIVE_BUFFER = 16384
# Linux's number of the option, which Python does not name.
IP_MULTICAST_ALL = 49


class Multicast:
    """Tells a host the interfaces of this machine, and carries its packets."""

    def __init__(self, host: Host, poll_soon: Callable[[], None]) -> None:
        self._host, self._poll_soon = host, poll_soon
        self._loop = asyncio.get_running_loop()
        self._sockets: dict[str, socket.socket] = {}
        self._scan()

    def send(self, interface: str, data: bytes) -> None:
        """Send a packet, or lose it as the network might. The host reports if multicast works nowhere."""
        ip, index = _parse(interface)
        try:
            if interface not in self._sockets:
                self._sockets[interface] = _join(ip, index)
                self._loop.add_reader(self._sockets[interface], self._receive, interface)
            self._sockets[interface].sendto(data, (GROUP_V6, PORT, 0, index) if ":" in ip else (GROUP_V4, PORT))
        except OSError as error:
            self._fail(interface, error)

    def close(self) -> None:
        """Close all sockets."""
        self._timer.cancel()
        for interface in list(self._sockets):
            self._drop(interface)

    def _scan(self) -> None:
        self._timer = self._loop.call_later(SCAN_INTERVAL, self._scan)
        try:
            current = interfaces()
        except OSError as error:
            log.info("the interfaces cannot be listed: %s", error)
            return
        self._host.mdns(current)
        for interface in self._sockets.keys() - current:
            self._drop(interface)

    def _receive(self, interface: str) -> None:
        try:
            data, sender = self._sockets[interface].recvfrom(RECEIVE_BUFFER)
        except OSError as error:
            self._fail(interface, error)
        else:
            self._host.multicast_recv(interface, sender[0], data)
            self._poll_soon()

    def _fail(self, interface: str, error: OSError) -> None:
        if not isinstance(error, BlockingIOError):
            log.info("mDNS has failed on %s: %s", interface, error)
            self._drop(interface)

    def _drop(self, interface: str) -> None:
        if udp := self._sockets.pop(interface, None):
            self._loop.remove_reader(udp)
            udp.close()


def _parse(interface: str) -> tuple[str, int]:
    ip, _, rest = interface.partition("%")
    return ip, int(rest.partition("/")[0])


def _join(ip: str, index: int) -> socket.socket:
    """Return a socket that has joined the group on one interface. Binding the group keeps unicast out on Linux."""
    linux = sys.platform == "linux"
    with ExitStack() as unless_joined:
        udp = socket.socket(socket.AF_INET6 if ":" in ip else socket.AF_INET, socket.SOCK_DGRAM)
        unless_joined.enter_context(udp).setblocking(False)
        udp.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        # With this option, Linux would hand the packets of one interface to the sockets of others.
        if not linux and hasattr(socket, "SO_REUSEPORT"):
            udp.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        if ":" in ip:
            membership = socket.inet_pton(socket.AF_INET6, GROUP_V6) + struct.pack("I", index)
            udp.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
            udp.bind((GROUP_V6, PORT, 0, index) if linux else ("::", PORT))
            udp.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_JOIN_GROUP, membership)
            udp.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_IF, index)
            udp.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, HOPS)
        else:
            local = socket.inet_aton(ip)
            udp.bind((GROUP_V4 if linux else "", PORT))
            if linux:
                udp.setsockopt(socket.IPPROTO_IP, IP_MULTICAST_ALL, 0)
            udp.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, socket.inet_aton(GROUP_V4) + local)
            udp.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, local)
            udp.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_TTL, HOPS)
        unless_joined.pop_all()
    return udp
