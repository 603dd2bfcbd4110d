"""Keeps a collector, and sends it each line of input, also while it is away. Written for b887abe3."""

import asyncio
import sys

import septa


async def main(collector: str) -> None:
    async with septa.Node(listen=None) as node:
        node.keep(collector)
        channel = node.channel("chat")

        print("ready")
        while line := (await asyncio.to_thread(sys.stdin.readline)).strip():
            await channel.send(collector, line.encode())
            print(f"{line}: queued")
            await channel.flush(collector)
            print(f"{line}: delivered")


asyncio.run(main(sys.argv[1]))
