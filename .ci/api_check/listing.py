"""A listing is a set of promises, one a line. A tree keeps a promise if its own listing has the same line.

Three kinds of line hold a list:

    SUBJECT at A, B          the public paths of an item; the list can grow
    SUBJECT impl A, B        the traits that it implements; the list can grow
    SUBJECT requires A, B    what a user must supply; the list can shrink
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator

from .rust_types import HIDDEN

Listing = set[str]

LIST = re.compile(r"(?P<subject>.+?) (?P<kind>at|impl|requires)(?P<items>(?: [-\w:!()]+,?)*)")


def list_line(subject: str, kind: str, items: Iterable[str]) -> str:
    """Return a line that holds a list."""
    return f"{subject} {kind} {', '.join(sorted(set(items)))}".rstrip()


def lists(listing: Listing) -> dict[tuple[str, str], set[str]]:
    """Return the items of each list, by its subject and kind."""
    found: dict[tuple[str, str], set[str]] = {}
    for match in filter(None, map(LIST.fullmatch, listing)):
        found.setdefault((match["subject"], match["kind"]), set()).update(match["items"].replace(",", "").split())
    return found


def with_kept(listing: Listing, other: Listing, released: Listing) -> Listing:
    """Add to `listing` the released promises that `other` keeps."""
    merged = lists(listing)
    promised = lists(released)
    for key, items in lists(other).items():
        if key in promised:
            kept = items if key[1] == "requires" else items & promised[key]
            merged[key] = merged.get(key, set()) | kept
    plain = {line for line in listing | (other & released) if not LIST.fullmatch(line)}
    return plain | {list_line(*key, items) for key, items in merged.items()}


def breaks(released: Listing, current: Listing) -> Iterator[str]:
    """Describe each released promise that is not kept."""
    old_lists, new_lists = lists(released), lists(current)
    added: defaultdict[str, list[str]] = defaultdict(list)
    for line in sorted(current - released):
        added[_topic(line)].append(line)
    for line in sorted(released - current):
        if match := LIST.fullmatch(line):
            key = match["subject"], match["kind"]
            old, new = old_lists[key], new_lists.get(key, set())
            if match["kind"] != "requires" and old - new:
                yield f"removed: {list_line(*key, old - new)}"
            elif match["kind"] == "requires" and new - old:
                yield f"new requirement: {list_line(*key, new - old)}"
        elif HIDDEN in line and _has_named_twin(line, released & current):
            continue
        elif now := added.get(_topic(line)):
            yield f"changed: {line}" + "".join(f"\n    now: {other}" for other in now)
        else:
            yield f"removed: {line}"


def _has_named_twin(line: str, kept: Listing) -> bool:
    """Whether a kept promise is the same as `line`, with the names of its hidden types.

    A release that has hidden a type of an earlier one lists both forms. Only one is left if the type is shown again.
    """
    pattern = re.compile(r"[\w:]+".join(map(re.escape, line.split(HIDDEN))))
    return any(map(pattern.fullmatch, kept))


def _topic(line: str) -> str:
    """Return the part of a line that stays when its promise changes."""
    return re.split(r": | = | only ", line, maxsplit=1)[0]
