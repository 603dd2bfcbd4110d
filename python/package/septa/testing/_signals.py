"""Delivers the signals that a host sends to itself. A real one would strike the process of all hosts."""

import inspect
import os
import signal
from collections.abc import Callable
from typing import Any

from ._hosts import caller


def set_handler(signalnum: int, handler: Any) -> Any:
    handlers = caller().signal_handlers
    previous = handlers.get(signalnum, signal.SIG_DFL)
    handlers[signalnum] = handler
    return previous


def raise_signal(number: int) -> None:
    life = caller()
    handler = life.signal_handlers.get(number)
    if callable(handler):
        handler(number, inspect.currentframe())
    elif handler != signal.SIG_IGN:
        life.refuse(f"raised {signal.Signals(number).name} without a handler", "add one inside the program")


def kill(real: Callable[[int, int], None], pid: int, number: int) -> None:
    # The number 0 only asks whether the process exists.
    if pid == os.getpid() and number != 0:
        raise_signal(number)
    else:
        real(pid, number)
