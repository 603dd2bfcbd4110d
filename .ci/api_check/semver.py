"""Runs cargo-semver-checks, which knows rules of the language that a listing does not."""

import os
import re
import subprocess
from pathlib import Path

# Reads versions 57, 60 and 61 of rustdoc JSON. A compiler that writes another needs a later one.
VERSION = "0.51.0"
# Optimising the tool takes longer than it saves.
PROFILE = {"CARGO_PROFILE_RELEASE_LTO": "off", "CARGO_PROFILE_RELEASE_OPT_LEVEL": "0"}
# The tool reads one crate, so it misses an item that is re-exported from another. The listings, which follow
# re-exports, have checked these rules already.
LISTED = {f"{kind}_missing" for kind in ("enum", "function", "module", "pub_module_level_const", "struct", "trait")}


def compare(released: dict[str, Path], current: dict[str, Path], tools: Path) -> None:
    """Compare the rustdoc JSON of each released crate, and fail if one needs a major version."""
    install = ["cargo", "install", "--quiet", "--locked", f"cargo-semver-checks@{VERSION}", f"--root={tools}"]
    subprocess.run(install, env=os.environ | PROFILE, check=True)
    tool = [str(tools / "bin/cargo-semver-checks"), "semver-checks", "--release-type=minor", "--color=never"]
    failed = []
    for name, file in released.items():
        print(f"cargo-semver-checks: {name}", flush=True)
        files = [f"--baseline-rustdoc={file}", f"--current-rustdoc={current[name]}"]
        result = subprocess.run(tool + files, check=False, stdout=subprocess.PIPE, text=True)
        rules = set(re.findall(r"^--- failure (\w+):", result.stdout, re.MULTILINE))
        if rules and all(rule in LISTED or rule.endswith("_now_doc_hidden") for rule in rules):
            print("these failures are only about items that are hidden now, or that another crate defines")
        elif result.returncode != 0:
            print(result.stdout, flush=True)
            failed.append(name)
    if failed:
        raise SystemExit(f"error: cargo-semver-checks has failed for {', '.join(failed)}")
