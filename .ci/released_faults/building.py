"""Builds a program in any language against the current library."""

import os
import shlex
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
RELEASE = (ROOT / ".ci/release").read_text().strip()
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
WORK = TARGET / "released-faults"
PYTHON = TARGET / "python/venv/bin/python"
C_LIBRARIES = TARGET / "c/prefix/lib"
RUSTC_OPTIONS = TARGET / "released/options"
WEB = ROOT / "web"


def run(*command: str | Path, **variables: str) -> str:
    """Return the output of a command that must succeed."""
    done = subprocess.run(
        command,
        check=False,
        cwd=ROOT,
        env=os.environ | variables,
        capture_output=True,
        text=True,
    )
    if done.returncode != 0:
        sys.exit(f"error: {shlex.join(map(str, command))}\n{done.stdout}{done.stderr}")
    return done.stdout


def build_c(source: Path) -> list[str]:
    packages = ["septa", "libuv"] if "<uv.h>" in source.read_text() else ["septa"]
    search_path = str(C_LIBRARIES / "pkgconfig")
    flags = run(
        "pkg-config", "--cflags", "--libs", *packages, PKG_CONFIG_PATH=search_path
    )

    binary = source.with_suffix("")
    run("cc", "-o", binary, source, *shlex.split(flags), f"-Wl,-rpath,{C_LIBRARIES}")
    return [str(binary)]


def build_rust(source: Path) -> list[str]:
    # The workspace has a crate `chat` too, but the program needs that of the release.
    options = RUSTC_OPTIONS.read_text().splitlines()
    rustc = ["rustc", "--edition=2024", "--cap-lints=allow"]
    rustc += [option for option in options if not option.startswith("--extern=chat=")]

    library = source.with_name("lib.rs")
    if library.exists():
        built = source.with_name("libchat.rlib")
        run(*rustc, "--crate-type=lib", "--crate-name=chat", library, "-o", built)
        rustc.append(f"--extern=chat={built}")

    binary = source.with_suffix("")
    run(*rustc, source, "-o", binary)
    return [str(binary)]


def build_javascript(source: Path) -> list[str]:
    modules = source.with_name("node_modules")
    modules.mkdir()
    (modules / "septa").symlink_to(WEB)

    # The README names a fixed address, which cases that run at once cannot share.
    text = source.read_text()
    source.write_text(text.replace("'ws://127.0.0.1:4001'", "process.argv[2]"))
    return ["node", str(source)]


BUILDERS: dict[str, Callable[[Path], list[str]]] = {
    ".c": build_c,
    ".py": lambda source: [str(PYTHON), "-u", str(source)],
    ".rs": build_rust,
    ".mjs": build_javascript,
}
