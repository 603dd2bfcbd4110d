"""`septa.testing`. A test function starts two interpreters, so each has several checks."""

import asyncio
import fcntl
import gc
import logging
import os
import random
import re
import secrets
import signal
import socket
import sqlite3
import subprocess
import sys
import threading
import time
import uuid
import warnings
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import UTC, date, datetime
from functools import partial
from pathlib import Path
from time import monotonic
from typing import Any
from unittest.mock import Mock

import pytest
import septa
from septa.testing import Context, SimulationWarning, Test, _sockets

Program = Callable[[Context], Awaitable[object]]
Play = Callable[[Test, str], None]

ROOT = Path(__file__).parents[2]
ONCE = range(1)
GENERATOR = random.Random()
NOW = datetime.now
STARTS: list[str] = []


@pytest.fixture
def play(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Play:
    def play(test: Test, plan: str) -> None:
        (tmp_path / "plan").write_text(plan)
        with monkeypatch.context() as patch:
            patch.setenv("SEPTA_PLAN", str(tmp_path / "plan"))
            test.check(ONCE)

    return play


def alone(program: Program) -> Test:
    return Test().faults([]).client("client", program)


def calling(action: Callable[[], object]) -> Test:
    async def program(_: Context) -> None:
        with suppress(BaseException):
            if isinstance(result := action(), Awaitable):
                await result

    return alone(program)


def failure(test: Test, seeds: range = ONCE) -> str:
    with pytest.raises(AssertionError) as raised:
        test.check(seeds)
    return str(raised.value)


def shell(command: str, folder: Path) -> str:
    environment = {**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    done = subprocess.run(command, shell=True, cwd=folder, env=environment, capture_output=True, text=True)
    return done.stdout + done.stderr


def test_the_retry_bug_of_the_manual_is_found_shrunk_and_replayed(tmp_path: Path) -> None:
    page = (ROOT / "docs/guide/simulating-python.md").read_text(encoding="utf-8")
    (program,) = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    program = program.replace(".check(", ".chaos_length(30).check(")
    (tmp_path / "script.py").write_text(program + "test_payments_are_booked_once()")
    assert "2 seeds passed" in shell("SEPTA_SEEDS=0..=3 SEPTA_SHARD=0/2 python script.py", tmp_path)

    (tmp_path / "test_bank.py").write_text(program.replace("request.data not in booked", "True"))
    # The earlier seeds pass, and would only take time.
    found = shell("SEPTA_SEEDS=7..27 pytest", tmp_path)
    for part in "smallest failing plan, with 1 of", "assert int(balance) == paid", "bank: INFO root: payment":
        assert part in found
    assert re.search(r"SEPTA_SEED=\d+ pytest test_bank.py::test_payments_are_booked_once", found)
    assert re.findall(r"trace \w+", found)[0] in shell(re.findall(r"SEPTA_PLAN=.*", found)[0], tmp_path)


def leases(*, checks_again: bool) -> Test:
    async def server(cx: Context) -> None:
        expires = 0.0

        async def acquire(request: septa.Message) -> bytes:
            nonlocal expires
            if monotonic() < expires:
                raise septa.RequestRefusedError("taken")
            expires = monotonic() + 10
            cx.shared(dict)["holder"] = request.sender
            return b""

        async with septa.Node() as node:
            node.requests("acquire").serve(acquire)
            await node.serve_forever()

    async def worker(cx: Context) -> None:
        async with septa.Node() as node:
            while await cx.chaos_for(random.uniform(2, 4)):
                with suppress(septa.Error):
                    asked = monotonic()
                    await node.requests("acquire").request(cx.address("server"), b"")
                    await asyncio.sleep(5)
                    if not checks_again or monotonic() < asked + 10:
                        assert cx.shared(dict)["holder"] == node.peer_id, "a write without the lease"

    test = Test().faults(["pause"]).chaos_length(60)
    return test.host("server", server).host("a", worker).host("b", worker).observer("end", Context.chaos)


def test_a_lease_bug_is_found_and_shrunk(monkeypatch: pytest.MonkeyPatch) -> None:
    report = failure(leases(checks_again=False), range(3, 23))
    assert "a write without the lease" in report
    assert "smallest failing plan, with 1 of" in report

    monkeypatch.setenv("SEPTA_SEED", re.findall(r"SEPTA_SEED=(\d+)", report)[0])
    leases(checks_again=True).check(ONCE)

    async def fails_late(cx: Context) -> None:
        await cx.chaos()
        assert len(cx.shared(list)) == 1

    async def counts_starts(cx: Context) -> None:
        cx.shared(list).append(cx.restarts)

    monkeypatch.setattr("septa.testing._session.MAX_PLAYS", 1)
    crashing = Test().faults(["crash"]).host("host", counts_starts).client("client", fails_late)
    assert "not proven smallest" in failure(crashing)


async def clocks(_: Context) -> None:
    began = monotonic()
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(asyncio.Event().wait(), 100)
    async with asyncio.TaskGroup() as group:
        for _number in range(33):
            group.create_task(asyncio.to_thread(time.sleep, 50))
    assert round(monotonic() - began) == 200

    time.sleep(10)
    assert not await asyncio.to_thread(threading.Event().wait, 10)
    loop = asyncio.get_running_loop()
    await asyncio.to_thread(lambda: asyncio.run_coroutine_threadsafe(asyncio.sleep(10), loop).result())
    local = threading.local()
    with ThreadPoolExecutor(1, initializer=setattr, initargs=(local, "seconds", 5)) as pool:
        await asyncio.gather(*[loop.run_in_executor(pool, lambda: time.sleep(local.seconds)) for _ in range(2)])
    assert NOW(UTC).isoformat().startswith("2020-01-01T00:04:00")
    assert date.today().year <= 2020
    assert int(time.strftime("%Y")) <= 2020

    timer = asyncio.create_task(asyncio.sleep(0.01))
    while not timer.done():
        await asyncio.sleep(0)


async def randomness(_: Context) -> None:
    """Send the values, since a replay compares the traffic."""
    tasks, _pending = await asyncio.wait([asyncio.create_task(asyncio.sleep(0, number)) for number in range(50)])
    values = [
        [random.random(), random.Random().random(), GENERATOR.random(), secrets.token_hex()],
        [uuid.uuid4(), uuid.uuid1(), septa.Host().key],
        set("abcdefghijk"),
        [task.result() for task in tasks],
        [queue.maxsize for queue in {asyncio.Queue[int](size) for size in range(50)}],
    ]
    udp, _protocol = await asyncio.get_running_loop().create_datagram_endpoint(
        asyncio.DatagramProtocol, remote_addr=("client", 9)
    )
    udp.sendto(repr(values).encode())


def test_time_and_randomness_are_simulated_only_in_a_run() -> None:
    alone(clocks).check(ONCE)
    alone(randomness).check(ONCE)

    # The workers get here too. If a value were predictable there, their runs would be the same.
    # Both can read the clock in the same microsecond, so it is judged by its year.
    assert NOW().year > 2020
    for value in septa.Node().key, os.urandom(8), random.random(), GENERATOR.random():
        sleep = partial(asyncio.sleep, random.Random(repr(value)).random())
        assert "not deterministic" in failure(calling(sleep))
    name = str(uuid.uuid4())
    with pytest.warns(SimulationWarning, match="may not replay"):
        calling(partial(print, name)).check(ONCE)
    assert "may not replay" in failure(alone(lambda _: pytest.fail(name)))
    assert isinstance(os.urandom, type(len))
    assert septa.Node().key != septa.Node().key


def test_the_wheel_does_not_link_the_crates_that_replace_randomness() -> None:
    assert set(re.findall(r"septa-sim[\w-]*", (ROOT / "python/Cargo.lock").read_text())) == {"septa-sim-engine"}


def test_leaving_the_simulation_is_reported(tmp_path: Path) -> None:
    actions: dict[str, Callable[[], object]] = {
        "used a real socket": socket.socket,
        "needs a real socket for 'nowhere.invalid'": lambda: asyncio.open_connection("nowhere.invalid", 80),
        "started a real thread": lambda: threading.Thread().start(),
        "started a real process": lambda: subprocess.run("true"),
        "needs a real process": lambda: asyncio.create_subprocess_exec("true"),
        "uses mDNS": lambda: septa.Node(mdns=True).start(),
        "raised SIGTERM without a handler": lambda: signal.raise_signal(signal.SIGTERM),
        "exited with code 0": lambda: os._exit(0),
    }
    for text, action in actions.items():
        assert text in failure(calling(action))

    real = threading.Lock()
    real.acquire()
    report = failure(calling(real.acquire).step_timeout(0.2))
    assert "'client' hangs" in report
    assert "a lock or a queue from before the run" in report

    with pytest.warns(SimulationWarning, match="writes the real file"):
        calling(lambda: (tmp_path / "file").write_text("")).check(ONCE)

    async def forgets(cx: Context) -> None:
        logging.info("\x1b[2J")
        print("x" * 501)
        cx.shared(list).append(asyncio.create_task(asyncio.to_thread(int, "one")))
        await asyncio.sleep(1)

    report = failure(alone(forgets))
    for part in "'client' failed: ValueError", "INFO root: \\x1b[2J", f"client: {'x' * 500}...":
        assert part in report


async def raises() -> None:
    raise ValueError("lost")


FAILING_WORK: list[Callable[[], Any]] = [
    lambda: asyncio.create_task(raises()),
    lambda: asyncio.get_running_loop().run_in_executor(None, int, "lost"),
    lambda: asyncio.run_coroutine_threadsafe(raises(), asyncio.get_running_loop()),
]


async def cancels_too_late(start: Callable[[], Any], cx: Context) -> None:
    work = start()
    cx.shared(list).append(work)
    await asyncio.sleep(1)
    work.cancel()


async def handles_errors(cx: Context) -> None:
    print(object(), cx.disk)
    for start in FAILING_WORK:
        awaited = start()
        asked = start()
        refused = asyncio.create_task(asyncio.open_connection("signals", 1))
        await asyncio.sleep(1)
        for work in awaited, asked, refused:
            work.cancel()
        with pytest.raises(ValueError, match="lost"):
            await asyncio.wrap_future(awaited)
        with pytest.raises(ValueError, match="lost"):
            asked.result()


async def handles_signals(_: Context) -> None:
    got = asyncio.Queue[int]()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, got.put_nowait, signal.SIGTERM)
    signal.raise_signal(signal.SIGTERM)
    assert await got.get() == signal.SIGTERM
    signal.signal(signal.SIGUSR1, lambda number, _: got.put_nowait(number))
    os.kill(os.getpid(), signal.SIGUSR1)
    assert await got.get() == signal.SIGUSR1


async def deadlocks(_: Context) -> None:
    async def takes_again() -> None:
        await lock.acquire()

    async def idles() -> None:
        await asyncio.Event().wait()

    lock = asyncio.Lock()
    async with lock:
        await asyncio.gather(idles(), idles(), takes_again())


def test_a_dial_of_the_own_machine_warns_unless_the_program_has_served_that_port() -> None:
    async def dial(_: Context) -> None:
        with pytest.raises(ConnectionRefusedError):
            await asyncio.open_connection("127.0.0.1", 5432)

    async def serve_and_dial(cx: Context) -> None:
        server = await asyncio.start_server(lambda *_: None, "127.0.0.1", 5432)
        server.close()
        await dial(cx)

    with pytest.warns(SimulationWarning, match="dialed its own port 5432"):
        alone(dial).check(ONCE)
    alone(serve_and_dial).check(ONCE)


def test_no_error_or_warning_is_lost(caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch) -> None:
    for start in FAILING_WORK:
        assert "'client' failed: ValueError" in failure(alone(partial(cancels_too_late, start)))

    mock = Mock()

    async def careless(_: Context) -> None:
        mock.send()
        for action in "default", "error":
            warnings.simplefilter(action)
            raises()  # type: ignore[unused-coroutine]

    with pytest.warns(SimulationWarning, match="`caplog`|`mock`|'raises' was never awaited") as caught:
        alone(handles_errors).client("signals", handles_signals).client("careless", careless).check(ONCE)
    assert len(caught) == 4

    monkeypatch.setattr("septa.testing._tracebacks.MAX_STACKS", 1)
    report = failure(alone(deadlocks))
    for part in "every client returns: 'client' did not", "in deadlocks", "in takes_again", "not shown: 1":
        assert part in report
    assert "in idles" not in report


async def polite(cx: Context) -> None:
    STARTS.append(cx.name)
    with (cx.disk / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        database = sqlite3.connect(cx.disk / "database", timeout=0)
        database.execute("begin exclusive")
        async with septa.Node(key=septa.load_or_create_key("key")) as node:
            topic = node.subscribe("news")
            await node.connect(cx.address("client"))
            try:
                await topic.publish(b"hello %d" % cx.restarts)
                await node.serve_forever()
            finally:
                cx.shared(list).append("finally")
                await topic.publish(b"goodbye")


async def hears_no_goodbye(cx: Context) -> None:
    async with septa.Node() as node:
        topic = node.subscribe("news")
        await cx.chaos_for(3)
        assert not node.peers
        await cx.chaos()
    gc.collect()
    assert [message.data async for message in topic] == [b"hello 0", b"hello 1"]
    assert not cx.shared(list)


async def tells_time(_: Context) -> None:
    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(ConnectionError):
            while await reader.read(1):
                await asyncio.sleep(0.01)
                writer.write(b"%f\n" % time.time())
        writer.close()

    await asyncio.start_server(serve, port=13)


def asks_time(check: Callable[[int, int], bool]) -> Test:
    """Ask ten seconds into the faults, and check the seconds of the wait and those by which the server is ahead."""

    async def client(cx: Context) -> None:
        reader, writer = await asyncio.open_connection("server", 13)
        await cx.chaos_for(10)
        began = monotonic()
        writer.write(b"?")
        answer = float(await reader.readline())
        writer.close()
        assert check(round(monotonic() - began), round(answer - time.time()))

    return Test().host("server", tells_time).client("client", client)


def asks_own_ip(expected: str | None) -> Test:
    """Send a datagram during the faults, and check the source that the server reports within a second."""

    def udp_socket() -> _sockets.Udp:
        udp: _sockets.Udp = vars(asyncio.base_events)["socket"].socket(socket.AF_INET, socket.SOCK_DGRAM)
        udp.bind(("localhost", 7))
        return udp

    async def server(_: Context) -> None:
        udp = udp_socket()
        while True:
            await asyncio.sleep(0.1)
            if udp.is_readable():
                _data, sender = udp.recvfrom(1)
                udp.sendto(sender[0].encode(), sender)

    async def client(cx: Context) -> None:
        udp = udp_socket()
        await cx.chaos_for(1)
        udp.sendto(b"?", ("server", 7))
        await asyncio.sleep(1)
        reported = udp.recvfrom(100)[0].decode() if udp.is_readable() else None
        assert reported == expected

    return Test().host("server", server).client("client", client)


def test_each_fault_has_its_effect(play: Play) -> None:
    with pytest.warns(
        SimulationWarning, match="(not reset|changes to) `test_simulation.STARTS`|no crash has lost"
    ) as caught:
        play(Test().host("host", polite).client("client", hears_no_goodbye), "heal 20s\nat 2s for 5s crash 1 same")
    assert len(caught) == 3

    effects: dict[str, Callable[[int, int], bool]] = {
        "link latency=2s\nheal 20s": lambda *seen: seen == (4, -2),
        "at 0s for 15s partition 1-2": lambda *seen: seen == (5, 0),
        "at 0s for 15s stall 1>2": lambda *seen: seen == (5, -5),
        "at 0s for 15s pause 1": lambda *seen: seen == (5, 0),
        "heal 30s\nat 0s for 7s pause 1 after=1": lambda *seen: seen == (7, 0),
        "at 0s for 15s clock-pause 1": lambda *seen: seen == (5, 0),
        "at 0s for 15s clock-drift 1 ppm=200000": lambda *seen: seen == (0, 2),
        "at 0s calendar-jump 1 seconds=-60": lambda *seen: seen == (0, -60),
        "at 0s for 15s late-timers 1 by=100s": lambda waited, _: waited > 0,
        "at 0s for 15s block-tcp 1": lambda *seen: seen == (5, 0),
        "at 0s for 15s block-udp 1": lambda *seen: seen == (0, 0),
        "at 0s for 60s slow-link 1 bandwidth=1": lambda *seen: seen == (19, -18),
    }
    for plan, check in effects.items():
        play(asks_time(check), plan)
    with pytest.raises(AssertionError, match="ConnectionResetError"):
        play(asks_time(lambda *_: True), "heal 20s\nat 0s reset 1-2 after=3")
    for fault in "router-restart 1", "for 1s new-ip 2":
        with pytest.raises(AssertionError, match="readline"):
            play(asks_time(lambda *_: True), f"heal 20s\nat 0s {fault}")

    play(asks_own_ip("10.0.0.2"), "at 0s for 15s block-tcp 2")
    play(asks_own_ip("10.20.0.2"), "at 0s for 15s new-ip 2")
    for fault in "block-udp 2", "new-ip 1", "slow-link 2 bandwidth=1":
        play(asks_own_ip(None), f"at 0s for 15s {fault}")


async def fills_queues(_: Context) -> None:
    create = vars(asyncio.base_events)["socket"].socket
    udp = create(socket.AF_INET, socket.SOCK_DGRAM)
    for _number in range(_sockets.MAX_DATAGRAMS + 1):
        udp.sendto(b"", udp.getsockname())
    listener = create(socket.AF_INET, socket.SOCK_STREAM)
    listener.listen()
    dials = [create(socket.AF_INET, socket.SOCK_STREAM) for _ in range(_sockets.MAX_BACKLOG + 1)]
    for dial in dials:
        with suppress(BlockingIOError):
            dial.connect(listener.getsockname())
    await asyncio.sleep(1)

    for _number in range(_sockets.MAX_DATAGRAMS):
        udp.recvfrom(1)
    assert not udp.is_readable()
    assert dials[-2].send(bytes(_sockets.CAPACITY + 1)) == _sockets.CAPACITY
    with pytest.raises(ConnectionRefusedError):
        dials[-1].send(b"?")


async def uses_each_transport(_: Context) -> None:
    for listen in "/ip4/0.0.0.0/udp/0/quic-v1", "/ip4/0.0.0.0/tcp/0/ws", "/ip6/::1/tcp/0":
        async with septa.Node(listen=listen) as server, septa.Node() as node:
            await node.ping(server.addresses[0])


def test_transports_limits_and_mistakes(play: Play, monkeypatch: pytest.MonkeyPatch) -> None:
    alone(uses_each_transport).check(ONCE)
    alone(fills_queues).check(ONCE)

    idle = Test().faults(["reset"]).host("host", Context.chaos).client("client", Context.chaos)
    monkeypatch.setattr("septa.testing._session.RUNS_THAT_PROVE", 2)
    assert "never changed anything: reset" in failure(idle, range(2))
    with pytest.warns(SimulationWarning, match="never changed anything: reset"):
        idle.check(ONCE)
    assert "must `await cx.chaos()`" in failure(calling(int).faults(["crash"]).host("host", tells_time))
    with pytest.raises(ValueError, match="has no client"):
        Test().check(ONCE)
    for plan, text in {
        "at 1s for 1s disk-full 1": "not simulated",
        "link capacity=1": "only latency and jitter",
        "at 1s crash 2 same": "cannot crash",
        "at 1s crash 3 same": "does not exist",
        "scenario other": "plan of the test other",
        "#" * ((4 << 20) + 1): "too long",
    }.items():
        with pytest.raises(ValueError, match=text):
            play(idle, plan)

    monkeypatch.setattr("septa.testing._hosts.MAX_STEPS", 100)
    assert "exceeds 100 steps" in failure(alone(clocks))
    monkeypatch.setattr("septa.testing._journal.MAX_TRACE", 100)
    assert "logs and events of the run exceed" in failure(calling(lambda: print("x" * 100)))
