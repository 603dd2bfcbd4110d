"""Finds the public names of a source tree. The release and the working tree are read alike, so neither is built."""

import ast
import re
import tomllib
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path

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
ITEM = re.compile(
    r"(?P<pub>pub )?(?:pub\([^)]*\) )?(?:(?:async|unsafe|const(?= \w+ )) )*"
    r"(?P<kind>\w*)!? ?(?P<name>\w*)"
)
ATTRIBUTE = re.compile(r"#!?\[(?:[^\[\]]|\[[^\[\]]*\])*\]")
ONLY_IN_TESTS = re.compile(r"#\[cfg\((?:all\(\s*)?(?:doc)?test\b")


@dataclass(frozen=True, order=True)
class Definition:
    """A public name."""

    # Also "text" for a string literal, such as a protocol ID, an error code or the name of a setting.
    language: str
    crate: str
    # Its type, function or module.
    owner: str
    name: str
    # False if users reach it only through an inner crate or module.
    is_exported: bool = True
    is_hidden: bool = False

    @property
    def path(self) -> str:
        return f"{self.owner}{'::' if self.language == 'rust' else '.'}{self.name}".lstrip(".")


def definitions(root: Path) -> set[Definition]:
    return {*_rust(root), *_c(root), *_python(root), *_javascript(root)}


def manifests(root: Path) -> Iterator[tuple[Path, str, list[str]]]:
    """Yield the folder, the name and the features of each published package."""
    for member in tomllib.loads((root / "Cargo.toml").read_text())["workspace"]["members"]:
        manifest = tomllib.loads((root / member / "Cargo.toml").read_text())
        if manifest["package"].get("publish", True):
            yield root / member, manifest["package"]["name"], list(manifest.get("features", ()))


class Crate:
    """Reads the modules of a Rust crate, without its comments and its tests."""

    def __init__(self, name: str, file: Path) -> None:
        self.name = name.replace("-", "_")
        self.found: list[Definition] = []
        # The crate, the name there and the name here of each re-export.
        self.uses: list[tuple[str, str, str]] = []
        self._literals: list[str] = []
        self._module(self._read(file), file.parent, self.name, is_public=True)

    def _read(self, file: Path) -> str:
        """Return the code, with a number in place of each string."""

        def blank(match: re.Match[str]) -> str:
            if not match[0].startswith('"'):
                return " "
            self._literals.append(match[0][1:-1])
            return f'"{len(self._literals) - 1}"'

        return COMMENT_OR_LITERAL.sub(blank, file.read_text())

    def _add(self, owner: str, name: str, head: str = "") -> None:
        self.found.append(Definition("rust", self.name, owner, name, is_hidden="doc(hidden)" in head))

    def _module(self, code: str, folder: Path, path: str, *, is_public: bool) -> None:
        for head, item, body in _items(code):
            kind, name = item["kind"], item["name"]
            # The release has its tests of runtimes behind a feature.
            if kind == "mod" and name != "contract":
                files = [each for each in (folder / f"{name}.rs", folder / name / "mod.rs") if each.exists()]
                inner = body or "".join(map(self._read, files))
                self._module(inner, folder / name, f"{path}::{name}", is_public=is_public and bool(item["pub"]))
            else:
                texts = [self._literals[int(number)] for number in re.findall(r'"(\d+)"', item.string + body)]
                self.found += [Definition("text", self.name, "", text, is_exported=False) for text in texts]

            if kind == "use" and item["pub"] and is_public:
                self._use(path, head, item.string + body)
            elif kind == "macro_rules":
                if "macro_export" in head:
                    self._add(self.name, name, head)
                for method in re.findall(r"\bpub (?:const )?fn (\w+)", body):
                    self._add(f"{name}!", method)
            elif item["pub"] and is_public:
                self._add(path, name, head)
            if item["pub"] or kind == "impl":
                self._members(item, body)

    def _use(self, path: str, head: str, tree: str) -> None:
        source = re.findall(r"\w+", tree)[2]
        for name, alias in re.findall(r"(\w+)(?: as (\w+))?\s*(?:[,}]|$)", tree):
            self._add(path, alias or name, head)
            self.uses.append((source, name, alias or name))

    def _members(self, item: re.Match[str], body: str) -> None:
        kind, owner = item["kind"], item["name"]
        if kind == "struct":
            for name in re.findall(r"\bpub (\w+):", body):
                self._add(owner, name)
        elif kind == "enum":
            variants = re.sub(r"\([^()]*\)|: [^,}]*", "", ATTRIBUTE.sub("", body))
            for name in re.findall(r"\b[A-Za-z]\w*", variants):
                self._add(owner, name)
        elif kind in {"impl", "trait"}:
            if kind == "impl":
                header, count = item.string.partition(" where ")[0].replace("->", ""), 1
                while count:
                    header, count = re.subn(r"<[^<>]*>", "", header)
                owner = re.findall(r"\w+", header)[-1]
            for head, member, _ in _items(body):
                if member["pub"] or kind == "trait":
                    self._add(owner, member["name"], head)


