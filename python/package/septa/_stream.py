"""One stream of a node, for asyncio."""

import asyncio
import weakref
from collections.abc import Callable
from contextlib import suppress
from typing import Self

from ._driver import Driver
from ._pacer import Pacer
from .errors import ClosedError, Error

CHUNK = 256 * 1024
MAX_LINE = 64 * 1024
MAX_MESSAGE = 1024 * 1024
# The longest varint of libp2p, in bytes.
MAX_PREFIX = 9
MAX_READ_ALL = 16 * 1024 * 1024
# The most reads and writes of a stream in one turn of the event loop. Stops a loop of them from starving other tasks.
CALLS_PER_TURN = 100


class Stream:
    """Ordered bytes to and from one peer, from `Node.open` or passed to a handler.

    `async for chunk in stream` reads until the peer finishes. `async with stream` closes it at the end of the block;
    an exception resets it unless it was finished. So does the garbage collector, which is a loss if the program has
    written to the stream and read nothing since.

    One task can read while others write. Every read can be cancelled without losing data. Reads and writes raise
    StreamResetError, ConnectionLostError or ClosedError, after all earlier data was read.
    """

    def __init__(self, driver: Driver, handle: int, peer: str, protocol: str) -> None:
        self._driver, self._host, self._handle = driver, driver.host, handle
        self._peer, self._protocol = peer, protocol
        # Data that a read took from the host but did not return.
        self._buffer = bytearray()
        self._pacer = Pacer(driver, CALLS_PER_TURN)
        self._write_lock = asyncio.Lock()
        self._waiting_writes = 0
        self._closed = self._finished = self._eof = False
        self._has_read_failed = False
        self._confirming = 0
        # Whether the stream comes from `Node.open`, and the handler that has called that.
        self._is_outbound = False
        self._opener: weakref.ref[asyncio.Task[object]] | None = None

    @property
    def peer(self) -> str:
        """The id of the peer, proven by its key."""
        return self._peer

    @property
    def protocol(self) -> str:
        """The name of the protocol, such as "/echo/1"."""
        return self._protocol

    async def read(self, n: int | None = None) -> bytes:
        """Return up to `n` bytes as soon as there are any, or b"" once the peer has finished.

        `n` is required, because the result can be a part of what the peer has written. `read_all` reads to the end.
        """
        if n is None:
            raise TypeError(
                "read() needs a size, because it can return a part of the data; "
                "use read_all() for all of it, or `async for chunk in stream`"
            )
        if n < 0:
            raise ValueError("n is negative; read_all() reads to the end of the stream")
        if self._pacer.is_due():
            await self._pacer.pause()
        self._check_readable()
        return self._take(n) if self._buffer or n == 0 else await self._receive(n)

    async def readexactly(self, n: int) -> bytes:
        """Return `n` bytes. Raise asyncio.IncompleteReadError if the peer finishes first."""
        if n < 0:
            raise ValueError("n is negative")
        if self._pacer.is_due():
            await self._pacer.pause()
        self._check_readable()
        while (missing := n - len(self._buffer)) > 0:
            data = await self._receive(missing)
            if len(data) == n:
                return data
            if not data:
                raise asyncio.IncompleteReadError(self._take(n), n)
            self._buffer += data
        return self._take(n)

    async def readuntil(self, separator: bytes = b"\n", *, limit: int = MAX_LINE) -> bytes:
        """Return the data up to and including `separator`.

        Raise asyncio.IncompleteReadError if the peer finishes first. Raise asyncio.LimitOverrunError if the result
        would be longer than `limit`; the data can still be read.
        """
        if not separator:
            raise ValueError("the separator is empty")
        if self._pacer.is_due():
            await self._pacer.pause()
        self._check_readable()
        searched = 0
        while (found := self._buffer.find(separator, searched, limit)) < 0:
            if len(self._buffer) >= limit:
                raise asyncio.LimitOverrunError(f"no separator within the limit of {limit} bytes", limit)
            searched = max(0, len(self._buffer) - len(separator) + 1)
            if not (data := await self._receive(limit - len(self._buffer))):
                raise asyncio.IncompleteReadError(self._take(limit), None)
            self._buffer += data
        return self._take(found + len(separator))

    async def readline(self, *, limit: int = MAX_LINE) -> bytes:
        """Return a line as `readuntil` does. At the end of the stream, return the rest, and then b""."""
        try:
            return await self.readuntil(limit=limit)
        except asyncio.IncompleteReadError as end:
            return end.partial

    async def read_all(self, *, limit: int = MAX_READ_ALL) -> bytes:
        """Return all data until the peer finishes.

        Raise asyncio.LimitOverrunError if there are more than `limit` bytes; they can still be read.
        """
        if self._pacer.is_due():
            await self._pacer.pause()
        self._check_readable()
        while len(self._buffer) <= limit:
            if not (data := await self._receive(limit + 1 - len(self._buffer))):
                return self._take(limit)
            self._buffer += data
        raise asyncio.LimitOverrunError(f"the stream is longer than the limit of {limit} bytes", limit)

    async def read_message(self, *, limit: int = MAX_MESSAGE) -> bytes | None:
        """Return the next message of `write_message` or of a typed stream in Rust, or None once the peer has finished.

        Raise asyncio.IncompleteReadError if the peer finishes inside a message. Raise asyncio.LimitOverrunError if it
        is longer than `limit`; it can still be read.
        """
        if self._pacer.is_due():
            await self._pacer.pause()
        self._check_readable()
        while not (body := _find_message(self._buffer, limit)) or len(self._buffer) < body.stop:
            if data := await self._receive(body.stop - len(self._buffer) if body else 1):
                self._buffer += data
            elif self._buffer:
                raise asyncio.IncompleteReadError(self._take(len(self._buffer)), None)
            else:
                return None
        return self._take(body.stop)[body]

    async def write_message(self, data: bytes | bytearray | memoryview) -> None:
        """Work like `write`, and put the length of `data` before it as a varint, as a typed stream in Rust does."""
        prefix = bytearray()
        length = memoryview(data).nbytes
        while length >= 0x80:
            prefix.append(length & 0x7F | 0x80)
            length >>= 7
        prefix.append(length)
        await self.write(b"".join((prefix, data)))

    def at_eof(self) -> bool:
        """Return whether a read has met the end of the stream and no data is left."""
        return self._eof and not self._buffer

    async def write(self, data: bytes | bytearray | memoryview) -> None:
        """Queue all of `data`, and wait while the queue is full. The data is sent once this task next waits.

        Writes of several tasks do not interleave. A write that is cancelled before any of it was queued has no effect.
        If a part was queued, the stream is reset, so that the peer cannot mistake that part for the whole.
        """
        self._check_open()
        if not isinstance(data, bytes):
            data = memoryview(data).tobytes()
        if self._pacer.is_due():
            await self._write_rest(data, 0, must_pause=True)
            return
        done = 0
        if not self._waiting_writes:
            done = self._host.write(self._handle, data)
            self._driver.poll_soon()
        if done < len(data):
            await self._write_rest(data, done)

    def finish(self) -> None:
        """End this side of the stream after the queued data, like asyncio's `write_eof`. Reading can continue."""
        if self._waiting_writes:
            raise RuntimeError("a write is still waiting; await it before finish()")
        if not self._finished:
            self._check_open()
            self._host.finish(self._handle)
            self._finished = True
            self._driver.poll_soon()

    async def confirmed(self) -> None:
        """Wait until the peer's node has the data of all writes that have returned, and the end after `finish`.

        Raise StreamResetError or ConnectionLostError if some may not have arrived. Only a response shows that the
        peer's program has read the data.
        """

        def is_confirmed() -> bool:
            self._check_open()
            self._driver.poll_soon()
            return self._host.confirmed(self._handle)

        self._confirming += 1
        try:
            await self._wait_until(is_confirmed)
        finally:
            self._confirming -= 1

    async def cancelled(self) -> None:
        """Wait until the peer has reset or closed the stream, its connection has ended, or this program has closed it.

        A handler learns from this that its caller is gone. It can run beside reads and writes. A peer that only
        finishes its side is not gone.
        """
        await self._wait_until(self._is_cancelled)

    def close(self) -> None:
        """Finish the stream and stop reading. A waiting write causes a reset.

        Queued data is still delivered, or the node reports `events.Dropped` and its shutdown fails.
        """
        # The host takes the error of a finish as known to the program, so it would not report that loss.
        if not self._closed and not self._waiting_writes and not (self._is_outbound and self._is_cancelled()):
            with suppress(Error):
                self.finish()
        self._release()

    def reset(self, code: int = 0) -> None:
        """Abort both directions and drop unsent data. The peer gets StreamResetError with `code`, of 32 bits."""
        if not self._closed:
            with suppress(Error):
                self._host.reset(self._handle, code)
            self._release()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is None:
            self.close()
            return
        if not self._closed and not self._finished:
            # The exception tells the program of the loss. `reset` would also hide unread input from its sender.
            with suppress(Error):
                self._host._cancel_output(self._handle)
        self._release()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> bytes:
        if data := await self.read(CHUNK):
            return data
        raise StopAsyncIteration

    def __repr__(self) -> str:
        return f"<septa.Stream {self._protocol!r} with {self._peer}{', closed' if self._closed else ''}>"

    def __del__(self) -> None:
        # The collector can run in any thread and inside a call of the host, so the loop does the work.
        if not self._closed:
            with suppress(RuntimeError):
                self._driver.loop.call_soon_threadsafe(self._release)

    def _check_open(self) -> None:
        if self._closed or self._driver.sockets.aborted:
            raise ClosedError("this program has closed the stream or its node")

    def _check_readable(self) -> None:
        # The input of a stream that has ended can outlast the node.
        if self._closed:
            self._check_open()
        if self._handle in self._driver.readers:
            raise RuntimeError("another task is already reading this stream")

    def _take(self, n: int) -> bytes:
        data = bytes(memoryview(self._buffer)[:n])
        del self._buffer[:n]
        return data

    async def _receive(self, n: int) -> bytes:
        driver, handle = self._driver, self._handle
        while True:
            if self._closed:
                self._check_open()
            try:
                data = self._host.read(handle, n)
            except Error:
                self._has_read_failed = True
                self._check_open()
                raise
            # A read can grant the peer credit, or release the answer to its proposal of a protocol.
            driver.poll_soon()
            if data is not None:
                self._eof = not data
                return data
            self._check_open()
            driver.readers[handle] = wakeup = driver.new_wakeup()
            try:
                await wakeup
            finally:
                del driver.readers[handle]

    async def _write_rest(self, data: bytes, done: int, *, must_pause: bool = False) -> None:
        driver, handle = self._driver, self._handle
        self._waiting_writes += 1
        try:
            async with self._write_lock:
                if must_pause:
                    await self._pacer.pause()
                while done < len(data):
                    self._check_open()
                    if count := self._host.write(handle, data, done):
                        done += count
                        driver.poll_soon()
                        continue
                    driver.writers[handle] = wakeup = driver.new_wakeup()
                    try:
                        await wakeup
                    finally:
                        del driver.writers[handle]
        except asyncio.CancelledError:
            if done:
                self.reset()
            raise
        finally:
            self._waiting_writes -= 1

    def _is_cancelled(self) -> bool:
        return self._closed or self._host.is_cancelled(self._handle)

    async def _wait_until(self, is_over: Callable[[], bool]) -> None:
        while not is_over():
            changed = asyncio.Event()
            self._driver.watch(self._handle, changed.set)
            try:
                await changed.wait()
            finally:
                self._driver.unwatch(self._handle, changed.set)

    def _is_awaited(self) -> bool:
        """Return whether the stream is finished, and a call waits for its response or its confirmation."""
        return self._finished and (self._handle in self._driver.readers or self._confirming > 0)

    def _drop_input(self) -> None:
        """Drop the data that was read ahead, because the peer is banned. The host fails the next read."""
        self._buffer.clear()
        self._eof = False

    def _drop_buffer(self) -> None:
        # A failed read has told the program that the input is incomplete.
        if self._buffer and not self._has_read_failed:
            with suppress(Error):
                self._host._note_buffered_input(self._handle)
        self._buffer.clear()

    def _release(self) -> None:
        """Give the stream up. The host resets it unless it is finished."""
        if not self._closed:
            self._closed = True
            self._drop_buffer()
            with suppress(Error):
                self._host.close(self._handle)
            self._driver.wake_stream(self._handle)
            self._driver.poll_soon()


def _find_message(buffer: bytearray, limit: int) -> slice | None:
    """Return the position of the first message without its length, once that length is complete."""
    length = 0
    for index, byte in enumerate(buffer):
        length |= (byte & 0x7F) << (7 * index)
        if length > limit or index == MAX_PREFIX:
            raise asyncio.LimitOverrunError(f"the message is longer than the limit of {limit} bytes", 0)
        if byte < 0x80:
            return slice(index + 1, index + 1 + length)
    return None
