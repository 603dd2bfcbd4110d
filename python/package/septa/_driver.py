"""Polls a host from an asyncio loop, and resumes the tasks that wait for its streams."""

import asyncio
import math
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from ._native import Host
from ._sockets import Sockets
from ._udp import Udp
from ._wakeup import Wakeup
from .errors import Error
from .events import (
    Close,
    Connect,
    Event,
    Negotiated,
    Readable,
    Refused,
    Resolve,
    Send,
    SendUdp,
    Shutdown,
    Stopped,
    Writable,
)

# uvloop's clock counts milliseconds: a deadline appears to move by that much, and a shorter timer would spin.
TIMER_SLACK = 0.002
# After this many seconds without a poll, the loop may have been blocked.
MIN_PAUSE = 0.1
# The calendar must gain more seconds than this on the loop's clock to show a sleep of the machine.
MIN_SLEEP = 10
# Turns of the loop in which asyncio reads a socket's last data, finds its end, and reports that.
READ_TURNS = 3


class Driver:
    """Handles the events of sockets and of waiting streams, and passes the others to `on_event`."""

    def __init__(self, host: Host, on_event: Callable[[Event], None]) -> None:
        self.host = host
        self.loop = asyncio.get_running_loop()
        self.sockets = Sockets(host, self._poll, self.poll_soon)
        self.udp = Udp(host, self._poll)
        self.new_wakeup = partial(Wakeup, loop=self.loop)
        self.readers: dict[int, Wakeup] = {}
        self.writers: dict[int, Wakeup] = {}
        self._watchers: dict[int, list[Callable[[], None]]] = {}
        self.polls = 0
        self._refusals: dict[int, Error | None] = {}
        self._on_event = on_event
        self._will_poll = False
        self._timer: asyncio.TimerHandle | None = None
        self._deadline = math.inf
        self._polled_at = self.loop.time()
        self._calendar_lead = time.time() - self._polled_at
        self._is_catching_up = False
        # The calls of `yield_to_tasks` whose turns have not passed.
        self._yields = 0
        self._after_events: deque[Callable[[], None]] = deque()

    def poll_soon(self) -> None:
        """Poll before the loop next waits. Must follow every call of the host; many calls share one poll."""
        if not self._will_poll and not self.sockets.aborted:
            self._will_poll = True
            self.loop.call_soon(self._poll)

    def after_events(self, callback: Callable[[], None]) -> None:
        """Call `callback` once the events of this poll are handled, so that its output leaves in the same poll."""
        self._after_events.append(callback)

    def read_first(self) -> None:
        """After a pause, read the sockets before the next poll, so that it uses no connection that has ended."""
        if not self._is_catching_up and self.loop.time() - self._polled_at >= MIN_PAUSE:
            self._is_catching_up = True
            self.loop.call_soon(self._catch_up, READ_TURNS)

    def yield_to_tasks(self) -> None:
        """Interrupt the poll, and put off all others, until the tasks that it has woken have run."""
        self._yields += 1
        # With two turns, a task that a short stall of the process has made pause can still finish.
        self.loop.call_soon(self.loop.call_soon, self._resume)

    async def negotiated(self, stream: int) -> Error | None:
        """Wait until the peer answers a stream that was just opened, or until it ends. Return a refusal."""
        self._refusals[stream] = None
        self.readers[stream] = wakeup = self.new_wakeup()
        try:
            await wakeup
        finally:
            del self.readers[stream]
            refusal = self._refusals.pop(stream)
        return refusal

    def watch(self, stream: int, callback: Callable[[], None]) -> None:
        """Call `callback` once, when a stream may have been confirmed or cancelled."""
        self._watchers.setdefault(stream, []).append(callback)

    def unwatch(self, stream: int, callback: Callable[[], None]) -> None:
        """Undo `watch`."""
        if callback in self._watchers.get(stream, ()):
            self._watchers[stream].remove(callback)

    def wake_stream(self, stream: int) -> None:
        """Make the tasks that wait for a stream try again."""
        self._call_watchers(stream)
        for wakeup in self.readers.get(stream), self.writers.get(stream):
            if wakeup:
                wakeup.wake_soon()

    def abort(self) -> None:
        """Drop all sockets, report the data that has not arrived, and stop polling."""
        self.sockets.abort()
        self.udp.close()
        if self._timer:
            self._timer.cancel()
        # The host may be disabled.
        with suppress(RuntimeError):
            for loss in self.host._abandon():
                self._on_event(loss)

    def _call_watchers(self, stream: int) -> None:
        for callback in self._watchers.pop(stream, ()):
            self.loop.call_soon(callback)

    def _catch_up(self, turns: int) -> None:
        if turns:
            self.loop.call_soon(self._catch_up, turns - 1)
        else:
            self._is_catching_up = False
            self._poll()

    def _resume(self) -> None:
        self._yields -= 1
        self._poll()

    def _poll(self) -> None:
        if self.sockets.aborted or self._is_catching_up or self._yields:
            return
        self._polled_at = self.loop.time()
        self._will_poll = True
        self.polls += 1
        ready: list[Wakeup] = []
        try:
            self._check_sleep()
            self._drain(ready)
            if ready or self._after_events:
                # A request is read and its answer is sent in one turn of the loop. Tasks that become ready by that
                # wait for the next turn, so that a busy stream cannot starve the rest of the program.
                for wakeup in ready:
                    wakeup.wake_now()
                ready.clear()
                while self._after_events:
                    # Removed last, so that it is called again after an exception such as SystemExit.
                    self._after_events[0]()
                    self._after_events.popleft()
                if self.sockets.aborted:
                    return
                self._drain(ready)
            timeout = self.host.timeout()
        except BaseException:
            self.loop.call_soon(self._recover)
            raise
        finally:
            self._will_poll = False
            for wakeup in ready:
                wakeup.wake_soon()
            if self._after_events:
                self.poll_soon()
        # A timer that is too early costs one empty poll, which is less than moving it for each message.
        if timeout is not None and (deadline := self.loop.time() + timeout) < self._deadline - TIMER_SLACK:
            if self._timer:
                self._timer.cancel()
            self._timer, self._deadline = self.loop.call_at(deadline + TIMER_SLACK, self._expire), deadline

    def _check_sleep(self) -> None:
        """Tell the host of a sleep. The listing of the interfaces causes a poll each second."""
        lead = time.time() - self._polled_at
        if lead - self._calendar_lead > MIN_SLEEP:
            self.host.wake()
        self._calendar_lead = lead

    def _recover(self) -> None:
        """Continue after an exception in a poll, such as the SystemExit of a task."""
        try:
            self.host.timeout()
        except RuntimeError:
            # The host is disabled, so no event would ever end a wait.
            for stream in [*self.readers, *self.writers, *self._watchers]:
                self.wake_stream(stream)
            self._on_event(Stopped())
        else:
            self._poll()

    def _expire(self) -> None:
        self._timer, self._deadline = None, math.inf
        self._poll()

    def _drain(self, ready: list[Wakeup]) -> None:
        while not self._yields and (event := self.host.poll()) is not None:
            if type(event) is Send:
                self.sockets.by_handle[event.socket].send(event.data)
            elif type(event) is Readable:
                if wakeup := self.readers.get(event.stream):
                    ready.append(wakeup)
            elif type(event) is Writable:
                self._call_watchers(event.stream)
                if wakeup := self.writers.get(event.stream):
                    ready.append(wakeup)
            elif isinstance(event, Negotiated | Refused):
                if isinstance(event, Refused) and event.stream in self._refusals:
                    self._refusals[event.stream] = event.error
                self.wake_stream(event.stream)
            elif type(event) is SendUdp:
                self.udp.send(event)
            elif isinstance(event, Connect | Resolve | Shutdown | Close):
                self.sockets.handle(event)
            else:
                self._on_event(event)
