"""One run, in a process of its own: its hosts, and its phases before, during and after the faults."""

import asyncio
import gc
import inspect
import math
import signal
import sys
import time
from functools import partial
from pathlib import Path
from random import Random
from typing import NoReturn

from .._native import Plan
from . import _guards, _hashes, _library, _logs, _nodes
from ._context import Common, Context, Program
from ._description import Description, Role
from ._faults import Fault, Player
from ._hosts import Life, Machine
from ._journal import Journal
from ._loop import Loop
from ._network import Network
from ._outcome import Failure
from ._scheduler import SECOND, Scheduler
from ._sockets import Sockets
from ._tracebacks import awaits, awaits_of_others, stack
from ._variables import Variables

# The time from the last fault until `chaos` returns. Crashed hosts restart in it, and delayed bytes and resets arrive.
SETTLING = SECOND
REAL_LOCKS = """\
if it waits for a lock or a queue from before the run, such as a global `threading.Lock()`:
  that one is real, and waiting for it stops all threads; create it inside the program
"""


class Run:
    def __init__(self, test: Description, programs: dict[str, Program], plan: Plan, folder: Path) -> None:
        gc.disable()
        gc.freeze()
        _hashes.restart(plan.seed)
        _nodes.simulate(plan.seed)

        self._test = test
        self._programs = programs
        self._plan = plan
        self._scheduler = Scheduler(Random(f"{plan.seed} order") if plan.is_order_seeded else None)
        self._journal = Journal(self._scheduler, folder)
        self._machines = [
            Machine(number, name, plan.seed, self._scheduler, self._journal)
            for number, name in enumerate(test.names, 1)
        ]
        self._sockets = Sockets(Network(plan, self._machines))
        self._player = Player(self._machines, self._sockets, self._boot)
        self._common = Common({it.name: it for it in self._machines}, folder / "disks", self._start_chaos)
        self._variables_of_test = Variables(list(programs.values()), test.module)
        self._variables_of_hosts = Variables([programs[name] for name in test.names if test.roles[name] is Role.HOST])
        self._loops: list[Loop] = []
        self._main_tasks: dict[str, asyncio.Task[None]] = {}
        self._running_clients = [name for name in test.names if test.roles[name] is not Role.HOST]
        self._has_chaos_begun = False
        self._has_chaos_ended = False
        self._chaos_events: list[asyncio.Event] = []

        _library.simulate(plan.seed, self._sockets)
        _logs.capture()
        _guards.install(folder, self._common.disks)

    def play(self) -> NoReturn:
        for machine in self._machines:
            self._boot(machine)
        self._scheduler.after(int(self._test.timeout * SECOND), self._time_out_before_chaos)
        self._watch()

    def _watch(self) -> NoReturn:
        """Start the hosts, and fail the run if one of their steps takes too much real time."""
        limit = self._test.step_timeout
        # Native code that keeps the interpreter's lock also stops this thread. Then the alarm kills the process.
        alarm = math.ceil(2 * limit) + 1
        signal.alarm(alarm)
        self._scheduler.hand_over()
        while True:
            steps = self._scheduler.steps
            time.sleep(limit)
            signal.alarm(alarm)
            if self._scheduler.steps == steps and (thread := self._scheduler.running):
                name = next((it.name for it in self._machines if it.life and thread in it.life.threads), "?")
                why = f"'{name}' hangs: it has computed or blocked for {limit} s of real time (`Test.step_timeout`)"
                details = stack(sys._current_frames()[thread.ident]) + REAL_LOCKS
                self._journal.end(Failure(why, "hang", details, is_slow=True))

    def _boot(self, machine: Machine) -> None:
        life = machine.life = Life(machine)
        life.on_crash["variables"] = self._warn_of_surviving_state
        life.spawn(partial(self._run_loop, life))

    def _warn_of_surviving_state(self) -> None:
        if changed := self._variables_of_hosts.changed():
            advice = "create state inside the program, or use `cx.shared` if it is meant to survive"
            self._journal.warn("state", f"a crash has not reset {', '.join(changed)}; {advice}")

    def _run_loop(self, life: Life) -> NoReturn:
        loop = Loop(life, self._sockets)
        self._loops.append(loop)
        self._main_tasks[life.machine.name] = loop.create_task(self._run_program(life))
        loop.run_forever()
        life.refuse("stopped its event loop", "return from the program instead")

    async def _run_program(self, life: Life) -> None:
        name = life.machine.name
        chaos_ended = asyncio.Event()
        self._chaos_events.append(chaos_ended)
        try:
            work = self._programs[name](Context(life, self._common, chaos_ended))
            if not inspect.isawaitable(work):
                raise TypeError("a program must be an async function that takes a Context")
            await work
        except BaseException as error:
            life.fail(error)

        self._journal.log(name, "the program has returned")
        if name in self._running_clients:
            self._running_clients.remove(name)
            self._end_if_done()

    def _start_chaos(self) -> None:
        if not self._has_chaos_begun:
            self._has_chaos_begun = True
            self._player.play([Fault(**fields) for fields in self._plan.faults(self._test.names)])
            self._scheduler.after(self._plan.heal, self._player.heal)
            self._scheduler.after(self._plan.heal + SETTLING, self._end_chaos)

    def _end_chaos(self) -> None:
        self._has_chaos_ended = True
        self._journal.log("*", "the faults have ended")
        for event in self._chaos_events:
            event.set()
        self._scheduler.after(int(self._test.timeout * SECOND), partial(self._time_out, "the faults ended"))
        self._end_if_done()

    def _end_if_done(self) -> None:
        if self._running_clients or (self._has_chaos_begun and not self._has_chaos_ended):
            return
        self._report_failed_tasks()
        if self._test.has_faults and not self._has_chaos_begun:
            why = "the faults are played: a client must `await cx.chaos()`, or the test must have `.faults([])`"
            self._journal.end(Failure(f"not met: {why}", "no chaos"))
        if changed := self._variables_of_test.changed():
            advice = "use `cx.shared`, and assert in a client"
            self._journal.warn("result", f"the test does not see the run's changes to {', '.join(changed)}; {advice}")
        self._journal.end(None)

    def _time_out_before_chaos(self) -> None:
        if not self._has_chaos_begun:
            self._time_out("the start, and no program has called `cx.chaos()`")

    def _time_out(self, since: str) -> NoReturn:
        self._report_failed_tasks()
        names = " and ".join(f"'{name}'" for name in self._running_clients)
        why = f"every client returns: {names} did not, within {self._test.timeout}s (`Test.timeout`) after {since}"
        places = [self._stacks(name) for name in self._running_clients]
        self._journal.end(Failure(f"not met: {why}", "timeout", "".join(places)))

    def _stacks(self, name: str) -> str:
        main = self._main_tasks[name]
        others = [task.get_coro() for task in asyncio.all_tasks(main.get_loop()) if task is not main]
        return f"'{name}' waits in\n{awaits(main.get_coro())}{awaits_of_others(name, others)}"

    def _report_failed_tasks(self) -> None:
        gc.collect()
        for loop in self._loops:
            loop.report_failed_tasks()
