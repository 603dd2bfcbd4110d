"""Tests the firmware in QEMU, and compares its sizes with baseline.txt. `examples/firmware/check` runs this."""

import argparse
import asyncio
import re
import signal
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import septa

from lab import (
    BOARD_IP,
    COLLECTOR_IP,
    COLLECTOR_PORT,
    LINK,
    TIMEOUT,
    Board,
    Collector,
    LabError,
    Program,
    create_link,
    ip,
)

BASELINE = Path(__file__).with_name("baseline.txt")
MAX_GROWTH_PERCENT = 10

# The allocator's sizes: for the collector alone, for another Septa peer beside it, and for a peer with full records.
SMALL_HEAP = 36 * 1024
MEDIUM_HEAP = 48 * 1024
LARGE_HEAP = 112 * 1024
FULL_RECORD = 65535

UPLOAD = "/sensor/upload/1"
UPLOAD_LENGTH = 1_000_000


def expect(condition: bool, failure: str) -> None:
    """Fails the run unless the condition holds."""
    if not condition:
        raise LabError(failure)


def step(title: str) -> None:
    """Prints a heading between the lines of the programs."""
    print(f"--> {title}", flush=True)


class GoPeer(Program):
    """The stock go-libp2p node of interop/go."""

    def __init__(self, program: Path, seed: int) -> None:
        # In the mode `nat`, it dials other addresses than loopback.
        super().__init__("go peer", [program, "ed25519", str(seed), "0", "nat", "no-punch"], program.parent)
        self.peer = self.wait_for(r"^ready .*/(\w+)$")[1]

    def attempt(self, command: str) -> str:
        """Returns the response to a command, which starts with `ok` or `error`."""
        start = len(self.lines)
        print(command, file=self.process.stdin, flush=True)
        return self.wait_for(r"^(ok|error)\b.*", start)[0]

    def run(self, command: str) -> str:
        """Returns the result of a command that must succeed."""
        status, _, result = self.attempt(command).partition(" ")
        expect(status == "ok", f"the go peer's `{command}` has failed: {result}")
        return result


class Lab:
    """A board that sends to its collector."""

    def __init__(self, folder: Path, collector: Collector, board: Board) -> None:
        self.folder = folder
        self.collector = collector
        self.board = board

    def next_reading(self) -> int:
        """Waits until the board takes another reading, and returns its number."""
        return int(self.board.wait_for(r"took reading (\d+)", len(self.board.lines))[1])

    def expect_every_reading(self) -> None:
        """Waits for the next reading, and checks that all have arrived once and in order."""
        self.collector.wait_for(f"{self.board.peer} reading {self.next_reading()}:")
        numbers = readings(self.collector)
        expect(numbers == list(range(len(numbers))), f"the collector has got the readings {numbers}")

    def wait_until_gone(self, peer: str) -> None:
        """Waits until the board has no connection to a peer."""
        lines = list(self.board.lines)
        if lines.count(f"connected to {peer}") > sum(line.startswith(f"disconnected from {peer}") for line in lines):
            self.board.wait_for(f"disconnected from {peer}", len(lines))

    def peak(self, name: str) -> int:
        """Returns the peak of the heap or the stack. The board logs it with each reading, if it has grown."""
        self.expect_every_reading()
        self.next_reading()
        return max(map(int, re.findall(rf"peak bytes:.* {name} (\d+)", "\n".join(self.board.lines))))


def readings(collector: Collector) -> list[int]:
    """Returns the numbers of the readings that a collector has printed."""
    return [int(number) for number in re.findall(r"reading (\d+):", "\n".join(collector.lines))]


@contextmanager
def start_lab(firmware: Path, heap: int) -> Iterator[Lab]:
    """Starts a board whose allocator has only this many bytes."""
    step(f"a board with {heap // 1024} KiB of heap")
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "heap").write_text(str(heap))
        with Collector(folder) as collector, Board(firmware, folder) as board:
            lab = Lab(folder, collector, board)
            lab.expect_every_reading()
            yield lab


def ping(lab: Lab, program: Path) -> None:
    """The program `septa` reaches the board."""
    step("septa ping")
    subprocess.run([program, "ping", "--count", "3", "--interval", "0.1", lab.board.address], check=True)
    # Meanwhile the board frees the connection. With a small heap, it has room for only one beside the collector.
    lab.expect_every_reading()


