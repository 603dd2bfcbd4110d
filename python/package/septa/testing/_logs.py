"""Turns `print` and `logging` into log lines of the calling host, and passes its warnings on to the test."""

import io
import logging
import sys
import warnings
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

from ._hosts import Life, current
from ._journal import MAX_LINE


class Output(io.RawIOBase):
    def __init__(self) -> None:
        self._unfinished: dict[Life, bytes] = {}

    def writable(self) -> bool:
        return True

    def write(self, data: Any) -> int:
        if life := current():
            lines, _, rest = (self._unfinished.get(life, b"") + bytes(data)).rpartition(b"\n")
            # A character has up to four bytes.
            self._unfinished[life] = rest[: 4 * MAX_LINE + 1]
            life.machine.journal.log(life.machine.name, lines.decode(errors="replace"))
        return len(data)


def capture() -> None:
    output: Any = Output()
    sys.stdout = sys.stderr = io.TextIOWrapper(output, "utf-8", "backslashreplace", write_through=True)
    # pytest's hook would collect these for a report that this process never makes.
    sys.unraisablehook = _pass_on_unraisable

    # With a handler in place, `basicConfig` adds none that would print each line again.
    logging.root.handlers = [logging.NullHandler()]
    logging.root.setLevel(min(logging.root.level, logging.INFO))
    # The events of connections would crowd out the program's lines.
    septa = logging.getLogger("septa")
    septa.setLevel(septa.level or logging.WARNING)
    logging.captureWarnings(True)
    warnings.showwarning = partial(_pass_on_warning, warnings.showwarning)

    create = logging.getLogRecordFactory()
    formatter = logging.Formatter("%(levelname)s %(name)s: %(message)s")

    # Unlike a handler, this also sees the loggers that do not propagate.
    def create_and_log(*arguments: Any, **options: Any) -> logging.LogRecord:
        record = create(*arguments, **options)
        if life := current():
            text = str(record.msg)
            # A wrong format does not stop a real program either.
            with suppress(Exception):
                text = formatter.format(record)
            life.machine.journal.log(life.machine.name, text)
        return record

    logging.setLogRecordFactory(create_and_log)


def _pass_on_warning(log: Callable[..., None], text: object, kind: type, file: str, line: int, *rest: Any) -> None:
    log(text, kind, file, line, *rest)
    if life := current():
        life.machine.journal.warn(f"{file}:{line}", f"{file}:{line}: {kind.__name__}: {text}")


def _pass_on_unraisable(report: Any) -> None:
    """Report the exception of a finalizer. With `-W error`, a coroutine that was never awaited raises one."""
    sys.__unraisablehook__(report)
    if life := current():
        kind = report.exc_type.__name__
        life.machine.journal.warn(kind, f"a finalizer has raised {kind}: {report.exc_value}")
