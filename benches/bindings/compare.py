"""Compares the C example with the `mio` example, and the Python package with other libraries. `run` builds them."""

import argparse
import random
import re
import select
import subprocess
import sys
from dataclasses import dataclass
from math import comb
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import IO, cast

TIMEOUT_SECONDS = 120
SEED = 1
# The chance that the true median is outside its printed interval.
ERROR_RATE = 0.05


@dataclass(frozen=True)
class Variant:
    """A program with the commands `listen` and `dial ADDRESS [PROTOCOL] BYTES COUNT`."""

    name: str
    program: tuple[str, ...]
    protocol: tuple[str, ...] = ()


@dataclass(frozen=True)
class Workload:
    """`count` messages of `length` bytes, each after the echo of the previous one."""

    name: str
    length: int
    count: int

    def figure(self, seconds: float) -> str:
        if self.count == 1:
            return f"{self.length / seconds / 1e6:.0f} MB/s"
        return f"{seconds / self.count * 1e6:.1f} µs"


def measure(variant: Variant, workload: Workload) -> float:
    """Returns the seconds that the dialer reports. Both processes are new, since memory layout affects speed."""
    with subprocess.Popen([*variant.program, "listen"], stdout=subprocess.PIPE, text=True) as listener:
        try:
            ready, _, _ = select.select([cast(IO[str], listener.stdout)], [], [], TIMEOUT_SECONDS)
            if not ready or not (words := ready[0].readline().split()):
                sys.exit(f"{variant.name}: the listener printed no address")
            dial = [*variant.program, "dial", words[-1], *variant.protocol, str(workload.length), str(workload.count)]
            output = subprocess.check_output(dial, text=True, timeout=TIMEOUT_SECONDS)
        finally:
            listener.kill()
    total = workload.length * workload.count
    if not (echoed := re.search(rf"^echoed {total} bytes in (\S+) s$", output, re.MULTILINE)):
        sys.exit(f"{variant.name}: expected an echo of {total} bytes, but the dialer printed:\n{output}")
    return float(echoed[1])


def interval(ratios: list[float]) -> str:
    """The confidence interval of the median by the sign test, which assumes no distribution."""
    ratios, count = sorted(ratios), len(ratios)
    rank = 0
    while 2 * sum(comb(count, below) for below in range(rank + 1)) / 2**count <= ERROR_RATE:
        rank += 1
    return f"{ratios[rank - 1]:.3f} to {ratios[-rank]:.3f}" if rank else "too few rounds"


def compare(variants: list[Variant], workload: Workload, rounds: int) -> None:
    """Prints a row for each variant. The first one is the baseline."""
    order = random.Random(SEED)
    times: dict[Variant, list[float]] = {variant: [] for variant in variants}
    for _ in range(rounds):
        for variant in order.sample(variants, len(variants)):
            times[variant].append(measure(variant, workload))
    for variant, seconds in times.items():
        ratios = [own / baseline for own, baseline in zip(seconds, times[variants[0]], strict=True)]
        ratio = "" if variant is variants[0] else f"{median(ratios):.3f} ({interval(ratios)})"
        print_row(workload.name, variant.name, workload.figure(median(seconds)), ratio)


def compare_messages(rounds: int, divisor: int) -> None:
    """Compares Python's requests and channels with grpcio and websockets."""
    program = (sys.executable, "-I", str(Path(__file__).with_name("messages.py")))
    workloads = {
        1: Workload("one caller", 100, 3000 // divisor),
        64: Workload("64 callers", 100, 64 * (100 // divisor)),
        0: Workload("one way", 100, 20_000 // divisor),
    }
    with TemporaryDirectory() as folder:
        new_certificate = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -keyout key.pem -out cert.pem"
        name = "-subj /CN=bench -addext subjectAltName=IP:127.0.0.1"
        command = ["openssl", *new_certificate.split(), *name.split()]
        subprocess.run(command, cwd=folder, check=True, capture_output=True)

        for callers, workload in workloads.items():
            libraries = "septa", "grpcio", "websockets"
            compare([Variant(it, (*program, it, folder, str(callers))) for it in libraries], workload, rounds)


def print_row(workload: str, variant: str, figure: str, ratio: str) -> None:
    print(f"{workload:<12}{variant:<14}{figure:>10}   {ratio}".rstrip(), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog="benches/bindings/run", description=__doc__)
    parser.add_argument("mio", help=argparse.SUPPRESS)
    parser.add_argument("c", help=argparse.SUPPRESS)
    parser.add_argument("--rounds", type=int, default=21, help="default: %(default)s")
    parser.add_argument("--only", choices=["c", "python", "messages"], help="default: all")
    parser.add_argument("--smoke", action="store_true", help="one tiny round with the programs that .ci/run has built")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")

    echo = (sys.executable, "-I", str(Path(__file__).with_name("echo.py")))
    mio = (options.mio,)
    groups = {
        "c": [Variant("mio", mio), Variant("mio again", mio), Variant("C", (options.c,), ("/echo/1",))],
        "python": [Variant("asyncio, TCP", (*echo, "tcp")), Variant("septa.Node", (*echo, "septa"))],
    }
    rounds, divisor = (1, 100) if options.smoke else (options.rounds, 1)
    print_row("workload", "variant", "median", f"time / baseline's ({1 - ERROR_RATE:.0%} interval)")
    for name, variants in groups.items():
        if options.only in (None, name):
            compare(variants, Workload("round trip", 100, 3000 // divisor), rounds)
            compare(variants, Workload("bulk", 100_000_000 // divisor, 1), rounds)
    if options.only in (None, "messages"):
        compare_messages(rounds, divisor)


if __name__ == "__main__":
    main()
