"""The result of a run, and the files by which it leaves the run's process."""

import hashlib
import pickle
import re
import signal
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

OUTCOME_FILE = "outcome"
TRACE_FILE = "trace"
STACKS_FILE = "stacks"
# The first character of a line of the trace. Only events must be equal in a replay, since logs can hold an `id()`.
EVENT = "."
LOG = " "
# The addresses of objects and the simulator's own folders, which differ even between equal runs.
INCIDENTAL = re.compile(r"(?<= at 0x)[0-9a-f]+|(?<=septa-run-)\w+|(?<=septa-worker-)\w+")


@dataclass
class Failure:
    why: str
    # A smaller plan must fail with the same cause.
    cause: str
    details: str = ""
    # Such a run ends at a limit, so it is not played again.
    is_slow: bool = False


@dataclass
class Outcome:
    failure: Failure | None = None
    steps: int = 0
    took: int = 0
    # How often faults of each kind had an effect.
    fired: Counter[str] = field(default_factory=Counter)
    # One text for each topic.
    warnings: dict[str, str] = field(default_factory=dict)
    trace: list[str] = field(default_factory=list)

    @property
    def cause(self) -> str | None:
        return self.failure.cause if self.failure else None

    def lines(self, marker: str) -> list[str]:
        return [line[1:] for line in self.trace if line.startswith(marker)]

    def texts(self) -> list[str]:
        """Return the log and the reason of the failure, in a form that replays can compare."""
        lines = self.lines(LOG)
        if self.failure:
            lines.append(self.failure.why)
        return [INCIDENTAL.sub("...", line) for line in lines]

    def digest(self) -> str:
        return hashlib.sha256(repr((self.lines(EVENT), self.took, self.steps)).encode()).hexdigest()[:16]


def read_outcome(folder: Path, exit_code: int) -> Outcome:
    """Return the outcome of a run whose process has exited."""
    if (folder / OUTCOME_FILE).exists():
        outcome: Outcome = pickle.loads((folder / OUTCOME_FILE).read_bytes())
    else:
        outcome = Outcome(_abrupt_end(exit_code, (folder / STACKS_FILE).read_text(errors="replace")))
    if (folder / TRACE_FILE).exists():
        outcome.trace = (folder / TRACE_FILE).read_text("utf-8", "replace").splitlines()
    return outcome


def _abrupt_end(exit_code: int, stacks: str) -> Failure:
    if exit_code == -signal.SIGALRM:
        return Failure("the run hangs in native code (`Test.step_timeout`)", "hang", stacks, is_slow=True)
    how = f"exited with code {exit_code}" if exit_code >= 0 else f"was killed: {signal.strsignal(-exit_code)}"
    return Failure(f"the process of the run {how}", how, stacks)


def printable(text: str) -> str:
    """Escape the characters that could control a terminal."""
    if text.isprintable():
        return text
    return "".join(it if it.isprintable() or it == "\n" else ascii(it)[1:-1] for it in text)
