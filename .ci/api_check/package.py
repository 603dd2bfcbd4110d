"""Lists the public names of a Python package, from its sources and stubs."""

import ast
from collections.abc import Iterator
from pathlib import Path

from .listing import Listing, list_line

Function = ast.FunctionDef | ast.AsyncFunctionDef
# Python calls these by itself, and every object works without them.
IGNORED_METHODS = {"__del__", "__repr__", "__slots__"}


class Package:
    """A folder of modules and subpackages. Those without a leading underscore are public."""

    def __init__(self, folder: Path, prefix: str = "") -> None:
        self.name = prefix + folder.name
        self.subpackages = [Package(file.parent, f"{self.name}.") for file in folder.glob("[!_]*/__init__.py")]
        files = [*folder.glob("*.py"), *folder.glob("*.pyi")]
        self.modules = {file.stem: _bindings(ast.parse(file.read_bytes()).body) for file in files}

    def names(self) -> Listing:
        """List the names, with the parameters of functions and the members of classes."""
        listing = {line for package in self.subpackages for line in package.names()}
        for module, bindings in self.modules.items():
            if module.startswith("_") and module != "__init__":
                continue
            if isinstance(exported := bindings.get("__all__"), ast.Assign):
                names = ast.literal_eval(exported.value)
            else:
                names = [
                    name for name, node in bindings.items() if name[0] != "_" and not isinstance(node, ast.ImportFrom)
                ]
            for name in names:
                path = f"{self.name}.{module}.{name}".replace(".__init__.", ".")
                if found := self._find(module, name):
                    listing.update(self._describe(path, *found))
                elif name in self.modules:
                    listing.add(f"{path}: module")
        return listing

    def _find(self, module: str, name: str) -> tuple[str, ast.stmt] | None:
        """Follow imports to the module and the statement that define a name."""
        node = self.modules.get(module, {}).get(name)
        if isinstance(node, ast.ImportFrom):
            original = next(alias.name for alias in node.names if (alias.asname or alias.name) == name)
            return self._find(node.module, original) if node.level == 1 and node.module else None
        return (module, node) if node else None

    def _describe(self, path: str, module: str, node: ast.stmt) -> Iterator[str]:
        if isinstance(node, ast.ClassDef):
            yield from self._class(path, module, node)
        elif not isinstance(node, Function) or "property" in (decorators := [*map(ast.unparse, node.decorator_list)]):
            yield f"{path}: value"
        else:
            kinds = [each for each in decorators if each in {"classmethod", "staticmethod"}]
            yield f"{path}: {' '.join([*kinds, 'async def' if isinstance(node, ast.AsyncFunctionDef) else 'def'])}"
            yield from self._parameters(path, module, node.args)

    def _class(self, path: str, module: str, node: ast.ClassDef) -> Iterator[str]:
        yield f"{path}: class"
        yield from (f"{path} extends {ast.unparse(base)}" for base in node.bases if ast.unparse(base)[0] != "_")
        for name, member in _bindings(node.body).items():
            if name in {"__init__", "__new__"} and isinstance(member, Function):
                if not any(self._is_private(module, each.annotation) for each in member.args.args):
                    yield from self._parameters(path, module, member.args)
            elif (name[0] != "_" or name.endswith("__")) and name not in IGNORED_METHODS:
                yield from self._describe(f"{path}.{name}", module, member)
        for each in ast.walk(node):
            match each:
                case ast.Attribute(ast.Name("self"), name, ast.Store()) if name[0] != "_":
                    yield f"{path}.{name}: value"
        if any("dataclass" in ast.unparse(each) for each in node.decorator_list):
            fields = [each for each in node.body if isinstance(each, ast.AnnAssign)]
            names = [ast.arg(ast.unparse(each.target)) for each in fields]
            defaults = [each.value for each in fields if each.value]
            yield from self._parameters(path, module, ast.arguments([], names, None, [], [], None, defaults))

    def _is_private(self, module: str, annotation: ast.expr | None) -> bool:
        """Whether a parameter has a class that users cannot get, so that only the package can pass it."""
        if not isinstance(annotation, ast.Name) or not (found := self._find(module, annotation.id)):
            return False
        return found[0][0] == "_" and self._find("__init__", annotation.id) != found

    def _parameters(self, path: str, module: str, arguments: ast.arguments) -> Iterator[str]:
        positional = [each for each in arguments.posonlyargs + arguments.args if each.arg not in {"self", "cls"}]
        defaults = [None] * (len(positional) - len(arguments.defaults)) + arguments.defaults + arguments.kw_defaults
        required = []
        for position, (each, default) in enumerate(zip(positional + arguments.kwonlyargs, defaults, strict=True)):
            name = str(position) if each in arguments.posonlyargs else each.arg
            yield f"{path}({name}): {f'position {position}' if each in positional else 'keyword only'}"
            if default is None:
                required.append(name)
                continue
            constant = self._find(module, ast.unparse(default))
            yield f"{path}({name}) default = {ast.unparse(getattr(constant and constant[1], 'value', default))}"
        yield list_line(path, "requires", required)
        yield from (f"{path}({stars})" for stars, each in [("*", arguments.vararg), ("**", arguments.kwarg)] if each)


def _bindings(body: list[ast.stmt]) -> dict[str, ast.stmt]:
    """Return the first statement that binds each name."""
    bindings: dict[str, ast.stmt] = {}
    for node in reversed(body):
        match node:
            case ast.ImportFrom(names=aliases):
                bindings |= {alias.asname or alias.name: node for alias in aliases}
            case (
                ast.ClassDef(name)
                | ast.FunctionDef(name)
                | ast.AsyncFunctionDef(name)
                | ast.Assign([ast.Name(name)])
                | ast.AnnAssign(ast.Name(name))
            ):
                bindings[name] = node
    return bindings
