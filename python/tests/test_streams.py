"""Reading, writing, ending and cancelling."""

import array
import asyncio
import contextvars
import random

import pytest
import septa
from nodes import MIB, PROTOCOL, QUOTA, cancel, served, settle, stream_pair, waiting


async def test_16_mib_in_one_write_come_back() -> None:
    data = random.Random(1).randbytes(16 * MIB)
    async with served() as (node, address):
        stream = await node.open(address, PROTOCOL)
        reader = await waiting(stream.read_all())
        await stream.write(data)
        stream.finish()
        assert await reader == data
        assert stream.at_eof()


async def test_reads_split_the_stream_as_asyncio_does() -> None:
    async with stream_pair() as (node, near, far):
        await far.write(bytearray(b"one\ntwo\r"))
        assert await near.readline() == b"one\n"
        split = await waiting(near.readuntil(b"\r\n"))
        await far.write(memoryview(array.array("H", b"\n12345")))
        far.finish()
        assert await split == b"two\r\n"
        await settle(node, near.peer)
        assert [await near.read(0), await near.read(1), await near.readexactly(2)] == [b"", b"1", b"23"]
        with pytest.raises(asyncio.IncompleteReadError) as end:
            await near.readexactly(1 << 40)
        assert [end.value.partial, await near.readline(), await near.read(65536)] == [b"45", b"", b""]


async def test_lines_and_read_all_stop_at_their_limit() -> None:
    async with stream_pair() as (_, near, far):
        await far.write(b"123\n5678")
        far.finish()
        for read, expected in (near.readline, b"123\n"), (near.read_all, b"5678"):
            with pytest.raises(asyncio.LimitOverrunError):
                await read(limit=3)
            assert await read(limit=4) == expected


async def test_cancelled_reads_keep_partial_data() -> None:
    async with stream_pair() as (node, near, far):
        await cancel(await waiting(near.read(65536)))
        for read in near.readexactly(100), near.readline(), near.read_all():
            task = await waiting(read)
            await far.write(b"ab")
            await settle(node, near.peer)
            await cancel(task)
        far.finish()
        assert await near.read_all() == b"ababab"


async def test_reads_cancelled_in_any_turn_lose_nothing() -> None:
    rng, sent, received, cancelled = random.Random(2), b"", b"", 0
    async with stream_pair() as (_, near, far):
        for _round in range(1000):
            task = asyncio.create_task(near.read(65536))
            sent += (data := rng.randbytes(5))
            await far.write(data)
            for _turn in range(rng.randrange(4)):
                await asyncio.sleep(0)
            cancelled += task.cancel()
            await asyncio.wait([task])
            received += b"" if task.cancelled() else task.result()
        far.finish()
        assert received + await near.read_all() == sent
        assert cancelled


async def test_a_reader_keeps_its_task_and_context_and_can_time_out() -> None:
    variable = contextvars.ContextVar[int]("variable")
    async with served() as (node, address):
        stream, task = await node.open(address, PROTOCOL), asyncio.current_task()
        variable.set(7)
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(0.01):
                await stream.read(65536)
        await stream.write(b"x")
        assert (await stream.read(65536), variable.get(), asyncio.current_task()) == (b"x", 7, task)


async def test_a_write_cancelled_halfway_resets_the_stream() -> None:
    async with stream_pair() as (_, near, far):
        await cancel(await waiting(near.write(bytes(4 * MIB))))
        with pytest.raises(septa.ClosedError):
            near.finish()
        with pytest.raises(septa.StreamResetError):
            await far.read_all()


async def test_writes_keep_their_order_and_one_cancelled_early_has_no_effect() -> None:
    async with stream_pair() as (_, near, far):
        first, second, third = [await waiting(near.write(byte * MIB)) for byte in (b"a", b"b", b"c")]
        await cancel(second)
        assert await far.readexactly(2 * MIB) == b"a" * MIB + b"c" * MIB
        await asyncio.gather(first, third)


async def test_the_reset_code_reaches_reader_and_writer() -> None:
    async with stream_pair() as (_, near, far):
        reader, writer = await waiting(near.read(65536)), await waiting(near.write(bytes(4 * MIB)))
        far.reset(4711)
        for task in reader, writer:
            with pytest.raises(septa.StreamResetError) as reset:
                await task
            assert reset.value.code == 4711
            assert isinstance(reset.value, ConnectionResetError)


async def test_closing_ends_the_waits_of_other_tasks() -> None:
    async with stream_pair() as (node, near, far):
        reader, writer = await waiting(near.read(65536)), await waiting(near.write(bytes(4 * MIB)))
        near.close()
        for task in reader, writer:
            with pytest.raises(septa.ClosedError):
                await task
        with pytest.raises(septa.StreamResetError):
            await far.read_all()
        with pytest.raises(septa.ShutdownError, match="before it was finished"):
            await node.aclose()


@pytest.mark.parametrize("dropped", [False, True])
async def test_data_written_just_before_the_node_closes_arrives(dropped: bool) -> None:
    received: asyncio.Queue[bytes] = asyncio.Queue()

    async def sink(stream: septa.Stream) -> None:
        received.put_nowait(await stream.read_all())

    async with septa.Node(serve={PROTOCOL: sink}) as server:
        async with septa.Node(drain_timeout_ms=10_000) as node:
            stream = await node.open(server.addresses[0], PROTOCOL)
            await stream.write(bytes(QUOTA // 2))
            stream.finish()
            if dropped:
                del stream
        assert await received.get() == bytes(QUOTA // 2)


async def test_an_unknown_protocol_is_refused() -> None:
    async with served() as (node, address):
        with pytest.raises(septa.StreamRefusedError, match="does not support"):
            await node.open(address, "/other/1")


async def test_wrong_calls_leave_the_stream_usable() -> None:
    async with stream_pair() as (_, near, far):
        reader = await waiting(near.read(65536))
        with pytest.raises(RuntimeError, match="already reading"):
            await near.read(65536)
        with pytest.raises(ValueError, match="read_all"):
            await far.read(-1)
        with pytest.raises(TypeError, match="bytes-like"):
            await far.write("text")  # type: ignore[arg-type]
        with pytest.raises(OverflowError):
            far.reset(1 << 32)
        await far.write(b"")
        await far.write(b"x")
        far.finish()
        with pytest.raises(septa.ClosedError):
            await far.write(b"y")
        assert await reader == b"x"


async def test_messages_keep_their_bounds_up_to_the_limit() -> None:
    async with stream_pair() as (_, near, far):
        for length in (0, 127, 128, 16384):
            await near.write_message(bytes(length))
        await near.write(b"\x02x")
        near.finish()

        for length in (0, 127, 128):
            assert await far.read_message() == bytes(length)
        with pytest.raises(asyncio.LimitOverrunError):
            await far.read_message(limit=16383)
        assert await far.read_message(limit=16384) == bytes(16384)
        with pytest.raises(asyncio.IncompleteReadError):
            await far.read_message()
        assert await far.read_message() is None


async def test_a_ban_drops_the_lines_that_were_read_ahead() -> None:
    async with stream_pair() as (client, near, far):
        await far.write(b"one\ntwo\n")
        far.finish()
        assert await near.readline() == b"one\n"

        client.ban(near.peer)
        with pytest.raises(septa.ConnectionLostError):
            await near.readline()
