"""The class that describes and checks a test."""

import math
import os
import sys
import warnings
from collections.abc import Iterable
from typing import Literal, Self

from .._native import Plan
from . import _worker, _workers
from ._context import Program
from ._description import Description, Role
from ._hosts import current
from ._options import SEED_LIMIT
from ._outcome import printable
from ._session import Session, SimulationWarning

FaultKind = Literal[
    "partition",
    "reset",
    "crash",
    "pause",
    "clock-pause",
    "clock-drift",
    "calendar-jump",
    "late-timers",
    "block-udp",
    "block-tcp",
    "new-ip",
    "router-restart",
    "slow-link",
]


class Test:
    """A test of named hosts and clients, which run asyncio programs in virtual time while faults strike.

    Each seed is one run, in a process of its own:

    1. Every program starts on its own event loop. Dials wait for the first 100 ms, so servers can listen in time.
    2. The faults begin when the first program calls `Context.chaos` or `Context.chaos_for`.
    3. The faults end, and the run passes once all clients have returned.

    An exception of a program, of a handler or of a task that is never awaited fails the run. Shrinking regards two
    exceptions as the same bug if they have the same type and come from the same line.
    """

    # pytest would collect the class for its name.
    __test__ = False

    def __init__(self) -> None:
        self._test = Description()
        self._programs: dict[str, Program] = {}

    def host(self, name: str, program: Program) -> Self:
        """Add a host, which every kind of fault can strike. The run does not wait for its program.

        After a crash, the program starts again with the same identity, address and disk.
        """
        return self._add(Role.HOST, name, program)

    def client(self, name: str, program: Program) -> Self:
        """Add a client, whose program must return for the run to pass. Faults strike only its connections."""
        return self._add(Role.CLIENT, name, program)

    def observer(self, name: str, program: Program) -> Self:
        """Add a client at which no fault is aimed, because it only checks `Context.shared` state."""
        return self._add(Role.OBSERVER, name, program)

    def faults(self, kinds: Iterable[FaultKind]) -> Self:
        """Set the kinds of faults; `[]` turns them off. Default: those from "partition" to "late-timers".

        A check of 20 seeds or more fails if a kind that is named here never has an effect. A shorter check warns.
        """
        if isinstance(kinds, str):
            raise TypeError(f"`faults` takes a list, such as [{kinds!r}]")
        chosen: list[str] = sorted(kinds)
        for kind in chosen:
            if kind not in Plan.kinds():
                raise ValueError(f"the fault {kind!r} is not simulated in Python; choose from {Plan.kinds()}")
        self._test.faults = chosen
        return self

    def chaos_length(self, seconds: float) -> Self:
        """Set how long faults strike. Make it at least three times your longest timeout. Default: 180."""
        self._test.chaos_length = _positive("chaos_length", seconds)
        return self

    def timeout(self, seconds: float) -> Self:
        """Set the virtual time that clients can take before the faults, and again after them. Default: 600."""
        self._test.timeout = _positive("timeout", seconds)
        return self

    def step_timeout(self, seconds: float) -> Self:
        """Set the real time for which a program can compute or block before it counts as hanging. Default: 20."""
        self._test.step_timeout = _positive("step_timeout", seconds)
        return self

    def check(self, seeds: range) -> None:
        """Run the test with each seed, unless SEPTA_SEED, SEPTA_SEEDS or SEPTA_PLAN names others.

        Raise AssertionError if a seed fails, with the fewest faults that cause it and a command that replays it.

        The calling test or script starts again in two new processes, up to this call. So its fixtures run three times,
        and the caller does not see the variables that programs change.
        """
        __tracebackhide__ = True
        self._validate(seeds)
        self._test.module = sys._getframe(1).f_globals.get("__name__", "")
        verdict = _worker.serve(self._test, self._programs) if _worker.parent else self._judge(seeds)
        if verdict.error:
            raise verdict.error
        for text in verdict.warnings:
            warnings.warn(printable(text), SimulationWarning, stacklevel=2)

    def _judge(self, seeds: range) -> _worker.Verdict:
        workers = _workers.of_caller()
        workers.advance_to(self._test)
        try:
            session = Session(self._test, workers)
            session.run(seeds)
            workers.verdict = _worker.Verdict(None, list(session.warnings.values()))
        except (AssertionError, ValueError, OSError) as error:
            workers.verdict = _worker.Verdict(error.with_traceback(None), [])
        return workers.verdict

    def _add(self, role: Role, name: str, program: Program) -> Self:
        if name in self._programs:
            raise ValueError(f"the test already has a host or a client named {name!r}")
        if not callable(program):
            raise TypeError(f"the program of {name!r} must be an async function that takes a Context")
        self._test.roles[name] = role
        self._programs[name] = program
        return self

    def _validate(self, seeds: range) -> None:
        """Find the mistakes that need no run."""
        test = self._test
        if not hasattr(os, "fork"):
            raise NotImplementedError("septa.testing needs `os.fork`, which this system lacks")
        if current():
            raise RuntimeError("a program cannot call `check`")
        if not isinstance(seeds, range) or not seeds or not 0 <= seeds[0] <= seeds[-1] < SEED_LIMIT:
            raise ValueError(f"`check` takes seeds such as range(20), not {seeds!r}")
        if not test.count(Role.CLIENT, Role.OBSERVER):
            raise ValueError("the test has no client, so nothing decides whether a run passes; add a `.client`")

        has_pair = test.count(Role.HOST, Role.CLIENT) > 1
        if test.has_faults and not has_pair and not test.count(Role.HOST):
            raise ValueError("no fault can strike; add a `.host`, or turn faults off with `.faults([])`")
        for kind in test.faults or ():
            is_of_network = kind in ("partition", "reset")
            if is_of_network and not has_pair:
                raise ValueError(f"the fault '{kind}' can never strike: it needs two hosts or clients")
            if not is_of_network and not test.count(Role.HOST):
                raise ValueError(f"the fault '{kind}' can never strike: it spares clients, and the test has no `.host`")


def _positive(name: str, seconds: float) -> float:
    if not 0 < seconds < math.inf:
        raise ValueError(f"`{name}` must be a number of seconds above 0, not {seconds!r}")
    return seconds
