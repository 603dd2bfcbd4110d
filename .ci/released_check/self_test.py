"""Plants breaks in a small project, and expects each to be reported."""

import tempfile

from api_check.self_test import write

from . import commands, names, release
from .definitions import definitions

PROJECT = """
--- Cargo.toml
workspace.members = ["septa", "driver"]
--- septa/Cargo.toml
package.name = "septa"
features = { quic = [], internal = [] }
--- septa/src/lib.rs
pub use septa_driver::{Config as NodeConfig, Event, Node, requests::{Requests, TypedRequests}};
--- driver/Cargo.toml
package.name = "septa-driver"
--- driver/src/lib.rs
mod requests;
#[cfg(test)]
mod tests;
const NOTES: &str = "/septa/notes/1";
pub struct Config { pub max_dials: usize }
pub enum Event { Opened { peer: [u8; 32] }, DialFailed(Error) }
impl Node { pub async fn flush(&self) {} pub fn unshown_call() {} }
--- driver/src/requests.rs
/// See `pub fn with_wait_for_ready`.
impl Requests { pub fn with_wait_for_ready(&self) {} pub fn flush(&self) {} }
impl<Q: Fn() -> u8, R> TypedRequests<Q, R> where R: Send {
    pub fn with_wait_for_ready(self) {}
    pub const fn with_cancellation(&self) { "}"; }
    #[cfg(test)]
    pub fn with_cancellation() {}
}
--- driver/src/tests.rs
impl TypedRequests { pub fn with_cancellation() { "/septa/notes/1"; } }
--- capi/assets/capi/include/septa.h
/* septa_flush waits. */
int septa_flush(septa_host *host);
--- python/package/septa/__init__.py
__all__ = ["Node"]
--- python/package/septa/_node.py
class Node:
    def serve(self, *, with_cancellation=False):
        "Has with_cancellation."
--- web/lib/index.ts
export async function createNode() {}
--- web/lib/exports.ts
export type { Node } from './node.js'
--- web/lib/node.ts
export class Node {
  // openStream()
  async openStream() {}
}
--- docs/guide/calls.md
`with_cancellation`, `requests.with_wait_for_ready(true)`, `node.flush()`, `max_dials` of `NodeConfig`,
`Event::DialFailed`, `quic`, `/septa/notes/1`, `septa_flush` and `openStream`
--- docs/embedding/python.md
`with_cancellation=True`
--- docs/cli/README.md
| `ping ADDRESS` | `--count 4` |
`septa state get KEY`, `--json`, and `--release` of cargo
--- cli/src/args/mod.rs
#[derive(Subcommand)]
enum Command {
    Ping {
        #[arg(long)] count: u64,
        #[arg(long)] json: bool,
        release: Release,
    },
    State(StateCommand),
}
#[derive(Subcommand)]
enum StateCommand {
    Get,
}
--- help/septa
--- help/septa ping
      --count <N>  Unlike --json, it is a number
      --json
--- help/septa state get
--- CHANGELOG.md
### Upgrading from RELEASE

| a program that | now |
|---|---|
| calls `with_cancellation` | waits |

| removed | why | instead |
|---|---|---|
| `Other::flush` | It is slow. | `with_cancellation` |
""".replace("RELEASE", release.COMMIT)

# The text to replace, its replacement, and the only name that is then reported.
BREAKS = [
    ("const fn with_cancellation", "const fn renamed", "TypedRequests::with_cancellation"),
    ("fn with_wait_for_ready(&self)", "fn renamed(&self)", "`Requests::with_wait_for_ready"),
    ("pub fn with_wait_for_ready(self)", "pub(crate) fn with_wait_for_ready(self)", "TypedRequests::with_wait"),
    ("async fn flush", "async fn renamed", "Node::flush"),
    ("pub max_dials", "max_dials", "Config::max_dials"),
    ("DialFailed(Error)", "Renamed(DialFailed)", "Event::DialFailed"),
    ("Config as NodeConfig", "Config", "septa::NodeConfig"),
    ("quic = [], ", "", "septa.quic"),
    ('&str = "/septa/notes/1"', '&str = ""', "/septa/notes/1"),
    ("int septa_flush", "int septa_renamed", "septa_flush"),
    ("with_cancellation=False", "renamed=False", "Node.serve.with_cancellation"),
    ("async openStream", "async renamed", "Node.openStream"),
    ("  async openStream", "  /** @internal */\n  async openStream", "Node.openStream"),
    ("--count <N>", "--renamed <N>", "septa ping --count"),
    ("      --json\n", "", "septa --json"),
    ("help/septa state get", "help/septa state renamed", "septa state get"),
]
HARMLESS = [
    [("unshown_call", "renamed"), (", internal = []", ""), ("pub fn flush", "pub fn renamed")],
    [("TypedRequests", "Renamed")],
    [("async fn flush", "async fn renamed"), ("Other::flush", "Node::flush()")],
]


def _errors(edits: list[tuple[str, str]]) -> list[str]:
    with tempfile.TemporaryDirectory() as old, tempfile.TemporaryDirectory() as new:
        sources, tree = write(old, PROJECT), write(new, edited(PROJECT, edits))
        pages = release.user_docs(sources)
        breaks = release.deliberate_breaks((tree / "CHANGELOG.md").read_text())
        shown = names.Shown(definitions(sources))
        for page in pages:
            shown.add_page(page)

        help_pages = {file.name.removeprefix("septa").strip(): file.read_text() for file in tree.glob("help/*")}
        errors = commands.lost(commands.shown(sources, pages), help_pages.get, breaks)
        return errors + names.lost(shown.promises, definitions(tree), breaks)


def edited(text: str, edits: list[tuple[str, str]]) -> str:
    for old, new in edits:
        if old not in text:
            raise SystemExit(f"error: the self-test cannot replace {old!r}")
        text = text.replace(old, new)
    return text


def run() -> None:
    for edits in HARMLESS:
        if errors := _errors(edits):
            raise SystemExit(f"error: the self-test's harmless changes {edits} were reported: {errors}")
    for old, new, name in BREAKS:
        errors = _errors([(old, new)])
        if len(errors) != 1 or name not in errors[0]:
            raise SystemExit(f"error: the self-test's change of {old!r} must report {name}, not {errors}")
    print(f"all {len(BREAKS)} planted breaks were reported")
