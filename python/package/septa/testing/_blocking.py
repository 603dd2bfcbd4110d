"""Blocking work, and the locks on which it waits in virtual time."""

from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any, NoReturn

from ._hosts import Life, caller
from ._scheduler import MILLISECOND, Thread

# The threads of a default executor. asyncio's own number depends on the machine.
MAX_THREADS = 32
# Work begins after a random time up to this, so that seeds differ in its order.
MAX_START_DELAY = MILLISECOND


class Pool:
    """Takes the place of one `ThreadPoolExecutor` on one host."""

    def __init__(self, life: Life, max_threads: int, initializer: Callable[[], object] | None) -> None:
        self._life = life
        self._max_threads = max_threads
        self._initializer = initializer
        self._threads: list[Thread] = []
        self._queue: deque[tuple[Future[Any], Callable[[], object]]] = deque()
        self._unfinished = 0

    def submit(self, work: Callable[[], object]) -> Future[Any]:
        future: Future[Any] = Future()
        self._queue.append((future, work))
        self._unfinished += 1
        if len(self._threads) < min(self._unfinished, self._max_threads):
            self._threads.append(self._life.spawn(self._serve))
        for thread in self._threads:
            thread.wake()
        return future

    def _serve(self) -> NoReturn:
        if self._initializer:
            self._initializer()
        while True:
            self._life.wait(lambda: self._queue)
            self._run(*self._queue.popleft())
            self._unfinished -= 1

    def _run(self, future: Future[Any], work: Callable[[], object]) -> None:
        if future.set_running_or_notify_cancel():
            self._life.compute(self._life.machine.rng.randint(1, MAX_START_DELAY))
            try:
                future.set_result(work())
            except BaseException as error:
                future.set_exception(error)


class Lock:
    """Takes the place of `threading.Lock`, on which conditions, events, semaphores and queues are built."""

    def __init__(self) -> None:
        self._is_locked = False
        self._waiters: list[Thread] = []

    def acquire(self, blocking: bool = True, timeout: float = -1) -> bool:
        if self._is_locked and blocking:
            life = caller()
            self._waiters.append(life.thread)
            life.wait(lambda: not self._is_locked, None if timeout < 0 else timeout)
            self._waiters.remove(life.thread)
        if self._is_locked:
            return False
        self._is_locked = True
        return True

    def release(self) -> None:
        if not self._is_locked:
            raise RuntimeError("release unlocked lock")
        self._is_locked = False
        for thread in self._waiters:
            thread.wake()

    def locked(self) -> bool:
        return self._is_locked

    def _at_fork_reinit(self) -> None:
        """Do nothing, since a run cannot fork. Modules of the standard library look this up when they are imported."""

    def __enter__(self) -> bool:
        return self.acquire()

    def __exit__(self, *_: object) -> None:
        self.release()
