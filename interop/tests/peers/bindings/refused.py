"""Sends an undecodable typed request and then too many, and prints whether each refusal counts as unhandled."""

import asyncio
import sys

import septa


async def main() -> None:
    async with septa.Node(listen=None) as node:
        for body in b"text", b"1":
            try:
                await node.requests("/double/1").request(sys.argv[1], body)
            except septa.RequestRefusedError as refusal:
                print(refusal.is_unhandled, refusal)


asyncio.run(main())
