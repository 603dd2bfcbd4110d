"""Lists the commands, arguments, flags and HTTP routes of a built `septa`."""

import http.client
import os
import re
import subprocess
import tempfile
import threading
from collections.abc import Iterator
from pathlib import Path

from .listing import Listing, list_line

# A flag or an argument in clap's help, with its description.
ENTRY = re.compile(r"^ {2,6}(?P<head>(?:-|[<\[][A-Z]).*?)(?:  |$)(?P<text>.*(?:\n(?: {8}.*|$))*)", re.MULTILINE)
TIMEOUT = 60


def commands(program: Path, released: Listing) -> Listing:
    """List every command that the completion script names or that was released, which may be a hidden alias now."""
    script = _run(program, "completions", "bash").stdout
    paths = {"septa": "septa"}
    names = {"septa"} | {line.removesuffix(": command") for line in released if line.endswith(": command")}
    for parent, word, child in re.findall(r'(?m)^ +(\w+),([-\w]+)\)\n +cmd="(\w+)"', script):
        if word != "help" and parent in paths:
            names.add(f"{paths[parent]} {word}")
            paths.setdefault(child, f"{paths[parent]} {word}")
    listing: Listing = set()
    for name in names:
        # `help` fails for an unknown command, where `--help` could take its name for an argument.
        if (answer := _run(program, "help", *name.split()[1:])).returncode == 0:
            listing.update(command(name, answer.stdout))
    return listing


def command(name: str, page: str) -> Iterator[str]:
    """List a command from its long help."""
    yield f"{name}: command"
    usage = next(line for line in page.splitlines() if line.startswith("Usage:"))
    required = re.findall(r"(?<![\[\w-])--[-\w]+", usage) + ["COMMAND"] * ("<COMMAND>" in usage)
    position = 0
    for entry in ENTRY.finditer(page):
        head, text = entry["head"], entry["text"]
        if head.startswith("-"):
            aliases = "".join(re.findall(r"\[(?:short )?alias(?:es)?: (.*?)\]", text))
            spellings = re.findall(r"(?<![\w<])--?\w[-\w]*", f"{head} {aliases}")
            shape = "optional value" if "[<" in head or "[=<" in head else "value" if "<" in head else "switch"
        else:
            position += 1
            spellings, shape = [f"argument{position}"], "value"
            required += spellings * head.startswith("<")
        values = re.findall(r"(?m)^ +- ([-\w]+)(?::|$)", text)
        values += ", ".join(re.findall(r"\[possible values: (.*?)\]", text)).replace(",", "").split()
        for spelling in spellings:
            yield f"{name} {spelling}: {shape}"
            yield from [f"{name} {spelling} takes several"] * head.endswith("...")
            yield from (f"{name} {spelling} takes {value}" for value in values)
    yield list_line(name, "requires", required)


def routes(program: Path) -> Listing:
    """List the routes that the help of `septa node` names and that a node on loopback answers."""
    entries = ENTRY.finditer(_run(program, "help", "node").stdout)
    paths = [path for each in entries if "--http" in each["head"] for path in re.findall(r"/\w+", each["text"])]
    with tempfile.TemporaryDirectory() as folder:
        flags = ["--listen", "127.0.0.1:0", "--http", "0", "--socket", f"{folder}/node.sock", "--log", "error"]
        with subprocess.Popen([program, "node", *flags], stdout=subprocess.PIPE, text=True, env=_variables()) as node:
            watchdog = threading.Timer(TIMEOUT, node.kill)
            watchdog.start()
            try:
                address = next((line.split()[1] for line in node.stdout or () if line.startswith("HTTP ")), None)
                if address is None:
                    raise SystemExit("error: septa node --http has printed no address")
                return {f"septa node serves GET {path}" for path in paths if _is_served(address, path)}
            finally:
                watchdog.cancel()
                node.kill()


def _is_served(address: str, path: str) -> bool:
    connection = http.client.HTTPConnection(address, timeout=TIMEOUT)
    try:
        connection.request("GET", path)
        return connection.getresponse().status != http.HTTPStatus.NOT_FOUND
    finally:
        connection.close()


def _run(program: Path, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([program, *words], capture_output=True, text=True, env=_variables(), check=False)


def _variables() -> dict[str, str]:
    """Return an environment without the user's settings, home folder and colours."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith("SEPTA_")}
    return kept | {"HOME": os.devnull, "NO_COLOR": "1"}
