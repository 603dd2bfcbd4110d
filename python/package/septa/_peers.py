"""The connected peers of a node, and the tasks that wait for news of one."""

import asyncio

from .errors import ClosedError
from .events import Closed, DialFailed, Identified, Opened, OpenUnblocked, PingFailed, Pong

News = Opened | Closed | DialFailed | Identified | OpenUnblocked | Pong | PingFailed


class Peers:
    """Holds an entry only while its connection is open or its task waits."""

    def __init__(self) -> None:
        self.connections: dict[str, set[int]] = {}
        # The connected peers that the program has disconnected. Their connections take no new messages.
        self.leaving: set[str] = set()
        self._identities: dict[int, Identified] = {}
        self._waiters: dict[str, dict[asyncio.Future[News], tuple[type[News], ...]]] = {}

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
