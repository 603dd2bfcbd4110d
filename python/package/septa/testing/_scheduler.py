"""Virtual time, and threads of which only one runs at a time.

Each event loop has a thread, so a program can block in `time.sleep` while other hosts go on. A crash never resumes the
threads of its host, so no `finally` runs.
"""

import gc
import heapq
import itertools
from _thread import allocate_lock, start_new_thread
from collections.abc import Callable
from functools import partial
from random import Random

# Virtual time is counted in nanoseconds.
MICROSECOND = 1_000
MILLISECOND = 1_000_000
SECOND = 1_000_000_000
# Python's own schedule of collections depends on the history of the process, and finalizers have effects.
STEPS_PER_COLLECTION = 1_000
STEPS_PER_FULL_COLLECTION = 20_000


class Scheduler:
    """The queue of everything that will happen. With `order`, threads that wake together run in a random order."""

    def __init__(self, order: Random | None) -> None:
        self.now = 0
        self.steps = 0
        self.running: Thread | None = None
        self._order = order
        self._queue: list[tuple[int, float, int, Callable[[], None]]] = []
        self._numbers = itertools.count()

    def at(self, time: int, action: Callable[[], None]) -> None:
        """Schedule an action of the simulator. It precedes the threads that wake at that time."""
        heapq.heappush(self._queue, (max(time, self.now), 0, next(self._numbers), action))

    def after(self, delay: int, action: Callable[[], None]) -> None:
        self.at(self.now + delay, action)

    def wake_at(self, time: int, resume: Callable[[], None]) -> None:
        rank = 1 + self._order.random() if self._order else 1
        heapq.heappush(self._queue, (max(time, self.now), rank, next(self._numbers), resume))

    def count_step(self) -> None:
        self.steps += 1
        if self.steps % STEPS_PER_FULL_COLLECTION == 0:
            gc.collect()
        elif self.steps % STEPS_PER_COLLECTION == 0:
            gc.collect(1)

    def hand_over(self) -> None:
        """Advance until a thread is due, and let it run. The timeout of the run keeps the queue from running empty."""
        self.running = None
        while not self.running:
            self.now, _, _, action = heapq.heappop(self._queue)
            action()
        self.running.turn.release()


class Thread:
    """A real thread that runs only in its turn. `body` must never return."""

    def __init__(self, scheduler: Scheduler, can_run: Callable[[], bool], body: Callable[[], None]) -> None:
        self._scheduler = scheduler
        self._can_run = can_run
        self._body = body
        self._turns = 0
        self.turn = allocate_lock()
        self.turn.acquire()
        self.ident = start_new_thread(self._main, ())
        self.wake()

    def _main(self) -> None:
        self.turn.acquire()
        self._body()

    def wake(self, delay: int = 0) -> None:
        """End the thread's current or next `park` after `delay`, unless something else has ended it."""
        self._scheduler.wake_at(self._scheduler.now + delay, partial(self._resume, self._turns))

    def park(self, timeout: int | None = None) -> None:
        """Let the others run. This can return early, so callers check their condition in a loop."""
        if timeout is not None:
            self.wake(timeout)
        self._scheduler.hand_over()
        self.turn.acquire()

    def _resume(self, turns: int) -> None:
        if turns == self._turns and self._can_run():
            self._turns += 1
            self._scheduler.running = self
