"""Records a run, and ends its process."""

import os
import pickle
from pathlib import Path
from typing import NoReturn

from ._outcome import EVENT, LOG, OUTCOME_FILE, TRACE_FILE, Failure, Outcome
from ._scheduler import SECOND, Scheduler

# Characters. The rest of a line is cut off.
MAX_LINE = 500
# Bytes. Stops a program that prints in an endless loop from filling the disk.
MAX_TRACE = 64 << 20


class Journal:
    """Writes each line at once, so that it survives an abort."""

    def __init__(self, scheduler: Scheduler, folder: Path) -> None:
        self._scheduler = scheduler
        self._folder = folder
        self._outcome = Outcome()
        self._trace = (folder / TRACE_FILE).open("wb", buffering=0)
        self._size = 0

    def event(self, name: str, text: str) -> None:
        self._write(EVENT, name, text)

    def log(self, name: str, text: str) -> None:
        for line in text.splitlines():
            self._write(LOG, name, line if len(line) <= MAX_LINE else line[:MAX_LINE] + "...")

    def fired(self, kind: str) -> None:
        self._outcome.fired[kind] += 1

    def warn(self, topic: str, text: str) -> None:
        self._outcome.warnings.setdefault(topic, text)

    def end(self, failure: Failure | None) -> NoReturn:
        """Exit the process. Unlike an exception, no program can catch that."""
        self._outcome.failure = failure
        self._outcome.steps = self._scheduler.steps
        self._outcome.took = self._scheduler.now
        (self._folder / OUTCOME_FILE).write_bytes(pickle.dumps(self._outcome))
        os._exit(0)

    def _write(self, marker: str, name: str, text: str) -> None:
        line = f"{marker}{self._scheduler.now / SECOND:11.6f}s {name}: {text}\n"
        self._size += self._trace.write(line.encode(errors="backslashreplace"))
        if self._size > MAX_TRACE:
            self.end(Failure(f"the logs and events of the run exceed {MAX_TRACE >> 20} MiB", "flood", is_slow=True))
