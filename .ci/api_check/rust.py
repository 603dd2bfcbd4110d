"""Writes and reads the rustdoc JSON of a workspace's published crates."""

import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Json = Any
# An item's kind and the path of its definition, which identify it across crates.
Key = tuple[str, ...]

# Re-exports from other crates lead through private and hidden items.
RUSTDOC_FLAGS = (
    "-Zunstable-options --output-format=json --document-private-items --document-hidden-items --cap-lints=allow"
)


def published(root: Path) -> list[Json]:
    """Return cargo's description of each published package."""
    command = ["cargo", "metadata", "--no-deps", "--format-version=1"]
    return [
        each for each in json.loads(subprocess.check_output(command, cwd=root))["packages"] if each["publish"] != []
    ]


def document(root: Path, target: Path) -> dict[str, Path]:
    """Write the rustdoc JSON of each published library, and return the files by package."""
    files = {
        package["name"]: target / "doc" / f"{each['name']}.json"
        for package in published(root)
        for each in package["targets"]
        if {"lib", "rlib"} & set(each["kind"])
    }
    command = ["cargo", "doc", "--quiet", "--locked", "--no-deps", "--lib", "--all-features", f"--target-dir={target}"]
    variables = {"RUSTDOC": str(Path(__file__).with_name("rustdoc")), "RUSTDOCFLAGS": RUSTDOC_FLAGS}
    subprocess.run([*command, "--workspace"], cwd=root, env=os.environ | variables, check=True)
    return files


def tagged(value: Json) -> tuple[str, Json]:
    """Split an enum, as serde writes it, into its tag and its content."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def has_attribute(item: Json, name: str) -> bool:
    """Search the attributes as text, because their form differs between versions of rustdoc."""
    return any(name in str(attribute) for attribute in item["attrs"])


def is_hidden(item: Json) -> bool:
    """Whether an item has `#[doc(hidden)]`."""
    return has_attribute(item, "doc(hidden)")


class Crate:
    """The JSON of one crate."""

    def __init__(self, json: Json) -> None:
        self.index: dict[str, Json] = json["index"]
        self.paths: dict[str, Json] = json["paths"]
        self.root: Json = self.index[str(json["root"])]

    def items(self, ids: list[int]) -> list[Json]:
        """Look up items."""
        return [self.index[str(each)] for each in ids]

    def key(self, item_id: int | str | None) -> Key | None:
        """Return the key of an item of any crate, if it has a path."""
        summary = self.paths.get(str(item_id))
        return (summary["kind"], *summary["path"]) if summary else None

    def definitions(self) -> Iterator[tuple[Key, Json]]:
        """Yield the crate's own items that have a path."""
        for item_id, item in self.index.items():
            if item["crate_id"] == 0 and (key := self.key(item_id)):
                yield key, item
