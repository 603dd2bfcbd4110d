"""Nodes on QUIC."""

import asyncio
import socket
import sys

import pytest
import septa
from nodes import MIB, PROTOCOL, echo

QUIC = "/ip4/127.0.0.1/udp/0/quic-v1"


async def test_a_node_listens_on_both_transports_and_any_node_dials_either() -> None:
    async with septa.Node(listen=["127.0.0.1:0", QUIC], serve={PROTOCOL: echo}) as server:
        assert ["/quic-v1/" in address for address in server.addresses] == [False, True]
        for address in server.addresses:
            async with septa.Node(listen=None) as client:
                stream, data = await client.open(address, PROTOCOL), bytes(range(256)) * (MIB // 64)
                _, echoed = await asyncio.gather(stream.write(data), stream.readexactly(len(data)))
                assert echoed == data
                assert f'transport="{"quic" if "quic" in address else "tcp"}"' in client.metrics()


async def test_a_wrong_peer_is_named_and_the_port_is_free_afterwards() -> None:
    async with septa.Node(listen=QUIC) as server, septa.Node(listen=None) as client:
        port = int(server.addresses[0].split("/")[4])
        with pytest.raises(septa.DialError, match=server.peer_id):
            await client.connect(server.addresses[0].replace(server.peer_id, septa.Host().peer_id))
        with pytest.raises(OSError, match="in use"):
            await septa.Node(listen=QUIC.replace("/0/", f"/{port}/")).start()
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
        udp.bind(("127.0.0.1", port))


@pytest.mark.skipif(sys.platform != "linux", reason="needs IP_PKTINFO and a second loopback address")
async def test_a_listener_on_every_address_responds_from_the_one_that_was_dialed() -> None:
    async with septa.Node(listen="/ip4/0.0.0.0/udp/0/quic-v1") as server, septa.Node(listen=None) as client:
        port = server.addresses[0].split("/")[4]
        await client.connect(f"/ip4/127.0.0.2/udp/{port}/quic-v1/p2p/{server.peer_id}")


async def test_streams_beyond_max_handlers_wait(caplog: pytest.LogCaptureFixture) -> None:
    async def visit() -> bytes:
        async with await client.open(server.addresses[0], PROTOCOL) as stream:
            await stream.write(b"x")
            return await stream.readexactly(1)

    async with septa.Node(listen=QUIC, serve={PROTOCOL: echo}, max_handlers=2) as server, septa.Node() as client:
        assert await asyncio.gather(*(visit() for _ in range(20))) == [b"x"] * 20
        assert not caplog.text


async def test_a_default_node_dials_a_url_and_a_peer_from_the_dht() -> None:
    async with septa.Node(listen=["127.0.0.1:0", QUIC]) as server:
        server.dht("office")
        tcp, quic = server.addresses
        async with septa.Node() as node:
            await node.connect(f"quic://127.0.0.1:{quic.split('/')[4]}/p2p/{server.peer_id}")
        async with septa.Node(listen=QUIC, bootstrap=[quic]) as printer, septa.Node(bootstrap=[tcp]) as node:
            await printer.dht("office").provide("printer")
            [found] = await node.dht("office").find_providers("printer")
            await node.connect(found.peer_id)
