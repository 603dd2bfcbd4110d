"""Handlers while their node closes, and the errors of calls that do not get through."""

import asyncio
from contextlib import nullcontext

import pytest
import septa
from nodes import PROTOCOL, settle, until


async def test_a_close_lets_requests_and_streams_finish_with_the_whole_node() -> None:
    began = asyncio.Barrier(3)

    async def echo(request: septa.Message) -> bytes:
        return request.data

    async def work(request: septa.Message) -> bytes:
        await began.wait()
        await server.shutting_down()
        return await server.requests("echo").request(backend.addresses[0], request.data)

    async def download(stream: septa.Stream) -> None:
        await stream.read(65536)
        await began.wait()
        await call
        await asyncio.sleep(0.1)
        await stream.write(b"file")

    async with septa.Node() as backend, septa.Node(serve={"/file/1": download}) as server, septa.Node() as node:
        backend.requests("echo").serve(echo)
        server.requests("work").serve(work)
        call = asyncio.create_task(node.requests("work").request(server.addresses[0], b"job"))
        stream = await node.open(server.addresses[0], "/file/1")
        stream.finish()
        await began.wait()

        await server.aclose()
        assert (await call, await stream.read(65536)) == (b"job", b"file")


async def test_a_request_that_is_cut_off_is_reported_and_may_have_been_handled() -> None:
    began = asyncio.Event()
    events: list[septa.events.PeerEvent] = []

    async def endless(_: septa.Message) -> bytes:
        began.set()
        await asyncio.Event().wait()
        return b""

    async with septa.Node(on_event=events.append) as server, septa.Node() as node:
        server.requests("work").serve(endless)
        call = asyncio.create_task(node.requests("work").request(server.addresses[0], b""))
        await began.wait()
        with pytest.raises(septa.ShutdownError, match="cut off work on requests"):
            await server.aclose(0.05)

        with pytest.raises(septa.Error) as cut_off:
            await call
        assert not cut_off.value.is_unhandled
        # The deadline can also cut off written data, whose report counts no message.
        assert sum(event.messages for event in events if isinstance(event, septa.events.Dropped)) == 1

        with pytest.raises(septa.Error) as too_late:
            await node.requests("work").request(server.peer_id, b"", timeout=0.3)
        assert too_late.value.is_unhandled


async def test_a_request_to_a_kept_peer_names_a_wrong_key_at_once() -> None:
    async with septa.Node() as server, septa.Node() as node:
        old_address = server.addresses[0].replace(server.peer_id, septa.Node().peer_id)
        node.keep(old_address)
        with pytest.raises(septa.DialError, match="another peer answered"):
            await node.requests("work").request(old_address, b"", timeout=None)


async def test_a_handler_that_closes_its_node_does_not_wait_for_itself() -> None:
    async def leave(stream: septa.Stream) -> None:
        await stream.read(65536)
        await server.aclose(3600)

    async with septa.Node(serve={"/quit/1": leave}) as server, septa.Node() as node:
        stream = await node.open(server.addresses[0], "/quit/1")
        stream.finish()
        await asyncio.wait_for(server.serve_forever(), 20)


async def test_a_close_does_not_wait_for_the_request_of_the_handler_that_calls_it(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async def leave(_: septa.Message) -> bytes:
        await server.aclose(3600)
        return b"too late"

    async with septa.Node() as server, septa.Node() as node:
        server.requests("quit").serve(leave)
        with pytest.raises(septa.RequestRefusedError, match="closed its node"):
            await node.requests("quit").request(server.addresses[0], b"", timeout=20)
        await server.serve_forever()
    assert not caplog.text


async def test_calls_go_to_the_next_process_while_the_old_one_drains() -> None:
    began = asyncio.Event()
    is_replaced = asyncio.Event()

    async def slow(_: septa.Message) -> bytes:
        began.set()
        await is_replaced.wait()
        return b"old"

    async def quick(_: septa.Message) -> bytes:
        return b"new"

    async with septa.Node() as old, septa.Node() as client:
        old.requests("work").serve(slow)
        address = old.addresses[0]
        work = client.requests("work")
        first = asyncio.create_task(work.request(address, b"", timeout=60))
        await began.wait()
        closing = asyncio.create_task(old.aclose())
        await old.shutting_down()

        async with septa.Node(key=old.key, listen=address.split("/p2p/")[0]) as new:
            new.requests("work").serve(quick)
            assert await work.request(address, b"") == b"new"
            is_replaced.set()
            assert await first == b"old"
            await closing


@pytest.mark.parametrize("ending", ["finish", "close", "peer leaves"])
@pytest.mark.parametrize("is_in_time", [True, False])
async def test_a_close_covers_a_handler_that_has_outlived_its_stream(ending: str, is_in_time: bool) -> None:
    has_read = asyncio.Event()
    stored: list[bytes] = []

    async def store(stream: septa.Stream) -> None:
        upload = await stream.read_all()
        if ending == "finish":
            stream.finish()
        elif ending == "close":
            stream.close()
        has_read.set()
        await server.shutting_down()
        await asyncio.sleep(0.03 if is_in_time else 3600)
        stored.append(upload)

    async with septa.Node(serve={PROTOCOL: store}) as server, septa.Node() as node:
        async with await node.open(server.addresses[0], PROTOCOL) as stream:
            await stream.write(b"upload")
        await has_read.wait()
        if ending == "peer leaves":
            await node.aclose()
            await until(lambda: not server.peers)
        with nullcontext() if is_in_time else pytest.raises(septa.ShutdownError, match="cut off a handler"):
            await server.aclose(3600 if is_in_time else 0.01)

    assert stored == ([b"upload"] if is_in_time else [])


async def test_two_handlers_that_close_their_node_do_not_wait_for_each_other() -> None:
    may_close = asyncio.Event()

    async def leave(stream: septa.Stream) -> None:
        await stream.read(65536)
        await may_close.wait()
        await server.aclose(3600)

    async with septa.Node(serve={PROTOCOL: leave}) as server, septa.Node() as node:
        streams = [await node.open(server.addresses[0], PROTOCOL) for _ in range(2)]
        for stream in streams:
            stream.finish()
        await settle(node, server.peer_id)
        may_close.set()
        await asyncio.wait_for(server.serve_forever(), 20)
