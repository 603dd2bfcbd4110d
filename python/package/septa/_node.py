"""The node for asyncio."""

import asyncio
import inspect
import os
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextvars import copy_context
from typing import Self
from weakref import WeakSet

from . import _simulated, events
from ._addresses import QUIC, dialable, multiaddr, split_listen
from ._channel import Channel
from ._congestion import Congestion
from ._dht import Dht
from ._driver import Driver
from ._graceful import GracefulShutdown
from ._guesses import DRAIN_INTERVAL, Writers
from ._handlers import MAX_HANDLERS, Handler, Handlers, log, served_stream
from ._interfaces import InterfaceWatch
from ._listener import Listener
from ._mailboxes import Mailboxes
from ._multicast import Multicast
from ._named import Named
from ._native import Host, peer_id_of
from ._peers import News, Peers
from ._requests import NO_TIMEOUT, Requests
from ._sockets import Socket, check_server, share_port
from ._stream import Stream
from ._topic import Topic
from ._unclosed import UnclosedWarning
from .errors import ClosedError, ConnectionLostError, DialError, Error

# Seconds. A peer need not answer identify at all.
IDENTIFY_TIMEOUT = 30
# After a cancellation, a node ends within this time plus `drain_timeout_ms`, which makes 3 seconds by default.
CANCEL_TIMEOUT_MS, DEFAULT_DRAIN_TIMEOUT_MS = 2000, 1000
# The part of that time that is left for reporting the losses and closing the sockets.
CLEANUP_MS = 200


