"""The clocks of a host, in nanoseconds."""

from ._scheduler import SECOND, Scheduler

# The first of January 2020, as in the simulator for Rust.
CALENDAR = 1_577_836_800 * SECOND
# Programs take a monotonic time of 0 for long ago.
UPTIME = 100_000 * SECOND
MILLION = 1_000_000


class Clock:
    """A monotonic clock and a calendar, which faults can stop, set or make drift."""

    def __init__(self, scheduler: Scheduler) -> None:
        self.jumped = 0
        self._scheduler = scheduler
        self._ppm = 0
        self._changed_at = 0
        self._value_at_change = 0
        self._pauses = 0
        self._value_at_pause = 0

    def monotonic(self) -> int:
        return UPTIME + self._elapsed()

    def unix_time(self) -> int:
        return max(0, CALENDAR + self.jumped + self._elapsed())

    def time_until(self, deadline: int) -> int | None:
        """Return the virtual time until the monotonic clock passes `deadline`, or None while it stands still."""
        return None if self._pauses else (deadline - self.monotonic()) * MILLION // self._rate() + 1

    def add_drift(self, ppm: int) -> None:
        self._value_at_change = self._unpaused()
        self._changed_at = self._scheduler.now
        self._ppm += ppm

    def add_pauses(self, count: int) -> None:
        """Stop the clocks, or with -1 end a stop. After the last one they jump ahead."""
        self._value_at_pause = self._elapsed()
        self._pauses += count

    def _elapsed(self) -> int:
        return self._value_at_pause if self._pauses else self._unpaused()

    def _unpaused(self) -> int:
        return self._value_at_change + (self._scheduler.now - self._changed_at) * self._rate() // MILLION

    def _rate(self) -> int:
        return max(1, MILLION + self._ppm)
