"""The tasks that serve streams which peers open."""

import asyncio
import inspect
import logging
import weakref
from collections.abc import Awaitable, Callable
from contextvars import Context, ContextVar
from functools import partial

from ._stream import Stream
from .errors import ConnectionLostError, StreamResetError

Handler = Callable[[Stream], Awaitable[object]]

# Stops peers from piling up tasks whose streams or connections they have already dropped.
MAX_HANDLERS = 16384
# libp2p's reset code for a limit that is reached.
RESOURCE_LIMIT = 0x1002

log = logging.getLogger("septa")

# The handler that runs the current task, or that has created it. A strong reference would make a cycle of each task.
running_handler: ContextVar[weakref.ref[asyncio.Task[object]] | None] = ContextVar("septa.handler", default=None)


class Handlers:
    """Runs one task for each inbound stream, at most `limit` at once."""

    def __init__(self, limit: int) -> None:
        if limit < 1:
            raise ValueError("max_handlers must be at least 1")
        self.by_protocol: dict[str, Handler] = {}
        self.with_cancellation: set[str] = set()
        self.tasks: dict[asyncio.Task[None], Stream] = {}
        self._limit = limit
        self._refused = 0

    def is_full(self) -> bool:
        """Return whether the limit is reached."""
        return len(self.tasks) >= self._limit

    def start(self, stream: Stream, context: Context) -> asyncio.Task[None] | None:
        """Serve a stream and return its task, or reset it at the limit."""
        if self.is_full():
            if not self._refused:
                log.warning("%d handlers are running, so new streams are reset; raise max_handlers", self._limit)
            self._refused += 1
            stream.reset(RESOURCE_LIMIT)
            return None
        # Not by the loop's task factory: an eager one would run the handler in the middle of a poll.
        task = asyncio.Task(self._run(stream), name=f"septa {stream.protocol}", context=context.copy())
        self.tasks[task] = stream
        task.add_done_callback(self._end)
        if stream.protocol in self.with_cancellation:
            _cancel_with_caller(task, stream)
        return task

    def cancel_unstarted(self, peer: str) -> None:
        """Cancel the handlers for the streams of `peer` that have not had their first turn."""
        for task, stream in self.tasks.items():
            if stream.peer == peer and is_unstarted(task):
                task.cancel()

    async def _run(self, stream: Stream) -> None:
        note_handler()
        try:
            async with stream:
                await self._call_handler(stream)
        except Exception as error:
            report(stream, error)

    async def _call_handler(self, stream: Stream) -> None:
        try:
            await self.by_protocol[stream.protocol](stream)
        except asyncio.CancelledError:
            # The program does not see this exception, so the host must report lost output.
            stream._release()
            raise

    def _end(self, task: asyncio.Task[None]) -> None:
        # The stream is still open if the task was cancelled before it began.
        self.tasks.pop(task).reset()
        if self._refused and len(self.tasks) <= self._limit // 2:
            log.warning("new streams are served again; %d were reset", self._refused)
            self._refused = 0


def _cancel_with_caller(task: asyncio.Task[None], stream: Stream) -> None:
    # A handler can close its stream and go on.
    if stream._closed:
        return
    if stream._is_cancelled():
        task.cancel()
    else:
        stream._driver.watch(stream._handle, partial(_cancel_with_caller, task, stream))


def note_handler() -> None:
    """Make the current task the `running_handler`."""
    if task := asyncio.current_task():
        running_handler.set(weakref.ref(task))


def is_unstarted(task: asyncio.Task[None]) -> bool:
    """Return whether a task has yet to have its first turn."""
    coroutine = task.get_coro()
    return inspect.iscoroutine(coroutine) and inspect.getcoroutinestate(coroutine) == inspect.CORO_CREATED


def report(subject: object, error: Exception) -> None:
    """Report the exception of a handler."""
    if _is_caused_by_peer(error):
        log.info("the handler of %r has ended: %s", subject, error)
    else:
        message = f"the handler of {subject!r} has raised an exception"
        asyncio.get_running_loop().call_exception_handler({"message": message, "exception": error})


def _is_caused_by_peer(error: Exception) -> bool:
    """Return whether any peer can cause `error`. Tracebacks for that would let it flood the log."""
    if isinstance(error, ExceptionGroup):
        return all(map(_is_caused_by_peer, error.exceptions))
    return isinstance(
        error, ConnectionLostError | StreamResetError | asyncio.IncompleteReadError | asyncio.LimitOverrunError
    )
