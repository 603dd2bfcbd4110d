"""The release: its files, its user docs, and the deliberate breaks since."""

import os
import posixpath
import re
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")).resolve()
WORK = TARGET / "released"
COMMIT = (ROOT / ".ci/release").read_text().strip()

USER_DOCS = (
    "README.md",
    "docs/*.md",
    *(f"docs/{folder}/*.md" for folder in ("guide", "embedding", "cli", "reference")),
    *(f"{folder}/README.md" for folder in ("capi", "python", "web")),
)
FENCED = re.compile(r"^ *```(\w*).*\n((?:.*\n)*?) *```$", re.MULTILINE)


@dataclass(frozen=True)
class Block:
    """A block of code on a page."""

    page: str
    line: int
    language: str
    code: str

    def __str__(self) -> str:
        return f"{self.page}:{self.line}"


@dataclass(frozen=True)
class Page:
    """A page of the user docs."""

    path: str
    text: str

    def blocks(self) -> list[Block]:
        return [
            Block(self.path, self.text.count("\n", 0, each.start()) + 1, each[1], each[2])
            for each in FENCED.finditer(self.text)
        ]

    def prose(self) -> str:
        return FENCED.sub("", self.text)

    def links(self) -> list[str]:
        """Return the targets of its links, as paths in the repository."""
        targets = re.findall(r"\]\(([^)#:]+)[)#]", self.prose())
        return [posixpath.normpath(posixpath.join(posixpath.dirname(self.path), each)) for each in targets]


def spans(text: str) -> list[str]:
    """Return the texts in backticks."""
    return re.findall(r"`([^`]+)`", text)


def extract() -> Path:
    """Write the release's files to a folder, and return it."""
    if subprocess.run(["git", "cat-file", "-e", f"{COMMIT}^{{commit}}"], cwd=ROOT, check=False).returncode != 0:
        raise SystemExit(f"error: this clone lacks commit {COMMIT}; run git fetch --unshallow")

    folder = WORK / "sources"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    archive = subprocess.check_output(["git", "archive", COMMIT], cwd=ROOT)
    subprocess.run(["tar", "-x", "-C", folder], input=archive, check=True)
    return folder


def user_docs(root: Path) -> list[Page]:
    files = sorted(file for pattern in USER_DOCS for file in root.glob(pattern))
    return [Page(str(file.relative_to(root)), file.read_text()) for file in files]


def deliberate_breaks(changelog: str) -> set[str]:
    """Return the names in the column "removed" of the steps that upgrade from the release."""
    section = re.search(rf"(?ms)^#+ Upgrading from [^\n]*{COMMIT}.*?(?=^#|\Z)", changelog)
    table = section and re.search(r"(?m)^\| removed \|.*\n.*\n((?:\|.*\n?)*)", section[0])

    names = set()
    for row in table[1].splitlines() if table else ():
        removed, *explanation = row.strip("|").split("|")
        if sum(bool(cell.strip()) for cell in explanation) < len(("why", "instead")):
            raise SystemExit(f"error: in CHANGELOG.md, the row of{removed}must say why, and what to use instead")
        names |= {name.removesuffix("()") for name in spans(removed)}
    return names
