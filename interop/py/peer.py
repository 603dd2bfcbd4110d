"""A stock py-libp2p node for the tests in interop/tests/peers; interop/README.md has the commands that it obeys."""

import sys
from collections.abc import Awaitable, Callable
from contextlib import nullcontext
from typing import cast

import trio
from libp2p import new_host
from libp2p.abc import IHost, INetStream
from libp2p.crypto import ed25519, rsa, secp256k1
from libp2p.crypto.keys import KeyPair
from libp2p.custom_types import TProtocol
from libp2p.host.ping import PingService
from libp2p.network.stream.exceptions import StreamEOF, StreamError
from libp2p.network.stream.net_stream import NetStream
from libp2p.peer.id import ID
from libp2p.peer.peerinfo import info_from_p2p_addr
from libp2p.peer.peerstore import PeerStoreError
from multiaddr import Multiaddr

from gossip import Gossip

REPLY_LENGTH = 5000
CHUNK = 64 * 1024

# Passes the outcome of a stream of the protocol `late` to the command `sunk`.
REPORT_SUNK, SUNK = trio.open_memory_channel[str](1)


def protocol(name: str) -> TProtocol:
    return TProtocol(f"/septa-interop/{name}/1.0.0")


def pattern(length: int) -> bytes:
    """What every stream carries, either way."""
    return bytes(range(251)) * (length // 251) + bytes(range(length % 251))


async def read_all(stream: INetStream) -> bytes:
    received = bytearray()
    try:
        while True:
            received += await stream.read(CHUNK)
    except StreamEOF:
        return bytes(received)


async def echo(stream: INetStream) -> None:
    try:
        while True:
            await stream.write(await stream.read(CHUNK))
    except StreamEOF:
        pass


async def whole(stream: INetStream) -> None:
    await stream.write(await read_all(stream))


async def reply(stream: INetStream) -> None:
    await stream.read(1)
    await stream.write(pattern(REPLY_LENGTH))


async def late(stream: INetStream) -> None:
    await trio.sleep(3)
    try:
        received = await read_all(stream)
    except StreamError as error:
        await REPORT_SUNK.send(f"cut: {error!r}")
        raise
    await REPORT_SUNK.send(str(len(received)) if received == pattern(len(received)) else "changed")


async def unread(stream: INetStream) -> None:
    pass


def closing(handler: Callable[[INetStream], Awaitable[None]]) -> Callable[[INetStream], Awaitable[None]]:
    async def handle(stream: INetStream) -> None:
        try:
            await handler(stream)
            await stream.close()
        except StreamError as error:
            print(f"{stream.get_protocol()}: {error!r}", file=sys.stderr)
            await stream.reset()

    return handle


async def request(host: IHost, peer: ID, name: str, length: int) -> int:
    """Sends a request and returns how many bytes came back until the end of the answer."""
    # The interface has no half-close.
    stream = cast(NetStream, await host.new_stream(peer, [protocol(name)]))
    received = b""

    async def send() -> None:
        await stream.write(pattern(length))
        await stream.close_write()

    try:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(send)
            received = await read_all(stream)
            if name == "unread":
                # Ends the write. Cancelling it could cut a frame in two.
                await stream.reset()
    except* StreamError:
        if name != "unread":
            raise
    else:
        await stream.close()
    if received != pattern(len(received)):
        raise ValueError(f"{len(received)} bytes came back changed")
    return len(received)


async def exchange(host: IHost, peer: ID, name: str, length: int, streams: int, rounds: int) -> int:
    total = 0

    async def one() -> None:
        nonlocal total
        received = await request(host, peer, name, length)
        total += received

    for _ in range(rounds):
        async with trio.open_nursery() as nursery:
            for _ in range(streams):
                nursery.start_soon(one)
    return total


async def identified(host: IHost, peer: ID) -> str:
    """Waits for identify, which runs on every new connection. Of what it is told it keeps the protocols."""
    with trio.fail_after(10):
        while True:
            try:
                protocols = host.get_peerstore().get_protocols(peer)
            except PeerStoreError:
                protocols = []
            # A dialed peer is in the store before it has answered.
            if protocols:
                return " ".join(protocols)
            await trio.sleep(0.1)


async def command(host: IHost, ping: PingService, gossip: Gossip | None, words: list[str]) -> str:
    match words:
        case ["dial", addr]:
            await host.connect(info_from_p2p_addr(Multiaddr(addr)))
            return ""
        case ["ping", peer]:
            await ping.ping(ID.from_string(peer))
            return ""
        case ["identify", peer]:
            return await identified(host, ID.from_string(peer))
        case ["sunk"]:
            return await SUNK.receive()
        case ["exchange", peer, name, length, streams, rounds]:
            return str(await exchange(host, ID.from_string(peer), name, int(length), int(streams), int(rounds)))
    if gossip:
        return await gossip.command(words)
    raise ValueError(f"unknown command: {words}")


def identity(key_type: str, seed: int) -> KeyPair:
    """An Ed25519 key comes from the seed, so that a restarted node is the same peer."""
    match key_type:
        case "ed25519":
            return ed25519.create_new_key_pair(bytes([seed] * 32))
        case "rsa":
            return rsa.create_new_key_pair()
        case "secp256k1":
            return secp256k1.create_new_key_pair()
    raise ValueError(f"{key_type} is no type of key")


async def main(key_type: str, seed: str, port: str, mode: str = "", *options: str) -> None:
    host = new_host(key_pair=identity(key_type, int(seed)))
    for handler in (echo, whole, reply, late, unread):
        host.set_stream_handler(protocol(handler.__name__), closing(handler))
    ping = PingService(host)
    gossip = Gossip(host, list(options)) if mode == "gossip" else None
    async with host.run([Multiaddr(f"/ip4/127.0.0.1/tcp/{port}")]), gossip.run() if gossip else nullcontext():
        print("ready", host.get_addrs()[0], flush=True)
        async for line in trio.wrap_file(sys.stdin):
            try:
                answer = "ok " + await command(host, ping, gossip, line.split())
            except Exception as error:
                answer = f"error {error!r}".replace("\n", "; ")
            print(answer, flush=True)


trio.run(main, *sys.argv[1:])
