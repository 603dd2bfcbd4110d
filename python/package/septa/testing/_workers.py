"""Starts the workers of a test, and keeps them in step with it."""

import atexit
import os
import subprocess
import sys
import tempfile
from contextlib import suppress
from multiprocessing import Pipe
from pathlib import Path
from typing import Any

from .._native import Plan
from ._description import Description
from ._origin import Origin, find_origin, pytest_item
from ._outcome import Outcome, printable
from ._worker import Verdict

# Real seconds for the imports and fixtures before a check, and for their teardown.
START_TIMEOUT = 120
EXIT_TIMEOUT = 10
# The characters of a worker's output that an error shows.
SHOWN_OUTPUT = 4000
BOOTSTRAP = "import sys; sys.path[:] = sys.argv[2:]; from septa.testing._worker import main; main(int(sys.argv[1]))"
RULE = "`check` starts the test again in two new processes, so its imports and fixtures must work beside a copy"


class Worker:
    def __init__(self, origin: Origin) -> None:
        self._scratch = tempfile.TemporaryDirectory(prefix="septa-worker-")
        self._output = Path(self._scratch.name, "output")
        self.connection, other_end = Pipe()
        with other_end, self._output.open("wb") as output:
            self._process = subprocess.Popen(
                [sys.executable, "-c", BOOTSTRAP, str(other_end.fileno()), *sys.path],
                cwd=origin.folder,
                env={**os.environ, "PYTHONHASHSEED": "0", "COVERAGE_FILE": str(Path(self._scratch.name, "coverage"))},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                pass_fds=[other_end.fileno()],
            )
        self.connection.send((origin, Path(self._scratch.name)))

    def wait_for(self, test: Description) -> None:
        if not self.connection.poll(START_TIMEOUT):
            raise self._error(f"has not reached `check` in {START_TIMEOUT} s")
        if (other := self._receive()) != test:
            raise self._error(f"has reached a different test: {other} instead of {test}")

    def play(self, plan: Plan) -> Outcome:
        self.connection.send(plan.with_legend([]))
        outcome: Outcome = self._receive()
        return outcome

    def join(self) -> None:
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(EXIT_TIMEOUT)
        self._process.kill()
        self._process.wait()
        self._scratch.cleanup()

    def _receive(self) -> Any:
        try:
            return self.connection.recv()
        except EOFError, ConnectionError:
            raise self._error("has ended early") from None

    def _error(self, event: str) -> RuntimeError:
        output = printable(self._output.read_text(errors="replace")[-SHOWN_OUTPUT:])
        return RuntimeError(f"{RULE}. One of them {event}. Its output:\n{output}")


class Workers:
    """Two copies of a test. Replays use the second, so they notice a value that differs between processes."""

    def __init__(self, item: Any) -> None:
        self.origin = find_origin(item)
        self.checks = 0
        # The workers get it only at the next check, so that the code after the last one runs once.
        self.verdict: Verdict | None = None
        self.first = Worker(self.origin)
        self.second = Worker(self.origin)

    def advance_to(self, test: Description) -> None:
        if self.checks:
            if not self.verdict:
                raise RuntimeError("an earlier `check` of this test was interrupted, or is still running")
            for worker in self.first, self.second:
                worker.connection.send(self.verdict)
        self.verdict = None
        self.checks += 1
        for worker in self.first, self.second:
            worker.wait_for(test)

    def close(self) -> None:
        for worker in self.first, self.second:
            worker.connection.close()
        for worker in self.first, self.second:
            worker.join()


_by_item: dict[object, Workers] = {}


def of_caller() -> Workers:
    """Return the workers of the running test or script. They end with it."""
    item = pytest_item()
    if item not in _by_item:
        _by_item[item] = Workers(item)
        at_end = item.addfinalizer if item else atexit.register
        at_end(lambda: _by_item.pop(item).close())
    return _by_item[item]
