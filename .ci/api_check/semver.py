"""Runs cargo-semver-checks, which knows rules of the language that a listing does not."""

import os
import re
import subprocess
from pathlib import Path

# Reads versions 57, 60 and 61 of rustdoc JSON. A compiler that writes another needs a later one.
VERSION = "0.52.0"
# Optimising the tool takes longer than it saves.
PROFILE = {"CARGO_PROFILE_RELEASE_LTO": "off", "CARGO_PROFILE_RELEASE_OPT_LEVEL": "0"}
# The tool reads one crate, so it misses an item that is re-exported from another. The listings, which follow
# re-exports, have checked these rules already.
LISTED = {f"{kind}_missing" for kind in ("enum", "function", "module", "pub_module_level_const", "struct", "trait")}
# Pairs of a rule and an item on which the tool is wrong.
FALSE_ALARMS = {
    # Its `impl` block was hidden in every release, and the tool looks only at the method.
    ("method_parameter_count_changed", "Connection::over_quic"),
    # `set_priority` takes a public type that a hidden module exports too. The driver implements the trait from outside.
    ("trait_newly_sealed", "machine::Transport"),
}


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
        found = findings(result.stdout)
        if found and all(is_harmless(rule, line) for rule, line in found):
            print("these failures are only about items that are hidden or private, or that another crate defines")
        elif result.returncode != 0:
            print(result.stdout, flush=True)
            failed.append(name)
    if failed:
        raise SystemExit(f"error: cargo-semver-checks has failed for {', '.join(failed)}")


def findings(report: str) -> list[tuple[str, str]]:
    """Return the rule and the line of each failure in the tool's report."""
    found: list[tuple[str, str]] = []
    for rule, text in re.findall(r"^--- failure (\w+):(.*?)(?=^--- |\Z)", report, re.MULTILINE | re.DOTALL):
        lines = text.partition("Failed in:")[2].strip().splitlines()
        # A failure in a form that is unknown here still counts.
        found.extend((rule, line) for line in lines or [""])
    return found


def is_harmless(rule: str, line: str) -> bool:
    """Tell whether a failure breaks no promise, or is one that the listings check."""
    if rule in LISTED or rule.endswith("_now_doc_hidden"):
        return True
    if rule == "exported_function_abi_now_unwind":
        # These private functions stand in for those of glibc, and unwind only when the original does.
        return " in sim/libc/src/functions/" in line
    return any(rule == known and f"::{item} " in line for known, item in FALSE_ALARMS)