async def upload_from_septa(lab: Lab) -> None:
    """A Septa node uploads many times the board's memory."""
    step("an upload from Septa")
    async with septa.Node(listen=None) as node, asyncio.timeout(TIMEOUT):
        stream = await node.open(lab.board.address, UPLOAD)
        await stream.write(bytes(UPLOAD_LENGTH))
        stream.finish()
        response = await stream.read_all()
    expect(response == str(UPLOAD_LENGTH).encode(), f"the board has counted {response!r} bytes")


async def send_huge_message(lab: Lab) -> None:
    """A message that cannot fit is refused, and its sender learns that."""
    step("a message that is larger than the heap")
    async with septa.Node(listen=None) as node, asyncio.timeout(TIMEOUT):
        peer = await node.connect(lab.board.address)
        channel = node.channel("readings")
        await channel.send(peer, bytes(500_000))
        try:
            await channel.flush(peer)
        except septa.UndeliveredError as error:
            print(error)
        else:
            raise LabError("the board has acknowledged a message for which it has no room")
    lab.expect_every_reading()


def cut_link(lab: Lab, cut: str, repair: str) -> None:
    """No reading is lost or repeated by a cut that outlasts the connection and a dial."""
    step(f"ip {cut}")
    start = len(lab.board.lines)
    ip(cut)
    lab.board.wait_for(f"disconnected from {lab.collector.peer}", start)
    lab.board.wait_for(f"cannot reach {lab.collector.peer}", start)

    step(f"ip {repair}")
    ip(repair)
    lab.board.wait_for(f"^connected to {lab.collector.peer}", start)
    lab.expect_every_reading()


def restart_collector(lab: Lab) -> None:
    """A collector that has crashed continues without a gap. It can get a reading twice."""
    step("the collector crashes")
    start = len(lab.board.lines)
    # Readings that reach its socket meanwhile are sent, but never received.
    lab.collector.process.send_signal(signal.SIGSTOP)
    lab.next_reading()
    lab.next_reading()
    lab.collector.kill()
    lab.board.wait_for(f"cannot reach {lab.collector.peer}", start)

    before = readings(lab.collector)
    with Collector(lab.folder) as collector:
        collector.wait_for(f"reading {lab.next_reading()}:")
        after = readings(collector)
    is_gapless = after[0] <= len(before) and after == list(range(after[0], after[-1] + 1))
    expect(is_gapless, f"the collector has got {before}, and after its restart {after}")


def serve_go(lab: Lab, go: GoPeer) -> None:
    """A stock peer pings and identifies the board, and uploads in full records."""
    step("a stock go peer")
    go.run(f"dial {lab.board.address}")
    go.run(f"ping {lab.board.peer}")
    protocols = go.run(f"identify {lab.board.peer}")
    expect(UPLOAD in protocols, f"the board has announced {protocols}")

    response = go.run(f"upload {lab.board.peer} {UPLOAD} {UPLOAD_LENGTH} 1")
    expect(response == f'"{UPLOAD_LENGTH}"', f"the board has counted {response} bytes")
    # A record is decrypted only when it is complete.
    expect(lab.peak("heap") > FULL_RECORD, "the go peer has sent no full record")


def overload(lab: Lab, peers: list[GoPeer]) -> None:
    """Several peers send all that they can at once. The board can refuse them, but its readings continue."""
    step("more than the board can take")

    def flood(go: GoPeer) -> None:
        for protocol, streams in [(UPLOAD, 1), (UPLOAD, 4), (UPLOAD, 50), ("/ipfs/ping/1.0.0", 2)]:
            go.attempt(f"dial {lab.board.address}")
            go.attempt(f"upload {lab.board.peer} {protocol} 200000 {streams}")

    with ThreadPoolExecutor(len(peers)) as threads:
        list(threads.map(flood, peers))
    lab.expect_every_reading()

    for go in peers:
        go.kill()
        lab.wait_until_gone(go.peer)
    lab.expect_every_reading()


def refuse_full_record(lab: Lab, go: GoPeer) -> None:
    """With less heap than a full record needs, the board closes that connection with a reason."""
    step("a record that is larger than the heap")
    go.run(f"dial {lab.board.address}")
    go.run(f"ping {lab.board.peer}")
    response = go.attempt(f"upload {lab.board.peer} {UPLOAD} {UPLOAD_LENGTH} 1")
    expect(response.startswith("error"), "the go peer has sent no full record")
    lab.board.wait_for(f"disconnected from {go.peer}: .*max_heap")
    lab.expect_every_reading()


