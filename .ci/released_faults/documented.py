"""The programs in the manuals of the releases, and what they do at each fault."""

import re
import signal
from dataclasses import dataclass, field

from .building import BUILDERS, WORK, run
from .releases import FIFTH, FOURTH, SECOND, THIRD

# The errors that name the true cause, for a peer that was killed and for a silent one.
LOST = (
    "connection lost|connection closed during the ping|lost before the answer"
    "|^ConnectionResetError"
)
SILENT = "does not answer pings|did not answer in time|^TimeoutError"


@dataclass(frozen=True)
class Outcome:
    """What a program prints after a fault, and how it ends."""

    pattern: str
    # None if the program goes on.
    code: int | None
    # Output that would claim a success.
    forbidden: str | None = None


@dataclass(frozen=True)
class Program:
    """A documented program that dials the peer in its arguments."""

    name: str
    # For each release, the source file or the page. Its suffix names the language.
    paths: dict[str, str]
    # By fault.
    outcomes: dict[str, Outcome]
    # The place where the peer stops itself. A chat has none, and reads lines.
    stop_at: str | None
    # Text that only this program's block of the page has.
    marker: str | None = None
    # For each release, further files that the program needs.
    includes: dict[str, list[str]] = field(default_factory=dict)
    arguments: tuple[str, ...] = ("ADDRESS",)
    # The releases in which it can serve only one socket. In all others, it has failover.
    has_one_socket: tuple[str, ...] = ()
    is_short: bool = False


def client(success: str) -> dict[str, Outcome]:
    """Return the outcomes of a program that dials once, and exits at an error."""
    return {
        "pause": Outcome(success, 0),
        "restart": Outcome(LOST, 1, forbidden=success),
        "vanish": Outcome(SILENT, 1, forbidden=success),
    }


def chat(loss: str) -> dict[str, Outcome]:
    """Return the outcomes of a chat that keeps its peer, and ends with its input."""
    return {
        "pause": Outcome("heard during", None),
        "restart": Outcome("heard after", None),
        "vanish": Outcome(loss, 0, forbidden="heard during"),
    }


C_PAGES = {
    SECOND: "docs/c.md",
    THIRD: "docs/embedding/c.md",
    FOURTH: "docs/embedding/c.md",
    FIFTH: "docs/embedding/c.md",
}
PYTHON_PAGES = {
    SECOND: "docs/python.md",
    THIRD: "docs/embedding/python.md",
    FOURTH: "docs/embedding/python.md",
    FIFTH: "docs/embedding/python.md",
}
C_HEADERS = {
    THIRD: ["capi/examples/loop.h"],
    FOURTH: ["capi/examples/common.h"],
    FIFTH: ["capi/examples/common.h"],
}

