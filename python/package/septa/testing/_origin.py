"""The pytest test or the script that calls `check`, and how another process gets to the same call."""

import inspect
import os
import runpy
import shlex
import sys
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

# A script can change its folder before it calls `check`.
_FIRST_FOLDER = Path.cwd()
CAPTURING_FIXTURES = {"caplog", "capsys", "capsysbinary", "capfd", "capfdbinary"}


@dataclass
class Origin:
    name: str
    # The shell command that runs it alone.
    command: str
    folder: Path
    arguments: list[str]
    pytest_id: str | None = None
    module: str | None = None
    capturing_fixtures: list[str] = field(default_factory=list)

    def run_again(self, scratch: Path) -> None:
        if self.pytest_id:
            import pytest

            plugin = _OneTest(self.pytest_id, scratch)
            pytest.hookimpl(tryfirst=True)(_OneTest.pytest_cmdline_main)
            pytest.main(self.arguments, [plugin])
            return
        sys.argv = self.arguments
        if self.module:
            runpy.run_module(self.module, run_name="__main__", alter_sys=True)
        else:
            runpy.run_path(self.arguments[0], run_name="__main__")


class _OneTest:
    """A pytest plugin that keeps the user's options, except those that select tests or touch the session's files."""

    def __init__(self, pytest_id: str, scratch: Path) -> None:
        self._pytest_id = pytest_id
        self._scratch = scratch

    def pytest_cmdline_main(self, config: Any) -> None:
        config.args = [self._pytest_id]
        options = vars(config.option)
        options.update(pyargs=False, lf=False, stepwise=False, cacheclear=False, usepdb=False, trace=False)
        options.update(basetemp=str(self._scratch / "tmp"), log_file=os.devnull, xmlpath=None)
        # Of pytest-xdist, pytest-html, pytest-reportlog and pytest-rerunfailures.
        options.update(numprocesses=0, dist="no", tx=[], htmlpath=None, report_log=None, reruns=0)

    def pytest_runtest_logreport(self, report: Any) -> None:
        print(report.longreprtext, flush=True)

    def pytest_runtest_logfinish(self) -> None:
        # The fixtures are torn down. At the end of the session, plugins would overwrite the real session's reports.
        os._exit(0)


def pytest_item() -> Any:
    """Return the test that pytest is running, or None. This needs no plugin and no fixture."""
    pytest = sys.modules.get("pytest")
    # An async test can run on another thread than pytest, and `to_thread` too.
    for frame in (inspect.currentframe(), *sys._current_frames().values()) if pytest else ():
        while frame:
            if frame.f_code.co_name == "runtestprotocol":
                return frame.f_locals["item"]
            frame = frame.f_back
    return None


def find_origin(item: Any) -> Origin:
    if item:
        started = item.config.invocation_params
        name = "::".join(node.name for node in item.listchain() if "::" in node.nodeid)
        pytest_id = f"{os.path.relpath(item.path, started.dir)}::{name}"
        # Unlike the command `pytest`, this form can import from the current folder.
        program = "python -m pytest" if Path(sys.argv[0]).name == "__main__.py" else "pytest"
        command = f"{program} {shlex.quote(pytest_id)}"
        # Not `fixturenames`, since a fixture that all tests use can ask for these too.
        parameters = inspect.signature(item.function).parameters if hasattr(item, "function") else ()
        capturing = sorted(CAPTURING_FIXTURES.intersection(parameters))
        return Origin(name, command, started.dir, list(started.args), pytest_id, capturing_fixtures=capturing)

    main = sys.modules["__main__"]
    file = Path(getattr(main, "__file__", ""))
    module = main.__spec__.name if getattr(main, "__spec__", None) and main.__spec__ else None
    if not file.is_file():
        raise RuntimeError("call `check` from a pytest test or a script, which it can start again in a new process")
    name = module.removesuffix(".__main__") if module else file.stem
    return Origin(name, shlex.join(sys.orig_argv), _FIRST_FOLDER, [str(file), *sys.argv[1:]], module=module)
