"""A graceful shutdown, and what long sessions on streams need."""

import asyncio
from pathlib import Path

import pytest
import septa
from nodes import PROTOCOL, router_to, settle, stream_pair, until, waiting
from septa.testing import Context, Test


async def test_it_waits_for_a_handler_that_outlives_its_stream_and_uses_the_node() -> None:
    results: list[bytes] = []

    async def echo(request: septa.Message) -> bytes:
        return request.data

    async def work(stream: septa.Stream) -> None:
        stream.close()
        await server.shutting_down()
        await asyncio.sleep(0.05)
        results.append(await server.requests("echo").request(client.addresses[0], b"late"))

    async with septa.Node(serve={PROTOCOL: work}) as server, septa.Node() as client:
        client.requests("echo").serve(echo)
        async with await client.open(server.addresses[0], PROTOCOL) as stream:
            await stream.read_all()
        await server.shutdown_gracefully(60)
        assert results == [b"late"]


async def test_it_waits_for_an_upload_of_another_task() -> None:
    async with stream_pair() as (client, near, far):
        await near.write(b"first")
        shutdown = await waiting(client.shutdown_gracefully(60))
        await asyncio.sleep(0.1)
        await near.write(b" second")
        near.close()
        assert await far.read_all() == b"first second"
        await shutdown


async def test_its_error_names_the_protocol_of_each_kind_of_work() -> None:
    async def hang(_: object) -> bytes:
        await asyncio.Event().wait()
        return b""

    async def close_and_hang(stream: septa.Stream) -> None:
        stream.close()
        await hang(stream)

    async with septa.Node(serve={"/handler/1": close_and_hang}) as node, septa.Node(serve={"/stream/1": hang}) as peer:
        node.requests("/request/1").serve(hang)
        peer.requests("/call/1").serve(hang)
        async with await peer.open(node.addresses[0], "/handler/1") as stream:
            await stream.read_all()
        held = await node.open(peer.peer_id, "/stream/1")
        calls = asyncio.gather(
            peer.requests("/request/1").request(node.peer_id, b"?"),
            node.requests("/call/1").request(peer.peer_id, b"?"),
            return_exceptions=True,
        )
        await settle(node, peer.peer_id)

        with pytest.raises(septa.ShutdownError) as raised:
            await node.shutdown_gracefully(0.1)
        assert raised.value.protocols == {"/handler/1", held.protocol, "/request/1", "/call/1"}
        assert all(isinstance(result, septa.Error) for result in await calls)
        with pytest.raises(septa.ShutdownError, match="/stream/1"):
            await peer.aclose(0)


async def test_a_handler_can_begin_it_and_still_respond() -> None:
    async def stop(_: septa.Message) -> bytes:
        server.begin_shutdown(60)
        await asyncio.sleep(0.05)
        return b"bye"

    async with septa.Node() as server, septa.Node() as client:
        server.requests("stop").serve(stop)
        assert await client.requests("stop").request(server.addresses[0], b"") == b"bye"
        await server.serve_forever()


@pytest.mark.parametrize("is_stream", [True, False])
async def test_a_handler_that_awaits_it_is_not_waited_for(is_stream: bool) -> None:
    has_returned = asyncio.Event()

    async def stop(_: object) -> bytes:
        await server.shutdown_gracefully(600)
        has_returned.set()
        return b""

    async with septa.Node(serve={PROTOCOL: stop}) as server, septa.Node() as client:
        server.requests("stop").serve(stop)
        if is_stream:
            stream = await client.open(server.addresses[0], PROTOCOL)
            await stream.cancelled()
        else:
            with pytest.raises(septa.RequestRefusedError):
                await client.requests("stop").request(server.addresses[0], b"")
        await has_returned.wait()


def test_nothing_counts_as_idle() -> None:
    async def echo(stream: septa.Stream) -> None:
        await stream.write(await stream.read_all())

    async def program(_: Context) -> None:
        async with septa.Node(serve={PROTOCOL: echo}) as server, septa.Node() as node:
            stream = await node.open(server.addresses[0], PROTOCOL)
            shutdown = asyncio.create_task(server.shutdown_gracefully(600))
            await asyncio.sleep(100)
            await stream.write(b"late")
            stream.finish()
            assert await stream.read_all() == b"late"
            await shutdown

    Test().faults([]).client("program", program).check(range(1, 2))


@pytest.mark.parametrize("with_cancellation", [True, False])
async def test_a_handler_ends_with_its_subscriber(with_cancellation: bool) -> None:
    running = set()

    async def feed(stream: septa.Stream) -> None:
        running.add(stream)
        try:
            await stream.write(b"7")
            await (asyncio.Event().wait() if with_cancellation else stream.cancelled())
        finally:
            running.remove(stream)

    async with septa.Node() as server, septa.Node() as client:
        server.serve(PROTOCOL, feed, with_cancellation=with_cancellation)
        staying = await client.open(server.addresses[0], PROTOCOL)
        staying.finish()
        for _ in range(300):
            async with await client.open(server.peer_id, PROTOCOL) as stream:
                await stream.read(65536)
        await settle(client, server.peer_id)
        assert len(running) == 1

        client.disconnect(server.peer_id)
        await until(lambda: not running)


async def test_a_broken_connection_reports_the_unconfirmed_output_of_a_cancelled_handler() -> None:
    seen: list[septa.events.PeerEvent] = []

    async def feed(stream: septa.Stream) -> None:
        await stream.read(65536)
        sockets = list(table)
        table.clear()
        await stream.write(b"7")
        for socket in sockets:
            socket.close()
        await asyncio.Event().wait()

    def dropped() -> list[str | None]:
        return [event.protocol for event in seen if isinstance(event, septa.events.Dropped)]

    async with (
        septa.Node(on_event=seen.append) as server,
        router_to(server.addresses[0]) as (address, table),
        septa.Node(listen=None) as client,
    ):
        server.serve(PROTOCOL, feed, with_cancellation=True)
        async with await client.open(address, PROTOCOL) as stream:
            await stream.write(b"key")
            await until(dropped)
            with pytest.raises(septa.ConnectionLostError):
                await stream.read(65536)
    assert dropped() == [PROTOCOL]


async def test_data_that_the_peer_resets_is_not_confirmed() -> None:
    async with stream_pair() as (_, near, far):
        await near.write(b"first")
        await near.confirmed()
        await near.write(bytes(270_000))
        confirmation = await waiting(near.confirmed())
        far.reset(5)
        with pytest.raises(septa.StreamResetError):
            await confirmation


async def test_the_next_process_of_a_subscriber_gets_the_topic_while_the_old_one_drains(tmp_path: Path) -> None:
    async def hold(stream: septa.Stream) -> None:
        await stream.read_all()

    key = septa.load_or_create_key(tmp_path / "key")
    async with septa.Node(serve={PROTOCOL: hold}) as server, septa.Node(key=key) as new, septa.Node(key=key) as old:
        address = server.addresses[0]
        news = server.subscribe("news")
        at_new = new.subscribe("news")
        at_old = old.subscribe("news")

        # Each session keeps its connection open. The old process dials last, as after a redial.
        async with await new.open(address, PROTOCOL):
            await at_new.wait_for_peers(1)
            async with await old.open(address, PROTOCOL):
                await at_old.wait_for_peers(1)
                await until(lambda: not at_new.peers)

                old.begin_shutdown(60)
                await at_new.wait_for_peers(1)
                await news.wait_for_peers(1)
                await news.publish(b"hello")
                assert (await at_new.recv()).data == b"hello"
