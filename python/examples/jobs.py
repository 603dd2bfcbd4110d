"""A client of the Rust example `requests`.

`python jobs.py` prints its peer id, which the server takes as an argument. `python jobs.py ADDRESS` runs a job.
"""

import asyncio
import json
import sys

import septa


async def call(node: septa.Node, address: str) -> None:
    job = json.dumps({"frames": 10}).encode()
    estimate = json.loads(await node.requests("/example/jobs/estimate/1").request(address, job))
    if "Err" in estimate:
        sys.exit(repr(estimate["Err"]))
    print(f"the job takes {estimate['Ok']:g} s")

    async with await node.open(address, "/example/jobs/run/1") as stream:
        await stream.write_message(job)
        stream.finish()
        while (progress := await stream.read_message()) is not None:
            print(f"{json.loads(progress)['percent']:d} %", flush=True)


async def main() -> None:
    async with septa.Node(key=septa.load_or_create_key("jobs.key"), listen=None) as node:
        if len(sys.argv) > 1:
            await call(node, sys.argv[1])
        else:
            print(node.peer_id)


asyncio.run(main())
