"""The connected peers of a node, and the tasks that wait for news of one."""

import asyncio
from functools import lru_cache

from . import _native
from .errors import ClosedError
from .events import Closed, DialFailed, Identified, Opened, OpenUnblocked, PingFailed, Pong

News = Opened | Closed | DialFailed | Identified | OpenUnblocked | Pong | PingFailed

# Parsing an id or an address costs more than a small message.
peer_id_of = lru_cache(maxsize=1024)(_native.peer_id_of)


class Peers:
    """Holds an entry only while its connection is open or its task waits."""

    def __init__(self) -> None:
        self.connections: dict[str, set[int]] = {}
        # The connected peers that the program has disconnected. Their connections take no new messages.
        self.leaving: set[str] = set()
        # For each connected peer, the latest address that the host was given during the connection.
        self._addresses: dict[str, str] = {}
        self._identities: dict[int, Identified] = {}
        self._waiters: dict[str, dict[asyncio.Future[News], tuple[type[News], ...]]] = {}

    def shorten(self, peer: str) -> str:
        """Return the id of a connected peer whose address the host has, and otherwise `peer` itself.

        Pass the result to the host, which then need not parse and store the same address for each message.
        """
        if (peer_id := peer_id_of(peer)) == peer or not self.is_usable(peer_id):
            return peer
        if self._addresses.get(peer_id) == peer:
            return peer_id
        self._addresses[peer_id] = peer
        return peer

    def is_usable(self, peer: str) -> bool:
        """Return whether `peer` is the id of a peer whose connection takes new messages."""
        return peer in self.connections and peer not in self.leaving

    def identity(self, peer: str) -> Identified | None:
        """Return a connected peer's description of itself, if it has arrived."""
        return next(filter(None, map(self._identities.get, self.connections.get(peer, ()))), None)

    async def wait(self, peer: str, *kinds: type[News]) -> News:
        """Return the next event about `peer` that is of one of `kinds`."""
        future: asyncio.Future[News] = asyncio.get_running_loop().create_future()
        waiters = self._waiters.setdefault(peer, {})
        waiters[future] = kinds
        try:
            return await future
        finally:
            del waiters[future]
            if not waiters:
                del self._waiters[peer]

    def handle(self, event: News) -> None:
        """Record an event and pass it to the tasks that wait for it."""
        if (peer := event.peer) is None:
            return
        match event:
            case Opened(socket):
                self.connections.setdefault(peer, set()).add(socket)
                self.leaving.discard(peer)
            case Identified(socket):
                self._identities[socket] = event
            case Closed(socket):
                self._identities.pop(socket, None)
                if others := self.connections.pop(peer, set()) - {socket}:
                    self.connections[peer] = others
                else:
                    self.leaving.discard(peer)
                    self._addresses.pop(peer, None)
        for future, kinds in self._waiters.get(peer, {}).items():
            if isinstance(event, kinds) and not future.done():
                future.set_result(event)

    def close(self) -> None:
        """Fail every wait."""
        self.connections.clear()
        for waiters in self._waiters.values():
            for future in waiters:
                if not future.done():
                    future.set_exception(ClosedError("the node is closed"))
