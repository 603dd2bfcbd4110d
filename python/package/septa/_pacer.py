"""Makes a loop of calls that never have to wait yield to the event loop."""

import asyncio
from time import monotonic

from ._driver import Driver

# Stops a program that computes or blocks between its calls from delaying sockets, timers and Ctrl-C.
MAX_BUSY_SECONDS = 0.01


class Pacer:
    """Counts the calls since the host was last polled. A call pauses before its effect, so that it can be cancelled."""

    __slots__ = ("_calls", "_deadline", "_driver", "_max_calls", "_poll")

    def __init__(self, driver: Driver, max_calls: int) -> None:
        self._driver = driver
        self._max_calls = max_calls
        self._poll = -1
        self._calls = 0
        self._deadline = 0.0

    def is_due(self) -> bool:
        """Count a call, and return whether it must pause. Later calls then pause too, which keeps their order."""
        if self._poll != self._driver.polls:
            self._restart()
            return False
        self._calls += 1
        return self._calls >= self._max_calls or monotonic() > self._deadline

    async def pause(self) -> None:
        """Let the event loop take one turn."""
        await asyncio.sleep(0)
        self._restart()

    def _restart(self) -> None:
        self._poll = self._driver.polls
        self._calls = 0
        self._deadline = monotonic() + MAX_BUSY_SECONDS