class Node:
    """A libp2p node for asyncio. It runs inside `async with`, and belongs to that event loop and process.

    A `peer` is an address such as "/ip4/192.0.2.1/tcp/4001/p2p/12D3KooW...", also with ip6 or dns, or with
    "/udp/4001/quic-v1" for QUIC or "/tcp/4001/ws" for a WebSocket. For a peer that is connected or was dialed before,
    its id is enough. Every coroutine can be cancelled.

    Args:
        key: The private key, from `load_or_create_key` or `Node.key`. Default: a new one.
        listen: (host, port), a text such as "4001", "quic://0.0.0.0:4001", "ws://*:4001" or a multiaddr, a list of
            texts, or None to only dial. Without a transport, it means TCP. Default: a free TCP port on loopback.
        serve: A handler for each protocol; see `Node.serve`. Default: only ping and identify.
        announce: The addresses that peers are told, without "/p2p/...". Default: those of `listen`.
        relays: The addresses of relays through which peers can reach this node. Default: none.
        bootstrap: Addresses to dial while the node has few connections. Default: none.
        mdns: Whether to find peers on the local network. To be found, listen on "0.0.0.0". Default: False.
        allowed_origins: The sites whose web pages can open a WebSocket. Default: all.
        trusted_proxies: The IPs or networks whose X-Forwarded-For names the client of a WebSocket. Default: none.
        on_event: A plain function that is called with each `events.PeerEvent`. Default: they are only logged.
        max_handlers: The most handlers that run at once. Further streams are reset. Default: 16384.
        congestion: "bbr", which fills a line that loses packets, or "cubic". Default: Cubic; over TCP, the system's.
        swarm_key: The content of the swarm.key of a private network. It turns QUIC off. Default: none.
        noise_protocol: The name of Noise. Any other turns TLS and QUIC off. Default: "/noise".
        protocol_version: The protocol version that identify reports. Default: "ipfs/0.1.0".
        settings: Limits and timeouts, such as max_streams=384; see `Host`.

    """

    def __init__(
        self,
        *,
        key: bytes | None = None,
        listen: str | tuple[str, int] | list[str] | None = ("127.0.0.1", 0),
        serve: Mapping[str, Handler] | None = None,
        announce: Sequence[str] | None = None,
        relays: Sequence[str] | None = None,
        bootstrap: Sequence[str] | None = None,
        mdns: bool = False,
        allowed_origins: Sequence[str] = (),
        trusted_proxies: Sequence[str] = (),
        on_event: Callable[[events.PeerEvent], object] | None = None,
        max_handlers: int = MAX_HANDLERS,
        congestion: str | None = None,
        swarm_key: bytes | None = None,
        noise_protocol: str | None = None,
        protocol_version: str | None = None,
        **settings: int,
    ) -> None:
        if on_event is not None and (not callable(on_event) or inspect.iscoroutinefunction(on_event)):
            raise TypeError("on_event must be a plain function; it can create a task")
        if _simulated.key_of_node:
            key = _simulated.key_of_node(self, key)
        self._host = Host(
            key=key,
            clock=None,
            relays=relays,
            bootstrap=bootstrap,
            mdns=mdns,
            congestion=congestion,
            swarm_key=swarm_key,
            noise_protocol=noise_protocol,
            protocol_version=protocol_version,
            **settings,
        )
        self._congestion = Congestion(congestion) if congestion else None
        self._has_relays, self._has_mdns = relays is not None, mdns
        self._multicast: Multicast | None = None
        self._interfaces: InterfaceWatch | None = None
        self._mailboxes = Mailboxes(self._host, self._command, self._reach)
        self._named = Named(self._host, self._mailboxes)
        self._listen, self._listen_quic = split_listen(listen)
        self._announced = announce
        self._websocket = allowed_origins, trusted_proxies
        self._on_event = on_event
        self._handlers = Handlers(max_handlers)
        self._peers = Peers()
        self._streams: WeakSet[Stream] = WeakSet()
        self._addresses: list[str] = []
        self._driver: Driver | None = None
        self._servers: list[Listener] = []
        self._pid = os.getpid()
        # Otherwise handlers would inherit the variables of the task that happened to dial.
        self._context = copy_context()
        drain_timeout_ms = settings.get("drain_timeout_ms", DEFAULT_DRAIN_TIMEOUT_MS)
        self._cancel_timeout = (CANCEL_TIMEOUT_MS + drain_timeout_ms - CLEANUP_MS) / 1000
        self._exception_at_start: BaseException | None = None
        self._unclosed_warning: UnclosedWarning | None = None
        # The tasks that are waiting in the grace of `aclose`.
        self._draining_tasks: set[asyncio.Task[object] | None] = set()
        # The tasks that are waiting in `shutting_down`.
        self._tasks_awaiting_shutdown: set[asyncio.Task[object] | None] = set()
        self._tasks_told_of_losses: WeakSet[asyncio.Task[object]] = WeakSet()
        self._graceful: GracefulShutdown | None = None
        self._graceful_end: asyncio.Task[None] | None = None
        self._closing = False
        self._shutting_down = asyncio.Event()
        self._stopped = asyncio.Event()
        for protocol, handler in (serve or {}).items():
            self.serve(protocol, handler)

    @property
    def peer_id(self) -> str:
        """The name by which peers know this node. It follows from the key."""
        return self._host.peer_id

    @property
    def key(self) -> bytes:
        """The private key. Keep it secret; `Node(key=...)` has the same id again."""
        return self._host.key

    @property
    def addresses(self) -> list[str]:
        """The addresses that reach this node, with its id. Loopback stands for 0.0.0.0 and ::."""
        return [f"{address}/p2p/{self.peer_id}" for address in self._addresses]

    @property
    def peers(self) -> frozenset[str]:
        """The ids of the connected peers."""
        return frozenset(self._peers.connections)

    def serve(self, protocol: str, handler: Handler, *, with_cancellation: bool = False) -> None:
        """Run `await handler(stream)` in a new task for each stream that a peer opens for `protocol`.

        The stream is closed when the handler returns. An exception resets it and goes to the loop's exception handler,
        which prints it. Those that any peer can cause are only logged: StreamResetError, ConnectionLostError, and
        asyncio's IncompleteReadError and LimitOverrunError.

        With `with_cancellation`, the task is cancelled when its caller is gone; see `Stream.cancelled`. Use it for
        subscriptions and long polls, but not for uploads whose sender leaves without waiting for a response.
        """
        if not callable(handler):
            raise TypeError(f"the handler of {protocol!r} must be an async function that takes a stream")
        self._host.serve(protocol)
        self._handlers.by_protocol[protocol] = handler
        self._handlers.with_cancellation.discard(protocol)
        if with_cancellation:
            self._handlers.with_cancellation.add(protocol)
        if self._driver:
            self._driver.poll_soon()

    def channel(self, name: str) -> Channel:
        """Return the channel `name`. The first call opens it, and it lasts as long as the node."""
        self._prepare()
        return self._named.channel(name)

    def subscribe(self, name: str) -> Topic:
        """Return the topic `name`. The first call joins it, until `Topic.close`.

        From then on, the node asks its peers for further peers, and dials those while it has few.
        """
        self._prepare()
        return self._named.topic(name)

    def requests(self, name: str) -> Requests:
        """Return the object that sends and serves the requests called `name`. It lasts as long as the node."""
        self._prepare()
        return self._named.requests(name)

    def dht(self, network: str, *, client: bool = False, store_values: bool = True) -> Dht:
        """Return a Kademlia network, which the first call joins through any server that the node connects to.

        Args:
            network: A name such as "office", or a protocol that ends in a version, such as "/kameo/registry/1.0.0".
            client: Whether the node only sends requests, as a short-lived one should. In "ipfs" it always does.
            store_values: Whether a server stores any value of any peer, up to 32 MiB in all. If not, it stores none.

        """
        self._prepare()
        return self._named.dht(network, client=client, store_values=store_values)

    async def relay_addresses(self) -> list[str]:
        """Wait for a relay, and return the addresses that reach this node through it. Raise Error if none works."""
        return await self._mailboxes.retry(events.Reserved, Host.relay_addresses)

    async def connect(self, peer: str) -> str:
        """Dial a peer unless it is connected, and return its id. Raise DialError with the cause.

        Through a relay that limits its circuits, this returns once a hole is punched.
        """
        await self._mailboxes.pace()
        return await self._connect(peer)

    async def open(self, peer: str, protocol: str, *, wait_for_ready: bool | None = None) -> Stream:
        """Connect to a peer and open a stream. While the connection has `max_streams`, calls wait their turn.

        Return once the peer has agreed; raise StreamRefusedError if it does not serve `protocol`. A peer that is at
        its own limit or is shutting down is asked again for 10 seconds, and then StreamResetError is raised. A peer
        that is kept or has been connected is dialed again for as long. After a call has waited in vain for one that is
        not kept, later calls raise DialError after their own dial, until it connects again. A peer without an address,
        such as a client that does not listen, is not waited for.

        With `wait_for_ready=True`, the call waits for any peer until it is cancelled. With False, it never waits.
        """
        driver = self._running()
        handle = self._command().connect_and_open(peer, protocol)
        if wait_for_ready is not None:
            self._host.set_wait_for_ready(handle, bool(wait_for_ready))
        stream = self._new_stream(handle, peer_id_of(peer), protocol)
        was_connected = stream.peer in self._peers.connections and stream.peer not in self._peers.leaving
        try:
            refusal = await driver.negotiated(handle)
            if was_connected and isinstance(refusal, DialError):
                raise ConnectionLostError(f"connection lost: {refusal}")
            if refusal:
                raise refusal
            # Raises if it was the end of the node that woke this task.
            self._running()
        except BaseException:
            stream.reset()
            raise
        stream._writers = Writers()
        return stream

    async def ping(self, peer: str) -> float:
        """Connect to a peer and return the round-trip time in seconds. Raise Error if it does not answer."""
        peer = await self.connect(peer)
        while not self._command().ping(peer):
            await self._wait_connected(peer, events.OpenUnblocked)
        event = await self._peers.wait(peer, events.Pong, events.PingFailed)
        if isinstance(event, events.PingFailed):
            raise event.error
        assert isinstance(event, events.Pong)
        return event.seconds

    async def identify(self, peer: str) -> events.Identified:
        """Connect to a peer and return its latest description of itself. Raise Error if none comes in 30 seconds."""
        peer = await self.connect(peer)
        try:
            async with asyncio.timeout(IDENTIFY_TIMEOUT):
                while (identity := self._peers.identity(peer)) is None:
                    await self._wait_connected(peer, events.Identified)
        except TimeoutError:
            raise Error(f"{peer} has not answered identify in {IDENTIFY_TIMEOUT} s") from None
        return identity

    def keep(self, peer: str) -> None:
        """Stay connected to a peer until `disconnect`: dial now, and with growing delays after each failure or loss."""
        self._command().keep(peer)

    def disconnect(self, peer: str) -> None:
        """Close the connections to a peer after delivering their data as `aclose` does, and stop dialing it."""
        self._command().disconnect(peer)
        if (peer_id := peer_id_of(peer)) in self._peers.connections:
            self._peers.leaving.add(peer_id)
        self._fail_dial(peer, "this program has disconnected it")

    def ban(self, peer: str, seconds: float | None = None) -> None:
        """Disconnect a peer and deny it for `seconds`, or until `unban`.

        Its unread messages and data are dropped, and no further handler begins for it.
        """
        self._command().ban(peer, seconds)

        peer_id = peer_id_of(peer)
        self._handlers.cancel_unstarted(peer_id)
        self._named.cancel_unstarted(peer_id)
        for stream in self._streams:
            if stream.peer == peer_id:
                stream._drop_input()

        self._fail_dial(peer, "this program has banned it")

    def unban(self, peer: str) -> None:
        """Lift the ban of a peer, if it has one."""
        self._command().unban(peer)

    def metrics(self) -> str:
        """Return the current metrics in the text format of Prometheus. Call it on the node's loop."""
        return self._command().metrics()

    async def serve_forever(self) -> None:
        """Wait until the node is closed or this task is cancelled."""
        if not self._closing:
            self._running()
        await self._stopped.wait()

    async def shutting_down(self) -> None:
        """Wait until a shutdown has begun. A handler that would run for ever, such as a long poll, should end then."""
        task = asyncio.current_task()
        self._tasks_awaiting_shutdown.add(task)
        try:
            await self._shutting_down.wait()
        finally:
            self._tasks_awaiting_shutdown.discard(task)

    async def start(self) -> None:
        """Start the node, as `async with` does. Raise OSError if it cannot listen.

        Call `aclose` before the event loop ends. Otherwise queued data is lost, and a warning is logged.
        """
        if self._driver or self._closing:
            raise RuntimeError("a node starts only once; create another with the same key")
        self._exception_at_start = sys.exception()
        driver = self._driver = Driver(self._host, self._handle)
        driver.sockets.congestion = self._congestion
        self._unclosed_warning = UnclosedWarning(driver)
        self._mailboxes.start(driver)
        try:
            # Before the first await, during which the host can dial.
            quic = [(*end, QUIC) for address in self._listen_quic for end in driver.udp.listen(*address)]
            driver.udp.enable_dials()
            bound: list[tuple[str, int, str]] = []
            for address, transports in self._listen:
                server = await driver.loop.create_server(lambda: Socket(driver.sockets), *address)
                listener = Listener(server, driver.sockets)
                self._servers.append(listener)
                check_server(server, address)
                listener.start()
                ends = [socket.getsockname() for socket in sorted(server.sockets, key=lambda it: it.family)]
                bound += [(end[0], end[1], it) for end in ends for it in transports]
                self._host.websocket([multiaddr(*it) for it in bound], *self._websocket)
                for socket in server.sockets if self._has_relays else ():
                    share_port(socket)
            bound += quic
            listeners, self._addresses = [multiaddr(*it) for it in bound], [dialable(*it) for it in bound]
            self._command().announce(listeners if self._announced is None else self._announced)
            self._interfaces = InterfaceWatch(self._host, driver.poll_soon)
            if self._has_mdns:
                self._multicast = Multicast(self._host, driver.poll_soon)
        except BaseException:
            for listener in self._servers:
                listener.close()
            await self.aclose()
            raise

    async def shutdown_gracefully(self, timeout: float) -> None:  # noqa: ASYNC109 - a cancellation does not stop it
        """Wait for all work, deliver what was sent, and stop the node. After `timeout` seconds, cut off the rest.

        New requests and streams of peers are refused, and their callers try again after the restart. The whole node
        stays usable while a handler, a call of this node or an open stream is left. A stream is open until it is
        closed, or until both sides have ended and all its data is read. Nothing counts as idle, so end whatever would
        wait for ever at `shutting_down`. A relay does not wait for its circuits, and reports each as cut off.

        A handler that still wants to respond calls `begin_shutdown`. One that awaits this call is not waited for: its
        request is refused, and its stream is closed. Of several calls, the earliest deadline counts.

        Raise ShutdownError if work was cut off or data may not have arrived. The node is closed even then.
        """
        self.begin_shutdown(timeout)
        await self._await_graceful_end()
        if self._graceful:
            self._graceful.raise_losses()
        self._raise_losses()

    def begin_shutdown(self, timeout: float) -> None:
        """Begin `shutdown_gracefully` and return at once. Await that call elsewhere for the outcome."""
        if not timeout >= 0:
            raise ValueError("the timeout must be at least 0 seconds")
        if not self._driver or self._driver.sockets.aborted:
            return
        if not self._graceful:
            self._stop_listening()
            self._graceful = GracefulShutdown(self._driver, self._handlers.tasks)
            self._graceful_end = self._driver.loop.create_task(self._end_gracefully(self._graceful))
        self._mailboxes.command_even_if_closed().shutdown_gracefully(min(timeout, NO_TIMEOUT))

    async def aclose(
        self,
        timeout: float | None = None,  # noqa: ASYNC109 - it also prolongs the wait for a peer that pauses
        *,
        grace: float = 0,
    ) -> None:
        """Stop the node, as the end of `async with` does. Unlike `shutdown_gracefully`, this cuts off running work.

        New requests and streams are refused, and their callers try again after the restart. For up to `grace` seconds,
        the running handlers go on and can use the whole node, also those whose stream has ended. This does not wait for
        a handler that is reading a stream which has carried nothing for 2 seconds.

        Then this cancels the handlers, closes all streams, and delivers what channels, topics, responses and streams
        have accepted. It waits for up to `timeout` seconds, or without one while the data makes progress. If it is
        cancelled, it drops the connections at once. The rest is logged, and reported as `events.Dropped`. So are
        cancelled handlers, except those of streams that only wait for new input or for `shutting_down`.

        A stream of `open` that another running task is writing is not finished. The peer gets an error after its data,
        and this node reports `events.Dropped`, as it does for its own requests that have no response yet.

        If a cancellation or Ctrl-C has led to this call, and there is no `timeout`, the data gets at most 3 seconds:
        2 seconds and `drain_timeout_ms`.

        Messages and bytes that have arrived can still be read afterwards.

        Raise DialError if `Channel.send` has queued messages for an absent peer and they were given up, unless `flush`
        has raised for them or `take_returned` has returned them. The node is closed even then. Each task gets this
        error once, and it never replaces another exception or a cancellation.
        """
        if timeout is not None:
            if not timeout >= 0:
                raise ValueError("the timeout must be at least 0 seconds")
            timeout = min(timeout, NO_TIMEOUT)
        if not grace >= 0:
            raise ValueError("the grace must be at least 0 seconds")

        exception = sys.exception()
        if self._graceful and timeout is None and not self._is_cancelled():
            await self._await_graceful_end()
        await self._close(timeout, grace)
        if exception is None or exception is self._exception_at_start:
            self._raise_losses()

    async def __aenter__(self) -> Self:
        await self.start()
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is not None:
            # Peers must not mistake interrupted streams for complete ones. Handlers see to their own.
            for stream in set(self._streams).difference(self._handlers.tasks.values()):
                stream._release()
            # `aclose` cannot see an exception that an exit stack passes in.
            if task := asyncio.current_task():
                self._tasks_told_of_losses.add(task)
        await self.aclose()
        # `aclose` holds the error back while an exception is being handled around the block.
        self._raise_losses()

    def __repr__(self) -> str:
        return f"<septa.Node {self.peer_id}>"

    async def _await_graceful_end(self) -> None:
        if not (self._graceful and self._graceful_end):
            return
        if task := asyncio.current_task():
            self._named.refuse_request_of(task)
            self._graceful.add_caller(task)
        await asyncio.shield(self._graceful_end)

    async def _end_gracefully(self, graceful: GracefulShutdown) -> None:
        await self._stopped.wait()
        for report in graceful.cut_handlers():
            self._handle(report)
        await self._close(0, 0)

    def _stop_listening(self) -> None:
        if os.getpid() != self._pid:
            # Closing would take the sockets out of a selector that the parent shares.
            raise RuntimeError("the node was created before fork(); create a new one in the child")
        while self._servers:
            self._servers.pop().close()
        self._shutting_down.set()

    async def _close(self, timeout: float | None, grace: float) -> None:  # noqa: ASYNC109 - that of `aclose`
        if self._driver and not self._closing:
            await self._drain(grace)

        default_timeout = self._cancel_timeout if self._is_cancelled() else None
        if self._closing or not self._driver:
            is_handler = asyncio.current_task() in self._handler_tasks()
            # It is the close in progress that has cancelled the handlers.
            if timeout is None and not is_handler:
                timeout = default_timeout
            if self._closing and timeout is not None:
                self._mailboxes.command_even_if_closed().shutdown(timeout)
            if self._driver and not is_handler:
                await self._stopped.wait()
            return
        driver = self._running()
        self._closing = True
        began = driver.loop.time()
        callers = {asyncio.current_task(), *(self._graceful.callers if self._graceful else ())}
        handlers = [task for task in self._handler_tasks() if task not in callers]
        try:
            if asyncio.current_task() is not self._graceful_end:
                self._report_cut_off(had_grace=grace > 0)
            for task in handlers:
                task.cancel()
            self._named.refuse_request_of(asyncio.current_task())
            self._peers.close()
            self._mailboxes.wake_all()
            if handlers:
                # A cancelled `gather` would continue to wait, even for a handler that waits for this task.
                await asyncio.wait(handlers, timeout=timeout)
            # Streams that were just garbage collected close in this turn.
            await asyncio.sleep(0)
            for stream in list(self._streams):
                stream._close_with_node()
            self._host.shutdown(default_timeout if timeout is None else max(0, began + timeout - driver.loop.time()))
            driver.poll_soon()
            await self._stopped.wait()
        finally:
            for task in handlers:
                task.cancel()
            driver.abort()
            if self._unclosed_warning:
                self._unclosed_warning.cancel()
            self._mailboxes.wake_all()
            if self._interfaces:
                self._interfaces.close()
            if self._multicast:
                self._multicast.close()
            self._stopped.set()
            for stream in list(self._streams):
                stream.reset()
        await asyncio.gather(*driver.sockets.tasks, return_exceptions=True)

    def _raise_losses(self) -> None:
        """Raise the DialError that `send` has held back, once in each task."""
        # The task that has begun the close may be one that the program never awaits, so it is not the only one.
        task = asyncio.current_task()
        if not self._stopped.is_set() or task is None or task in self._tasks_told_of_losses:
            return
        try:
            losses = self._host._losses_to_absent_peers()
        except RuntimeError:
            # The host is disabled.
            return
        if losses:
            self._tasks_told_of_losses.add(task)
            raise DialError(losses)

    async def _drain(self, grace: float) -> None:
        """Refuse new work, and wait for up to `grace` seconds while peers' requests and streams are running."""
        loop = self._running().loop
        self._stop_listening()

        deadline = loop.time() + grace
        caller = asyncio.current_task()
        self._draining_tasks.add(caller)
        try:
            # A stream becomes idle by time alone, without an event.
            while not self._closing and self._has_work() and loop.time() < deadline:  # noqa: ASYNC110
                await asyncio.sleep(DRAIN_INTERVAL)
        except asyncio.CancelledError:
            await self._close(0, 0)
            raise
        finally:
            self._draining_tasks.discard(caller)

    def _has_work(self) -> bool:
        self._mailboxes.command_even_if_closed()
        # Handlers that close the node must not wait for themselves or for each other.
        closers = {asyncio.current_task(), *self._draining_tasks}
        try:
            # The host also knows the requests that have no task yet, but it cannot leave out those of the closers.
            if self._host._drain() and closers.isdisjoint(self._handler_tasks()):
                return True
            return any(task not in closers and not task.done() for task in self._busy_handlers())
        except RuntimeError:
            # The host is disabled, and its sockets must be closed all the same.
            return False

    def _busy_handlers(self) -> Iterator[asyncio.Task[None]]:
        """Yield the handlers that a grace waits for. They can outlive their streams and connections."""
        yield from self._named.tasks()
        yield from (task for task, stream in self._handlers.tasks.items() if stream._is_handler_busy())

    def _report_cut_off(self, *, had_grace: bool) -> None:
        """Report the handlers that a close cancels, except the idle ones of streams."""
        others = (task for task in self._named.tasks() if task is not asyncio.current_task())
        requests = sum(not task.done() and not task.cancelling() for task in others)
        if requests or self._has_working_stream_handler() or (had_grace and self._has_work()):
            reason = "closing the node has cancelled running handlers; give `aclose` a longer `grace`"
            self._handle(events.Dropped(0, None, reason, requests))

    def _has_working_stream_handler(self) -> bool:
        """Return whether a stream's handler waits for something other than new input or the end of the node."""
        awaiting_end = self._draining_tasks | self._tasks_awaiting_shutdown
        for task, stream in self._handlers.tasks.items():
            # A handler can also close the node from a task of its own, as in a TaskGroup.
            is_ending = task in awaiting_end or stream is served_stream.get() or task.done() or task.cancelling()
            if not is_ending and not stream._is_idle():
                return True
        return False

    def _is_cancelled(self) -> bool:
        """Return whether the caller is handling a cancellation or Ctrl-C that came after the start of the node."""
        # `Task.cancelling` would also count old cancellations, such as those that a TaskGroup leaves behind.
        error = sys.exception()
        while error is not None and error is not self._exception_at_start:
            if isinstance(error, asyncio.CancelledError | KeyboardInterrupt):
                return True
            # `asyncio.timeout` and TaskGroup turn a cancellation into another exception.
            error = error.__context__
        return False

    def _running(self) -> Driver:
        if self._closing:
            raise ClosedError("the node is closed")
        if not self._driver:
            raise RuntimeError("the node is not started; use it inside `async with septa.Node() as node`")
        if self._driver.loop is not asyncio.get_running_loop():
            raise RuntimeError("the node belongs to another event loop; each loop and forked process needs its own")
        return self._driver

    def _command(self) -> Host:
        """Return the host for one call, which a poll will follow."""
        self._running().poll_soon()
        return self._host

    def _prepare(self) -> None:
        """Work like `_command`, for a call that is also allowed before the start."""
        if self._driver:
            self._command()

    async def _connect(self, peer: str) -> str:
        """Work like `connect`, but without a pause that could reorder calls."""
        peer_id = peer_id_of(peer)
        try:
            connected = self._command().connect(peer)
        except ValueError as error:
            if "/" in peer:
                raise
            # A loop of retries must let the peer come back.
            await asyncio.sleep(0)
            # The id is valid, but the peer has left and its address is unknown.
            raise DialError(f"cannot connect to {peer_id}: {error}") from None
        if not connected:
            event = await self._peers.wait(peer_id, events.Opened, events.DialFailed)
            if isinstance(event, events.DialFailed):
                raise DialError(f"cannot connect to {peer_id}: {event.reason}")
        return peer_id

    async def _reach(self, peer: str) -> str:
        """Work like `connect`, but faster for the id of a connected peer."""
        is_connected = peer in self._peers.connections and peer not in self._peers.leaving
        return peer if is_connected else await self._connect(peer)

    def _handler_tasks(self) -> list[asyncio.Task[None]]:
        return [*self._handlers.tasks, *self._named.tasks()]

    def _new_stream(self, handle: int, peer: str, protocol: str) -> Stream:
        stream = Stream(self._running(), handle, peer, protocol)
        self._streams.add(stream)
        return stream

    def _fail_dial(self, peer: str, reason: str) -> None:
        """End the waits for a dial that the host has given up without an event."""
        self._peers.handle(events.DialFailed(peer_id_of(peer), will_retry=False, reason=reason))
        self._named.wake_senders(peer_id_of(peer))

    async def _wait_connected(self, peer: str, kind: type[News]) -> None:
        """Wait for an event of `kind`, or for a change of the connections that the peer survives."""
        reason = "it has closed"
        if peer in self._peers.connections:
            event = await self._peers.wait(peer, kind, events.Opened, events.Closed)
            reason = event.reason if isinstance(event, events.Closed) else reason
        if peer not in self._peers.connections:
            raise ConnectionLostError(f"connection to {peer} lost: {reason}")

    def _handle(self, event: events.Event) -> None:
        if isinstance(event, events.Accepted):
            if self._closing:
                self._host.close(event.stream)
            elif not (self._handlers.is_full() and self._host.defer(event.stream)):
                self._handlers.start(self._new_stream(event.stream, event.peer, event.protocol), self._context)
        elif isinstance(event, events.Stopped):
            self._peers.close()
            self._stopped.set()
        elif isinstance(event, News):
            self._peers.handle(event)
        elif isinstance(event, events.Multicast) and self._multicast:
            self._multicast.send(event.interface, event.data)
        self._named.handle(event)
        if self._graceful:
            self._graceful.handle(event)
        if isinstance(event, events.PeerEvent):
            _log_event(event)
            if self._on_event:
                asyncio.get_running_loop().call_soon(self._on_event, event, context=self._context)


def _log_event(event: events.PeerEvent) -> None:
    if isinstance(event, events.Dropped) and event.is_queued:
        log.warning("messages for %s are still queued: %s", event.peer, event.reason)
    elif isinstance(event, events.Failing | events.Dropped):
        log.warning("%r", event)
    else:
        log.info("%r", event)
