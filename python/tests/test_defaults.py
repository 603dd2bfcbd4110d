"""The plain call gives the whole result, or fails."""

import asyncio
import os
import socket
from pathlib import Path

import pytest
import septa


async def test_read_demands_a_size() -> None:
    async def respond(stream: septa.Stream) -> None:
        await stream.write(b"abc")

    async with septa.Node(serve={"/file/1": respond}) as server, septa.Node() as node:
        stream = await node.open(server.addresses[0], "/file/1")
        with pytest.raises(TypeError, match="read_all"):
            await stream.read()
        assert await stream.read_all() == b"abc"
        stream.finish()


async def test_the_refusal_of_a_handlers_own_call_is_not_passed_on() -> None:
    failures: list[object] = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: failures.append(context["exception"]))

    async with septa.Node() as mail, septa.Node() as shop, septa.Node() as client:

        async def refuse(_: septa.Message) -> bytes:
            raise septa.RequestRefusedError("overloaded")

        async def order(_: septa.Message) -> bytes:
            return await shop.requests("mail").request(mail.addresses[0], b"receipt")

        mail.requests("mail").serve(refuse)
        shop.requests("order").serve(order)
        with pytest.raises(septa.RequestRefusedError, match="the handler failed") as refusal:
            await client.requests("order").request(shop.addresses[0], b"sku")

    assert not refusal.value.is_unhandled
    assert [str(failure) for failure in failures] == ["overloaded"]


@pytest.mark.parametrize("with_cancellation", [False, True])
async def test_a_caller_cancels_a_handler_only_with_cancellation(with_cancellation: bool) -> None:
    has_begun, may_end = asyncio.Event(), asyncio.Event()
    outcome = asyncio.get_running_loop().create_future()

    async def transfer(request: septa.Message) -> bytes:
        if request.data == b"transfer":
            has_begun.set()
            try:
                await may_end.wait()
            finally:
                outcome.set_result(may_end.is_set())
        return b""

    async with septa.Node() as server, septa.Node() as node:
        server.requests("bank").serve(transfer, with_cancellation=with_cancellation)
        call = asyncio.create_task(node.requests("bank").request(server.addresses[0], b"transfer"))
        await has_begun.wait()
        call.cancel()
        await asyncio.wait([call])
        # This follows the cancellation on the same stream.
        await node.requests("bank").request(server.addresses[0], b"later")
        if not with_cancellation:
            may_end.set()
        assert await outcome is not with_cancellation


async def test_a_gap_in_a_topic_fails_one_read() -> None:
    async with septa.Node() as author, septa.Node() as reader:
        sent, read, last = author.subscribe("orders"), reader.subscribe("orders"), reader.subscribe("last")
        await author.connect(reader.addresses[0])
        await sent.wait_for_peers()
        await author.subscribe("last").wait_for_peers()
        for number in range(1100):
            await sent.publish(b"%d" % number)
        await author.subscribe("last").publish(b"")
        await last.recv()

        with pytest.raises(septa.UndeliveredError, match="read on") as gap:
            await read.recv()
        assert (await read.recv()).data == b"%d" % gap.value.messages


@pytest.mark.parametrize("listen", [["127.0.0.1", "4002"], ["localhost", "4002"], ["::1", "4002"]])
def test_a_host_and_a_port_as_texts_are_refused(listen: list[str]) -> None:
    with pytest.raises(ValueError, match="write the port as a number"):
        septa.Node(listen=listen)


async def test_an_onion_name_is_not_resolved(monkeypatch: pytest.MonkeyPatch) -> None:
    names: list[str] = []

    async def look_up(name: str, *_: object, **__: object) -> None:
        names.append(name)
        raise socket.gaierror

    async with septa.Node() as server, septa.Node(listen=None) as node:
        monkeypatch.setattr(asyncio.get_running_loop(), "getaddrinfo", look_up)
        for name in ["hidden.onion", "plain.test"]:
            with pytest.raises(septa.DialError):
                await node.connect(f"/dns/{name}/tcp/4001/p2p/{server.peer_id}")
    assert set(names) == {"plain.test"}


def test_the_name_of_a_new_key_is_synced(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    synced: list[int] = []
    monkeypatch.setattr(os, "fsync", lambda descriptor: synced.append(os.fstat(descriptor).st_ino))

    file = tmp_path / "new" / "node.key"
    septa.load_or_create_key(file)
    assert synced[:3] == [path.stat().st_ino for path in [file, file.parent, tmp_path]]
