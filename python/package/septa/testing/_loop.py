"""asyncio's own event loop, on simulated sockets and a host's clock."""

import asyncio
import selectors
import socket
from asyncio.selector_events import BaseSelectorEventLoop
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any, NoReturn
from weakref import WeakSet

from ._blocking import MAX_THREADS, Pool
from ._futures import Future, Work
from ._hosts import Life
from ._scheduler import MILLISECOND, SECOND
from ._sockets import FIRST_DESCRIPTOR, Sockets

# This many turns without a wait take a millisecond. Otherwise a loop of `sleep(0)` would stop the clock.
TURNS_PER_MILLISECOND = 100


class Selector(selectors.SelectSelector):
    def __init__(self, life: Life, sockets: Sockets) -> None:
        super().__init__()
        self._life = life
        self._sockets = sockets
        self._is_waiting = False
        self._last_turn_at = 0
        self._busy_turns = 0

    def register(self, fileobj: Any, events: int, data: Any = None) -> selectors.SelectorKey:
        key = super().register(fileobj, events, data)
        if key.fd < FIRST_DESCRIPTOR:
            self._life.refuse("waits for a real socket or pipe", "replace it in the test")
        return key

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        self._is_waiting = True
        self._life.wait(lambda: timeout == 0 or not self._is_waiting or self._ready(), timeout)
        self._is_waiting = False

        now = self._life.machine.scheduler.now
        self._busy_turns = self._busy_turns + 1 if now == self._last_turn_at else 0
        self._last_turn_at = now
        if self._busy_turns >= TURNS_PER_MILLISECOND:
            self._life.compute(MILLISECOND)
        return self._ready()

    def interrupt(self) -> None:
        if self._is_waiting:
            self._is_waiting = False
            self._life.threads[0].wake()

    def _ready(self) -> list[tuple[selectors.SelectorKey, int]]:
        ready = []
        for key in self.get_map().values():
            if found := self._sockets.by_descriptor.get(key.fd):
                events = selectors.EVENT_READ * found.is_readable() | selectors.EVENT_WRITE * found.is_writable()
                if events & key.events:
                    ready.append((key, events & key.events))
        return ready


class Loop(BaseSelectorEventLoop):
    """The event loop of one life. It is never closed."""

    def __init__(self, life: Life, sockets: Sockets) -> None:
        self.work: WeakSet[Work] = WeakSet()
        self._life = life
        self._network = sockets.network
        self._simulated_selector = Selector(life, sockets)
        self._pools: dict[object, Pool] = {}
        self._crashed_work: list[Work] = []
        super().__init__(self._simulated_selector)
        self.set_debug(False)
        # Collecting a task would run its `finally` blocks.
        life.on_crash[self] = lambda: self._crashed_work.extend(self.work)

    def time(self) -> float:
        return self._life.machine.clock.monotonic() / SECOND

    def create_future(self) -> Future:
        return Future(loop=self)

    def call_soon[*Ts](self, callback: Callable[[*Ts], object], *args: *Ts, context: Any = None) -> asyncio.Handle:
        # The caller can be another host, which completes a shared future.
        self._simulated_selector.interrupt()
        return super().call_soon(callback, *args, context=context)

    def run_in_executor[*Ts](self, executor: Any, func: Callable[[*Ts], Any], *args: *Ts) -> Any:
        executor = executor or vars(self)["_default_executor"]
        if executor not in self._pools:
            self._pools[executor] = self._create_pool(executor)
        work = Work(loop=self)
        vars(asyncio.futures)["_chain_future"](self._pools[executor].submit(partial(func, *args)), work)
        return work

    def _create_pool(self, executor: object) -> Pool:
        if not executor:
            return Pool(self._life, MAX_THREADS, None)
        if not isinstance(executor, ThreadPoolExecutor):
            self._life.refuse("uses an executor that is not simulated", "use `asyncio.to_thread`")
        return Pool(self._life, executor._max_workers, _initializer(executor))

    async def getaddrinfo(self, host: Any, port: Any, *, family: int = 0, **options: int) -> Any:
        name = host.decode() if isinstance(host, bytes) else host
        family, ip = self._network.resolve(self._life, name, family)
        return [(family, options.get("type") or socket.SOCK_STREAM, 0, "", (ip, int(port or 0)))]

    def add_signal_handler[*Ts](self, sig: int, callback: Callable[[*Ts], object], *args: *Ts) -> None:
        self._life.signal_handlers[sig] = lambda *_: self.call_soon_threadsafe(callback, *args)

    def remove_signal_handler(self, sig: int) -> bool:
        return self._life.signal_handlers.pop(sig, None) is not None

    def default_exception_handler(self, context: dict[str, Any]) -> None:
        machine = self._life.machine
        machine.journal.log(machine.name, context["message"])
        if error := context.get("exception"):
            self._life.fail(error)
        machine.journal.warn("asyncio", f"asyncio reports of '{machine.name}': {context['message']}")

    def report_failed_tasks(self) -> None:
        """Report the exceptions that no code has seen. asyncio does that only when a task is collected."""
        machine = self._life.machine
        for task in list(self.work):
            if task._log_traceback and (error := task.exception()):
                # Faults cause these, and the program may have been about to handle one.
                if not isinstance(error, OSError):
                    self._life.fail(error)
                machine.journal.warn("task", f"a task of '{machine.name}' was never awaited, and has raised {error!r}")

    def _refuse(self, *_: Any, **__: Any) -> NoReturn:
        self._life.refuse("needs a real process, pipe or Unix socket", "replace it in the test")

    create_unix_connection = create_unix_server = connect_read_pipe = connect_write_pipe = _refuse
    subprocess_exec = subprocess_shell = _refuse

    def _make_self_pipe(self) -> None:
        pass

    def _write_to_self(self) -> None:
        self._simulated_selector.interrupt()


def _initializer(executor: Any) -> Callable[[], object] | None:
    context = executor._create_worker_context()
    return partial(context.initializer, *context.initargs) if context.initializer else None
