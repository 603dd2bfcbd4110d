"""Compares the commands and flags in the docs with the help of the built program."""

import os
import re
import subprocess
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path

from .definitions import COMMENT_OR_LITERAL
from .release import Page, spans

FLAG = re.compile(r"(?<![\w-])--[a-z][a-z0-9-]*")
# By the words of a command, the flags that the docs show. Those of the empty command can be of any.
Usage = dict[str, set[str]]


def shown(sources: Path, pages: list[Page]) -> Usage:
    """Return the commands and flags of the release that its docs show."""
    code = "".join(file.read_text() for file in sorted(sources.glob("cli/src/**/*.rs")))
    commands = set(_commands(COMMENT_OR_LITERAL.sub(" ", code)))
    # The pages also show flags of cargo and other tools.
    arguments = "".join(file.read_text() for file in sources.glob("cli/src/args/*.rs")).replace("_", "-")
    words = re.findall(r"(?s)#\[arg\([^\]]*?\blong\b.*?\)\]\s*(?:pub\S* )?([\w-]+):", code.replace("_", "-"))
    own_flags = {f"--{word}" for word in words + re.findall(r'"([\w-]+)"', arguments)}

    def command_at(text: str) -> str:
        words = text.split()
        return next((each for each in (" ".join(words[:2]), *words[:1]) if each in commands), "")

    usage: Usage = {"": set()}
    for page in pages:
        lines = [line for block in page.blocks() for line in block.code.replace("\\\n", "").splitlines()]
        for text in lines + spans(page.prose()):
            for call in re.findall(r"(?:^|[$(|&] ?)septa ([^#|&)]*)", text.strip()):
                if command := command_at(call):
                    usage.setdefault(command, set()).update(FLAG.findall(call))
        if not page.path.startswith("docs/cli/"):
            usage[""] |= {flag for span in spans(page.prose()) for flag in FLAG.findall(span)[:1]} & own_flags
            continue

        for line in page.prose().splitlines():
            # In a table of commands, a row's flags belong to its first cell.
            row = re.match(r"\| `([^`]*)` \|", line)
            for span in spans(line):
                command = command_at(span) or (command_at(row[1]) if row and span.startswith("--") else "")
                usage.setdefault(command, set()).update(set(FLAG.findall(span)) & own_flags)
    return usage


def _commands(code: str) -> Iterator[str]:
    """Yield the commands that clap derives from the enums. `StateCommand` has the subcommands of `state`."""
    enums = {}
    for name, body in re.findall(r"(?ms)derive\(Subcommand.*?\benum (\w*)Command \{(.*?)^\}", code):
        variants = re.findall(r"(?m)^(    #\[command\(flatten\)\]\n)?    ([A-Z]\w*)", body)
        enums[name.lower()] = [variant.lower() for is_flattened, variant in variants if not is_flattened]

    words = {word for variants in enums.values() for word in variants}
    for name, variants in enums.items():
        yield from (f"{name} {word}" if name in words else word for word in variants)


def help_of(program: Path) -> Callable[[str], str | None]:
    """Return a function that gives the help of a command, or None if there is no such command."""

    @cache
    def page(command: str) -> str | None:
        # `--help` could take an unknown command for an argument.
        words = [str(program), "help", *command.split()]
        done = subprocess.run(words, capture_output=True, text=True, env={"HOME": os.devnull}, check=False)
        return done.stdout if done.returncode == 0 else None

    return page


def lost(usage: Usage, page: Callable[[str], str | None], breaks: set[str]) -> list[str]:
    """Describe each command and flag that the program lacks, and that is no deliberate break."""
    offered: Usage = {}
    for command in usage:
        if (text := page(command)) is not None:
            # Not those in a description, which can outlive its flag.
            heads = re.findall(r"(?m)^ {2,6}(?:-\w, )?(--[\w-]+)|\[alias(?:es)?: (.*?)\]", text)
            offered[command] = set(FLAG.findall(" ".join(map("".join, heads))))

    missing = [f"septa {command}" for command in usage if command not in offered]
    for command in offered:
        # The flags of `state` are also those of `state get`, and the docs write `dht` for all its subcommands.
        flags = {flag for other in offered if f"{other} ".startswith(f"{command} ".lstrip()) for flag in offered[other]}
        missing += [f"septa {command} {flag}".replace("  ", " ") for flag in sorted(usage[command] - flags - breaks)]
    return [f"program: `{each}` is gone" for each in missing if each not in breaks]
