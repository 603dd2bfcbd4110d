"""Compares the tree with the release, and records a release."""

import argparse
import gc
import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

from . import header, hidden, nameable, npm, program, rust, self_test, semver
from .listing import Listing, breaks
from .package import Package

RELEASE = "b887abe3"

ROOT = Path(__file__).resolve().parents[2]
LISTINGS = ROOT / ".ci/api_listings"
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
PARTS = ("rust", "features", "c", "python", "npm", "program")
ADVICE = f"""\
error: programs written against release {RELEASE} would break.
Restore each item, and put the new name beside the old one. A new field needs a new type or a builder method, a new
variant goes last in a #[non_exhaustive] enum, and a new trait method or parameter needs a default.
Do not edit .ci/api_listings: the full run compares it with the release."""

Listings = dict[str, Listing]


@dataclass
class Tree:
    """Sources, with their rustdoc JSON and their program."""

    root: Path
    docs: dict[str, Path]
    program: Path

    def listings(self, released: Listings) -> Listings:
        """List everything. `released` only supplies the names to look for."""
        return {
            "rust": rust.items(self.docs, released["rust"]),
            "features": rust.features(self.root),
            "c": header.declarations((self.root / "capi/assets/capi/include/septa.h").read_text()),
            "python": Package(self.root / "python/package/septa").names(),
            "npm": npm.exports(self.root / "web"),
            "program": program.commands(self.program, released["program"]) | program.routes(self.program),
        }


def current_tree() -> Tree:
    """Document the working tree."""
    built = Path(os.environ.get("SEPTA_PROGRAM", TARGET / "debug/septa")).resolve()
    if not built.is_file():
        raise SystemExit(f"error: {built} is not found; run cargo build, or name the program in SEPTA_PROGRAM")
    return Tree(ROOT, rust.document(ROOT, TARGET), built)


def released_tree() -> Tree:
    """Build the release from git."""
    subprocess.run([ROOT / ".ci/build-release", RELEASE], check=True)
    target = TARGET / "releases" / RELEASE
    sources = target / "sources"
    # As for a dependency from git. A newer compiler denies more.
    documents = rust.document(sources, target, RUSTFLAGS="--cap-lints=allow")
    return Tree(sources, documents, target / "debug/septa")


def require_kept(released: Listings, current: Listings) -> None:
    """Print each broken promise, and fail if there is one."""
    found = [f"{part}: {each}" for part in PARTS for each in breaks(released[part], current[part])]
    if found:
        raise SystemExit("\n".join([*found, "", ADVICE]))


def record(committed: Listings) -> None:
    """Write the listings of the release, which must keep the promises of the one before."""
    listings = released_tree().listings(committed)
    require_kept(committed, listings)
    LISTINGS.mkdir(exist_ok=True)
    for part, listing in listings.items():
        (LISTINGS / f"{part}.txt").write_text("".join(f"{line}\n" for line in sorted(listing)))


def check(committed: Listings, *, is_full: bool) -> None:
    """Compare the tree with the listings, and in the full form both with the release itself."""
    if missing := [part for part in PARTS if not committed[part]]:
        raise SystemExit(f"error: {LISTINGS} lacks {', '.join(missing)}; restore the folder from git")
    if error := hidden.mismatch(hidden.count(ROOT), hidden.EXPECTED):
        raise SystemExit(error)
    current = current_tree()
    require_kept(committed, current.listings(committed))
    print(
        f"the tree keeps the API of {RELEASE}:", ", ".join(f"{len(committed[part])} lines of {part}" for part in PARTS)
    )
    if unnamed := nameable.missing_types(current.docs, "septa"):
        raise SystemExit("\n".join([*unnamed, "error: export these types from `septa`, or hide their methods"]))
    if not is_full:
        return
    release = released_tree()
    listings = release.listings(committed)
    if wrong := [f"{part}: {line}" for part in PARTS for line in sorted(listings[part] ^ committed[part])]:
        raise SystemExit("\n".join([*wrong, f"error: in these lines, {LISTINGS} differs from {RELEASE}; use --record"]))
    print(f"the listings are those of {RELEASE}")
    semver.compare(release.docs, current.docs, TARGET / "tools")


def main(description: str) -> None:
    """Run the command line."""
    parser = argparse.ArgumentParser(description=description)
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--full", action="store_true", help="also verify the listings, and run cargo-semver-checks")
    mode.add_argument("--record", action="store_true", help=f"write the listings of commit {RELEASE}")
    mode.add_argument("--self-test", action="store_true", help="check that each kind of break is found")
    arguments = parser.parse_args()
    # Searching the millions of objects of rustdoc's JSON for cycles would take longer than the comparison.
    gc.disable()
    files = {part: LISTINGS / f"{part}.txt" for part in PARTS}
    committed = {part: set(file.read_text().splitlines() if file.exists() else ()) for part, file in files.items()}
    try:
        if arguments.self_test:
            self_test.run()
        elif arguments.record:
            record(committed)
        else:
            check(committed, is_full=arguments.full)
    except subprocess.CalledProcessError as error:
        raise SystemExit(f"error: {' '.join(map(str, error.cmd))} has failed") from None
