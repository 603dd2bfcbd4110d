"""The part of a graceful shutdown that the host cannot see: the handlers of streams, and the outcome."""

import asyncio
from contextlib import suppress

from . import events
from ._driver import Driver
from ._stream import Stream
from .errors import Error, ShutdownError

# Stops a node with ever new protocols from filling the error.
MAX_PROTOCOLS = 256


class GracefulShutdown:
    """Keeps the host from closing while handlers run, and collects what is left."""

    def __init__(self, driver: Driver, handlers: dict[asyncio.Task[None], Stream]) -> None:
        self._driver = driver
        self._running: dict[asyncio.Task[object], Stream] = dict(handlers.items())
        self._reasons: dict[str | None, str] = {}
        self._cut_handlers: list[events.Dropped] = []
        # The tasks that await the shutdown. It neither waits for them nor cancels them.
        self.callers: set[asyncio.Task[object]] = set()

        for task in self._running:
            task.add_done_callback(self._forget)
        driver.host._set_has_handlers(bool(self._running))

    def add_caller(self, task: asyncio.Task[object]) -> None:
        """Stop waiting for a task and its stream, because it waits for the shutdown."""
        self.callers.add(task)
        if stream := self._running.get(task):
            with suppress(Error, ValueError):
                self._driver.host._excuse(stream._handle)
        self._forget(task)

    def handle(self, event: events.Event) -> None:
        """Keep the first loss of each protocol, or its cancelled handler, which is the cause of other losses."""
        if not isinstance(event, events.Dropped) or event.is_queued:
            return
        is_new = event.protocol not in self._reasons and len(self._reasons) < MAX_PROTOCOLS
        if is_new or event in self._cut_handlers:
            self._reasons[event.protocol] = event.reason

    def cut_handlers(self) -> list[events.Dropped]:
        """Return a report for each protocol with a handler that has outlasted the host."""
        protocols = sorted({stream.protocol for task, stream in self._running.items() if not task.done()})
        advice = "end it at `shutting_down`, or allow more time"
        self._cut_handlers = [
            events.Dropped(0, None, f"the shutdown has cancelled a handler of {protocol}; {advice}", protocol=protocol)
            for protocol in protocols
        ]
        return self._cut_handlers

    def raise_losses(self) -> None:
        """Raise ShutdownError if anything was left."""
        if self._reasons:
            protocols = frozenset(protocol for protocol in self._reasons if protocol is not None)
            raise ShutdownError("; ".join(self._reasons.values()), protocols)

    def _forget(self, task: asyncio.Task[object]) -> None:
        if self._running.pop(task, None) and not self._running:
            # The host may be disabled.
            with suppress(RuntimeError):
                self._driver.host._set_has_handlers(False)
        self._driver.poll_soon()
