"""Builds the programs of the release's docs, and the examples that they link, against the tree."""

import json
import os
import re
import subprocess
import sys
import textwrap
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from .release import ROOT, WORK, Block, Page

# The blocks of these pages are parts of examples. The first three pages' examples are built.
EXCERPTS = re.compile(r"guide/(first-application|your-own-protocol|fuzzing|simulating-libp2p)\.md|from-rust-libp2p")
# Examples in other workspaces. The gate lacks their dependencies, so only their names are checked here.
OUTSIDE = ("examples/firmware", "examples/kameo", "examples/raft", "examples/tally")
# These end by themselves, without arguments.
EXAMPLES = ("septa/examples/*.rs", "core/examples/*.rs", "*/examples/*/main.rs")
# An example that runs for this many seconds hangs.
RUN_SECONDS = 120

Command = list[str | Path]


def is_program(block: Block) -> bool:
    """Whether a block is built. The others are fragments."""
    match block.language:
        case "rust":
            return not EXCERPTS.search(block.page)
        case "c":
            return "int main(" in block.code
        case "js":
            return "from 'septa'" in block.code
    return block.language == "python"


def find_libraries(options: list[str]) -> tuple[list[str], Path]:
    """Run `cargo build`. Return rustc's options for the workspace's crates and their dependencies, and the program.

    A cargo project for the released programs would select other features, and compile everything again.
    """
    metadata = json.loads(subprocess.check_output(["cargo", "metadata", "--locked", "--format-version=1"], cwd=ROOT))
    members = [node for node in metadata["resolve"]["nodes"] if node["id"] in metadata["workspace_members"]]
    direct = {each for node in members for each in node["dependencies"]}
    versions = {each["id"]: [*map(int, re.findall(r"\d+", each["version"]))] for each in metadata["packages"]}

    build = ["cargo", "build", "--profile=test", "--message-format=json-render-diagnostics", *options]
    messages = map(json.loads, subprocess.check_output(build, cwd=ROOT).splitlines())
    artifacts = [each for each in messages if each["reason"] == "compiler-artifact"]

    libraries, folders, programs = {}, set(), {}
    # The last artifact of a name counts. That is the latest version, and not a build script's unoptimised copy.
    for artifact in sorted(artifacts, key=lambda each: (versions[each["package_id"]], each["profile"]["opt_level"])):
        name = artifact["target"]["name"]
        if artifact["target"]["kind"] == ["bin"] and not artifact["profile"]["test"]:
            programs[name] = artifact["executable"]
        for file in map(Path, artifact["filenames"]):
            if file.suffix in {".rmeta", ".so", ".dylib"}:
                folders.add(f"-Ldependency={file.parent}")
            if file.suffix == ".rlib" and artifact["package_id"] in direct:
                libraries[name] = f"--extern={name}={file}"

    found = [*sorted(libraries.values()), *sorted(folders)]
    # For .ci/released-faults and the step `mixed-versions`.
    (WORK / "options").write_text("".join(f"{each}\n" for each in found))
    return found, Path(programs["septa"])


