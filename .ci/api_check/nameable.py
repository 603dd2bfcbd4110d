"""Finds the types and traits that the crate `septa` uses in its functions and does not export."""

import json
from collections.abc import Iterator
from pathlib import Path

from .rust import Crate, Json, Key, has_attribute, is_hidden, tagged

Definitions = dict[Key, tuple[Crate, Json]]

# Whoever implements these replaces a layer of Septa, and needs the inner parts of `septa-core` anyway.
LAYERS = {
    "septa_core::machine::transport::Transport",
    "septa_core::noise::key_log::KeyLog",
    "septa_core::tls::handshake::Handshaker",
}


def load(files: dict[str, Path]) -> Definitions:
    """Return the items of all crates."""
    crates = [Crate(json.loads(file.read_bytes())) for file in files.values()]
    return {key: (crate, item) for crate in crates for key, item in crate.definitions()}


def missing_types(definitions: Definitions, exported: set[Key]) -> list[str]:
    """Describe each type or trait of the workspace that a visible function uses, and that is not exported."""
    missing = {}
    # A missing type is searched too, so that one run names all.
    owners = sorted(exported & definitions.keys())
    for owner in owners:
        crate, item = definitions[owner]
        for function in _functions(crate, item):
            for key in map(crate.key, _types(function["inner"])):
                if not key or key not in definitions or key in exported or key in missing:
                    continue
                path = "::".join(key[1:])
                if path not in LAYERS:
                    missing[key] = f"{path}, in `{function['name']}` of {item['name']}"
                    owners.append(key)
    return sorted(missing.values())


def exports(root: str, definitions: Definitions) -> set[Key]:
    """Return the items that have a visible path in a crate."""
    exported: set[Key] = set()
    modules: list[Key] = [("module", root)]
    for module in modules:
        crate, parent = definitions[module]
        for child in crate.items(parent["inner"]["module"]["items"]):
            use = child["inner"].get("use")
            key = crate.key(use["id"] if use else child["id"])
            if key is None or key not in definitions or child["visibility"] != "public" or is_hidden(child):
                continue
            is_inlined = has_attribute(child, "doc(inline)") or (use and use["is_glob"])
            if key not in exported and (is_inlined or not is_hidden(definitions[key][1])):
                exported.add(key)
                if key[0] == "module":
                    modules.append(key)
    return exported


def _functions(crate: Crate, item: Json) -> list[Json]:
    """Return a function itself, or the visible methods of a type or a trait."""
    kind, inner = tagged(item["inner"])
    members = [item]
    if kind == "trait":
        members = crate.items(inner["items"])
    elif kind in {"struct", "enum"}:
        blocks = [each["inner"]["impl"] for each in crate.items(inner["impls"]) if not is_hidden(each)]
        inherent = [each for block in blocks if not block["trait"] for each in crate.items(block["items"])]
        members = [each for each in inherent if each["visibility"] == "public"]
    return [each for each in members if "function" in each["inner"] and not is_hidden(each)]


def _types(value: Json) -> Iterator[int]:
    """Yield the id of each named type in a signature, and of each trait after `dyn`."""
    if isinstance(value, dict):
        if "resolved_path" in value:
            yield value["resolved_path"]["id"]
        if "dyn_trait" in value:
            yield from (each["trait"]["id"] for each in value["dyn_trait"]["traits"])
        value = list(value.values())
    if isinstance(value, list):
        for part in value:
            yield from _types(part)
