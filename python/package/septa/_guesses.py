"""How `aclose` guesses which streams are in use.

Releases have documented these guesses, so they stay as they are. Add none: `shutdown_gracefully` is the answer to a
wrong one.
"""

import asyncio
import weakref
from contextvars import ContextVar

# Seconds between two checks whether the handlers have ended or become idle, during the grace of a close.
DRAIN_INTERVAL = 0.02

# The task that has last written in this context. A task that it starts, as `gather` or `wait_for` do, inherits this.
_writing_task: ContextVar[object] = ContextVar("septa.writing_task", default=None)


class Writers:
    """The tasks that have opened, entered or written a stream of `Node.open`, the latest last."""

    def __init__(self) -> None:
        self._tasks: list[weakref.ref[asyncio.Task[object]]] = []
        self.note_current()

    def note_current(self) -> None:
        """Make the current task the latest."""
        task = asyncio.current_task()
        if not task or (self._tasks and self._tasks[-1]() is task):
            return
        writer = weakref.ref(task)
        self._tasks = [*(other for other in self._running() if other is not writer), writer]
        _writing_task.set(writer)

    def is_latest_another(self) -> bool:
        """Return whether the stream is in the hands of a running task other than the caller's."""
        tasks = self._running()
        return bool(tasks) and tasks[-1]() is not asyncio.current_task() and tasks[-1] is not _writing_task.get()

    def _running(self) -> list[weakref.ref[asyncio.Task[object]]]:
        """Leave out the tasks that have ended, such as the one in which `gather` has run a single write."""
        return [writer for writer in self._tasks if (task := writer()) and not task.done()]
