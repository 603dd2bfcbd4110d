"""Lists the public API and the features of a workspace's published crates."""

import json
import os
import re
import subprocess
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from .listing import Listing, list_line, lists, with_kept
from .rust_names import name_items
from .rust_types import HIDDEN, Crate, Json, Printer, has_attribute, is_hidden, tagged

# With private and hidden items, as cargo-semver-checks expects. Re-exports from other crates lead through them, too.
RUSTDOC_FLAGS = (
    "-Zunstable-options --output-format=json --document-private-items --document-hidden-items --cap-lints=allow"
)
AUTO_TRAITS = {"Send", "Sync", "Unpin"}
# No program can name these in a bound that matters, and compilers differ in which of them they derive.
IGNORED_TRAITS = {"std::ops::Drop", "std::marker::StructuralPartialEq", "std::clone::TrivialClone"}


def published(root: Path) -> list[Json]:
    """Return cargo's description of each published package."""
    command = ["cargo", "metadata", "--no-deps", "--format-version=1"]
    return [
        each for each in json.loads(subprocess.check_output(command, cwd=root))["packages"] if each["publish"] != []
    ]


def document(root: Path, target: Path, **variables: str) -> dict[str, Path]:
    """Write the rustdoc JSON of each published library, and return the files by package."""
    files = {
        package["name"]: target / "doc" / f"{each['name']}.json"
        for package in published(root)
        for each in package["targets"]
        if {"lib", "rlib"} & set(each["kind"])
    }
    command = ["cargo", "doc", "--quiet", "--locked", "--no-deps", "--lib", "--all-features", f"--target-dir={target}"]
    variables |= {"RUSTDOC": str(Path(__file__).with_name("rustdoc")), "RUSTDOCFLAGS": RUSTDOC_FLAGS}
    subprocess.run([*command, "--workspace"], cwd=root, env=os.environ | variables, check=True)
    return files


def features(root: Path) -> Listing:
    """List the features, and which of the package's other features each enables."""
    listing = set()
    for package in published(root):
        table = package["features"]
        for name in table:
            enabled = [name]
            for feature in enabled:
                enabled += [other for other in table[feature] if other in table and other not in enabled]
            listing.add(f"{package['name']}/{name}")
            listing |= {f"{package['name']}/{name} enables {other}" for other in enabled[1:]}
    return listing


def items(files: dict[str, Path], released: Listing) -> Listing:
    """List the public items. Each goes by a short label, which it keeps from `released` wherever it has moved.

    An item with `#[doc(hidden)]` makes no new promise. It still compiles, so it keeps those of `released`.
    """
    crates = [Crate(json.loads(file.read_bytes())) for file in files.values()]
    documented = _items(crates, released, only_released=False)
    for crate in crates:
        crate.unhide()
    return with_kept(documented, _items(crates, released, only_released=True), released)


def _items(crates: list[Crate], released: Listing, *, only_released: bool) -> Listing:
    definitions = {key: (crate, item) for crate in crates for key, item in crate.definitions()}
    paths, labels = name_items([crate.root["name"] for crate in crates], definitions, released)
    if only_released:
        promised = lists(released)
        labels = {key: label for key, label in labels.items() if (label, "at") in promised}
    listing = {list_line(label, "at", paths[key]) for key, label in labels.items()}
    for key, label in labels.items():
        if key not in definitions:
            listing.add(f"{label}: {key[0]} of {key[1]}")
        elif key[0] != "module":
            crate, item = definitions[key]
            listing.update(_item(Printer(crate, labels, definitions), label, item))
            if only_released and key[0] in {"struct", "enum", "union"} and not _has_auto_traits(crate, item):
                listing.update(_released_auto_traits(label, released))
    plain: defaultdict[str, set[str]] = defaultdict(set)
    for crate in crates:
        for item in crate.index.values():
            if "impl" in item["inner"] and item["crate_id"] == 0 and not is_hidden(item):
                listing.update(_impl(Printer(crate, labels, definitions), item["inner"]["impl"], plain))
    return listing | {list_line(subject, "impl", traits) for subject, traits in plain.items()}


def _has_auto_traits(crate: Crate, item: Json) -> bool:
    """Whether rustdoc has worked out the auto traits of a type, which it does not for a hidden one."""
    return any(each["inner"]["impl"]["is_synthetic"] for each in crate.items(tagged(item["inner"])[1]["impls"]))


def _released_auto_traits(label: str, released: Listing) -> Iterator[str]:
    pattern = re.compile(rf"(?P<subject>{re.escape(label)}(?:<.*?>)?) (?P<kind>impl|is) (?P<trait>\w+).*")
    for match in filter(None, map(pattern.fullmatch, released)):
        if match["kind"] == "impl":
            yield list_line(match["subject"], "impl", AUTO_TRAITS)
        elif match["trait"] in AUTO_TRAITS:
            yield match[0]