def first_handshake(firmware: Path, folder: Path) -> tuple[str, bytes]:
    """Boots the board, and returns its peer ID and the ephemeral Noise key of its first dial."""
    negotiation = b"\x13/multistream/1.0.0\n\x07/noise\n"
    with socket.create_server((COLLECTOR_IP, COLLECTOR_PORT)) as listener, Board(firmware, folder) as board:
        listener.settimeout(TIMEOUT)
        connection, _ = listener.accept()
        connection.settimeout(TIMEOUT)
        with connection, connection.makefile("rb") as reader:
            connection.sendall(negotiation)
            expect(reader.read(len(negotiation) + 2) == negotiation + b"\x00\x20", "the board has not begun Noise")
            return board.peer, reader.read(32)


def restart_board(firmware: Path) -> None:
    """The peer ID lasts, but the seed is new at each start."""
    step("the board restarts")
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        # Only for its address.
        Collector(folder).kill()
        first_peer, first_key = first_handshake(firmware, folder)
        second_peer, second_key = first_handshake(firmware, folder)
    expect(first_peer == second_peer, "the board has lost its identity")
    expect(first_key != second_key, "the board repeats its session keys")


def flash_size(firmware: Path) -> int:
    """Returns the bytes of code, constants and initial values."""
    table = subprocess.check_output(["size", "--format=berkeley", firmware], text=True)
    text, data, *_ = table.splitlines()[1].split()
    return int(text) + int(data)


def run_tests(firmware: Path, program: Path, go_program: Path) -> dict[str, int]:
    """Returns the sizes that were measured on the way."""
    sizes = {"flash": flash_size(firmware)}
    create_link()
    restart_board(firmware)

    with start_lab(firmware, SMALL_HEAP) as lab:
        cut_link(lab, f"link set {LINK} down", f"link set {LINK} up")
        # Readings still arrive, but their acknowledgements do not, so the board cannot know which it must repeat.
        cut_link(lab, f"route add blackhole {BOARD_IP}", f"route del blackhole {BOARD_IP}")
        sizes["heap-readings"] = lab.peak("heap")
        restart_collector(lab)

    with start_lab(firmware, MEDIUM_HEAP) as lab, GoPeer(go_program, 1) as go:
        ping(lab, program)
        asyncio.run(upload_from_septa(lab))
        sizes["heap-septa-upload"] = lab.peak("heap")
        asyncio.run(send_huge_message(lab))
        refuse_full_record(lab, go)

    with start_lab(firmware, LARGE_HEAP) as lab, GoPeer(go_program, 1) as first, GoPeer(go_program, 2) as second:
        serve_go(lab, first)
        sizes["heap-go-upload"] = lab.peak("heap")
        sizes["stack"] = lab.peak("stack")
        overload(lab, [first, second])
        ping(lab, program)
    return sizes


def compare(sizes: dict[str, int]) -> None:
    """Fails if a size has grown too much over its baseline."""
    rows = [line.split() for line in BASELINE.read_text().splitlines() if not line.startswith("#")]
    baseline = {name: int(size) for name, size in rows}
    expect(baseline.keys() == sizes.keys(), f"{BASELINE.name} has other rows than {list(sizes)}")

    grown = []
    for name, size in sizes.items():
        percent = 100 * (size - baseline[name]) / baseline[name]
        print(f"{name:<24}{size:>8} bytes, {percent:+.1f} % from the baseline")
        if percent >= MAX_GROWTH_PERCENT:
            grown.append(name)
    advice = "if that is intended, run `examples/firmware/check --record` and update docs/embedding/microcontroller.md"
    expect(not grown, f"grown by {MAX_GROWTH_PERCENT} % or more: {', '.join(grown)}; {advice}")


def record(sizes: dict[str, int]) -> None:
    """Writes the baseline."""
    rows = "".join(f"{name} {size}\n" for name, size in sizes.items())
    BASELINE.write_text(f"# In bytes, from `examples/firmware/check --record`.\n{rows}")
    print(rows, end="")


def main() -> None:
    """Runs all tests."""
    parser = argparse.ArgumentParser()
    parser.add_argument("firmware", type=Path)
    parser.add_argument("program", type=Path)
    parser.add_argument("go_peer", type=Path)
    parser.add_argument("--record", action="store_true")
    arguments = parser.parse_args()

    sizes = run_tests(arguments.firmware, arguments.program, arguments.go_peer)
    if arguments.record:
        record(sizes)
    else:
        compare(sizes)


if __name__ == "__main__":
    try:
        main()
    except LabError as error:
        sys.exit(f"error: {error}")