# No program of the first release takes the address of a peer.
PROGRAMS = [
    Program(
        "hello.c",
        C_PAGES,
        client("^hello$"),
        stop_at="stream",
        marker="int main(",
        has_one_socket=(SECOND, THIRD),
        is_short=True,
    ),
    Program(
        "own_socket.c",
        dict.fromkeys([FOURTH, FIFTH], "capi/examples/own_socket.c"),
        client("^hello$"),
        stop_at="stream",
        has_one_socket=(FOURTH, FIFTH),
        is_short=True,
    ),
    Program(
        "echo.c",
        dict.fromkeys([SECOND, THIRD, FOURTH, FIFTH], "capi/examples/echo.c"),
        client("^echoed 100 bytes"),
        stop_at="stream",
        includes=C_HEADERS,
        arguments=("dial", "ADDRESS"),
        is_short=True,
    ),
    Program(
        "uv_ping.c",
        dict.fromkeys([FOURTH, FIFTH], "capi/examples/uv_ping.c"),
        client("^pong 3"),
        stop_at="opened",
        includes=C_HEADERS,
    ),
    Program(
        "chat.c",
        dict.fromkeys([THIRD, FOURTH, FIFTH], "capi/examples/chat.c"),
        chat("may not have arrived"),
        stop_at=None,
        includes=C_HEADERS,
        arguments=("ADDRESS", "ADDRESS"),
    ),
    Program(
        "add.c",
        {FIFTH: "capi/examples/add.c"},
        client(r"^2 \+ 3 = 5$"),
        stop_at="request",
        includes=C_HEADERS,
    ),
    Program(
        "client.py",
        PYTHON_PAGES,
        client("^b'hello'$")
        | {"interrupt": Outcome("^KeyboardInterrupt", -signal.SIGINT)},
        stop_at="stream",
        marker="asyncio.run(main(sys.argv[1]))",
        is_short=True,
    ),
    Program(
        "without_asyncio.py",
        PYTHON_PAGES,
        client(r"^[\d.]+ ms$"),
        stop_at="opened",
        marker="septa.Host()",
        has_one_socket=(SECOND, THIRD, FOURTH, FIFTH),
        is_short=True,
    ),
    Program(
        "echo.py",
        dict.fromkeys([SECOND, THIRD, FOURTH, FIFTH], "python/examples/echo.py"),
        client("^echoed 100 bytes") | {"interrupt": Outcome("", 130)},
        stop_at="stream",
        arguments=("dial", "ADDRESS"),
    ),
    Program(
        "chat.py",
        dict.fromkeys([THIRD, FOURTH, FIFTH], "python/examples/chat.py"),
        chat("may not have arrived"),
        stop_at=None,
        arguments=("ADDRESS", "ADDRESS"),
    ),
    Program(
        "jobs.py",
        {FIFTH: "python/examples/jobs.py"},
        client("^100 %$"),
        stop_at="stream",
    ),
    Program(
        "host.rs",
        dict.fromkeys([FOURTH, FIFTH], "docs/embedding/host.md"),
        {
            "pause": Outcome(r": Ok\(", None, forbidden="^Closed.*was_open: true"),
            "restart": Outcome(r": Ok\(", None),
            "vanish": Outcome("KeepAliveTimeout", None, forbidden=r": Ok\("),
        },
        stop_at="opened",
        marker="std::env::args()",
    ),
    Program(
        "first_chat.rs",
        dict.fromkeys([SECOND, THIRD], "examples/chat/src/main.rs"),
        # It counts the peers for which a line was queued, and prints no losses.
        chat(""),
        stop_at=None,
        includes={it: ["examples/chat/src/lib.rs"] for it in (SECOND, THIRD)},
    ),
    Program(
        "chat.rs",
        dict.fromkeys([FOURTH, FIFTH], "examples/chat/src/main.rs"),
        chat(r"^\(0 heard it\)\n\Z"),
        stop_at=None,
        includes={it: ["examples/chat/src/lib.rs"] for it in (FOURTH, FIFTH)},
    ),
    Program(
        "mio_chat.rs",
        dict.fromkeys([THIRD, FOURTH, FIFTH], "examples/chat/examples/mio_chat.rs"),
        # It prints no losses.
        chat(""),
        stop_at=None,
        includes={
            THIRD: [
                f"core/examples/event_loop/{name}.rs"
                for name in ("mod", "input", "system")
            ]
        },
        arguments=("ADDRESS", "ADDRESS"),
    ),
    Program(
        "readme.mjs",
        dict.fromkeys([THIRD, FOURTH, FIFTH], "web/README.md"),
        client("^hello$"),
        stop_at="stream",
        marker="createNode()",
    ),
]


def read_sources(program: Program, release: str) -> dict[str, str]:
    """Return the program's files by their paths, the main one first."""
    path = program.paths[release]
    text = run("git", "show", f"{release}:{path}")
    if program.marker:
        blocks = re.findall(r"^```\S*\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)
        (text,) = [block for block in blocks if program.marker in block]
        path = program.name

    sources = {path: text}
    for include in program.includes.get(release, []):
        sources[include] = run("git", "show", f"{release}:{include}")
    return sources


def build(program: Program) -> dict[str, list[str]]:
    """Build each version of a program. Return its command, by its first release."""
    commands = {}
    versions = []
    for release in program.paths:
        sources = read_sources(program, release)
        if sources in versions:
            continue
        versions.append(sources)

        folder = WORK / release / program.name
        for path, text in sources.items():
            (folder / path).parent.mkdir(parents=True, exist_ok=True)
            (folder / path).write_text(text)
        source = folder / next(iter(sources))
        commands[release] = BUILDERS[source.suffix](source)
    return commands
