"""Keys, dials, denials, handlers and the end of a node."""

import asyncio
import socket
from pathlib import Path
from typing import Any

import pytest
import septa
from nodes import PROTOCOL, cancel, echo, output_of, served, stream_pair, until, waiting
from septa import events

CLOSE_IN_TASK_GROUP = """
import asyncio, septa
async def main():
    async def stop(stream):
        await stream.read(65536)
        async with asyncio.TaskGroup() as group:
            group.create_task(server.aclose())
    async with septa.Node(serve={"/stop/1": stop}) as server, septa.Node() as node:
        (await node.open(server.addresses[0], "/stop/1")).close()
        await server.serve_forever()
    print("closed")
asyncio.run(main())
"""


def address_of(bound: socket.socket) -> str:
    return f"/ip4/127.0.0.1/tcp/{bound.getsockname()[1]}/p2p/{septa.Host().peer_id}"


def test_a_stored_key_keeps_the_id(tmp_path: Path) -> None:
    file = tmp_path / "keys/node.key"
    first, second = (septa.Node(key=septa.load_or_create_key(file)) for _ in range(2))
    assert first.peer_id == second.peer_id != septa.Node().peer_id
    assert first.key == file.read_bytes()
    assert file.stat().st_mode & 0o077 == 0
    assert list(file.parent.iterdir()) == [file]


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("key", b""),
        ("key", b"junk"),
        ("listen", "here"),
        ("listen", ":65536"),
        ("max_stream", 1),
        ("max_streams", -1),
        ("max_window", 1),
    ],
)
def test_a_wrong_argument_is_named(name: str, value: object) -> None:
    arguments: dict[str, Any] = {name: value}
    with pytest.raises(ValueError, match=name):
        septa.Node(**arguments)


@pytest.mark.parametrize("listen", ["/ip4/127.0.0.1/tcp/0", "127.0.0.1:0"])
async def test_ping_and_identify_by_name_and_back_by_id(listen: str) -> None:
    async with septa.Node(listen=listen, serve={PROTOCOL: echo}) as server, septa.Node(listen=None) as node:
        assert await node.ping(server.addresses[0].replace("ip4/127.0.0.1", "dns4/localhost")) > 0
        identity = await node.identify(server.peer_id)
        assert identity.agent.startswith("septa")
        assert PROTOCOL in identity.protocols
        assert [f"{address}/p2p/{identity.peer}" for address in identity.listen_addresses] == server.addresses
        node.serve("/late/1", echo)
        await until(lambda: server.peers == {node.peer_id})
        async with await server.open(node.peer_id, "/late/1") as stream:
            await stream.write(b"x")
            assert await stream.read(65536) == b"x"


async def test_a_failed_dial_names_its_cause_each_time() -> None:
    seen: list[events.PeerEvent] = []
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        address = address_of(deaf)
        async with septa.Node(on_event=seen.append) as node:
            for _ in range(3):
                with pytest.raises(septa.DialError, match="refused"):
                    await node.open(address, PROTOCOL)
    assert [type(event) for event in seen] == [events.DialFailed] * 3


async def test_wrong_addresses_fail() -> None:
    other = septa.Host().peer_id
    async with served() as (node, address):
        place = address.partition("/p2p/")[0]
        with pytest.raises(ValueError, match="p2p"):
            await node.connect(place)
        for wrong in other, f"{place}/p2p/{other}":
            with pytest.raises(septa.DialError):
                await node.connect(wrong)


async def test_a_dial_to_a_silent_peer_ends() -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        address = address_of(silent)
        async with septa.Node(upgrade_timeout_ms=50) as node:
            with pytest.raises(septa.DialError, match="time"):
                await node.connect(address)
        async with septa.Node() as node:
            dial = await waiting(node.connect(address))
            node.disconnect(address)
            with pytest.raises(septa.DialError, match="disconnected"):
                await dial
            dial = await waiting(node.connect(address_of(silent)))
            with pytest.raises(septa.ShutdownError, match="cut off calls"):
                await node.aclose(0)
        with pytest.raises(septa.Error, match=r"closed|shut"):
            await dial


