"""Nodes on WebSockets."""

import asyncio

import pytest
import septa
from nodes import MIB, PROTOCOL, echo


async def test_one_port_serves_tcp_and_websockets() -> None:
    async with septa.Node(listen=["127.0.0.1:0", "/ip4/127.0.0.1/tcp/0/ws"], serve={PROTOCOL: echo}) as server:
        tcp, websocket = server.addresses
        assert websocket == tcp.replace("/p2p/", "/ws/p2p/")
        for address, name in (tcp, "tcp"), (websocket.replace("/ip4/127.0.0.1/", "/dns4/localhost/"), "websocket"):
            async with septa.Node(listen=None) as client:
                stream, data = await client.open(address, PROTOCOL), bytes(range(256)) * (MIB // 64)
                _, echoed = await asyncio.gather(stream.write(data), stream.readexactly(len(data)))
                assert echoed == data
                assert any(PROTOCOL in line and f'"{name}"' in line for line in client.metrics().splitlines())


@pytest.mark.parametrize(("origin", "status"), [("https://example.com", b" 101 "), ("https://example.org", b" 403 ")])
async def test_only_allowed_origins_connect(origin: str, status: bytes) -> None:
    async with septa.Node(listen="ws://127.0.0.1:0", allowed_origins=["example.com"]) as server:
        reader, writer = await asyncio.open_connection("127.0.0.1", server.addresses[0].split("/")[4])
        upgrade = "Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: "
        writer.write(f"GET / HTTP/1.1\r\nOrigin: {origin}\r\n{upgrade}{'A' * 22}==\r\n\r\n".encode())
        assert status in await reader.readline()
        writer.close()
        await writer.wait_closed()
