"""Prints its address, and then the readings that sensors send.

python collector.py IP PORT KEY_FILE
"""

import asyncio
import sys

import septa


async def collect(ip: str, port: int, key_file: str) -> None:
    """Prints a line for each reading: its sensor, its number and the temperature."""
    key = septa.load_or_create_key(key_file)
    async with septa.Node(key=key, listen=(ip, port)) as node:
        readings = node.channel("readings")
        print("listening on", node.addresses[0], flush=True)

        # Any peer can connect. A real collector would compare `message.sender` with a list of its sensors.
        async for message in readings:
            try:
                number, temperature = map(int, message.data.split())
            except ValueError:
                print(f"{message.sender} has sent something else than a reading", file=sys.stderr)
                continue
            print(f"{message.sender} reading {number}: {temperature / 1000:.2f} C", flush=True)


if __name__ == "__main__":
    asyncio.run(collect(sys.argv[1], int(sys.argv[2]), sys.argv[3]))
