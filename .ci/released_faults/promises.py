"""The programs that rely on errors and on how soon they come, and their releases.

Each is in .ci/released_programs, and uses only the API of the release that it names.
Users have such programs, so a program is never changed to make it pass.
"""

import shutil
import sys
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from . import scenes
from .building import BUILDERS, ROOT, RUSTC_OPTIONS, WEB, WORK, run
from .process import Case
from .releases import FIFTH, FIRST, FOURTH, SECOND, THIRD, since

SOURCES = ROOT / ".ci/released_programs"

# The release that has brought each language.
LANGUAGES = {".rs": FIRST, ".sh": FIRST, ".c": SECOND, ".py": SECOND, ".mjs": THIRD}


@dataclass(frozen=True)
class Promise:
    """A program, and a scene that it passes with these releases."""

    name: str
    scene: Callable[[scenes.Stage], None]
    releases: tuple[str, ...]

    @property
    def language(self) -> str:
        return Path(self.name).suffix

    @property
    def is_short(self) -> bool:
        return self.language in (".c", ".py")


# The longest come first, so that they start first.
PROMISES = [
    Promise("no_timeout.py", scenes.gives_up_without_timeout, since(THIRD, FOURTH)),
    Promise("ask.c", scenes.waits_for_kept_server, since(FIFTH)),
    Promise("ask.mjs", scenes.waits_for_kept_server, since(FIFTH)),
    Promise("ask.py", scenes.waits_for_kept_server, since(FIFTH)),
    Promise("ask.rs", scenes.waits_for_kept_server, since(FIFTH)),
    # Falling back.
    Promise("fall_back_request.mjs", scenes.skips_stopped_server, since(THIRD, FOURTH)),
    Promise("fall_back_request.py", scenes.skips_stopped_server, since(THIRD, FOURTH)),
    Promise("fall_back_open.mjs", scenes.skips_stopped_server, since(THIRD, FOURTH)),
    Promise("fall_back_open.py", scenes.skips_stopped_server, since(SECOND, FOURTH)),
    Promise("fall_back_open.rs", scenes.skips_stopped_server, (FOURTH,)),
    Promise("fall_back_connect.c", scenes.skips_stopped_server, since(SECOND)),
    Promise("fall_back_connect.rs", scenes.skips_stopped_server, since(FIRST)),
    Promise("fall_back.sh", scenes.skips_stopped_server, since(FIRST)),
    Promise("fall_back_open.mjs", scenes.skips_absent_server, since(THIRD)),
    Promise("fall_back_open.py", scenes.skips_absent_server, since(SECOND)),
    Promise("fall_back_open.rs", scenes.skips_absent_server, since(FOURTH)),
    Promise("fall_back_request.mjs", scenes.skips_absent_server, since(THIRD)),
    Promise("fall_back_request.py", scenes.skips_absent_server, since(THIRD)),
    # Giving up.
    Promise("ask.c", scenes.gives_up_on_kept_server, since(THIRD)),
    Promise("ask.rs", scenes.gives_up_on_kept_server, since(FIRST)),
    Promise("ask.c", scenes.gives_up_on_slow_handler, since(THIRD)),
    Promise("ask.mjs", scenes.gives_up_on_slow_handler, since(THIRD)),
    Promise("ask.py", scenes.gives_up_on_slow_handler, since(THIRD)),
    Promise("ask.rs", scenes.gives_up_on_slow_handler, since(FIRST)),
    Promise("give_up.sh", scenes.gives_up_on_paused_server, since(FIRST)),
    Promise("report.py", scenes.fails_without_collector, since(THIRD, FOURTH)),
    # Waiting for a restart.
    Promise("ask.c", scenes.waits_for_restart, since(FIFTH)),
    Promise("ask.mjs", scenes.waits_for_restart, since(FIFTH)),
    Promise("ask.py", scenes.waits_for_restart, since(FIFTH)),
    Promise("ask.rs", scenes.waits_for_restart, since(FIFTH)),
    Promise("send.py", scenes.queues_for_kept_collector, since(FIFTH)),
    # Closing under work.
    Promise("close_in_handler.mjs", scenes.closes_during_request, since(THIRD, FOURTH)),
    Promise("close_long_poll.mjs", scenes.closes_during_request, since(THIRD, FOURTH)),
    Promise("close_long_poll.py", scenes.closes_during_request, since(THIRD)),
    Promise("close_long_poll.rs", scenes.closes_during_request, since(FIRST)),
    Promise("close_stream.c", scenes.closes_during_stream, since(SECOND)),
    Promise("close_stream.py", scenes.closes_during_stream, since(SECOND)),
    Promise("close_stream.sh", scenes.closes_during_stream, since(FIRST)),
    Promise("finish.c", scenes.finishes_request, since(FIFTH)),
    Promise("finish.mjs", scenes.finishes_request, since(FIFTH)),
    Promise("finish.py", scenes.finishes_request, since(FIFTH)),
    Promise("finish.rs", scenes.finishes_request, since(FIFTH)),
]


def check_table() -> None:
    """Exit unless each program is played, and each release has one in each language."""
    names = {it.name for it in SOURCES.iterdir() if it.suffix in LANGUAGES}
    if unused := names - {promise.name for promise in PROMISES}:
        sys.exit(f"error: {min(unused)} is not in PROMISES")

    for language, first in LANGUAGES.items():
        for release in since(first):
            if not any(
                it.language == language and release in it.releases for it in PROMISES
            ):
                sys.exit(f"error: PROMISES has no {language} program of {release}")


def build(name: str) -> list[str]:
    """Build a program, and return its command."""
    folder = WORK / name
    folder.mkdir(parents=True)
    shutil.copy(SOURCES / "loop.h", folder)
    source = Path(shutil.copy(SOURCES / name, folder))
    return BUILDERS[source.suffix](source)


def lint(names: set[str]) -> None:
    """Lint Rust and JavaScript, whose linters need what only --full has built."""
    for source in [SOURCES / name for name in names if name.endswith(".rs")]:
        run("rustfmt", "--edition=2024", "--check", source)
        # A later release can deprecate a name that the program has to keep.
        clippy = ["clippy-driver", "--edition=2024", "-Dwarnings", "-Adeprecated"]
        libraries = RUSTC_OPTIONS.read_text().splitlines()
        run(*clippy, *libraries, "--emit=metadata", f"--out-dir={WORK}", source)

    if any(name.endswith(".mjs") for name in names):
        tools = WEB / "node_modules/.bin"
        run("env", "-C", SOURCES, tools / "biome", "ci", "--error-on-warnings")
        run(tools / "tsc", "--project", SOURCES)


def play(promise: Promise, command: list[str], folder: Path, ip: str) -> None:
    with ExitStack() as stack:
        promise.scene(scenes.Stage(stack, folder, ip, promise.name, command))


def cases(promises: list[Promise]) -> list[Case]:
    """Build the programs, and return a case for each promise."""
    names = {promise.name for promise in promises}
    commands = {name: build(name) for name in names}
    lint(names)

    found = []
    for promise in promises:
        scene = promise.scene.__name__
        folder = WORK / promise.name / scene
        name = f"{promise.releases[0]} {promise.name} {scene}"
        found.append(
            Case(name, folder, partial(play, promise, commands[promise.name], folder))
        )
    return found
