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
        # A server does not lend its sockets for accepting.
        self._duplicates: list[socket.socket] = []
        self._warned_at = -math.inf

    def start(self) -> None:
        """Take over the accepting, if the loop needs that."""
        if isinstance(self._loop, asyncio.SelectorEventLoop):
            for original in self._server.sockets:
                duplicate = original.dup()
                self._duplicates.append(duplicate)
                self._loop.remove_reader(original.fileno())
                self._watch(duplicate)

    def close(self) -> None:
        """Stop listening, and free the port."""
        while self._duplicates:
            duplicate = self._duplicates.pop()
            self._loop.remove_reader(duplicate)
            duplicate.close()
        self._server.close()

    def _watch(self, listening: socket.socket) -> None:
        # A pause can end after the close.
        if listening in self._duplicates:
            self._loop.add_reader(listening, self._accept, listening)

    def _accept(self, listening: socket.socket) -> None:
        for _ in range(BATCH):
            try:
                tcp, _ = listening.accept()
            except (BlockingIOError, ConnectionAbortedError):
                return
            except OSError as error:
                self._pause(listening, error)
                return
            self._sockets.adopt(tcp)

    def _pause(self, listening: socket.socket, error: OSError) -> None:
        self._loop.remove_reader(listening)
        self._loop.call_later(ACCEPT_PAUSE, self._watch, listening)
        if self._loop.time() >= self._warned_at + WARNING_INTERVAL:
            self._warned_at = self._loop.time()
            log.warning("cannot accept connections on port %d for now: %s", listening.getsockname()[1], error)
