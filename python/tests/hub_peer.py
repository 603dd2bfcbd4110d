"""A peer for test_hub.py. `hub_peer.py LISTEN` is the hub, and `hub_peer.py ADDRESS NAME COUNT TOTAL` is a client.

The hub reads the number of clients, and prints a line once they have joined. After a line of input, a client publishes
COUNT messages, waits for TOTAL different messages, and prints how many it has. Both end with their input.
"""

import asyncio
import sys
from contextlib import suppress

import septa

# Seconds without a message after which a client gives up.
SILENCE = 20


async def hub(listen: str) -> None:
    # All clients have one IP address.
    async with septa.Node(listen=listen, max_per_prefix=1000, handshake_burst=1000) as node:
        node.subscribe("room")
        print(node.addresses[0], flush=True)
        await node.subscribe("room").wait_for_peers(int(await asyncio.to_thread(input)))
        print("all have joined", flush=True)
        await asyncio.to_thread(sys.stdin.read)


async def client(address: str, name: str, count: str, total: str) -> None:
    async with septa.Node(listen=None) as node:
        room = node.subscribe("room")
        await node.connect(address)
        await room.wait_for_peers(1)
        await asyncio.to_thread(input)

        for number in range(int(count)):
            await room.publish(f"{name} {number}".encode())
            await asyncio.sleep(0.1)
        received: set[bytes] = set()
        with suppress(TimeoutError):
            while len(received) < int(total):
                received.add((await asyncio.wait_for(room.recv(), SILENCE)).data)
        print(len(received), flush=True)
        await asyncio.to_thread(sys.stdin.read)


if __name__ == "__main__":
    asyncio.run(client(*sys.argv[1:]) if sys.argv[2:] else hub(sys.argv[1]))
