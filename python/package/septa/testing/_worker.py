"""A process that runs the user's test again up to `check`, and there forks once for each run.

Only a new interpreter can fix the hashes of strings, and replace the clocks before the program imports them.
"""

import faulthandler
import os
import signal
import sys
import tempfile
import traceback
import warnings
from dataclasses import dataclass
from multiprocessing.connection import Connection, wait
from pathlib import Path
from typing import Any, NoReturn

from .._native import Plan
from . import _hashes, _library
from ._context import Program
from ._description import Description
from ._outcome import STACKS_FILE, Outcome, read_outcome
from ._run import Run

# None unless this process is a worker.
parent: Connection[Any, Any] | None = None


@dataclass
class Verdict:
    """The end of a check. A worker repeats it, so that its copy of the test takes the same path to the next check."""

    error: Exception | None
    warnings: list[str]


def main(descriptor: int) -> None:
    global parent
    parent = Connection(descriptor)
    origin, scratch = parent.recv()
    _library.install_switches()
    origin.run_again(scratch)


def serve(test: Description, programs: dict[str, Program]) -> Verdict:
    """Play the parent's plans, until it gets to its next check."""
    assert parent
    _hashes.prepare()
    try:
        parent.send(test)
        while not isinstance(request := parent.recv(), Verdict):
            parent.send(_play(test, programs, Plan(request)))
    except EOFError, ConnectionError:
        sys.exit()
    return request


def _play(test: Description, programs: dict[str, Program], plan: Plan) -> Outcome:
    assert parent
    with tempfile.TemporaryDirectory(prefix="septa-run-") as name:
        exited, held_by_run = os.pipe()
        # Python warns if a fixture has started a thread. A run that waits for that thread is reported as hanging.
        with warnings.catch_warnings(action="ignore"):
            pid = os.fork()
        if not pid:
            _become_run(test, programs, plan, Path(name))

        os.close(held_by_run)
        try:
            # The parent sends nothing during a run, so its connection is ready only if it has closed.
            wait([exited, parent])
        finally:
            os.close(exited)
            os.kill(pid, signal.SIGKILL)
            _, status = os.waitpid(pid, 0)
        return read_outcome(Path(name), os.waitstatus_to_exitcode(status))


def _become_run(test: Description, programs: dict[str, Program], plan: Plan, folder: Path) -> NoReturn:
    try:
        with (folder / STACKS_FILE).open("w") as stacks:
            faulthandler.enable(stacks, all_threads=False)
            signal.signal(signal.SIGALRM, signal.SIG_DFL)
            faulthandler.register(signal.SIGALRM, stacks, chain=True)
            try:
                Run(test, programs, plan, folder).play()
            except BaseException:
                traceback.print_exc(file=stacks)
    finally:
        os._exit(1)
