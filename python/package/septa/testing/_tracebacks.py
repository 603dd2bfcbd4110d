"""Describes where a program has failed or waits, without the frames of the simulator."""

import sysconfig
import traceback
from collections import Counter
from collections.abc import Iterable
from pathlib import Path
from types import FrameType

from ._outcome import Failure

SIMULATOR = str(Path(__file__).parent) + "/"
LIBRARIES = ("<", f"{Path(__file__).parents[1]}/", sysconfig.get_path("stdlib"))
# The different stacks that a timeout shows of the other tasks of one client.
MAX_STACKS = 10


def is_of_program(filename: str) -> bool:
    return not filename.startswith(LIBRARIES) and "-packages/" not in filename


def failure_of(name: str, error: BaseException) -> Failure:
    """Describe an exception of a host. Its cause is its type and the program's line, since the text holds values."""
    report = traceback.TracebackException.from_exception(error)
    report.stack = _relevant(report.stack)

    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    frames = traceback.extract_tb(error.__traceback__)
    own = [frame for frame in frames if is_of_program(frame.filename)] or frames
    place = f"{own[-1].filename}:{own[-1].lineno}" if own else ""
    summary = traceback.format_exception_only(error)[0].splitlines()[0]
    return Failure(f"'{name}' failed: {summary}", f"{type(error).__name__} {place}", "".join(report.format()))


def stack(frame: FrameType | None = None) -> str:
    return "".join(_relevant(traceback.extract_stack(frame)).format())


def awaits(coroutine: object) -> str:
    """Return the chain of calls in which a coroutine waits."""
    return "".join(_await_chain(coroutine).format())


def awaits_of_others(name: str, coroutines: Iterable[object]) -> str:
    """Describe the tasks that wait in the program's code. Equal stacks appear once, and the rarest come first."""
    counts: Counter[str] = Counter()
    for coroutine in coroutines:
        chain = _await_chain(coroutine)
        if any(is_of_program(frame.filename) for frame in chain):
            counts["".join(chain.format())] += 1

    text = ""
    for place in sorted(counts, key=lambda it: (counts[it], it))[:MAX_STACKS]:
        text += f"'{name}' also waits, with {counts[place]} of its tasks, in\n{place}"
    if len(counts) > MAX_STACKS:
        text += f"stacks of '{name}' that are not shown: {len(counts) - MAX_STACKS}\n"
    return text


def _await_chain(coroutine: object) -> traceback.StackSummary:
    frames = []
    while frame := getattr(coroutine, "cr_frame", None):
        frames.append((frame, frame.f_lineno))
        coroutine = getattr(coroutine, "cr_await", None)
    return _relevant(traceback.StackSummary.extract(iter(frames)))


def _relevant(frames: Iterable[traceback.FrameSummary]) -> traceback.StackSummary:
    kept = [frame for frame in frames if not frame.filename.startswith(SIMULATOR)]
    first = next((index for index, frame in enumerate(kept) if is_of_program(frame.filename)), 0)
    return traceback.StackSummary.from_list(kept[first:])
