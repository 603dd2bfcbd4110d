"""An echo server, and a client that pings, identifies and checks one."""

import argparse
import asyncio
import sys
import time

import septa

PIECE = 64 * 1024
# Byte i of a stream is i % PERIOD. A prime period shows pieces that are lost or swapped.
PERIOD = 251
PATTERN = bytes(i % PERIOD for i in range(PIECE + PERIOD))


def pattern(offset: int, length: int) -> bytes:
    start = offset % PERIOD
    return PATTERN[start : start + length]


async def echo(stream: septa.Stream) -> None:
    async for chunk in stream:
        await stream.write(chunk)


async def listen(port: int, protocol: str) -> None:
    async with septa.Node(listen=("127.0.0.1", port), serve={protocol: echo}) as node:
        print("listening on", node.addresses[0], flush=True)
        await node.serve_forever()


async def send(stream: septa.Stream, start: int, end: int) -> None:
    for offset in range(start, end, PIECE):
        await stream.write(pattern(offset, min(PIECE, end - offset)))


async def expect(stream: septa.Stream, offset: int, end: int) -> None:
    while offset < end:
        chunk = await stream.read(min(PIECE, end - offset))
        if not chunk or chunk != pattern(offset, len(chunk)):
            raise ValueError(f"the echo ends or differs after byte {offset}")
        offset += len(chunk)


async def dial(address: str, protocol: str, size: int, count: int) -> None:
    async with septa.Node(listen=None) as node:
        print(f"ping {await node.ping(address) * 1000:.2f} ms")
        agent = (await node.identify(address)).agent
        # The peer chooses this text, so it must not control the terminal.
        print("agent", agent if agent.isprintable() else ascii(agent))

        began = time.perf_counter()
        async with await node.open(address, protocol) as stream:
            for index in range(count):
                start = index * size
                end = start + size
                # Both at once: a peer whose echo is not read stops reading, too.
                await asyncio.gather(send(stream, start, end), expect(stream, start, end))
            stream.finish()
            if await stream.read(1):
                raise ValueError("the echo is too long")
        print(f"echoed {size * count} bytes in {time.perf_counter() - began:.6f} s")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)

    server = commands.add_parser("listen", help="echo on 127.0.0.1 until interrupted")
    server.add_argument("port", nargs="?", type=int, default=0)
    server.add_argument("protocol", nargs="?", default="/echo/1")

    client = commands.add_parser("dial", help="send messages to a server and compare the echo")
    client.add_argument("address")
    client.add_argument("protocol", nargs="?", default="/echo/1")
    client.add_argument("bytes", nargs="?", type=int, default=100, help="the length of a message")
    client.add_argument("count", nargs="?", type=int, default=1, help="the number of messages")

    args = parser.parse_args()
    try:
        if args.command == "listen":
            asyncio.run(listen(args.port, args.protocol))
        else:
            asyncio.run(dial(args.address, args.protocol, args.bytes, args.count))
    except (OSError, ValueError) as error:
        sys.exit(f"error: {error}")
    except KeyboardInterrupt:
        sys.exit(130)


if __name__ == "__main__":
    main()
