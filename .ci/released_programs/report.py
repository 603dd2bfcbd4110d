"""Keeps a collector, sends it one report and ends. Its exit code tells whether that worked. Written for f49c62b8."""

import asyncio
import sys

import septa


async def main(collector: str) -> None:
    async with septa.Node(listen=None) as node:
        print("ready")
        node.keep(collector)
        await node.channel("chat").send(collector, b"the figures of today")


try:
    asyncio.run(main(sys.argv[1]))
except septa.DialError:
    sys.exit("not connected")
