"""Simulated machines, and the processes on them."""

import itertools
import math
import socket
import threading
from collections.abc import Callable
from ipaddress import ip_address
from random import Random
from typing import NoReturn

from .._native import Host
from .._node import Node
from ._clock import Clock
from ._journal import Journal
from ._outcome import Failure
from ._scheduler import MICROSECOND, SECOND, Scheduler, Thread
from ._tracebacks import failure_of, stack

# Turns of event loops and blocking waits in one run. Ends programs that never rest.
MAX_STEPS = 2_000_000

_local = threading.local()


class Machine:
    """The parts of a host or a client that survive a crash."""

    def __init__(self, number: int, name: str, seed: int, scheduler: Scheduler, journal: Journal) -> None:
        self.number = number
        self.name = name
        self.scheduler = scheduler
        self.journal = journal
        self.ips: dict[int, str] = {
            socket.AF_INET: str(ip_address("10.0.0.0") + number),
            socket.AF_INET6: str(ip_address("fd00::") + number),
        }
        self.rng = Random(f"{seed} host {name}")
        self.clock = Clock(scheduler)
        self.identity = Host()
        self.key_files: dict[str, bytes] = {}
        self.life: Life | None = None
        self.lives = itertools.count()
        self.pauses = 0
        # The maximum delay of each active fault that makes timers late.
        self.lateness: list[int] = []
        # Called after each read and write of a socket.
        self.traffic_watchers: list[Callable[[], None]] = []

    def wake(self) -> None:
        """Make all threads look at the clock again."""
        for thread in self.life.threads if self.life else ():
            thread.wake()

    def crash(self) -> None:
        if life := self.life:
            self.life = None
            self.journal.fired("crash")
            for release in list(life.on_crash.values()):
                release()


class Life:
    """The process of a machine, from its start until a crash."""

    def __init__(self, machine: Machine) -> None:
        self.machine = machine
        self.restarts = next(machine.lives)
        self.threads: list[Thread] = []
        self.signal_handlers: dict[int, object] = {}
        # The node that `Context.address` reaches.
        self.node: Node | None = None
        # The work of the operating system when a process dies, by the resource that it concerns.
        self.on_crash: dict[object, Callable[[], None]] = {}

    def can_run(self) -> bool:
        if self.machine.life is not self:
            return False
        if self.machine.pauses:
            self.machine.journal.fired("pause")
        return not self.machine.pauses

    def spawn(self, body: Callable[[], NoReturn]) -> Thread:
        def main() -> None:
            _local.life = self
            try:
                body()
            except BaseException as error:
                self.fail(error)

        self.threads.append(Thread(self.machine.scheduler, self.can_run, main))
        return self.threads[-1]

    @property
    def thread(self) -> Thread:
        """The calling thread."""
        assert self.machine.scheduler.running
        return self.machine.scheduler.running

    def wait(self, is_done: Callable[[], object], seconds: float | None = None) -> None:
        """Block until `is_done`, or for `seconds` by the host's clock. The code that makes it true wakes the thread."""
        self._count_step()
        clock = self.machine.clock
        deadline = None if seconds is None else self._deadline(seconds)
        while not is_done() and (deadline is None or clock.monotonic() < deadline):
            self.thread.park(None if deadline is None else clock.time_until(deadline))

    def compute(self, duration: int) -> None:
        """Let virtual time pass, whatever the host's clock shows."""
        scheduler = self.machine.scheduler
        end = scheduler.now + duration
        while scheduler.now < end:
            self.thread.park(end - scheduler.now)

    def count_traffic(self) -> None:
        """Let an aimed fault strike right after a read or a write."""
        for watcher in list(self.machine.traffic_watchers):
            watcher()
        if not self.can_run():
            self.thread.park(0)

    def fail(self, error: BaseException) -> NoReturn:
        self.machine.journal.end(failure_of(self.machine.name, error))

    def refuse(self, action: str, advice: str) -> NoReturn:
        """Fail the run, because the program does something that is not simulated."""
        self.machine.journal.end(Failure(f"'{self.machine.name}' {action}; {advice}", action, stack()))

    def _deadline(self, seconds: float) -> int:
        machine = self.machine
        if seconds <= 0:
            return machine.clock.monotonic()
        # Without the margin, rounding could make a program measure less time than it has slept.
        deadline = machine.clock.monotonic() + math.ceil(seconds * SECOND) + MICROSECOND
        if machine.lateness:
            machine.journal.fired("late-timers")
            deadline += machine.rng.randrange(max(machine.lateness))
        return deadline

    def _count_step(self) -> None:
        self.machine.scheduler.count_step()
        if self.machine.scheduler.steps > MAX_STEPS:
            why = f"the run exceeds {MAX_STEPS:,} steps, the last in '{self.machine.name}'; does a loop lack a sleep?"
            self.machine.journal.end(Failure(why, "endless", is_slow=True))


def current() -> Life | None:
    """Return the life to which the calling thread belongs, or None outside a run."""
    return getattr(_local, "life", None)


def caller() -> Life:
    """Work like `current`, for code that only a program can reach."""
    life: Life = _local.life
    return life
