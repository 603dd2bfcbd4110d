"""What channels, topics and requests share: the message, and the tasks that wait for the host."""

import asyncio
from collections.abc import Awaitable, Callable, Hashable
from dataclasses import dataclass
from itertools import islice
from typing import Self

from ._calls import Calls
from ._driver import Driver
from ._native import Host
from ._pacer import Pacer
from ._peers import Peers
from .errors import ClosedError

# The most calls on messages in one turn of the event loop. Stops a loop of them from starving other tasks.
CALLS_PER_TURN = 32
# The same for receiving from topics. It exceeds a topic's queue, because publishers do not wait for the reader.
TOPIC_READS_PER_TURN = 2048
# The readers that a reader wakes when its turn ends. With two, a burst reaches all readers in a few turns of the loop.
NEXT_READERS = 2


@dataclass(frozen=True, slots=True)
class Message:
    """A message of a channel or a topic, or a request. `sender` is the id of its author, proven by its key."""

    sender: str
    data: bytes


class Mailboxes:
    """The way from the handles of a node to its host. Holds an entry only while its task waits."""

    def __init__(
        self, host: Host, peers: Peers, command: Callable[[], Host], connect: Callable[[str], Awaitable[str]]
    ) -> None:
        self.host, self.peers = host, peers
        self.command, self.connect = command, connect
        self.calls = Calls()
        self._waiters: dict[Hashable, dict[object, asyncio.Future[None]]] = {}
        self._driver: Driver | None = None
        self._pacer: Pacer | None = None
        self._topic_pacer: Pacer | None = None

    def start(self, driver: Driver) -> None:
        """Note that the node has started."""
        self._driver = driver
        self._pacer = Pacer(driver, CALLS_PER_TURN)
        self._topic_pacer = Pacer(driver, TOPIC_READS_PER_TURN)

    async def pace(self) -> None:
        """Let the event loop take a turn if one is due."""
        if self._pacer and self._pacer.is_due():
            await self._pacer.pause()

    async def pace_topic_reader(self) -> None:
        """Work like `pace`, before a message of a topic is taken."""
        if self._topic_pacer and self._topic_pacer.is_due():
            await self._topic_pacer.pause()

    def read_first(self) -> None:
        """Call `Driver.read_first`, if the node has started."""
        if self._driver and not self.has_stopped():
            self._driver.read_first()

    def command_even_if_closed(self) -> Host:
        """Work like `command`, for a call that is also allowed while and after the node closes."""
        try:
            return self.command()
        except ClosedError:
            if self._driver and not self.has_stopped():
                self._driver.poll_soon()
            return self.host

    def has_stopped(self) -> bool:
        """Return whether no further event will come."""
        return self._driver is not None and self._driver.sockets.aborted

    async def retry[T](self, key: Hashable, attempt: Callable[[Host], T | None]) -> T:
        """Return the first result of `attempt` that is not None. Nothing is lost if this is cancelled."""
        await self.pace()
        if (result := attempt(self.command())) is not None:
            return result
        return await self.wait_for(key, lambda: attempt(self.command()))

    async def wait(self, key: Hashable) -> None:
        """Wait for `wake`. The key is a handle for receiving, and a handle with a peer or None for sending."""
        await self.wait_for(key, lambda: True)

    async def wait_for[T](self, key: Hashable, attempt: Callable[[], T | None]) -> T:
        """Call `attempt` after each `wake`, until its result is not None. The task keeps its place in the line."""
        waiters, place = self._waiters.setdefault(key, {}), object()
        try:
            while True:
                future = waiters[place] = asyncio.get_running_loop().create_future()
                await future
                if (result := attempt()) is not None:
                    return result
        finally:
            del waiters[place]
            if not waiters:
                del self._waiters[key]

    def wake(self, key: Hashable, count: int | None = None) -> bool:
        """Make all tasks that wait try again, or only the first `count`. Return whether any was woken."""
        futures = list(islice((future for future in self._waiters.get(key, {}).values() if not future.done()), count))
        for future in futures:
            future.set_result(None)
        return bool(futures)

    def wake_topic_readers(self, handle: int, count: int) -> None:
        """Let the waiting readers of a topic run before the host takes in more. One poll could overflow its queue."""
        if self._driver and self.wake(handle, count):
            self._driver.yield_to_tasks()

    def after_events(self, callback: Callable[[], None]) -> None:
        """Call `Driver.after_events`, if the node has started."""
        if self._driver:
            self._driver.after_events(callback)

    def wake_all(self) -> None:
        """Wake every task."""
        for key in self._waiters:
            self.wake(key)


class Receiver:
    """A source of messages. `async for` yields them until it or its node is closed, and none is left."""

    def __init__(self, mailboxes: Mailboxes, handle: int, name: str) -> None:
        self._mailboxes, self._handle, self._name = mailboxes, handle, name

    @property
    def name(self) -> str:
        """The name that all peers use for it."""
        return self._name

    async def recv(self) -> Message:
        """Wait for the next message. Each goes to one caller, and a cancelled call loses none.

        Once the node closes, this returns the messages that have arrived, and then raises ClosedError.
        """
        await self._pace()
        try:
            received = self._take(self._mailboxes.command()) or await self._wait_and_take()
        except ClosedError:
            # The host can need a poll to reach further messages.
            await asyncio.sleep(0)
            if not (last := self._take(self._mailboxes.command_even_if_closed())):
                raise
            received = last
        sender, data, _ = received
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

    async def _pace(self) -> None:
        await self._mailboxes.pace()

    async def _wait_and_take(self) -> tuple[str, bytes, int]:
        try:
            return await self._mailboxes.wait_for(self._handle, lambda: self._take(self._mailboxes.command()))
        finally:
            # An event wakes only the first reader, and more messages may wait.
            self._wake_readers(NEXT_READERS)

    def _wake_readers(self, count: int) -> None:
        self._mailboxes.wake(self._handle, count)

    def _take(self, host: Host) -> tuple[str, bytes, int] | None:
        return host.receive(self._open_handle())

    def _open_handle(self) -> int:
        return self._handle


def as_bytes(data: bytes | bytearray | memoryview) -> bytes:
    """Return a copy of `data` unless it is immutable, so that the caller can change it while a send waits."""
    return data if isinstance(data, bytes) else memoryview(data).tobytes()