class Programs:
    """The programs of a release. Each method returns the errors of one language."""

    def __init__(self, sources: Path, pages: list[Page], breaks: set[str]) -> None:
        self.sources = sources
        self.breaks = breaks
        self.blocks = [block for page in pages for block in page.blocks() if is_program(block)]

    def rust(self, libraries: list[str]) -> list[str]:
        # In one crate, because each run of rustc loads all libraries.
        modules = [f'#[path = "{file}"] mod block_{number};' for number, file in enumerate(self._write("rust", ".rs"))]
        (self.sources / "blocks.rs").write_text("\n".join(modules))
        check: Command = [*_rustc(libraries), "--emit=metadata"]
        jobs = {"the blocks of Rust": [[*check, "--test", "blocks.rs", "-o", "blocks.rmeta"]]}

        for file in self._files(*EXAMPLES):
            jobs[file] = [[*check, file, "-o", f"{file}.rmeta"]]
        for package in self._files("examples/*"):
            if package not in {*OUTSIDE, "examples/manual"}:
                jobs[package] = list(self._package(check, package))
        return self._attempt(jobs)

    def _package(self, check: Command, package: str) -> Iterator[Command]:
        """Yield the commands for a package's library, and for its programs and tests, which use that library."""
        name = Path(package).name
        library = f"{package}/lib{name}.rmeta"
        check = [each for each in check if not str(each).startswith(f"--extern={name}=")]
        if self._files(f"{package}/src/lib.rs"):
            yield [*check, "--crate-type=lib", f"--crate-name={name}", f"{package}/src/lib.rs", "-o", library]
            check.append(f"--extern={name}={library}")

        files = self._files(f"{package}/src/main.rs", f"{package}/examples/*.rs")
        # The guides show the tests of these two.
        if name in {"chat", "counter"}:
            files += self._files(f"{package}/src/lib.rs", f"{package}/tests/*.rs")
        yield from ([*check, "--test", file, "-o", f"{file}.rmeta"] for file in files)

    def run(self, libraries: list[str]) -> list[str]:
        """Run the manual's doc tests, and the examples that need no arguments."""
        doc_tests: Command = ["rustdoc", "--test", "--edition=2024", *libraries, "examples/manual/src/lib.rs"]
        jobs = {"the manual": [doc_tests]}
        for file in self._files(*EXAMPLES):
            program = self.sources / f"{file}.program"
            jobs[file] = [[*_rustc(libraries), file, "-o", program], ["timeout", "-v", str(RUN_SECONDS), program]]
        return self._attempt(jobs)

    def c(self) -> list[str]:
        """Compile against the header. `capi/check` compares that with the library's exports."""
        strict = ["-Werror=implicit-function-declaration", "-Werror=incompatible-pointer-types"]
        check: Command = ["cc", "-std=gnu23", "-fsyntax-only", *strict, f"-I{ROOT}/capi/assets/capi/include"]
        files = [*self._write("c", ".c"), *self._files("capi/examples/*.c")]
        return self._attempt({file: [[*check, file]] for file in files})

    def python(self, mypy: Path) -> list[str]:
        files = [*self._write("python", ".py"), *self._files("python/examples/*.py", "examples/firmware/collector.py")]
        check: Command = ["env", f"MYPYPATH={ROOT}/python/package", mypy, f"--cache-dir={WORK}/mypy"]
        # A block can use the variables of an earlier block of its page.
        options = ["--check-untyped-defs", "--follow-imports=silent", "--disable-error-code=name-defined"]
        return self._attempt({"the programs in Python": [[*check, *options, *files]]})

    def javascript(self) -> list[str]:
        web = ROOT / "web"
        options = {"allowJs": True, "checkJs": True, "noEmit": True, "declaration": False, "rootDir": "/"}
        options |= {"paths": {"septa": [f"{web}/lib/index.ts"]}, "typeRoots": [f"{web}/node_modules/@types"]}
        files = [*self._write("js", ".mjs"), *self._files("web/example/*.js")]
        project = {"extends": f"{web}/tests/tsconfig.json", "compilerOptions": options, "files": files, "include": []}
        (self.sources / "tsconfig.json").write_text(json.dumps(project))
        return self._attempt({"the programs in JavaScript": [[web / "node_modules/.bin/tsc"]]})

    def _files(self, *patterns: str) -> list[str]:
        files = [str(file.relative_to(self.sources)) for each in patterns for file in sorted(self.sources.glob(each))]
        return [file for file in files if file not in self.breaks]

    def _write(self, language: str, suffix: str) -> list[str]:
        """Write each block to a file that is named after its place, and that has the line numbers of its page."""
        files = []
        for block in self.blocks:
            if block.language == language and str(block) not in self.breaks:
                files.append(re.sub(r"\W", "_", str(block)) + suffix)
                (self.sources / files[-1]).write_text("\n" * (block.line - 1) + _completed(block))
        if not files:
            raise SystemExit(f"error: the docs of the release have no block of {language}")
        return files

    def _attempt(self, jobs: dict[str, list[Command]]) -> list[str]:
        """Run the commands of each job up to the first that fails."""

        def attempt(name: str) -> str:
            for command in jobs[name]:
                done = subprocess.run(command, cwd=self.sources, capture_output=True, text=True, check=False)
                if done.returncode != 0:
                    print(done.stdout + done.stderr, file=sys.stderr)
                    return f"{name}: see the errors above, whose files are in {self.sources}"
            return ""

        with ThreadPoolExecutor(os.process_cpu_count()) as threads:
            return [error for error in threads.map(attempt, jobs) if error]


def _rustc(libraries: list[str]) -> Command:
    return ["rustc", "--edition=2024", "--cap-lints=allow", *libraries]


def _completed(block: Block) -> str:
    """Return a block as a whole file, with one line in place of its opening fence."""
    if block.language == "python" and "asyncio.run(" not in block.code:
        return f"async def block():\n{textwrap.indent(block.code, '    ')}"
    if block.language != "rust":
        return f"\n{block.code}"

    # As in rustdoc: with the hidden lines, and in a function unless it has a `main`.
    code = re.sub(r"(?m)^ *#(?: |$)", "", block.code)
    if re.search(r"\bfn main\(", code):
        return f"\n{code}"
    result = " -> Result<(), impl core::fmt::Debug>" if code.rstrip().endswith("(())") else ""
    return f"fn main(){result} {{\n{code}}}\n"
