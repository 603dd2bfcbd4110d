"""Finds the public paths of Rust items, and gives each item a label that does not depend on where it is defined.

A module with several paths is listed once, so the paths of its items begin with its label.
"""

import heapq
from collections import defaultdict
from collections.abc import Iterator

from .listing import Listing, lists
from .rust_types import PRELUDE, Crate, Json, Key, has_attribute, is_hidden, tagged

Definitions = dict[Key, tuple[Crate, Json]]
Paths = dict[Key, set[str]]
Labels = dict[Key, str]

# Functions and macros can have the name of a module or a type.
SUFFIXES = {"function": "()", "macro": "!"}


def name_items(crates: list[str], definitions: Definitions, released: Listing) -> tuple[Paths, Labels]:
    """Return the paths and the label of each public item. An item at a path of `released` keeps its label there."""
    known = {path: label for (label, kind), old in lists(released).items() if kind == "at" for path in old}
    paths, labels = _find_paths(crates, definitions, known, with_hidden=False)
    # An item can be hidden at its released path and documented at a new one. It must not get a second label.
    all_paths, _ = _find_paths(crates, definitions, known, with_hidden=True)
    return paths, labels | _labels({key: paths[key] for key in paths if key not in labels}, all_paths, known)


def _find_paths(
    crates: list[str], definitions: Definitions, known: dict[str, str], *, with_hidden: bool
) -> tuple[Paths, Labels]:
    """Return the paths of all public items, and the labels of the modules."""
    paths: Paths = defaultdict(set)
    labels: Labels = {}
    # A module is labelled by its first path: a released one, then one that is no re-export, then a short one.
    queue: list[tuple[tuple[int, ...], str, Key]] = [((), name, ("module", name)) for name in sorted(crates)]
    while queue:
        _, path, key = heapq.heappop(queue)
        paths[key].add(path)
        if key[0] == "module" and key in definitions and key not in labels:
            old = known.get(path)
            labels[key] = old if old and old not in labels.values() else f"mod {path}"
            for name, child, is_use in _exports(key, definitions, (), with_hidden=with_hidden):
                inner = f"{labels[key].removeprefix('mod ')}::{name}{SUFFIXES.get(child[0], '')}"
                heapq.heappush(queue, ((inner not in known, is_use, inner.count("::")), inner, child))
    return paths, labels


def _exports(
    key: Key, definitions: Definitions, globs: tuple[Key, ...], *, with_hidden: bool
) -> Iterator[tuple[str, Key, bool]]:
    """Yield the public names of a module or an enum, each with its item and whether it is a re-export."""
    if key not in definitions:
        raise SystemExit(f"error: all of {'::'.join(key[1:])} is re-exported, which cannot be listed")
    crate, parent = definitions[key]
    kind, inner = tagged(parent["inner"])
    for child in crate.items(inner["variants" if kind == "enum" else "items"]):
        use = child["inner"].get("use")
        target = crate.key(use["id"] if use else child["id"])
        if "extern_crate" in child["inner"]:
            target = ("module", child["inner"]["extern_crate"]["name"])
        if target is None or (child["visibility"] != "public" and kind != "enum"):
            continue
        if is_hidden(child) and not with_hidden:
            continue
        if use and use["is_glob"]:
            if target not in globs:
                exports = _exports(target, definitions, (*globs, key), with_hidden=with_hidden)
                yield from ((name, each, True) for name, each, _ in exports)
        elif (
            with_hidden
            or not is_hidden(definitions.get(target, (crate, child))[1])
            or has_attribute(child, "doc(inline)")
        ):
            yield use["name"] if use else child["name"], target, bool(use)


def _labels(paths: Paths, all_paths: Paths, known: dict[str, str]) -> Labels:
    """Label each item as it is `known`, or else by the shortest ending of a path that no other item has."""
    owners: defaultdict[str, set[Key]] = defaultdict(set)
    endings = {}
    for key, own in paths.items():
        parts = [path.split("::") for path in own]
        endings[key] = {"::".join(each[start:]) for each in parts for start in range(len(each))}
        for ending in endings[key]:
            owners[ending].add(key)
    labels: Labels = {}
    taken: set[str] = set()
    reserved = PRELUDE | set(known.values())
    for key in sorted(paths, key=lambda key: sorted(paths[key])):
        old = sorted({known[path] for path in paths[key] | all_paths[key] if path in known} - taken)
        free = [ending for ending in endings[key] if len(owners[ending]) == 1 and ending not in reserved]
        new = min(free, key=lambda ending: (ending.count(":"), len(ending), ending), default=f"::{min(paths[key])}")
        labels[key] = old[0] if old else new
        taken.add(labels[key])
    return labels
