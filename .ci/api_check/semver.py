"""Runs cargo-semver-checks, which knows rules of the language that a listing does not."""

import os
import subprocess
from pathlib import Path

# Reads versions 57, 60 and 61 of rustdoc JSON. A compiler that writes another needs a later one.
VERSION = "0.51.0"
# Optimising the tool takes longer than it saves.
PROFILE = {"CARGO_PROFILE_RELEASE_LTO": "off", "CARGO_PROFILE_RELEASE_OPT_LEVEL": "0"}


def compare(released: dict[str, Path], current: dict[str, Path], tools: Path) -> None:
    """Compare the rustdoc JSON of each released crate, and fail if one needs a major version."""
    install = ["cargo", "install", "--quiet", "--locked", f"cargo-semver-checks@{VERSION}", f"--root={tools}"]
    subprocess.run(install, env=os.environ | PROFILE, check=True)
    tool = [str(tools / "bin/cargo-semver-checks"), "semver-checks", "--release-type=minor"]
    failed = []
    for name, file in released.items():
        print(f"cargo-semver-checks: {name}", flush=True)
        files = [f"--baseline-rustdoc={file}", f"--current-rustdoc={current[name]}"]
        if subprocess.run(tool + files, check=False).returncode != 0:
            failed.append(name)
    if failed:
        raise SystemExit(f"error: cargo-semver-checks has failed for {', '.join(failed)}")
