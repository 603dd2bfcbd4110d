"""Finds the variables from before a run that it has changed. They outlive a crash, but not the run."""

import sys
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice
from types import FunctionType, MethodType, ModuleType

from ._tracebacks import is_of_program

# The search is a hint, and must stay cheap beside large tables.
MAX_DEPTH = 3
MAX_ITEMS = 32


class Variables:
    """Compares the globals of the program's modules, and the state that its functions have captured."""

    def __init__(self, programs: Sequence[object], only_module: str | None = None) -> None:
        self._only_module = only_module
        self._programs = programs
        modules = {name: vars(module) for name, module in sys.modules.items() if type(module) is ModuleType}
        self._modules = {name: it for name, it in modules.items() if is_of_program(it.get("__file__") or "<builtin>")}
        self._at_start = self._summaries()

    def changed(self) -> list[str]:
        return [name for name, summary in self._summaries().items() if self._at_start.get(name, summary) != summary]

    def _summaries(self) -> dict[str, list[object]]:
        variables = [pair for program in self._programs for pair in _captured(program)]
        for module, values in self._modules.items():
            if self._only_module in (None, module):
                variables += [(f"{module}.{name}", it) for name, it in values.items() if not name.startswith("__")]

        summaries: dict[str, list[object]] = {}
        for name, value in variables:
            summaries.setdefault(f"`{name}`", []).append(self._summary(value, MAX_DEPTH))
        return summaries

    def _summary(self, value: object, depth: int) -> object:
        mock = sys.modules.get("unittest.mock")
        if mock and isinstance(value, mock.NonCallableMock):
            # The calls matter only to the test's module. They are no state that a crash should reset.
            return len(value.mock_calls) if self._only_module else None
        if isinstance(value, int | float | str | bytes):
            return value
        kind = value if isinstance(value, type) else type(value)
        if kind.__module__ in self._modules and hasattr(value, "__dict__"):
            value = [item for name, item in vars(value).items() if not name.startswith("__")]
        if depth and isinstance(value, dict | list | tuple | set | deque | bytearray):
            items = value.values() if isinstance(value, dict) else value
            return len(value), [self._summary(item, depth - 1) for item in islice(items, MAX_ITEMS)]
        return kind


def _captured(program: object) -> Iterator[tuple[str, object]]:
    if isinstance(program, partial):
        yield from _captured(program.func)
        yield from ((type(it).__name__, it) for it in program.args)
        yield from program.keywords.items()
    elif isinstance(program, FunctionType):
        for name, cell in zip(program.__code__.co_freevars, program.__closure__ or (), strict=True):
            # The variable may not be assigned yet.
            with suppress(ValueError):
                yield name, cell.cell_contents
    else:
        owner = program.__self__ if isinstance(program, MethodType) else program
        yield type(owner).__name__, owner
