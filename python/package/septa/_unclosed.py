"""Warns of a node that the program has started and never closed."""

import atexit
import os
from weakref import WeakSet

from ._driver import Driver
from ._handlers import log


class UnclosedWarning:
    """Logs a warning when it is garbage collected or the process ends, unless it was cancelled.

    It delivers nothing: the event loop is usually closed by then, and waiting for peers could hang the exit.
    """

    def __init__(self, driver: Driver) -> None:
        self._driver = driver
        self._pid = os.getpid()
        self._is_due = True
        _pending.add(self)

    def cancel(self) -> None:
        """Note that the node has closed."""
        self._is_due = False

    def emit(self) -> None:
        """Log the warning at most once, and not in a forked child."""
        if self._is_due and os.getpid() == self._pid and self._may_have_lost_data():
            log.warning(
                "a node was never closed, so data that it has accepted may not have arrived; "
                "use `async with node`, or call `await node.aclose()` before its event loop ends"
            )
        self.cancel()

    def __del__(self) -> None:
        self.emit()

    def _may_have_lost_data(self) -> bool:
        # Only stopping the host tells, which must not happen while another thread or exit handler can still use it.
        if not self._driver.loop.is_closed():
            return True
        try:
            return bool(self._driver.host._abandon())
        except RuntimeError:
            # The host is disabled.
            return True


_pending: WeakSet[UnclosedWarning] = WeakSet()


# Exit handlers run in reverse order, so those of the program can close their nodes first.
@atexit.register
def _emit_all() -> None:
    for warning in list(_pending):
        warning.emit()
