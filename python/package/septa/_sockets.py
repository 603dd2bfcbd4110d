"""The sockets and DNS lookups of a host, on asyncio's transports."""

import asyncio
import errno
import socket
from asyncio.trsock import TransportSocket
from collections.abc import Callable, Coroutine
from contextlib import suppress
from typing import cast

from . import events
from ._congestion import Congestion
from ._native import Host
from ._unsent import HAS_UNSENT_LIMIT, MIN_BULK, UnsentLimit
from .errors import Error

RECEIVE_BUFFER = 256 * 1024
# The errors by which the system refuses a local port.
PORT_REFUSED = errno.EADDRINUSE, errno.EADDRNOTAVAIL, errno.EACCES
# The errors by which the process or the system has no descriptor left.
NO_DESCRIPTOR = errno.EMFILE, errno.ENFILE


def check_server(server: asyncio.Server, address: tuple[str, int]) -> None:
    """Raise OSError if a new server may lack a socket. `create_server` skips each one that it cannot create."""
    try:
        socket.socket(socket.AF_INET6 if ":" in address[0] else socket.AF_INET, socket.SOCK_STREAM).close()
    except OSError as error:
        # Of several families, the machine may lack one.
        if error.errno in NO_DESCRIPTOR or not server.sockets:
            raise OSError(error.errno, f"cannot listen on {address!r}: {error.strerror}") from None
    if not server.sockets:
        raise OSError(f"cannot listen on {address!r}: no socket could be created")


def share_port(tcp: socket.socket | TransportSocket) -> None:
    """Let sockets dial from the port of `tcp`. On a bound socket, this admits no listener that does not ask for it."""
    tcp.setsockopt(socket.SOL_SOCKET, getattr(socket, "SO_REUSEPORT", socket.SO_REUSEADDR), 1)


class Sockets:
    """Carries out a host's requests. `poll_now` can run tasks, so only the arrival of data calls it."""

    def __init__(self, host: Host, poll_now: Callable[[], None], poll_soon: Callable[[], None]) -> None:
        self.host, self.poll_now, self.poll_soon = host, poll_now, poll_soon
        self.by_handle: dict[int, Socket] = {}
        # All sockets share it, because the host takes everything before the next one reads.
        self.buffer = memoryview(bytearray(RECEIVE_BUFFER))
        self.tasks: set[asyncio.Task[None]] = set()
        self.aborted = False
        self.congestion: Congestion | None = None
        self._loop = asyncio.get_running_loop()

    def handle(self, event: events.Connect | events.Resolve | events.Shutdown | events.Close) -> None:
        """Carry out a request."""
        match event:
            case events.Connect(handle, ip, port):
                new = self.by_handle[handle] = Socket(self, handle)
                self._start_dial(new, ip, port, self.host.local_ports(handle))
            case events.Resolve(lookup, name):
                self._start_lookup(lookup, name)
            case events.Shutdown(handle):
                self.by_handle[handle].shutdown()
            case events.Close(handle):
                self.by_handle.pop(handle).close()

    def adopt(self, tcp: socket.socket) -> None:
        """Offer a socket that was just accepted to the host."""

        async def wrap() -> None:
            await self._loop.connect_accepted_socket(lambda: Socket(self), tcp)

        def close_unless_wrapped(task: asyncio.Task[None]) -> None:
            if task.cancelled() or task.exception():
                tcp.close()

        # A task that is cancelled before its first step runs no `finally`.
        self._spawn(wrap()).add_done_callback(close_unless_wrapped)

    def abort(self) -> None:
        """Close every socket without telling the host."""
        self.aborted = True
        while self.by_handle:
            self.by_handle.popitem()[1].close()
        for task in self.tasks:
            task.cancel()
        # A closed node is a reference cycle, which can wait long for the collector. asyncio rejects an empty buffer.
        self.buffer = memoryview(bytearray(1))

    def _spawn(self, work: Coroutine[None, None, None]) -> asyncio.Task[None]:
        task = self._loop.create_task(work)
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)
        return task

    def _start_dial(self, new: Socket, ip: str, port: int, local_ports: list[int]) -> None:
        """Dial, and again if the program cancels all tasks. The shutdown that follows may need the connection."""

        def repeat_if_cancelled(task: asyncio.Task[None]) -> None:
            if task.cancelled() and new.is_dialing():
                self._start_dial(new, ip, port, local_ports)

        new.dial = self._spawn(self._dial(new, ip, port, local_ports))
        new.dial.add_done_callback(repeat_if_cancelled)

    def _start_lookup(self, lookup: int, name: str) -> None:
        """Work like `_start_dial`, for a name."""

        def repeat_if_cancelled(task: asyncio.Task[None]) -> None:
            if task.cancelled() and not self.aborted:
                self._start_lookup(lookup, name)

        self._spawn(self._resolve(lookup, name)).add_done_callback(repeat_if_cancelled)

    async def _dial(self, new: Socket, ip: str, port: int, local_ports: list[int]) -> None:
        for left, local_port in enumerate(local_ports, 1 - len(local_ports)):
            try:
                if local_port:
                    await self._loop.create_connection(lambda: new, sock=await self._connect_from(local_port, ip, port))
                else:
                    await self._loop.create_connection(lambda: new, ip, port)
            except asyncio.CancelledError:
                # uvloop closes a transport that it has just made without telling its protocol.
                if not new.is_dialing():
                    new.connection_lost(None)
                raise
            except OSError as error:
                if left and error.errno in PORT_REFUSED:
                    continue
                new.connection_lost(error)
            return

    async def _connect_from(self, local_port: int, ip: str, port: int) -> socket.socket:
        # With the protocol named, asyncio sets TCP_NODELAY.
        tcp = socket.socket(socket.AF_INET6 if ":" in ip else socket.AF_INET, socket.SOCK_STREAM, socket.IPPROTO_TCP)
        try:
            tcp.setblocking(False)
            share_port(tcp)
            tcp.bind(("", local_port))
            await self._loop.sock_connect(tcp, (ip, port))
        except BaseException:
            tcp.close()
            raise
        return tcp

    async def _resolve(self, lookup: int, name: str) -> None:
        ips = []
        # ValueError: the name cannot be encoded.
        with suppress(OSError, ValueError):
            ips = [str(entry[4][0]) for entry in await self._loop.getaddrinfo(name, 0, type=socket.SOCK_STREAM)]
        # The host may have given up waiting.
        with suppress(ValueError):
            self.host.resolved(lookup, ips)
        self.poll_soon()


