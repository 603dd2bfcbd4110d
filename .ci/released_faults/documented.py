"""The programs in the manual of the release, and what they do at each fault."""

import re
import signal
from dataclasses import dataclass

from .building import BUILDERS, RELEASE, WORK, run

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

    # Its suffix names the language.
    name: str
    # The source file, or the page.
    path: str
    # By fault.
    outcomes: dict[str, Outcome]
    # The place where the peer stops itself. A chat has none, and reads lines.
    stop_at: str | None
    # Text that only this program's block of the page has.
    marker: str | None = None
    # Further files that the program needs.
    includes: tuple[str, ...] = ()
    arguments: tuple[str, ...] = ("ADDRESS",)
    # Whether it can serve only one socket. Otherwise it has failover.
    has_one_socket: bool = False
    is_short: bool = False


def client(success: str) -> dict[str, Outcome]:
    """Return the outcomes of a program that dials once, and exits at an error."""
    return {
        "pause": Outcome(success, 0),
        "restart": Outcome(LOST, 1, forbidden=success),
        "vanish": Outcome(SILENT, 1, forbidden=success),
    }


def chat(loss: str, code: int = 0) -> dict[str, Outcome]:
    """Return the outcomes of a chat that keeps its peer, and ends with its input."""
    return {
        "pause": Outcome("heard during", None),
        "restart": Outcome("heard after", None),
        "vanish": Outcome(loss, code, forbidden="heard during"),
    }


PYTHON_PAGE = "docs/embedding/python.md"
C_HEADERS = ("capi/examples/common.h",)

PROGRAMS = [
    Program(
        "hello.c",
        "docs/embedding/c.md",
        client("^hello$"),
        stop_at="stream",
        marker="int main(",
        is_short=True,
    ),
    Program(
        "own_socket.c",
        "capi/examples/own_socket.c",
        client("^hello$"),
        stop_at="stream",
        has_one_socket=True,
        is_short=True,
    ),
    Program(
        "echo.c",
        "capi/examples/echo.c",
        client("^echoed 100 bytes"),
        stop_at="stream",
        includes=C_HEADERS,
        arguments=("dial", "ADDRESS"),
        is_short=True,
    ),
    Program(
        "uv_ping.c",
        "capi/examples/uv_ping.c",
        client("^pong 3"),
        stop_at="opened",
        includes=C_HEADERS,
    ),
    Program(
        "chat.c",
        "capi/examples/chat.c",
        chat("may not have arrived"),
        stop_at=None,
        includes=C_HEADERS,
        arguments=("ADDRESS", "ADDRESS"),
    ),
    Program(
        "add.c",
        "capi/examples/add.c",
        client(r"^2 \+ 3 = 5$"),
        stop_at="request",
        includes=C_HEADERS,
    ),
    Program(
        "client.py",
        PYTHON_PAGE,
        client("^b'hello'$")
        | {"interrupt": Outcome("^KeyboardInterrupt", -signal.SIGINT)},
        stop_at="stream",
        marker="asyncio.run(main(sys.argv[1]))",
        is_short=True,
    ),
    Program(
        "without_asyncio.py",
        PYTHON_PAGE,
        client(r"^[\d.]+ ms$"),
        stop_at="opened",
        marker="septa.Host()",
        has_one_socket=True,
        is_short=True,
    ),
    Program(
        "echo.py",
        "python/examples/echo.py",
        client("^echoed 100 bytes") | {"interrupt": Outcome("", 130)},
        stop_at="stream",
        arguments=("dial", "ADDRESS"),
    ),
    Program(
        "chat.py",
        "python/examples/chat.py",
        # A deliberate break: `async with` raises if it has lost data.
        chat("^error: .* may not have arrived", code=1),
        stop_at=None,
        arguments=("ADDRESS", "ADDRESS"),
    ),
    Program(
        "jobs.py",
        "python/examples/jobs.py",
        client("^100 %$"),
        stop_at="stream",
    ),
    Program(
        "host.rs",
        "docs/embedding/host.md",
        {
            "pause": Outcome(r": Ok\(", None, forbidden="^Closed.*was_open: true"),
            "restart": Outcome(r": Ok\(", None),
            "vanish": Outcome("KeepAliveTimeout", None, forbidden=r": Ok\("),
        },
        stop_at="opened",
        marker="std::env::args()",
    ),
    Program(
        "chat.rs",
        "examples/chat/src/main.rs",
        chat(r"^\(0 heard it\)\n\Z"),
        stop_at=None,
        includes=("examples/chat/src/lib.rs",),
    ),
    Program(
        "mio_chat.rs",
        "examples/chat/examples/mio_chat.rs",
        # It prints no losses.
        chat(""),
        stop_at=None,
        arguments=("ADDRESS", "ADDRESS"),
    ),
    Program(
        "readme.mjs",
        "web/README.md",
        client("^hello$"),
        stop_at="stream",
        marker="createNode()",
    ),
]


def build(program: Program) -> list[str]:
    """Build a program from git, and return its command."""
    path = program.path
    # The upgrade step of a deliberate break: Python's `read` needs a size.
    text = run("git", "show", f"{RELEASE}:{path}").replace(
        "await stream.read()", "await stream.read(65536)"
    )
    if program.marker:
        blocks = re.findall(r"^```\S*\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)
        (text,) = [block for block in blocks if program.marker in block]
        path = program.name

    sources = {it: run("git", "show", f"{RELEASE}:{it}") for it in program.includes}
    folder = WORK / program.name
    for name, code in {path: text, **sources}.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(code)
    source = folder / path
    return BUILDERS[source.suffix](source)
