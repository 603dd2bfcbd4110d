"""A server for test_crowd.py. It runs until SIGTERM, and then prints how many jobs it has begun."""

import asyncio
import signal
import sys

import septa

WORKERS = 4
JOB_SECONDS = 0.1


async def main(key_file: str, listen: str) -> None:
    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    workers = asyncio.Semaphore(WORKERS)
    begun = 0

    async def work(request: septa.Message) -> bytes:
        nonlocal begun
        async with workers:
            begun += 1
            await asyncio.sleep(JOB_SECONDS)
        return request.data

    async def echo(request: septa.Message) -> bytes:
        return request.data

    # All clients have one IP address.
    async with septa.Node(key=septa.load_or_create_key(key_file), listen=listen, max_per_prefix=1000) as node:
        node.requests("work").serve(work, max_handlers=WORKERS)
        node.requests("echo").serve(echo)
        print(node.addresses[0], flush=True)
        await stop.wait()
        await node.shutdown_gracefully(20)
    print(begun)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
