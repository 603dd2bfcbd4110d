"""The UDP sockets of QUIC."""

import asyncio
import socket
from asyncio.proactor_events import BaseProactorEventLoop
from collections.abc import Callable
from contextlib import ExitStack, suppress

from ._native import Host
from ._udp_options import CONTROL_LEN, forbid_fragments, from_ip, local_ip, report_local_ips
from .errors import Error
from .events import SendUdp

# More than any datagram that a peer sends.
MAX_DATAGRAM = 2048
# Datagrams that are read before the host and the rest of the program get their turn.
BATCH = 64
# Bytes. The usual buffer loses datagrams while the loop is busy. The system may grant less.
SOCKET_BUFFER = 4 << 20


class Udp:
    """Carries a host's datagrams. `poll_now` can run tasks."""

    def __init__(self, host: Host, poll_now: Callable[[], None]) -> None:
        self._host, self._poll_now = host, poll_now
        self._loop = asyncio.get_running_loop()
        self._sockets: dict[int, socket.socket] = {}

    def bind(self, host: str, port: int, *, listen: bool) -> tuple[str, int]:
        """Open a socket, and return its IP address and port."""
        with ExitStack() as unless_added:
            udp = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM)
            unless_added.enter_context(udp).setblocking(False)
            if ":" in host:
                udp.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
            with suppress(OSError):
                udp.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, SOCKET_BUFFER)
            has_local_ips = host in ("0.0.0.0", "::") and report_local_ips(udp)
            may_fragment = not forbid_fragments(udp)
            udp.bind((host, port))
            ip, port = udp.getsockname()[:2]
            handle = self._host.udp_socket(ip, port, listen, may_fragment=may_fragment)
            unless_added.pop_all()
        self._sockets[handle] = udp
        self._loop.add_reader(udp, self._receive, handle, has_local_ips)
        return ip, port

    def listen(self, host: str, port: int) -> list[tuple[str, int]]:
        """Open the sockets of a listen address, and return their addresses. The host "" stands for both families."""
        bound = [self.bind(host or "0.0.0.0", port, listen=True)]
        if not host:
            # The machine may lack IPv6.
            with suppress(OSError):
                bound.append(self.bind("::", bound[0][1], listen=True))
        return bound

    def enable_dials(self) -> None:
        """Open the sockets to dial from. Without them, the host ignores the QUIC addresses that peers tell it."""
        # The default loop of Windows cannot watch a socket.
        if isinstance(self._loop, BaseProactorEventLoop):
            return
        for everywhere in "0.0.0.0", "::":
            # The machine may lack the family, and a private network has no QUIC. A dial then reports the cause.
            with suppress(OSError, ValueError, Error):
                self.bind(everywhere, 0, listen=False)

    def send(self, event: SendUdp) -> None:
        """Send a datagram, or lose it as the network might."""
        udp = self._sockets[event.socket]
        with suppress(OSError):
            if source := self._host.udp_source():
                udp.sendmsg([event.data], [from_ip(source)], 0, (event.ip, event.port))
            else:
                udp.sendto(event.data, (event.ip, event.port))

    def close(self) -> None:
        """Close all sockets."""
        while self._sockets:
            udp = self._sockets.popitem()[1]
            self._loop.remove_reader(udp)
            udp.close()

    def _receive(self, handle: int, has_local_ips: bool) -> None:
        udp = self._sockets[handle]
        # An error concerns one datagram, or means that none is left.
        with suppress(OSError):
            for _ in range(BATCH):
                if has_local_ips:
                    data, controls, _, sender = udp.recvmsg(MAX_DATAGRAM, CONTROL_LEN)
                    self._host.udp_recv(handle, sender[0], sender[1], data, local_ip(controls[0]) if controls else None)
                else:
                    data, sender = udp.recvfrom(MAX_DATAGRAM)
                    self._host.udp_recv(handle, sender[0], sender[1], data)
        self._poll_now()
