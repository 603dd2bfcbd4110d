"""Lists the exports of the npm package, with the TypeScript compiler that builds it."""

import subprocess
from pathlib import Path

from .listing import Listing

WEB = Path(__file__).resolve().parents[2] / "web"


def exports(package: Path) -> Listing:
    """List the package in a folder that has its `package.json`, and its sources in `lib`."""
    if not (WEB / "node_modules/typescript").is_dir():
        subprocess.run(["npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund"], cwd=WEB, check=True)
    return set(subprocess.check_output(["node", WEB / "tests/list-api.js", package], text=True).splitlines())
