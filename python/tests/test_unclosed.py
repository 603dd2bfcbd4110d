"""Programs that end without closing their node."""

import subprocess
import sys

import pytest
from nodes import EXAMPLE, server_process

PROGRAM = """
import asyncio, atexit, gc, os, septa, threading

async def main():
    global near
    far = septa.Node()
    near = septa.Node()
    await far.start()
    await near.start()
    inbox = far.channel("chat")
    peer = await near.connect(far.addresses[0])
    {work}
    return far

loop = asyncio.new_event_loop()
{run}
"""
SEND = "await near.channel('chat').send(peer, b'hi')"
RUN = "asyncio.run(main())"
IN_THREAD = """
threading.Thread(target=loop.run_forever, daemon=True).start()
call = lambda work: asyncio.run_coroutine_threadsafe(work, loop).result()
call(call(main()).aclose())
"""
CASES = {
    "message": (SEND, RUN, 1),
    "topic": ("await near.subscribe('news').publish(b'hi')", RUN, 1),
    "flushed": (f"{SEND}; await inbox.recv(); await near.channel('chat').flush(peer)", RUN, 0),
    "collected": (SEND, f"{RUN}; del near; gc.collect(); os._exit(0)", 1),
    "forked": (SEND, f"{RUN}; os.fork() and os.wait()", 1),
    "thread": (SEND, IN_THREAD, 1),
    "closed at exit": ("pass", IN_THREAD + "atexit.register(call, near.aclose())", 0),
}
UPLOAD = """
import asyncio, septa, sys

async def main():
    global stream
    node = septa.Node()
    await node.start()
    stream = await node.open(sys.argv[1], "/echo/1")
    await stream.write(bytes(400_000))

asyncio.run(main())
"""


def count_warnings(*program: str) -> int:
    done = subprocess.run([sys.executable, "-c", *program], capture_output=True, text=True, timeout=60, check=True)
    assert "Traceback" not in done.stderr
    return done.stderr.count("never closed")


@pytest.mark.parametrize(("work", "run", "warnings"), CASES.values(), ids=list(CASES))
def test_a_possible_loss_is_logged_once(work: str, run: str, warnings: int) -> None:
    assert count_warnings(PROGRAM.format(work=work, run=run)) == warnings


def test_the_data_of_an_unfinished_stream_counts() -> None:
    with server_process(EXAMPLE, "listen") as (_, address):
        assert count_warnings(UPLOAD, address) == 1
