"""Serves jobs as tests/examples/job_server.rs does, or calls such a server.

`jobs.py LISTEN KEY_FILE` serves, and `jobs.py ADDRESS` calls. Both run until the end of their input.
"""

import asyncio
import sys

import septa


async def work(request: septa.Message) -> bytes:
    number = int(request.data)
    print("job", number, flush=True)
    await asyncio.sleep(1 if number % 10 == 0 else 0.001)
    return request.data


async def serve(listen: str, key_file: str) -> None:
    async with septa.Node(listen=listen, key=septa.load_or_create_key(key_file)) as node:
        print("listening on", node.addresses[0], flush=True)
        node.requests("jobs").serve(work)
        await asyncio.to_thread(sys.stdin.read)


async def call(address: str) -> None:
    count = 0
    async with septa.Node(listen=None) as node, asyncio.TaskGroup() as tasks:
        end = tasks.create_task(asyncio.to_thread(sys.stdin.read))
        while not end.done():
            tasks.create_task(node.requests("jobs").request(address, b"%d" % count))
            count += 1
            await asyncio.sleep(0.02)
    print(count)


asyncio.run(serve(*sys.argv[1:]) if sys.argv[2:] else call(sys.argv[1]))
