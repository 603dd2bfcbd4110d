"""Closes its node during a long poll, which ends only when it is cancelled. Written for f49c62b8."""

import asyncio
import sys

import septa


async def main(peer: str) -> None:
    working = asyncio.Event()

    async def poll(_request: septa.Message) -> bytes:
        working.set()
        return await asyncio.Future[bytes]()

    async with septa.Node(listen=None) as node:
        node.requests("work").serve(poll)
        await node.connect(peer)
        await working.wait()
        print("closing")
    print("closed")


asyncio.run(main(sys.argv[1]))
