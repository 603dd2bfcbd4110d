"""The UDP sockets of QUIC."""

import asyncio
import logging
import socket
from asyncio.proactor_events import BaseProactorEventLoop
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass

from ._native import Host
from ._sockets import NO_DESCRIPTOR
from ._udp_options import CONTROL_LEN, forbid_fragments, from_ip, local_ip, report_local_ips
from .errors import Error
from .events import SendUdp

# More than any datagram that a peer sends.
MAX_DATAGRAM = 2048
# Datagrams that are read before the host and the rest of the program get their turn.
BATCH = 64
# Bytes. The usual buffer loses datagrams while the loop is busy. The system may grant less.
SOCKET_BUFFER = 4 << 20

log = logging.getLogger("septa")


@dataclass(frozen=True, slots=True)
class Bound:
    """A socket with its address, and the options that the system has granted."""

    udp: socket.socket
    ip: str
    port: int
    has_local_ips: bool
    may_fragment: bool


class Udp:
    """Carries a host's datagrams. `poll_now` can run tasks."""

    def __init__(self, host: Host, poll_now: Callable[[], None]) -> None:
        self._host, self._poll_now = host, poll_now
        self._loop = asyncio.get_running_loop()
        self._sockets: dict[int, socket.socket] = {}
        # The addresses of the sockets to dial from that are not open yet, by handle.
        self._unopened: dict[int, tuple[str, int]] = {}
        self._has_warned = False

    def listen(self, host: str, port: int) -> list[tuple[str, int]]:
        """Open the sockets of a listen address, and return their addresses. The host "" stands for both families."""
        bound = [self._listen(host or "0.0.0.0", port)]
        if not host:
            with _if_supported():
                bound.append(self._listen("::", bound[0][1]))
        return bound

    def enable_dials(self) -> None:
        """Tell the host of sockets to dial from. Without them, it ignores the QUIC addresses that peers tell it.

        Most nodes never dial QUIC, so each socket holds a descriptor only from its first datagram on.
        """
        # The default loop of Windows cannot watch a socket.
        if isinstance(self._loop, BaseProactorEventLoop):
            return
        for everywhere in "0.0.0.0", "::":
            # A private network has no QUIC. A dial then reports the cause, as it does for a missing family.
            with _if_supported(), suppress(ValueError, Error):
                trial = _bind(everywhere, 0)
                trial.udp.close()
                handle = self._host.udp_socket(trial.ip, trial.port, False, may_fragment=trial.may_fragment)
                self._unopened[handle] = everywhere, trial.port

    def send(self, event: SendUdp) -> None:
        """Send a datagram, or lose it as the network might."""
        if event.socket in self._unopened and not self._open_for_dials(event.socket):
            return
        udp = self._sockets[event.socket]
        with suppress(OSError):
            if source := self._host.udp_source():
                udp.sendmsg([event.data], [from_ip(source)], 0, (event.ip, event.port))
            else:
                udp.sendto(event.data, (event.ip, event.port))

    def close(self) -> None:
        """Close all sockets."""
        self._unopened.clear()
        while self._sockets:
            udp = self._sockets.popitem()[1]
            self._loop.remove_reader(udp)
            udp.close()

    def _listen(self, host: str, port: int) -> tuple[str, int]:
        bound = _bind(host, port)
        try:
            handle = self._host.udp_socket(bound.ip, bound.port, True, may_fragment=bound.may_fragment)
        except BaseException:
            bound.udp.close()
            raise
        self._watch(handle, bound)
        return bound.ip, bound.port

    def _open_for_dials(self, handle: int) -> bool:
        """Return whether the socket could be opened. If not, the next datagram tries again."""
        host, port = self._unopened[handle]
        try:
            bound = _bind_preferably(host, port)
        except OSError as error:
            if not self._has_warned:
                self._has_warned = True
                log.warning("cannot open a UDP socket, so dials over QUIC time out for now: %s", error)
            return False

        del self._unopened[handle]
        self._watch(handle, bound)
        return True

    def _watch(self, handle: int, bound: Bound) -> None:
        self._sockets[handle] = bound.udp
        self._loop.add_reader(bound.udp, self._receive, handle, bound.has_local_ips)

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


def _bind(host: str, port: int) -> Bound:
    with ExitStack() as unless_bound:
        udp = socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM)
        unless_bound.enter_context(udp).setblocking(False)
        if ":" in host:
            udp.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        with suppress(OSError):
            udp.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, SOCKET_BUFFER)
        has_local_ips = host in ("0.0.0.0", "::") and report_local_ips(udp)
        may_fragment = not forbid_fragments(udp)
        udp.bind((host, port))
        ip, port = udp.getsockname()[:2]
        unless_bound.pop_all()
    return Bound(udp, ip, port, has_local_ips, may_fragment)


def _bind_preferably(host: str, port: int) -> Bound:
    """Bind `port`, or any other if it was taken meanwhile. No peer is told the port of a socket that only dials."""
    try:
        return _bind(host, port)
    except OSError:
        return _bind(host, 0)


@contextmanager
def _if_supported() -> Iterator[None]:
    """Ignore the error of a machine that lacks an address family, but not a lack of descriptors."""
    try:
        yield
    except OSError as error:
        if error.errno in NO_DESCRIPTOR:
            raise
