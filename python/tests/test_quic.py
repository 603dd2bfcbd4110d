"""Nodes on QUIC."""

import asyncio
import socket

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
