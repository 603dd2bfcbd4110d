"""Finds the `doc(hidden)` attributes that hide nothing from the users of the crate `septa`.

Inner crates promise nothing, so their items are plain `pub`. A mark is only for a member of a type or a module that
`septa` exports, which its documentation would otherwise show.
"""

from .nameable import Definitions
from .rust import Crate, Json, Key, is_hidden, tagged

# `error_codes!` writes this method for exported and inner errors alike.
GENERATED = {"classify"}


def needless(definitions: Definitions, exported: set[Key], root: str) -> list[str]:
    """Describe each hidden member of an item that has no path in `root`."""
    found = []
    for key, (crate, item) in definitions.items():
        if key in exported or key[1] == root:
            continue
        for member in _members(crate, item):
            if is_hidden(member) and member["name"] not in GENERATED:
                name = member["name"] or member["inner"].get("use", {}).get("name", "impl")
                found.append(f"{name}, in {'::'.join(key[1:])}")
    return sorted(found)


def _members(crate: Crate, item: Json) -> list[Json]:
    """Return the public items of a module, or the methods, fields and variants of a type or a trait."""
    kind, inner = tagged(item["inner"])
    if kind == "module":
        return [each for each in crate.items(inner["items"]) if each["visibility"] == "public"]
    if kind == "trait":
        return crate.items(inner["items"])
    if kind not in {"struct", "enum"}:
        return []

    blocks = [each for each in crate.items(inner["impls"]) if not each["inner"]["impl"]["trait"]]
    methods = [each for block in blocks for each in block["inner"]["impl"]["items"]]
    shape, fields = tagged(inner["kind"]) if kind == "struct" else ("plain", {"fields": inner["variants"]})
    return blocks + crate.items(methods + (fields["fields"] if shape == "plain" else []))
