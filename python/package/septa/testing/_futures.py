"""Tasks and futures whose exceptions cannot get lost."""

import asyncio
import concurrent.futures
from typing import Any


class Future(asyncio.Future[Any]):
    """Unlike its base class, it can be given a repeatable hash."""


class Work(Future):
    """The result of a program's code, which its loop can still find when it is done."""

    _exception: BaseException | None

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        if (work := getattr(self.get_loop(), "work", None)) is not None:
            work.add(self)

    def cancel(self, msg: Any = None) -> bool:
        # asyncio would forget an exception that no code has seen. That is right only for those that faults cause.
        if self._log_traceback and not isinstance(self._exception, OSError):
            return False
        return super().cancel(msg)


class Task(Work, asyncio.Task[Any]):
    """Takes the place of `asyncio.Task`."""


class ThreadsafeFuture(concurrent.futures.Future[Any]):
    """The result of `run_coroutine_threadsafe`. Its base class never reports an exception, so a `Work` holds a copy."""

    _copy: Work | None = None

    def set_exception(self, exception: BaseException | None) -> None:
        if exception is not None:
            self._copy = Work()
            self._copy.set_exception(exception)
        super().set_exception(exception)

    def exception(self, timeout: float | None = None) -> BaseException | None:
        error = super().exception(timeout)
        self._mark_as_seen()
        return error

    def result(self, timeout: float | None = None) -> Any:
        self.exception(timeout)
        return super().result()

    def _get_snapshot(self) -> Any:
        # `wrap_future` calls this.
        self._mark_as_seen()
        return vars(concurrent.futures.Future)["_get_snapshot"](self)

    def _mark_as_seen(self) -> None:
        if self._copy:
            self._copy.exception()