class Socket(asyncio.BufferedProtocol):
    """One TCP connection. An inbound one has the handle 0 until the host admits it."""

    def __init__(self, sockets: Sockets, handle: int = 0) -> None:
        self.dial: asyncio.Task[None] | None = None
        self._sockets, self._host, self._handle = sockets, sockets.host, handle
        self._transport: asyncio.Transport | None = None
        self._full = self._closed = False
        self._unsent_limit: UnsentLimit | None = None

    def is_dialing(self) -> bool:
        """Return whether the host still waits for the outcome of the dial."""
        return not self._transport and not self._closed

    def send(self, data: bytes) -> None:
        """Write `data`, and tell the host once the kernel has all of it."""
        if self._transport and not self._closed and not self._transport.is_closing():
            if len(data) >= MIN_BULK and HAS_UNSENT_LIMIT:
                data = self._send_bulk(self._transport, data)
            self._transport.write(data)
            if not self._full:
                self._host.sent(self._handle)

    def _send_bulk(self, transport: asyncio.Transport, data: bytes) -> bytes:
        """Follow the host's limit on unsent data, and return what is left for the transport."""
        if limit := self._host.unsent_limit(self._handle):
            self._unsent_limit = self._unsent_limit or UnsentLimit(transport.get_extra_info("socket"))
            self._unsent_limit.set(limit)
        if self._unsent_limit and not transport.get_write_buffer_size():
            return self._unsent_limit.send(data)
        return data

    def shutdown(self) -> None:
        """End the output."""
        if self._transport and not self._transport.is_closing():
            try:
                self._transport.write_eof()
            except OSError as error:
                self.connection_lost(error)

    def close(self) -> None:
        """Drop the socket. The transport's `close` would wait for ever for a peer that does not read."""
        self._closed = True
        if self._unsent_limit:
            self._unsent_limit.close()
        if self._transport:
            self._transport.abort()
        elif self.dial:
            self.dial.cancel()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast("asyncio.Transport", transport)
        if self._closed or self._sockets.aborted:
            self.close()
            return
        if self._sockets.congestion:
            self._sockets.congestion.apply(transport.get_extra_info("socket"))
        # Unsent data then stays in the host, which limits it.
        self._transport.set_write_buffer_limits(0)
        local = name[:2] if (name := transport.get_extra_info("sockname")) else None
        if self._handle:
            self._host.connected(self._handle, local)
        else:
            self._admit(transport.get_extra_info("peername"), local)
        self._sockets.poll_soon()

    def _admit(self, remote: tuple[str, int] | None, local: tuple[str, int] | None) -> None:
        # A socket that was reset in the backlog has no address. The host reports a denial as an event.
        if remote:
            with suppress(Error):
                self._handle = self._host.accepted(remote[0].partition("%")[0], remote[1], local)
                self._sockets.by_handle[self._handle] = self
                return
        self.close()

    def get_buffer(self, sizehint: int) -> memoryview:
        return self._sockets.buffer

    def buffer_updated(self, nbytes: int) -> None:
        if not self._closed:
            self._host.recv(self._handle, self._sockets.buffer[:nbytes])
            self._sockets.poll_now()

    def eof_received(self) -> bool:
        self.buffer_updated(0)
        return True

    def pause_writing(self) -> None:
        self._full = True

    def resume_writing(self) -> None:
        self._full = False
        if not self._closed:
            self._host.sent(self._handle)
            self._sockets.poll_soon()

    def connection_lost(self, exc: Exception | None) -> None:
        if self._handle and not self._closed:
            self._closed = True
            self._host.failed(self._handle, getattr(exc, "errno", None))
            self._sockets.poll_soon()
