"""Plays the seeds or the plan of one check, and explains the result."""

import math
import re
import shlex
import time
import zlib
from collections import Counter
from itertools import zip_longest
from pathlib import Path
from textwrap import indent

from .._native import Plan
from ._description import Description, Role
from ._options import Options
from ._outcome import EVENT, LOG, Outcome, printable
from ._scheduler import SECOND
from ._workers import Workers

# One of this many passing seeds is played again, to prove that the application is deterministic.
REPLAY_ONE_IN = 5
# The runs of the search for a smaller plan.
MAX_PLAYS = 300
# From this many runs on, a kind of fault that the test names must have had an effect.
RUNS_THAT_PROVE = 20
SHOWN_LOG_LINES = 20
# Bytes. Stops a wrong path, such as a log's, from filling memory.
MAX_PLAN_SIZE = 4 << 20
# The characters of a test's name that the names of its files keep.
MAX_FILE_STEM = 100
FOLDER = ".septa-sim"
USUAL_CAUSES = """\
what usually causes it:
  a time, a key or a random value from before the run, such as a global `uuid4()` or a fixture's result
  a real file that outlives the run; use `cx.disk`
  `id()`, `os.getpid()`, or the clocks and randomness of a native library such as `ssl`
  the order of a set of functions, of objects with `__slots__`, or of objects whose class is defined during the run
"""


class SimulationWarning(UserWarning):
    """A check has tested less than it seems to, for example because something was not simulated."""


