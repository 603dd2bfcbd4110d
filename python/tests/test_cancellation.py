"""A node ends within 3 seconds of a cancellation, and otherwise delivers to a slow reader. The time is simulated."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import aclosing, suppress

import septa
from septa import events
from septa.testing import Context, Test

# The worker takes 25 seconds for these.
MESSAGES = 250


class Job:
    """A node that sends more than the worker reads in 3 seconds."""

    def __init__(self, cx: Context, drain_timeout_ms: int = 1000) -> None:
        self.worker = cx.address("worker")
        self.seen: list[events.PeerEvent] = []
        self.node = septa.Node(listen=None, on_event=self.seen.append, drain_timeout_ms=drain_timeout_ms)
        self.channel = self.node.channel("jobs")
        self.sent_at = 0.0

    async def send(self) -> None:
        """Queue all messages."""
        for _ in range(MESSAGES):
            await self.channel.send(self.worker, b"x")
        self.sent_at = asyncio.get_running_loop().time()

    async def send_until_cancelled(self) -> None:
        """Queue all messages, and be cancelled in the wait that follows."""
        await self.send()
        task = asyncio.current_task()
        assert task
        task.cancel()
        await self.node.serve_forever()

    def lost(self) -> int:
        """Return the number of messages that were reported as dropped."""
        return sum(event.messages for event in self.seen if isinstance(event, events.Dropped))


async def worker(_: Context) -> None:
    async with septa.Node() as node:
        async for _message in node.channel("jobs"):
            await asyncio.sleep(0.1)


async def is_cancelled(job: Job) -> None:
    async with job.node:
        await job.send_until_cancelled()


async def closes_in_finally(job: Job) -> None:
    await job.node.start()
    async with aclosing(job.node):
        await job.send_until_cancelled()


async def times_out_inside(job: Job) -> None:
    async with job.node:
        await job.send()
        async with asyncio.timeout(0):
            await job.node.serve_forever()


async def is_interrupted(job: Job) -> None:
    with suppress(KeyboardInterrupt):
        async with job.node:
            await job.send()
            raise KeyboardInterrupt


async def is_cancelled_while_another_task_closes(job: Job) -> None:
    async with job.node:
        await job.send()
        closing = asyncio.create_task(job.node.aclose())
        await asyncio.sleep(0)
        closing.add_done_callback(asyncio.Task.exception)
        async with asyncio.timeout(0):
            await asyncio.wait([closing])


async def is_cancelled_while_it_closes(job: Job) -> None:
    async with asyncio.timeout(None) as timeout, job.node:
        await job.send()
        timeout.reschedule(job.sent_at + 0.1)


async def returns(job: Job) -> None:
    async with job.node:
        await job.send()


async def fails(job: Job) -> None:
    with suppress(ValueError):
        async with job.node:
            await job.send()
            raise ValueError


async def runs_in_the_cleanup_of_a_cancellation(job: Job) -> None:
    try:
        raise asyncio.CancelledError
    finally:
        await returns(job)


async def asks_for_time_after_a_cancellation(job: Job) -> None:
    await job.node.start()
    try:
        await job.send_until_cancelled()
    finally:
        await job.node.aclose(timeout=60)


async def has_a_handler_that_closes_too(job: Job) -> None:
    has_started = asyncio.Event()

    async def handle(_: septa.Stream) -> None:
        has_started.set()
        async with aclosing(job.node):
            await job.node.shutting_down()

    job.node.serve("/wait/1", handle)
    async with septa.Node() as caller, job.node:
        await job.node.ping(caller.addresses[0])
        async with await caller.open(job.node.peer_id, "/wait/1"):
            await has_started.wait()
        await job.send()


async def seconds_to_end(program: Callable[[Job], Awaitable[None]], job: Job) -> float:
    with suppress(asyncio.CancelledError, TimeoutError):
        await asyncio.ensure_future(program(job))
    seconds = asyncio.get_running_loop().time() - job.sent_at

    # The worker catches up.
    await asyncio.sleep(60)
    return seconds


async def cancelled_jobs(cx: Context) -> None:
    for program in (
        is_cancelled,
        closes_in_finally,
        times_out_inside,
        is_interrupted,
        is_cancelled_while_another_task_closes,
        is_cancelled_while_it_closes,
    ):
        job = Job(cx)
        assert 2 < await seconds_to_end(program, job) < 3, program.__name__
        assert job.lost() > MESSAGES / 2, program.__name__
        assert len(list(iter(job.channel.take_returned, None))) == job.lost()

    assert 6 < await seconds_to_end(is_cancelled, Job(cx, drain_timeout_ms=5000)) < 7


async def other_jobs(cx: Context) -> None:
    for program in (
        returns,
        fails,
        runs_in_the_cleanup_of_a_cancellation,
        asks_for_time_after_a_cancellation,
        has_a_handler_that_closes_too,
    ):
        job = Job(cx)
        assert await seconds_to_end(program, job) > 20, program.__name__
        assert job.lost() == 0, program.__name__


def test_a_cancellation_ends_the_node_in_3_seconds_and_reports_the_rest() -> None:
    Test().faults([]).host("worker", worker).client("jobs", cancelled_jobs).check(range(1))


def test_any_other_end_delivers_all() -> None:
    Test().faults([]).host("worker", worker).client("jobs", other_jobs).check(range(1))
