"""The requests of a node, for asyncio."""

import asyncio
from collections import OrderedDict
from collections.abc import Awaitable, Callable
from contextlib import suppress
from contextvars import copy_context
from functools import partial
from typing import Any

from ._handlers import note_handler, report
from ._mailboxes import Mailboxes, Message, as_bytes
from ._native import Host
from .errors import ClosedError, ConnectionLostError, DialError, Error, RequestRefusedError, RequestTimeoutError

RequestHandler = Callable[[Message], Awaitable[bytes | bytearray | memoryview]]

# Seconds. The host takes no infinite time.
NO_TIMEOUT = 1e9


class Requests:
    """Requests to and from each peer that has the same name for them, from `Node.requests`."""

    def __init__(self, mailboxes: Mailboxes, host: Host, handle: int, name: str) -> None:
        self._mailboxes, self._host, self._handle, self._name = mailboxes, host, handle, name
        self._handler: RequestHandler | None = None
        self._context = copy_context()
        self._with_cancellation = False
        # Both are by request. The host limits those that are not answered.
        self._unstarted: OrderedDict[int, Message] = OrderedDict()
        self._tasks: dict[int, asyncio.Task[Any]] = {}
        # The requests whose handlers wait for the end of the node.
        self._refused_early: set[int] = set()
        host.set_serving(handle, False)

    @property
    def name(self) -> str:
        """The name that all peers use for them."""
        return self._name

    async def request(
        self,
        peer: str,
        data: bytes | bytearray | memoryview,
        *,
        timeout: float | None = 30,  # noqa: ASYNC109 - without a default, a silent peer would hang the caller
        wait_for_ready: bool | None = None,
    ) -> bytes:
        """Connect to a peer, send it a request and return its response. By default, a request has at most 1 MiB.

        If the peer is kept or has been connected, the request follows it through a restart until the timeout, and is
        never handled twice. A peer that is not kept is waited for once, and without a timeout for 30 seconds. Until it
        connects again, later requests then raise DialError after their own dial, as they do for a new peer. With
        `wait_for_ready`, the request always waits, or never. Cancelling the call tells the peer.

        Up to 4096 requests to one peer wait for their turn. A further one raises Error, and is not sent.

        Raise RequestRefusedError if that refuses or fails, and StreamRefusedError if the peer does not know the name.
        Unless an error `is_unhandled`, the peer may have acted on the request.
        """
        data = as_bytes(data)
        seconds = None if timeout is None or timeout >= NO_TIMEOUT else max(timeout, 0)
        self._mailboxes.read_first()
        try:
            return await self._send(peer, data, seconds, wait_for_ready)
        except RequestRefusedError as refusal:
            refusal._is_received = True
            if not refusal._is_at_deadline:
                raise
            cause, is_unhandled = str(refusal), refusal.is_unhandled
        except Error as error:
            if not error._is_at_deadline or isinstance(error, DialError):
                raise
            cause, is_unhandled = str(error), error.is_unhandled

        timed_out = RequestTimeoutError(f"{peer} has not answered {self._name!r} in {timeout} s: {cause}")
        timed_out.is_unhandled = is_unhandled
        raise timed_out

    def serve(
        self, handler: RequestHandler, *, max_handlers: int | None = None, with_cancellation: bool = False
    ) -> None:
        """Answer each request with the result of `await handler(request)`, which runs in a task of its own.

        Until this call, the node does not announce the name, and refuses requests as not handled. A Septa peer sends
        them again until their timeout.

        To refuse, raise `RequestRefusedError("the reason")`. Any other exception refuses without its text, and goes to
        the loop's exception handler.

        A handler runs to its end even if the peer stops waiting, so that it is never cut between two steps. With
        `with_cancellation`, its task is cancelled then.

        `max_handlers` states how many run at once. Further requests wait, and peers take turns.
        Under overload, those that could not be answered in time are refused early. By default, 1024 run at
        once, and a few more for each further peer.
        """
        if not callable(handler):
            raise TypeError(f"the handler of {self._name!r} must be an async function that takes a request")
        if max_handlers is not None:
            if max_handlers < 1:
                raise ValueError("max_handlers must be at least 1")
            self._host.set_max_handlers(self._handle, max_handlers)

        self._handler, self._context = handler, copy_context()
        self._with_cancellation = with_cancellation
        # A node that is not running has no peers to tell.
        with suppress(RuntimeError, ClosedError):
            self._mailboxes.command()
        with suppress(ClosedError):
            self._host.set_serving(self._handle, True)

    def __repr__(self) -> str:
        return f"<septa.Requests {self._name!r}>"

    async def _send(self, peer: str, data: bytes, seconds: float | None, wait_for_ready: bool | None) -> bytes:
        peer = self._mailboxes.peers.shorten(peer)
        request = self._mailboxes.command()._connect_and_request(self._handle, peer, data, seconds)
        if wait_for_ready is not None:
            self._host.set_wait_for_ready(request, bool(wait_for_ready))
        try:
            return (await self._mailboxes.retry(request, lambda host: host.receive(request)))[1]
        finally:
            self._mailboxes.command_even_if_closed().close(request)

    def _start_handlers(self) -> None:
        """Run each handler until it first waits, so that a quick response leaves in the poll of its request."""
        # All are taken first. A handler that ends frees a place, and a long queue would hold up its response.
        with suppress(ClosedError):
            while received := self._mailboxes.command().receive(self._handle):
                sender, data, request = received
                self._unstarted[request] = Message(sender, data)

        while self._handler and self._unstarted:
            request, message = self._unstarted.popitem(last=False)
            work = self._answer(self._handler, request, message)
            task = None
            try:
                task = asyncio.Task(work, name=f"septa {self._name}", context=self._context.copy(), eager_start=True)
            finally:
                if task is None or task.done():
                    self._end(request, task)
                else:
                    task.add_done_callback(partial(self._end, request))

    def _handle_cancelled(self, request: int) -> None:
        if self._with_cancellation and (task := self._tasks.get(request)):
            task.cancel()

    def _cancel_unstarted(self, peer: str) -> None:
        for request in [request for request, message in self._unstarted.items() if message.sender == peer]:
            del self._unstarted[request]
            self._end(request, None)

    async def _answer(self, handler: RequestHandler, request: int, message: Message) -> None:
        if task := asyncio.current_task():
            self._tasks[request] = task
        note_handler()
        try:
            try:
                answer = partial(self._host.respond, request, as_bytes(await handler(message)))
            except RequestRefusedError as refusal:
                if refusal._is_received:
                    raise
                answer = partial(self._host.refuse, request, str(refusal))
            # The peer may have stopped waiting.
            with suppress(ConnectionLostError):
                if request not in self._refused_early:
                    answer()
                    self._mailboxes.command_even_if_closed()
        except Exception as error:
            report(self, error)

    def _refuse_request_of(self, task: asyncio.Future[Any]) -> None:
        for request, handler in self._tasks.items():
            if handler is task and request not in self._refused_early:
                self._refused_early.add(request)
                # The peer may have stopped waiting.
                with suppress(ConnectionLostError):
                    self._host.refuse(request, "the handler has closed its node")

    def _end(self, request: int, _: object) -> None:
        self._tasks.pop(request, None)
        # This refuses the request unless it was answered.
        with suppress(ValueError):
            self._host.close(request)
        self._mailboxes.command_even_if_closed()