def _items(code: str) -> Iterator[tuple[str, re.Match[str], str]]:
    """Yield the attributes, the signature and the body of each item that is compiled outside tests."""
    depth = start = opened = 0
    for mark in re.finditer(r"[{};]", code):
        depth += {"{": 1, "}": -1, ";": 0}[mark[0]]
        if mark[0] == "{" and depth == 1:
            opened = mark.start()
        elif depth == 0:
            end = opened if mark[0] == "}" else mark.start()
            head = code[start:end]
            item = ITEM.match(" ".join(re.sub(r'extern "\d+"', "", ATTRIBUTE.sub("", head)).split()))
            if item and not ONLY_IN_TESTS.search(head):
                yield head, item, code[end + 1 : mark.start()].strip()
            start = mark.end()


def _rust(root: Path) -> Iterator[Definition]:
    crates = []
    for folder, name, features in manifests(root):
        yield from (Definition("feature", name, name, feature) for feature in features)
        crates += [Crate(name, file) for file in (folder / "src/lib.rs", folder / "src/main.rs") if file.exists()]

    found = [each for crate in crates for each in crate.found]
    owners = {(each.crate, each.owner) for each in found}
    uses = [use for crate in crates if crate.name == "septa" for use in crate.uses]
    # `septa` can take a type from a crate that only re-exports it.
    exported = {(crate if (crate, name) in owners else None, name) for crate, name, _ in uses}
    for each in found:
        is_exported = each.crate == "septa" or bool({(each.crate, each.owner), (None, each.owner)} & exported)
        yield replace(each, is_exported=is_exported and each.is_exported)


def _c(root: Path) -> Iterator[Definition]:
    header = COMMENT_OR_LITERAL.sub(" ", (root / "capi/assets/capi/include/septa.h").read_text())
    for name in re.findall(r"(?i)\bsepta_\w+", header):
        yield Definition("c", "septa.h", "", name)
    for body, struct in re.findall(r"\{([^{}]*)\} septa_(\w+);", header):
        yield from (Definition("c", "septa.h", struct, name) for name in re.findall(r"(\w+)(?:\[\w+\])?;", body))


def _python(root: Path) -> Iterator[Definition]:
    package = root / "python/package"
    found: list[tuple[str, str]] = []
    for file in [*package.rglob("*.py"), *package.rglob("*.pyi")]:
        module = ".".join(file.relative_to(package).with_suffix("").parts).removesuffix(".__init__")
        found += _python_members(module, ast.parse(file.read_bytes()).body)

    public = {name for owner, name in found if owner.startswith("septa") and "._" not in owner}
    for owner, name in found:
        if not name.startswith("_") and "._" not in owner:
            is_exported = owner.startswith("septa") or owner.partition(".")[0] in public
            yield Definition("python", "septa", owner, name, is_exported)


def _python_members(owner: str, body: list[ast.stmt]) -> Iterator[tuple[str, str]]:
    """Yield the names in a module or a class, each with its owner. A parameter belongs to its function."""
    prefix = "" if owner.startswith("septa") else f"{owner}."
    for node in body:
        match node:
            case ast.ClassDef(name):
                yield owner, name
                yield from _python_members(name, node.body)
            case ast.FunctionDef(name) | ast.AsyncFunctionDef(name):
                yield owner, name
                function = owner if name in {"__init__", "__new__"} else prefix + name
                yield from ((function, each.arg) for each in node.args.args + node.args.kwonlyargs)
                for each in ast.walk(node):
                    match each:
                        case ast.Attribute(ast.Name("self"), attribute, ast.Store()):
                            yield owner, attribute
            case ast.Assign([ast.Name("__all__")], names):
                yield from ((owner, name) for name in ast.literal_eval(names))
            case ast.Assign([ast.Name(name)]) | ast.AnnAssign(ast.Name(name)) | ast.TypeAlias(ast.Name(name)):
                yield owner, name


def _javascript(root: Path) -> Iterator[Definition]:
    """Read the TypeScript by its indentation, which the formatter fixes."""
    sources = {}
    for file in (root / "web/lib").glob("*.ts"):
        code = re.sub(r"@internal\b(?s:.*?)\*/\n.*", "*/", file.read_text())
        sources[file.stem] = re.sub(r"(?s:/\*.*?\*/)|(?<!:)//.*", "", code)

    entries = re.findall(r"(?m)^export (?:(?:type )?\{([^}]*)|.*function (\w+))", sources["exports"] + sources["index"])
    exported = set(re.findall(r"\w+", " ".join(map("".join, entries)))) - {"type"}
    yield from (Definition("javascript", "septa", "septa", name) for name in exported)

    for owner, body in re.findall(
        r"(?m)^export (?:class|interface|type) (\w+)(.*\n(?:(?: .*)?\n)*)", "\n".join(sources.values())
    ):
        members = re.findall(r"(?m)^  (?:(?:async|get|override|readonly|static) )*(\w+)(?:[?:(<]| =)", body)
        members += re.findall(r"(?m)^    readonly (\w+)", body) + re.findall(r"(?m)^  \| '(\w+)'", body)
        for fields in re.findall(r"(?m)^  \w+: \{(.*)\}$", body):
            members += re.findall(r"(\w+):", fields)
        yield from (Definition("javascript", "septa", owner, name, owner in exported) for name in members)
