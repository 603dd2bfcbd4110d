"""Accepts TCP connections, and pauses while the process has no descriptor for another."""

import asyncio
import math
import socket

from ._handlers import log
from ._sockets import Sockets

# Seconds without accepting after an error. Clients wait in the system's backlog meanwhile.
ACCEPT_PAUSE = 0.1
# Seconds between two warnings. Stops clients from filling the log.
WARNING_INTERVAL = 60
# Connections that are accepted before the rest of the program gets its turn.
BATCH = 100


class Listener:
    """Owns a server.

    At the limit of descriptors, asyncio's selector loop logs 100 tracebacks and starts 100 timers for each attempt
    to accept. On that loop, this class therefore accepts in its place.
    """

    def __init__(self, server: asyncio.Server, sockets: Sockets) -> None:
        self._server = server
        self._sockets = sockets
        self._loop = asyncio.get_running_loop()
        self._is_closed = False
        self._warned_at = -math.inf

    def start(self) -> None:
        """Take over the accepting, if the loop needs that."""
        if isinstance(self._loop, asyncio.SelectorEventLoop):
            for listening in self._server.sockets:
                self._watch(listening)

    def close(self) -> None:
        """Stop listening, and free the port."""
        self._is_closed = True
        self._server.close()

    def _watch(self, listening: socket.socket) -> None:
        # A pause can end after the close.
        if not self._is_closed:
            # This replaces the server's own reader, and the server removes it when it closes.
            self._loop.add_reader(listening.fileno(), self._accept, listening)

    def _accept(self, listening: socket.socket) -> None:
        # A server does not lend its sockets for accepting, and a duplicate would cost each node another descriptor.
        borrowed = socket.socket(listening.family, listening.type, listening.proto, listening.fileno())
        try:
            borrowed.setblocking(False)
            for _ in range(BATCH):
                tcp, _ = borrowed.accept()
                self._sockets.adopt(tcp)
        except BlockingIOError, ConnectionAbortedError:
            pass
        except OSError as error:
            self._pause(listening, error)
        finally:
            borrowed.detach()

    def _pause(self, listening: socket.socket, error: OSError) -> None:
        self._loop.remove_reader(listening.fileno())
        self._loop.call_later(ACCEPT_PAUSE, self._watch, listening)
        if self._loop.time() >= self._warned_at + WARNING_INTERVAL:
            self._warned_at = self._loop.time()
            log.warning("cannot accept connections on port %d for now: %s", listening.getsockname()[1], error)
