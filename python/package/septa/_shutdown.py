"""The part of a shutdown that the host cannot see: handlers, waiting calls, and the streams that the program leaves."""

import asyncio
import sys
import weakref
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import Any

from ._calls import Calls
from ._driver import Driver
from ._handlers import Handlers
from ._named import Named
from ._requests import NO_TIMEOUT
from ._stream import Stream
from .errors import Error
from .events import Dropped

# Turns of the event loop within which a cancel scope repeats its cancellation.
REPEAT_TURNS = 3

type Task = asyncio.Future[Any]


class Shutdown:
    """Keeps the host from closing while the program works, and reports the work that is cut off.

    It has no task of its own, because a program can cancel all tasks at its exit.
    """

    def __init__(
        self, driver: Driver, handlers: Handlers, named: Named, calls: Calls, report: Callable[[Dropped], None]
    ) -> None:
        self._driver = driver
        self._handlers = handlers
        self._named = named
        self._calls = calls
        self._report = report
        self._running: set[Task] = set()
        # The tasks that await the shutdown. It neither waits for them nor cancels them.
        self._callers: set[Task] = set()
        self._is_cut = False
        # The timeout that begins once the cancelled handlers have ended.
        self._timeout_after_handlers: float | None = None

        calls.on_change = self._update
        self.wait_for([*handlers.tasks, *named.tasks()])

    def limit(self, timeout: float) -> None:
        """Begin the host's shutdown, or move its deadline forward."""
        # A host that is disabled stops at the next poll.
        with suppress(RuntimeError):
            self._driver.host.shutdown_gracefully(min(timeout, NO_TIMEOUT))
        self._driver.poll_soon()

    def wait_for(self, handlers: Iterable[Task]) -> None:
        """Wait for these handlers. They can outlive their streams and connections."""
        for task in handlers:
            if task not in self._running:
                self._running.add(task)
                task.add_done_callback(self._forget)
        self._update()

    def add_caller(self) -> None:
        """Stop waiting for the current task and for those that await it, because they wait for the shutdown."""
        for task in _awaiting_tasks():
            self._callers.add(task)
            self._named.refuse_request_of(task)
            if isinstance(task, asyncio.Task) and (stream := self._handlers.tasks.get(task)):
                with suppress(Error, ValueError, RuntimeError):
                    self._driver.host._excuse(stream._handle)
            self._forget(task)

    def is_called_by_handler(self) -> bool:
        """Return whether an exception of the current task would end in a handler."""
        return not {*self._handlers.tasks, *self._named.tasks()}.isdisjoint(_awaiting_tasks())

    def abandon(self, streams: Iterable[Stream]) -> None:
        """Give up the streams that the program has opened, as the end of their scope does in Rust.

        A running handler keeps its streams until it ends.
        """
        for stream in list(streams):
            handler = stream._opener and stream._opener()
            if handler and not handler.done() and handler not in self._callers:
                self._abandon_after(handler, weakref.ref(stream))
            else:
                self._abandon(stream)

    def cut(self, *, timeout_after_handlers: float | None = None) -> None:
        """Cancel the handlers, and report them and the waiting calls. The node must already fail those calls."""
        self._timeout_after_handlers = timeout_after_handlers
        protocols = {task: stream.protocol for task, stream in self._handlers.tasks.items()} | self._named.tasks()
        cut = [task for task in protocols if not task.done() and task not in self._callers]
        if not self._is_cut:
            self._is_cut = True
            # At its deadline, the host itself reports the requests that have no response.
            reported = [task for task in cut if task in self._handlers.tasks or not self._driver.sockets.aborted]
            self._report_cut({protocols[task] for task in reported})

        for task in cut:
            task.cancel()
        self.wait_for(cut)

    def _report_cut(self, protocols: set[str]) -> None:
        host = self._driver.host
        # The host may be disabled.
        with suppress(RuntimeError):
            for protocol in sorted(protocols):
                self._report(host._report_cut_handler(protocol))
            if self._calls.count:
                self._report(host._report_cut_calls())

    def _abandon_after(self, handler: Task, reference: weakref.ref[Stream]) -> None:
        def abandon(_: object) -> None:
            if stream := reference():
                self._abandon(stream)

        handler.add_done_callback(abandon)

    def _abandon(self, stream: Stream) -> None:
        # A wait for the response or the confirmation of a whole upload is a call of the program.
        if stream._is_outbound and (self._is_cut or not stream._is_awaited()):
            # The host may be disabled.
            with suppress(RuntimeError):
                stream._release()

    def _forget(self, task: Task) -> None:
        self._running.discard(task)
        self._update()

    def _update(self) -> None:
        with suppress(RuntimeError):
            self._driver.host._set_has_handlers(bool(self._running or self._calls.count))
        if not self._running and self._timeout_after_handlers is not None:
            self.limit(self._timeout_after_handlers)
            self._timeout_after_handlers = None
        self._driver.poll_soon()


def is_handling_cancellation(since: BaseException | None) -> bool:
    """Return whether the caller is handling a cancellation or Ctrl-C that came after the exception `since`."""
    # `Task.cancelling` would also count old cancellations, such as those that a TaskGroup leaves behind.
    error = sys.exception()
    while error is not None and error is not since:
        if isinstance(error, asyncio.CancelledError | KeyboardInterrupt):
            return True
        # `asyncio.timeout` and TaskGroup turn a cancellation into another exception.
        error = error.__context__
    return False


async def is_cancellation_repeated() -> bool:
    """Return whether the current task is cancelled at every wait, as it is in a cancelled scope of anyio."""
    try:
        for _ in range(REPEAT_TURNS):
            await asyncio.sleep(0)
    except asyncio.CancelledError:
        return True
    return False


def _awaiting_tasks() -> Iterator[Task]:
    """Yield the current task, and all that await it, also through `gather` or a TaskGroup."""
    graphs = list(filter(None, [asyncio.capture_call_graph(limit=0)]))
    while graphs:
        graph = graphs.pop()
        yield graph.future
        graphs += graph.awaited_by
