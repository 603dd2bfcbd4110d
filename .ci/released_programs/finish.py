"""Closes its node once it has a request, and answers that with a line of input. Written for b887abe3."""

import asyncio
import sys

import septa


async def main(peer: str) -> None:
    working = asyncio.Event()

    async def work(_request: septa.Message) -> bytes:
        working.set()
        return await asyncio.to_thread(sys.stdin.buffer.readline)

    async with septa.Node(listen=None) as node:
        node.requests("work").serve(work)
        await node.connect(peer)
        await working.wait()
        print("closing")
        await node.aclose(grace=30)
    print("closed")


asyncio.run(main(sys.argv[1]))
