"""What channels, topics and requests share: the message, and the tasks that wait for the host."""

import asyncio
from collections.abc import Awaitable, Callable, Hashable
from dataclasses import dataclass
from typing import Self, TypeVar

from ._native import Host
from .errors import ClosedError

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Message:
    """A message of a channel or a topic, or a request. `sender` is the id of its author, proven by its key."""

    sender: str
    data: bytes


class Mailboxes:
    """The way from the handles of a node to its host. Holds an entry only while its task waits."""

    def __init__(self, command: Callable[[], Host], connect: Callable[[str], Awaitable[str]]) -> None:
        self.command, self.connect = command, connect
        self._waiters: dict[Hashable, dict[asyncio.Future[None], None]] = {}

    async def retry(self, key: Hashable, attempt: Callable[[Host], T | None]) -> T:
        """Return the first result of `attempt` that is not None. Nothing is lost if this is cancelled."""
        while (result := attempt(self.command())) is None:
            await self.wait(key)
        return result

    async def wait(self, key: Hashable) -> None:
        """Wait for `wake`. The key is a handle for receiving, and a handle with a peer or None for sending."""
        future = asyncio.get_running_loop().create_future()
        waiters = self._waiters.setdefault(key, {})
        waiters[future] = None
        try:
            await future
        finally:
            del waiters[future]
            if not waiters:
                del self._waiters[key]

    def wake(self, key: Hashable) -> None:
        """Make all tasks that wait try again. If only one did and were cancelled, the others would wait for ever."""
        for future in self._waiters.get(key, ()):
            if not future.done():
                future.set_result(None)

    def wake_all(self) -> None:
        """Wake every task."""
        for key in self._waiters:
            self.wake(key)


class Receiver:
    """A source of messages. `async for` yields them until it or its node is closed."""

    def __init__(self, mailboxes: Mailboxes, handle: int, name: str) -> None:
        self._mailboxes, self._handle, self._name = mailboxes, handle, name

    @property
    def name(self) -> str:
        """The name that all peers use for it."""
        return self._name

    async def recv(self) -> Message:
        """Wait for the next message. Each goes to one caller, and a cancelled call loses none."""
        sender, data, _ = await self._mailboxes.retry(self._handle, lambda host: host.receive(self._open_handle()))
        return Message(sender, data)

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Message:
        try:
            return await self.recv()
        except ClosedError:
            raise StopAsyncIteration from None

    def __repr__(self) -> str:
        return f"<septa.{type(self).__name__} {self._name!r}>"

    def _open_handle(self) -> int:
        return self._handle


def as_bytes(data: bytes | bytearray | memoryview) -> bytes:
    """Return a copy of `data` unless it is immutable, so that the caller can change it while a send waits."""
    return data if isinstance(data, bytes) else memoryview(data).tobytes()
