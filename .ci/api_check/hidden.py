"""Counts the `doc(hidden)` attributes of the published crates.

A hidden item is in no documentation, yet any program can use it. So each new one must be a decision.
"""

import re
from collections import Counter
from pathlib import Path

from . import rust

EXPECTED = 326

COMMENT_OR_LITERAL = re.compile(
    r"""
    //[^\n]*
    | /\*.*?\*/
    | \b[bc]?r(?P<hashes>\#*)".*?"(?P=hashes)
    | "(?:\\.|[^"\\])*"
    | '(?:\\.|[^'\\])'
    """,
    re.DOTALL | re.VERBOSE,
)
# Also inside `cfg_attr`, and after other arguments, as in `doc(alias = "a", hidden)`.
ATTRIBUTE = re.compile(r"\bdoc\s*\((?:[^()]|\([^()]*\))*?\bhidden\b")


def count(root: Path) -> Counter[str]:
    """Return the number of attributes in the folder `src` of each published package."""
    counts: Counter[str] = Counter()
    for package in rust.published(root):
        for file in Path(package["manifest_path"]).with_name("src").rglob("*.rs"):
            code = COMMENT_OR_LITERAL.sub(" ", file.read_text())
            counts[package["name"]] += len(ATTRIBUTE.findall(code))
    return counts


def mismatch(counts: Counter[str], expected: int) -> str | None:
    """Return an error text unless the total is the expected one."""
    total = counts.total()
    if total == expected:
        return None

    packages = ", ".join(f"{name} {number}" for name, number in counts.most_common() if number)
    setting = f"set EXPECTED to {total} in .ci/api_check/hidden.py"
    # A number that stayed too high would let the next items in unnoticed.
    advice = f"Make the new items private, or {setting}." if total > expected else f"To keep that gain, {setting}."
    return f"error: the published crates have {total} doc(hidden) items instead of {expected}: {packages}.\n{advice}"
