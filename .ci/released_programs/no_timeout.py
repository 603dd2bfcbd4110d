"""Sends each line of input as a request without a timeout, as for long jobs. Written for f49c62b8."""

import asyncio
import sys

import septa


async def ask(node: septa.Node, server: str, line: str) -> str:
    try:
        response = await node.requests("name").request(server, line.encode(), timeout=None)
    except septa.DialError:
        return "not connected"
    return response.decode()


async def main(server: str) -> None:
    async with septa.Node(listen=None) as node:
        print("ready")
        while line := (await asyncio.to_thread(sys.stdin.readline)).strip():
            print(f"{line}: {await ask(node, server, line)}")


asyncio.run(main(sys.argv[1]))
