"""Closes its node while the handler of a stream runs, and would for ever. Written for 50724da2."""

import asyncio
import sys

import septa


async def main(peer: str) -> None:
    working = asyncio.Event()

    async def work(_stream: septa.Stream) -> None:
        working.set()
        await asyncio.Future()

    async with septa.Node(listen=None, serve={"/work/1": work}) as node:
        await node.connect(peer)
        await working.wait()
        print("closing")
    print("closed")


asyncio.run(main(sys.argv[1]))
