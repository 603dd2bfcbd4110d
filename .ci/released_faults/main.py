"""Chooses the programs, and plays all their trials at once."""

import argparse
import shutil
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from .building import PYTHON, WORK
from .documented import PROGRAMS, Program
from .faults import Trial, play, trials_of
from .process import Failure


def passes(trial: Trial, number: int) -> bool:
    """Play a trial, and print its result."""
    trial.folder.mkdir()
    began = time.monotonic()
    try:
        # On an IP of its own, no other trial can take the port of a peer that restarts.
        play(trial, f"127.0.1.{number + 1}")
    except Failure as failure:
        logs = sorted(trial.folder.glob("*.log"))
        texts = [f"--- {log}\n{log.read_text(errors='replace')}" for log in logs]
        print(f"FAILED  {trial}: {failure}\n{''.join(texts)}\n", end="", flush=True)
        return False
    print(f"ok      {trial} ({time.monotonic() - began:.0f} s)\n", end="", flush=True)
    return True


def is_chosen(program: Program, options: argparse.Namespace) -> bool:
    if options.names:
        return program.name in options.names
    return program.is_short or options.full


def main(description: str) -> None:
    parser = argparse.ArgumentParser(
        description=description, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--full", action="store_true", help="run all programs")
    parser.add_argument("names", nargs="*", help="run only these, such as hello.c")
    options = parser.parse_args()

    known = {it.name for it in PROGRAMS}
    if unknown := set(options.names) - known:
        parser.error(f"no program is called {min(unknown)}: {', '.join(sorted(known))}")
    if not PYTHON.exists():
        sys.exit(f"error: {PYTHON} is missing; run python/check --install")

    # A job in the background ignores SIGINT, which the programs would inherit.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    shutil.rmtree(WORK, ignore_errors=True)
    trials = trials_of([it for it in PROGRAMS if is_chosen(it, options)])

    with ThreadPoolExecutor(len(trials)) as threads:
        results = list(threads.map(passes, trials, range(len(trials))))
    failed = [str(it) for it, has_passed in zip(trials, results) if not has_passed]
    if failed:
        sys.exit(f"error: released programs are broken: {'; '.join(failed)}")
    print(f"{len(trials)} runs of released programs have passed")
