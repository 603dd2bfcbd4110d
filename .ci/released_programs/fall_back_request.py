"""Sends each line of input as a request to the first server that can be reached. Written for f49c62b8."""

import asyncio
import sys

import septa


async def ask(node: septa.Node, servers: list[str], line: str) -> str:
    for server in servers:
        try:
            response = await node.requests("name").request(server, line.encode(), timeout=20)
        except septa.DialError:
            continue
        return response.decode()
    return "not connected"


async def main(servers: list[str]) -> None:
    async with septa.Node(listen=None) as node:
        print("ready")
        while line := (await asyncio.to_thread(sys.stdin.readline)).strip():
            print(f"{line}: {await ask(node, servers, line)}")


asyncio.run(main(sys.argv[1:]))