class Session:
    def __init__(self, test: Description, workers: Workers) -> None:
        self.warnings: dict[str, str] = {}
        self._test = test
        self._workers = workers
        self._options = Options()
        # A plan holds the name as one word.
        self._base_name = re.sub(r"[\s#]", "-", workers.origin.name)
        self._name = self._base_name + (f"#{workers.checks}" if workers.checks > 1 else "")

    def run(self, seeds: range) -> None:
        """Raise AssertionError with the explanation if the check fails."""
        for name in self._options.ignored:
            self.warnings[name] = f"{name} has no effect in Python"
        for name in self._workers.origin.capturing_fixtures:
            self.warnings[name] = f"`{name}` does not see the run, which is another process; assert in a client"
        if self._options.plan:
            plan = self._read_plan(self._workers.origin.folder / self._options.plan)
            if plan:
                self._run_one(plan)
        elif self._options.seed is not None:
            self._run_one(self._draw(self._options.seed))
        else:
            self._run_seeds(self._options.choose(seeds))

    def _run_one(self, plan: Plan) -> None:
        outcome = self._judge(plan, replay=True)
        print(printable("\n".join(outcome.lines(LOG))))
        print(f"{self._name}: seed {plan.seed} passed, and was the same when played again; trace {outcome.digest()}")

    def _run_seeds(self, seeds: range) -> None:
        deadline = time.monotonic() + 60 * (self._options.minutes or math.inf)
        fired: Counter[str] = Counter()
        runs = 0
        for seed in seeds:
            fired += self._judge(self._draw(seed), replay=runs % REPLAY_ONE_IN == 0).fired
            runs += 1
            if time.monotonic() > deadline:
                break
        if not runs:
            self.warnings["shard"] = "this shard has no seeds, so nothing was played"
            return

        replays = math.ceil(runs / REPLAY_ONE_IN)
        print(f"{self._name}: {runs} seeds passed; {replays} were played again, and were the same")
        print(f"  faults that had an effect: {', '.join(sorted(fired)) or 'none'}; crashes: {fired['crash']}")
        if idle := [kind for kind in self._test.faults or () if not fired[kind]]:
            text = f"these faults never changed anything: {', '.join(idle)}"
            if runs >= RUNS_THAT_PROVE:
                raise AssertionError(f"{self._name}: {text}")
            self.warnings["idle"] = text
        elif self._test.faults is None and not fired["partition"] and not fired["reset"]:
            self.warnings["idle"] = "no fault of the network mattered; do the hosts talk during `chaos()`?"

    def _draw(self, seed: int) -> Plan:
        test = self._test
        kinds = Plan.default_kinds() if test.faults is None else test.faults
        length = test.chaos_length if kinds else 0
        return Plan.draw(self._name, seed, test.count(Role.HOST, Role.CLIENT), test.count(Role.HOST), kinds, length)

    def _read_plan(self, path: Path) -> Plan | None:
        """Return None for the plan of another check in the same test."""
        with path.open("rb") as file:
            data = file.read(MAX_PLAN_SIZE + 1)
        if len(data) > MAX_PLAN_SIZE:
            raise ValueError(f"{path} is too long for a plan")
        try:
            plan = Plan(data.decode(), self._test.names)
        except ValueError as error:
            raise ValueError(printable(f"{path}: {error}")) from None

        if plan.scenario and plan.scenario != self._name:
            text = printable(f"{path} is a plan of the test {plan.scenario}, not of {self._name}")
            if plan.scenario.partition("#")[0] != self._base_name:
                raise ValueError(text)
            self.warnings["plan"] = f"{text}, which has played nothing"
            return None
        for fault in plan.faults(self._test.names):
            highest = max(fault["hosts"], default=0)
            if highest > len(self._test.names):
                raise ValueError(f"{path}: '{fault['text']}' names a host that does not exist")
            if fault["kind"] == "crash" and highest > self._test.count(Role.HOST):
                raise ValueError(f"{path}: '{fault['text']}' names a client, which cannot crash")
        return plan

    def _judge(self, plan: Plan, *, replay: bool) -> Outcome:
        outcome = self._workers.first.play(plan)
        self.warnings = outcome.warnings | self.warnings
        if outcome.failure and outcome.failure.is_slow:
            raise self._explain(plan, plan, outcome, is_minimal=False)
        if outcome.failure or replay:
            self._require_same(plan, outcome)
        if outcome.failure:
            raise self._shrink(plan, outcome)
        return outcome

    def _require_same(self, plan: Plan, outcome: Outcome) -> None:
        again = self._workers.second.play(plan)
        if (again.digest(), again.cause) == (outcome.digest(), outcome.cause):
            if difference := _first_difference(outcome.texts(), again.texts()):
                text = f"seed {plan.seed} may not replay: its log or its failure differs in another process\n"
                self.warnings.setdefault("texts", text + difference + USUAL_CAUSES.rstrip())
            return
        text = "the application is not deterministic: the same plan "
        text += f"first ended with '{_ending(outcome)}', then with '{_ending(again)}'\n"
        text += _first_difference(outcome.lines(EVENT), again.lines(EVENT))
        if failure := outcome.failure or again.failure:
            text += failure.details
        raise self._error(plan, text + USUAL_CAUSES)

    def _shrink(self, found: Plan, outcome: Outcome) -> AssertionError:
        def fails(plan: Plan) -> int | None:
            other = self._workers.first.play(plan)
            return other.took if other.cause == outcome.cause else None

        if not found.faults(self._test.names):
            return self._explain(found, found, outcome, is_minimal=True)
        smallest, is_minimal = found.shrink(outcome.took, MAX_PLAYS, self._draw, fails)
        last = self._workers.first.play(smallest)
        self._require_same(smallest, last)
        if last.cause != outcome.cause:
            # It has failed only once, for example because of a real file.
            return self._explain(found, found, outcome, is_minimal=False)
        return self._explain(found, smallest, last, is_minimal=is_minimal)

    def _explain(self, found: Plan, plan: Plan, outcome: Outcome, *, is_minimal: bool) -> AssertionError:
        assert outcome.failure
        names = self._test.names
        text = f"{outcome.failure.why}\n"
        if outcome.steps:
            text += f"  it ended after step {outcome.steps} at {outcome.took / SECOND:.3f}s; trace {outcome.digest()}\n"
        text += outcome.failure.details
        if lines := outcome.lines(LOG)[-SHOWN_LOG_LINES:]:
            text += "the last log lines:\n" + "".join(f"  {line}\n" for line in lines)

        share = f"with {len(plan.faults(names))} of {len(found.faults(names))} faults"
        text += f"the smallest failing plan, {share}:\n" if is_minimal else f"a plan {share}, not proven smallest:\n"
        text += indent(plan.with_names(names), "  ")
        return self._error(found, text + self._save(plan, outcome))

    def _save(self, plan: Plan, outcome: Outcome) -> str:
        # A plan from a file must replace neither that file nor the saved plan of its seed.
        tag = f"-{outcome.digest()[:8]}" if self._options.plan else ""
        stem = re.sub(r"\W", "-", self._name, flags=re.ASCII)[-MAX_FILE_STEM:]
        # Tests in different files can have the same name.
        stem += f"-{zlib.crc32(self._workers.origin.command.encode()):08x}"
        folder = self._workers.origin.folder / FOLDER
        path = folder / f"{stem}-{plan.seed}{tag}.plan"
        log = path.with_suffix(".log")
        try:
            folder.mkdir(exist_ok=True)
            (folder / ".gitignore").write_text("*\n")
            path.write_text(plan.with_legend(self._test.names), "utf-8")
            log.write_text("".join(printable(line[1:]) + "\n" for line in outcome.trace), "utf-8")
        except OSError as error:
            return f"the plan cannot be saved: {error}\n"
        return f"this plan is saved; play it with\n  {self._command('SEPTA_PLAN', path)}\nthe whole log is in {log}\n"

    def _error(self, found: Plan, text: str) -> AssertionError:
        file = self._options.plan
        command = self._command("SEPTA_PLAN", file) if file else self._command("SEPTA_SEED", found.seed)
        text += "".join(f"warning: {warning}\n" for warning in self.warnings.values())
        return AssertionError(
            printable(f"{self._name} fails with seed {found.seed}: {text}replay it with\n  {command}")
        )

    def _command(self, variable: str, value: object) -> str:
        return f"{variable}={shlex.quote(str(value))} {self._workers.origin.command}"


def _first_difference(lines: list[str], others: list[str]) -> str:
    for line, other in zip_longest(lines, others, fillvalue="nothing more"):
        if line != other:
            return f"the first difference:\n  {line}\n  {other}\n"
    return ""


def _ending(outcome: Outcome) -> str:
    why = outcome.failure.why if outcome.failure else "success"
    return f"{why}, after {outcome.steps} steps, trace {outcome.digest()[:8]}"
