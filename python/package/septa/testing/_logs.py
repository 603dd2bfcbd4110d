"""Turns `print` and `logging` into log lines of the calling host."""

import io
import logging
import sys
from contextlib import suppress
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
    sys.unraisablehook = sys.__unraisablehook__

    # With a handler in place, `basicConfig` adds none that would print each line again.
    logging.root.handlers = [logging.NullHandler()]
    logging.root.setLevel(min(logging.root.level, logging.INFO))
    # The events of connections would crowd out the program's lines.
    septa = logging.getLogger("septa")
    septa.setLevel(septa.level or logging.WARNING)
    logging.captureWarnings(True)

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
