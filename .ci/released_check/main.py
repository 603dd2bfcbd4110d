"""The command line of `.ci/released`."""

import argparse
import time
from collections.abc import Callable
from functools import cache
from pathlib import Path

from . import commands, names, release, self_test
from .definitions import COMMENT_OR_LITERAL, definitions
from .programs import OUTSIDE, Programs, find_libraries, is_program
from .release import COMMIT, ROOT, TARGET, Page

PARTS = ("names", "commands", "rust", "c", "python", "javascript")
ADVICE = f"""\
error: programs that follow the docs of {COMMIT} would break.
Restore what they use. If users gain from the break, give it a row in CHANGELOG.md, in the table
`| removed | why | instead |` below the heading "Upgrading from {COMMIT}"."""


def check_names(sources: Path, pages: list[Page], breaks: set[str]) -> list[str]:
    shown = names.Shown(definitions(sources))
    for page in pages:
        shown.add_page(page)
    for block in (block for page in pages for block in page.blocks() if not is_program(block)):
        shown.add_code(str(block), block.language.replace("js", "javascript"), block.code)
    for file in sorted(file for package in OUTSIDE for file in (sources / package / "src").rglob("*.rs")):
        shown.add_code(str(file.relative_to(sources)), "rust", COMMENT_OR_LITERAL.sub(" ", file.read_text()))

    for language in (*names.LANGUAGES, "feature", "text"):
        count = len({each.definition.name for each in shown.promises if each.definition.language == language})
        if count == 0:
            raise SystemExit(f"error: no name of {language} was found in the docs of {COMMIT}")
        print(f"{count} names: {language}")
    return names.lost(shown.promises, definitions(ROOT), breaks)


def check_commands(sources: Path, pages: list[Page], program: Path, breaks: set[str]) -> list[str]:
    usage = commands.shown(sources, pages)
    print(f"{len(usage) - 1} commands, with {sum(map(len, usage.values()))} flags")
    return commands.lost(usage, commands.help_of(program), breaks)


def main(description: str) -> None:
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("parts", nargs="*", choices=[*PARTS, "run"], help="check only these")
    parser.add_argument("--self-test", action="store_true", help="check that each kind of break is found")
    parser.add_argument("--mypy", type=Path, default=TARGET / "tools/linters/bin/mypy", help="its path")
    parser.add_argument(
        "--cargo",
        nargs=argparse.REMAINDER,
        default=["--locked", "--workspace", "--bins", "--examples", "--tests"],
        help="the options of `cargo build` that select the build to use",
    )
    options = parser.parse_args()
    if options.self_test:
        self_test.run()
        return

    sources = release.extract()
    pages = release.user_docs(sources)
    breaks = release.deliberate_breaks((ROOT / "CHANGELOG.md").read_text())
    programs = Programs(sources, pages, breaks)
    build = cache(lambda: find_libraries(options.cargo))
    checks: dict[str, Callable[[], list[str]]] = {
        "names": lambda: check_names(sources, pages, breaks),
        "commands": lambda: check_commands(sources, pages, build()[1], breaks),
        "rust": lambda: programs.rust(build()[0]),
        "c": programs.c,
        "python": lambda: programs.python(options.mypy),
        "javascript": programs.javascript,
        "run": lambda: programs.run(build()[0]),
    }

    errors = []
    for part in options.parts or PARTS:
        began = time.monotonic()
        found = checks[part]()
        print(f"{'FAILED' if found else 'ok':8}{part} ({time.monotonic() - began:.0f} s)", flush=True)
        errors += found
    if errors:
        raise SystemExit("\n".join([*errors, "", ADVICE]))
