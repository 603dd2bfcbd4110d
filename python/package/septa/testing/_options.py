"""The options of a check, from the environment."""

import math
import os
import re
from collections.abc import Callable
from pathlib import Path

SEED_LIMIT = 1 << 64
ONLY_IN_RUST = ["SEPTA_NODES", "SEPTA_THREADS", "SEPTA_SAVE_PLAN", "SEPTA_REPORT", "SEPTA_EXPORT"]


class Options:
    def __init__(self) -> None:
        self.seed = _read("SEPTA_SEED", _seed, "a number")
        self.seeds = _read("SEPTA_SEEDS", _seeds, "a range such as 0..1000")
        self.plan = _read("SEPTA_PLAN", Path, "a file")
        self.minutes = _read("SEPTA_MINUTES", _minutes, "a number of minutes above 0")
        self.shard = _read("SEPTA_SHARD", _shard, "I/N with I from 0 to N-1, such as 0/4")
        self.ignored = [name for name in ONLY_IN_RUST if os.environ.get(name)]

    def choose(self, seeds: range) -> range:
        """Return the seeds to play in place of those of the test."""
        if self.minutes:
            seeds = range(seeds.start, SEED_LIMIT)
        index, count = self.shard or (0, 1)
        return (self.seeds or seeds)[index::count]


def _read[T](name: str, parse: Callable[[str], T], form: str) -> T | None:
    # CI systems set unused variables to an empty text.
    text = os.environ.get(name, "").strip()
    try:
        return parse(text) if text else None
    except ValueError:
        raise ValueError(f"{name} must be {form}, not {text!r}") from None


def _seed(text: str) -> int:
    if not 0 <= int(text) < SEED_LIMIT:
        raise ValueError
    return int(text)


def _seeds(text: str) -> range:
    first, dots, last = re.split(r"(\.\.=?)", text)
    end = _seed(last) + (dots == "..=") if last else SEED_LIMIT
    if not (seeds := range(_seed(first or "0"), end)):
        raise ValueError
    return seeds


def _minutes(text: str) -> float:
    if not 0 < float(text) < math.inf:
        raise ValueError
    return float(text)


def _shard(text: str) -> tuple[int, int]:
    index, count = map(int, text.split("/"))
    if not 0 <= index < count:
        raise ValueError
    return index, count