async def test_a_banned_peer_is_reported() -> None:
    seen: list[events.PeerEvent] = []
    async with septa.Node(on_event=seen.append) as server, septa.Node() as node:
        server.ban(node.peer_id)
        node.keep(server.addresses[0])
        await until(
            lambda: any(isinstance(e, events.Denied) and e.peer == node.peer_id and "ban" in e.reason for e in seen)
        )
        server.unban(node.peer_id)
        async with septa.Node(key=node.key) as again:
            node.disconnect(server.peer_id)
            await again.ping(server.addresses[0])


async def test_a_socket_beyond_the_limit_is_reported() -> None:
    seen: list[events.PeerEvent] = []
    async with (
        septa.Node(on_event=seen.append, connect_burst=1, connect_interval_ms=600_000) as server,
        septa.Node() as first,
        septa.Node() as second,
    ):
        await first.ping(server.addresses[0])
        with pytest.raises(septa.DialError):
            await second.connect(server.addresses[0])
        await until(lambda: any(isinstance(e, events.Denied) and "127.0.0.1" in e.reason for e in seen))


async def test_a_connection_can_be_made_again_at_once() -> None:
    seen: list[events.PeerEvent] = []
    async with septa.Node() as server, septa.Node(on_event=seen.append) as node:
        for _ in range(3):
            await node.ping(server.addresses[0])
            node.disconnect(server.peer_id)
    assert sum(isinstance(event, events.Opened) for event in seen) == 3


async def test_a_handler_that_raises_is_reported_and_its_stream_reset() -> None:
    reports: list[dict[str, Any]] = []
    asyncio.get_running_loop().set_exception_handler(lambda _, context: reports.append(context))

    async def broken(_: septa.Stream) -> None:
        raise ConnectionRefusedError("the database")

    async with served(broken) as (node, address):
        with pytest.raises(septa.StreamResetError):
            await (await node.open(address, PROTOCOL)).read(65536)
    (report,) = reports
    assert str(report["exception"]) == "the database"
    assert PROTOCOL in report["message"]


async def test_a_handler_can_close_its_node() -> None:
    returned = asyncio.Event()

    async def stop(_: septa.Stream) -> None:
        await server.aclose()
        returned.set()

    async with septa.Node(serve={PROTOCOL: stop}) as server, septa.Node() as node:
        await node.open(server.addresses[0], PROTOCOL)
        await server.serve_forever()
        await returned.wait()


def test_a_task_of_a_handler_can_close_its_node() -> None:
    # In another process, because no cancellation would end a deadlock of the two tasks.
    assert output_of("-c", CLOSE_IN_TASK_GROUP) == "closed\n"


async def test_a_cancelled_close_still_ends_everything() -> None:
    async with stream_pair() as (node, near, far):
        reader = await waiting(near.read(65536))
        await cancel(await waiting(node.aclose()))
        with pytest.raises(septa.ClosedError):
            await reader
        with pytest.raises(septa.StreamResetError):
            await far.read(65536)


async def test_a_node_works_only_while_it_runs() -> None:
    async with served() as (node, address):
        with pytest.raises(RuntimeError, match="async with"):
            await septa.Node().connect(address)
        with pytest.raises(OSError, match="in use"):
            await septa.Node(listen=address.partition("/p2p/")[0]).start()
    with pytest.raises(septa.ClosedError):
        await node.connect(address)


async def test_peers_learn_the_public_addresses_of_the_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("septa._interfaces.local_ips", lambda: ["127.0.0.1", "10.0.0.1", "192.0.2.1"])
    told: list[str] = []

    def note(event: object) -> None:
        if isinstance(event, events.Identified):
            told.extend(event.listen_addresses)

    async with septa.Node(announce=["/ip4/0.0.0.0/tcp/7"]) as server, septa.Node(on_event=note) as client:
        await client.connect(server.addresses[0])
        await until(lambda: told)
    assert "/ip4/192.0.2.1/tcp/7" in told
    assert "/ip4/10.0.0.1/tcp/7" not in told
