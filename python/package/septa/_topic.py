"""A topic of a node, for asyncio."""

import asyncio
from contextlib import suppress

from ._mailboxes import Mailboxes, Receiver, as_bytes
from .errors import ClosedError


class Topic(Receiver):
    """Messages that reach all subscribers of this name, connected or not, from `Node.subscribe`.

    `async for message in topic` yields those of other nodes until the topic or the node is closed. Publishers do not
    wait for a slow reader: beyond 1024 unread messages or 8 MiB, the busiest author's oldest are lost.
    The next read then raises UndeliveredError. Later reads go on after the gap.
    """

    def __init__(self, mailboxes: Mailboxes, handle: int, name: str) -> None:
        super().__init__(mailboxes, handle, name)
        self._turn = asyncio.Lock()
        self._closed = False

    @property
    def peers(self) -> frozenset[str]:
        """The ids of the connected peers that have joined the topic."""
        with suppress(ClosedError):
            return frozenset(self._mailboxes.command().subscribers(self._open_handle()) or ())
        return frozenset()

    async def wait_for_peers(self, count: int = 1) -> None:
        """Wait until at least `count` connected peers have joined the topic."""
        await self._mailboxes.retry((self._handle, None), lambda host: host.subscribers(self._open_handle(), count))

    async def next_peer_change(self) -> tuple[str, bool]:
        """Wait until a connected peer joins or leaves the topic. Return its id, and whether it has joined.

        The first calls report the peers that are there already. One that comes and goes between two calls is left out.
        """
        key = self._handle, None
        return await self._mailboxes.retry(key, lambda host: host.next_peer_change(self._open_handle()))

    async def publish(self, data: bytes | bytearray | memoryview) -> int:
        """Queue a message of at most 56,000 bytes, and return for how many peers. Wait while their queues are full.

        With 0 peers, it reaches only those that join within 10 seconds. A call that is cancelled has sent nothing.
        A node that closes first sends it to the connected subscribers, or reports `events.Dropped`.
        """
        message = as_bytes(data)
        with self._mailboxes.calls:
            async with self._turn:
                key = self._handle, None
                return await self._mailboxes.retry(key, lambda host: host.publish(self._open_handle(), message))

    def close(self) -> None:
        """Leave the topic and drop its unread messages. Waiting calls raise ClosedError, and `async for` ends."""
        with suppress(ClosedError):
            self._mailboxes.command().close(self._open_handle())
        self._closed = True
        self._mailboxes.wake(self._handle)
        self._mailboxes.wake((self._handle, None))

    def _wake_readers(self, count: int) -> None:
        self._mailboxes.wake_topic_readers(self._handle, count)

    async def _pace(self) -> None:
        await self._mailboxes.pace_topic_reader()

    def _open_handle(self) -> int:
        if self._closed:
            raise ClosedError(f"this program has left the topic {self._name!r}")
        return self._handle
