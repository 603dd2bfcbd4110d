"""The command line of `.ci/api`."""

import argparse
import gc
import os
import subprocess
from pathlib import Path

from . import hidden, nameable, rust, self_test

ROOT = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()


def check() -> None:
    definitions = nameable.load(rust.document(ROOT, TARGET))
    exported = nameable.exports("septa", definitions)
    errors = []
    if marks := hidden.needless(definitions, exported, "septa"):
        errors += [*marks, "error: `septa` does not export these, so remove their doc(hidden) or make them private"]
    if unnamed := nameable.missing_types(definitions, exported):
        errors += [*unnamed, "error: export these types from `septa`, or hide their methods"]
    if errors:
        raise SystemExit("\n".join(errors))
    print("`septa` exports the types of its functions, and only members of its exports are hidden")


def main(description: str) -> None:
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--self-test", action="store_true", help="check that each kind of mistake is found")
    arguments = parser.parse_args()
    # Searching the millions of objects of rustdoc's JSON for cycles would take longer than the check.
    gc.disable()
    try:
        if arguments.self_test:
            self_test.run()
        else:
            check()
    except subprocess.CalledProcessError as error:
        raise SystemExit(f"error: {' '.join(map(str, error.cmd))} has failed") from None