def _item(printer: Printer, label: str, item: Json) -> Iterator[str]:
    kind, inner = tagged(item["inner"])
    for attribute in item["attrs"]:
        if isinstance(attribute, dict) and "repr" in attribute:
            yield f"{label} repr = {' '.join(str(value) for value in attribute['repr'].values() if value)}"
    if kind in {"struct", "enum", "union", "trait", "type_alias"}:
        printer, parameters, where = printer.enter(inner["generics"])
    match kind:
        case "struct" | "union":
            yield f"{label}: {kind}{parameters}{where}"
            yield from _fields(printer, label, item, inner.get("kind", {"plain": inner}))
        case "enum":
            yield f"{label}: enum{parameters}{where}"
            yield from _variants(printer, label, item)
        case "trait":
            supertraits = f": {printer.bounds(inner['bounds'])}" if inner["bounds"] else ""
            yield f"{label}: {'unsafe ' * inner['is_unsafe']}trait{parameters}{supertraits}{where}"
            if inner["is_dyn_compatible"]:
                yield f"{label} is dyn compatible"
            members = printer.crate.items(inner["items"])
            # Users cannot implement a trait whose supertrait they cannot name.
            if HIDDEN not in supertraits:
                yield list_line(label, "requires", (member["name"] for member in members if _is_required(member)))
            for member in members:
                if not is_hidden(member):
                    yield from _item(printer, f"{label}::{member['name']}", member)
        case "function":
            yield f"{label}: {printer.function(inner)}"
            if inner["header"]["is_const"]:
                yield f"{label} is const"
        case "type_alias":
            yield f"{label}: type{parameters} = {printer.type(inner['type'])}{where}"
        case "constant" | "assoc_const" | "static":
            yield f"{label}: {kind.removeprefix('assoc_')} {printer.type(inner['type'])}"
        case "assoc_type":
            printer, parameters, where = printer.enter(inner["generics"])
            yield f"{label}: type{parameters} {printer.bounds(inner['bounds'])}".rstrip() + where
        case "macro":
            for matcher in re.findall(r"(?s)^\s*(.*?)\s*=> \{\s*\.\.\.\s*\};?", inner.partition("{")[2], re.MULTILINE):
                yield f"{label} takes " + re.sub(r"\s|(?<=\$)\w+", "", matcher)
        case "variant":
            yield f"{label}: variant"
        case _:
            raise SystemExit(f"error: {label} is a {kind}, which {__file__} cannot list yet")


def _is_required(member: Json) -> bool:
    kind, inner = tagged(member["inner"])
    return not inner[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[kind]]


def _field_items(printer: Printer, shape: Json) -> list[Json]:
    kind, inner = tagged(shape)
    return printer.crate.items(inner if kind == "tuple" else inner["fields"] if inner else [])


def _fields(printer: Printer, label: str, item: Json, shape: Json) -> Iterator[str]:
    fields = _field_items(printer, shape)
    is_variant = "variant" in item["inner"]
    public = [field for field in fields if (is_variant or field["visibility"] == "public") and not is_hidden(field)]
    for field in public:
        yield f"{label}.{field['name']}: {printer.type(field['inner']['struct_field'])}"
    if len(public) == len(fields) and not has_attribute(item, "non_exhaustive"):
        names = ", ".join(sorted(field["name"] for field in fields))
        yield f"{label} has only " + {"unit": "its name", "tuple": f"({names})"}.get(tagged(shape)[0], f"{{{names}}}")


def _variants(printer: Printer, label: str, item: Json) -> Iterator[str]:
    """List the variants with their positions, which casts, derived orders and serde's binary formats depend on."""
    variants = printer.crate.items(item["inner"]["enum"]["variants"])
    if not has_attribute(item, "non_exhaustive"):
        yield f"{label} has only {len(variants)} variants"
    for position, variant in enumerate(variants):
        if is_hidden(variant):
            continue
        name, inner = f"{label}::{variant['name']}", variant["inner"]["variant"]
        line = f"{name}: variant {position}" + (f" = {inner['discriminant']['value']}" if inner["discriminant"] else "")
        if has_attribute(variant, "non_exhaustive"):
            yield f"{line} {{..}}"
            yield from _fields(printer, name, variant, inner["kind"])
            continue
        types = {
            each["name"]: printer.type(each["inner"]["struct_field"]) for each in _field_items(printer, inner["kind"])
        }
        named = ", ".join(f"{field}: {types[field]}" for field in sorted(types))
        yield line + {"plain": "", "tuple": f" ({', '.join(types.values())})"}.get(
            tagged(inner["kind"])[0], f" {{{named}}}"
        )


def _impl(printer: Printer, impl: Json, plain: defaultdict[str, set[str]]) -> Iterator[str]:
    """List an impl block. A trait without arguments or conditions is added to `plain` instead."""
    if impl["blanket_impl"] or impl["is_negative"]:
        return
    printer, _, where = printer.enter(impl["generics"])
    subject, trait = printer.type(impl["for"]), impl["trait"] and printer.path(impl["trait"])
    if HIDDEN in f"{subject}{trait}" or trait in IGNORED_TRAITS or (impl["is_synthetic"] and trait not in AUTO_TRAITS):
        return
    members = [member for member in printer.crate.items(impl["items"]) if not is_hidden(member)]
    if not trait:
        for member in members:
            if member["visibility"] == "public":
                for line in _item(replace(printer, self_type=subject), f"{subject}::{member['name']}", member):
                    yield line + where.replace(" where ", " if ")
        return
    if where or "<" in trait:
        yield f"{subject} is {trait}{where}"
    else:
        plain[subject].add(trait)
    for member in members:
        if associated := member["inner"].get("assoc_type"):
            value = printer.enter(associated["generics"])[0].type(associated["type"])
            yield f"<{subject} as {trait}>::{member['name']} = {value}"
