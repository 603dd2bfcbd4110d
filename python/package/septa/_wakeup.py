"""A future that can resume its task without another turn of the event loop."""

import asyncio
from collections.abc import Callable
from contextvars import Context, copy_context
from typing import Any, Self


class Wakeup(asyncio.Future[None]):
    """A future that exactly one task awaits, directly after its creation.

    An ordinary future schedules its task for the next turn of the loop. That turn costs more than encrypting a small
    message does.
    """

    __slots__ = ("_context", "_resume")

    def add_done_callback(self, fn: Callable[[Self], object], /, *, context: Context | None = None) -> None:
        """Keep the callback by which the task resumes."""
        self._resume: Callable[[Any], object] = fn
        self._context = copy_context() if context is None else context

    def cancel(self, msg: object = None) -> bool:
        """Resume the task with CancelledError in the next turn of the loop."""
        if cancelled := super().cancel(msg):
            self.get_loop().call_soon(self._resume, self, context=self._context)
        return cancelled

    def wake_soon(self) -> None:
        """Resume the task in the next turn of the loop."""
        if not self.done():
            self.set_result(None)
            self.get_loop().call_soon(self._resume, self, context=self._context)

    def wake_now(self) -> None:
        """Run the task until it waits again. Only for callbacks of the loop, because tasks cannot nest."""
        if not self.done():
            self.set_result(None)
            self._context.run(self._resume, self)
