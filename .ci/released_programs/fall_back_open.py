"""For each line of input, asks the first server that can be reached for its name. Written for 50724da2."""

import asyncio
import sys

import septa


async def ask(node: septa.Node, servers: list[str]) -> str:
    for server in servers:
        try:
            stream = await node.open(server, "/name/1")
        except septa.DialError:
            continue
        async with stream:
            return (await stream.read_all()).decode()
    return "not connected"


async def main(servers: list[str]) -> None:
    async with septa.Node(listen=None) as node:
        print("ready")
        while line := (await asyncio.to_thread(sys.stdin.readline)).strip():
            print(f"{line}: {await ask(node, servers)}")


asyncio.run(main(sys.argv[1:]))
