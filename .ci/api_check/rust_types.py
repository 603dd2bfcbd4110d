"""Reads rustdoc JSON, and prints its types without the names that a user's program cannot depend on."""

import re
from collections.abc import Container, Iterator
from dataclasses import dataclass, field, replace
from typing import Any

Json = Any
# An item's kind and the path of its definition. It identifies the item across crates, and is never listed.
Key = tuple[str, ...]

# Stands for a type or trait of the workspace that has no public path.
HIDDEN = "{hidden}"
# Names of the standard library that are listed without their module.
PRELUDE = {
    *("Arc", "AsRef", "Box", "Clone", "Copy", "Debug", "Default", "Display", "Duration", "Eq", "Fn", "FnMut", "FnOnce"),
    *("From", "Future", "Hash", "Into", "IntoIterator", "Iterator", "Option", "Ord", "PartialEq", "PartialOrd", "Send"),
    *("Result", "Sized", "String", "Sync", "Unpin", "Vec"),
}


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

    def unhide(self) -> None:
        """Remove `#[doc(hidden)]` from all items."""
        for item in self.index.values():
            item["attrs"] = [each for each in item["attrs"] if "doc(hidden)" not in str(each)]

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


@dataclass(frozen=True)
class Printer:
    """Prints types within the scope of some generic parameters, which it renames by their position."""

    crate: Crate
    labels: dict[Key, str]
    own: Container[Key]
    names: dict[str, str] = field(default_factory=dict)
    self_type: str = ""

    def enter(self, generics: Json) -> tuple[Printer, str, str]:
        """Return a printer for the inner scope, the parameters, and all their bounds as a where clause."""
        declared = [each for each in generics["params"] if not each["kind"].get("type", {}).get("is_synthetic")]
        inner = self._declare(declared)
        parameters, bounds = [], set()
        for each in declared:
            name, (kind, details) = inner.names.get(each["name"], "'_"), tagged(each["kind"])
            default = details.get("default")
            if kind == "lifetime":
                bounds |= {(name, inner._lifetime(other)) for other in details["outlives"]}
            elif kind == "type":
                bounds |= {(name, inner.bounds([bound])) for bound in details["bounds"]}
                default = default and inner.type(default)
            else:
                name += f": {inner.type(details['type'])}"
            if name != "'_":
                parameters.append(f"{name} = {default}" if default else name)
        for kind, details in map(tagged, generics["where_predicates"]):
            if kind == "lifetime_predicate":
                bounds |= {
                    (inner._lifetime(details["lifetime"]), inner._lifetime(each)) for each in details["outlives"]
                }
            else:
                scope = inner._declare(details["generic_params"])
                bounds |= {(scope.type(details["type"]), scope.bounds([bound])) for bound in details["bounds"]}
        # A bound without a parameter always holds. Derive macros write such bounds for private fields.
        subjects = sorted({each for each, bound in bounds if re.search(r"\b([Tl]\d+|Self)\b", f"{each} {bound}")})
        where = [f"{each}: {' + '.join(sorted(bound for of, bound in bounds if of == each))}" for each in subjects]
        return inner, _angled(parameters), f" where {', '.join(where)}" if where else ""

    def _declare(self, parameters: list[Json]) -> Printer:
        names = dict(self.names)
        for name in (each["name"] for each in parameters if each["name"] != "'_"):
            prefix = "'l" if name.startswith("'") else "T"
            names[name] = f"{prefix}{sum(other.startswith(prefix) for other in names.values())}"
        return replace(self, names=names)

    def _lifetime(self, name: str) -> str:
        return self.names.get(name, name)

    def function(self, function: Json) -> str:
        """Print a function or a function pointer."""
        generics = function.get("generics") or {"params": function["generic_params"], "where_predicates": []}
        inner, parameters, where = self.enter(generics)
        header, signature = function["header"], function["sig"]
        inputs = [
            inner.type(each).replace("Self", "self") if name == "self" else inner.type(each)
            for name, each in signature["inputs"]
        ]
        abi = "" if header["abi"] == "Rust" else f"extern {tagged(header['abi'])[0]} "
        qualifiers = "async " * header["is_async"] + "unsafe " * header["is_unsafe"] + abi
        return f"{qualifiers}fn{parameters}({', '.join(inputs)}){inner._output(signature['output'])}{where}"

    def _output(self, output: Json) -> str:
        if output == {"primitive": "never"}:
            return " -> never"
        return f" -> {self.type(output)}" if output else ""

    def type(self, json: Json) -> str:
        """Print a type."""
        kind, inner = tagged(json)
        match kind:
            case "resolved_path":
                return "Self" if (path := self.path(inner)) == self.self_type else path
            case "primitive" if inner == "never":
                # They are one type, and the listings of the releases have this name except after an arrow.
                return "std::convert::Infallible"
            case "generic" | "primitive":
                return str(self.names.get(inner, inner))
            case "tuple":
                return f"({', '.join(map(self.type, inner))}{',' * (len(inner) == 1)})"
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {self.names.get(inner['len'], inner['len'])}]"
            case "borrowed_ref":
                lifetime = "" if inner["lifetime"] in {None, "'_"} else f"{self._lifetime(inner['lifetime'])} "
                return f"&{lifetime}{'mut ' * inner['is_mutable']}{self.type(inner['type'])}"
            case "raw_pointer":
                return f"*{'mut' if inner['is_mutable'] else 'const'} {self.type(inner['type'])}"
            case "impl_trait":
                return f"impl {self.bounds(inner)}"
            case "dyn_trait":
                lifetime_bound = [{"outlives": inner["lifetime"]}] if inner["lifetime"] else []
                return f"dyn {self.bounds([{'trait_bound': each} for each in inner['traits']] + lifetime_bound)}"
            case "function_pointer":
                return self.function(inner)
            case "qualified_path":
                return f"{self.type(inner['self_type'])}::{inner['name']}{self._arguments(inner['args'])}"
        raise SystemExit(f"error: {__file__} cannot print this type yet: {json}")

    def bounds(self, bounds: list[Json]) -> str:
        """Print bounds in alphabetical order."""
        printed = []
        for kind, inner in map(tagged, bounds):
            if kind == "trait_bound":
                trait = self._declare(inner["generic_params"]).path(inner["trait"])
                printed.append("?" * (inner.get("modifier") == "maybe") + trait)
            elif kind == "outlives":
                printed.append(self._lifetime(inner))
            else:
                printed.append(f"use<{', '.join(sorted(self._lifetime(tagged(each)[1]) for each in inner))}>")
        return " + ".join(sorted(printed))

    def path(self, path: Json) -> str:
        """Print a named type or trait. Other crates move items between private modules, so those are left out."""
        key = self.crate.key(path["id"])
        if key is None or key in self.own:
            name = self.labels.get(key or (), HIDDEN)
        elif key[1] not in {"core", "alloc", "std"}:
            name = f"{key[1]}::{key[-1]}"
        elif key[-1] in PRELUDE and key[0] != "type_alias":
            name = key[-1]
        else:
            name = f"std::{key[2]}::{key[-1]}"
        return name + self._arguments(path["args"])

    def _arguments(self, arguments: Json) -> str:
        if not arguments:
            return ""
        kind, inner = tagged(arguments)
        if kind == "parenthesized":
            return f"({', '.join(map(self.type, inner['inputs']))}){self._output(inner['output'])}"
        printed = [self._term(each) for each in inner["args"] if each != {"lifetime": "'_"}]
        for each in sorted(inner["constraints"], key=lambda each: each["name"]):
            how, value = tagged(each["binding"])
            printed.append(each["name"] + (f"={self._term(value)}" if how == "equality" else f": {self.bounds(value)}"))
        return _angled(printed)

    def _term(self, term: Json) -> str:
        kind, inner = tagged(term)
        if kind == "type":
            return self.type(inner)
        name = inner if kind == "lifetime" else inner["value"] or inner["expr"]
        return str(self.names.get(name, name))


def _angled(parts: list[str]) -> str:
    return f"<{', '.join(parts)}>" if parts else ""
