"""Plants each kind of break in a small workspace, header, package and help page."""

import tempfile
from collections.abc import Callable
from pathlib import Path

from . import header, hidden, npm, program, rust
from .listing import Listing, breaks
from .package import Package

# Text to replace, its replacement, and words of the expected message.
Break = tuple[str, str, str]

# Files, each after a line with its name.
RUST = """
--- Cargo.toml
workspace = { members = ["base", "top"], resolver = "3" }
--- Cargo.lock
version = 4
package = [{ name = "base", version = "0.0.0" }, { name = "top", version = "0.0.0", dependencies = ["base"] }]
--- top/Cargo.toml
package = { name = "top", edition = "2024", version = "0.0.0" }
dependencies = { base = { path = "../base" } }
--- top/src/lib.rs
pub use base::{Moved, Forked, prelude::*};
pub use base::tools as kit;
--- base/Cargo.toml
package = { name = "base", edition = "2024", version = "0.0.0" }
features = { default = ["fast"], fast = [], extra = [] }
--- base/src/lib.rs
#![allow(warnings)]
mod inner { pub struct Moved(Secret); struct Secret; pub struct Forked; pub struct Globbed; }
pub use inner::{Moved, Forked};
#[doc(hidden)] pub mod prelude { pub use crate::inner::Globbed; }
#[doc(hidden)] pub fn internal() {}
pub mod tools { pub fn tool() {} }
pub struct Closed { pub a: u8 }
#[non_exhaustive] pub struct Open { pub b: u8, pub c: u8 }
pub enum Fixed { A }
#[non_exhaustive] pub enum Growing { A, B }
#[non_exhaustive] pub enum Ordered { X, Y }
pub enum Payload { P { p: u8 } }
#[derive(Clone, Debug)] pub struct Shared(std::sync::Arc<u8>);
impl Shared { pub const fn len(&self) -> usize { 0 } pub fn gone(&self) {} }
impl Iterator for Closed { type Item = u8; fn next(&mut self) -> Option<Self::Item> { None } }
pub trait Plugin { fn needed(&self); fn given(&self) {} }
pub trait Object { fn call(&self) {} }
pub trait Veiled {}
pub fn argument(name: Moved, count: u8) {}
pub fn result() -> u8 { 0 }
pub fn bounded<T: Clone>(_: T) {}
pub const LIMIT: u8 = 1;
#[macro_export] macro_rules! shout { ($word:expr) => {}; () => {}; }
"""
RUST_ADDITIONS = [
    ("inner", "renamed"),
    ("Secret", "Other"),
    ("name: Moved", "other: Moved"),
    ("$word", "$other"),
    ("<T: Clone>(_: T)", "<U>(_: U) where U: Clone"),
    ("pub fn internal() {}", "pub fn hidden() {} pub mod more { pub struct Moved; pub use crate::Closed as C; }"),
    ("pub mod tools {", "pub use moved as tools; pub mod moved {"),
    ("pub c: u8", "pub c: u8, pub d: u8"),
    ("A, B", "A, B, C"),
    ("Clone, Debug", "Clone, Debug, Default"),
    ("fn needed(&self);", "fn needed(&self) {} fn new(&self) {}"),
    ("pub fn result", "pub const fn result"),
    ("pub mod moved", "#[doc(hidden)] pub mod moved"),
    ("pub use moved", "#[doc(hidden)] pub use moved"),
    ("pub struct Moved(", "#[doc(hidden)] pub struct Moved("),
    ("pub fn gone", "#[doc(hidden)] pub fn gone"),
    ("pub a: u8", "#[doc(hidden)] pub a: u8"),
    ("X, Y", "X, #[doc(hidden)] Y"),
    ("impl Iterator", "#[doc(hidden)] impl Iterator"),
    ("tools as kit;", "tools as kit; pub use base::tools::tool as gadget;"),
    ("extra = []", 'extra = ["part"], part = []'),
]
RUST_BREAKS = [
    ("pub a: u8", "pub a: u8, pub z: u8", "Closed has only {a}"),
    ("pub c: u8", "c: u8", "Open.c"),
    ("pub b: u8", "pub b: u16", "Open.b"),
    ("Fixed { A }", "Fixed { A, B }", "Fixed has only 1"),
    ("Growing { A, B }", "Growing { A, M, B }", "Growing::B"),
    ("X, Y", "Y, X", "Ordered::X"),
    ("p: u8", "p: u8, q: u8", "Payload::P"),
    ("Clone, Debug", "Debug", "Shared impl Clone"),
    ("sync::Arc", "rc::Rc", "Send, Sync"),
    ("pub const fn len", "pub fn len", "Shared::len is const"),
    ("pub fn gone", "fn gone", "Shared::gone"),
    ("Item = u8", "Item = u16", "Iterator>::Item"),
    ("fn given(&self) {}", "fn given(&self); fn new(&self);", "Plugin requires given, new"),
    ("fn call(&self) {}", "fn call(&self) {} fn each<T>(&self) {}", "Object is dyn"),
    ("count: u8", "count: u16", "argument()"),
    ("result() -> u8", "result() -> u16", "result()"),
    ("T: Clone", "T: Clone + Send", "bounded()"),
    ("LIMIT: u8", "LIMIT: u16", "LIMIT"),
    ("pub fn tool()", "#[doc(hidden)] pub fn tool(_: u8)", "tool()"),
    ("pub trait Veiled {}", "#[doc(hidden)] pub trait Veiled { fn new(&self); }", "Veiled requires new"),
    (" () => {};", "", "shout! takes ()"),
    ("base::{Moved, ", "base::{", "top::Moved"),
    ("Forked, prelude::*};", "prelude::*}; pub struct Forked;", "top::Forked"),
    ("pub use crate::inner::Globbed;", "", "top::Globbed"),
    ("tools as kit", "tools as box_", "top::kit"),
    ('default = ["fast"]', "default = []", "default enables fast"),
    (", extra = []", "", "base/extra"),
]

HEADER = """
#define S_VERSION 1
#define S_SIZE 64 /* bytes */
enum { S_OK = 0, S_FIRST, S_SECOND };
typedef struct s_event { int kind; char text[S_SIZE]; } s_event;
/* Settings:
 *   max_dials  64  at once
 *   several    unset  sockets
 */
int s_open(const char *name, unsigned int);
void s_free(void);
"""
HEADER_ADDITIONS = [("VERSION 1", "VERSION 2"), ("*name", "* other"), ("S_SECOND", "S_SECOND, S_THIRD")]
HEADER_BREAKS = [
    ("SIZE 64", "SIZE 65", "S_SIZE"),
    ("S_FIRST,", "S_FIRST, S_NEW,", "S_SECOND = 2"),
    ("[S_SIZE];", "[S_SIZE]; int more;", "s_event"),
    ("max_dials", "dials", "max_dials"),
    ("several", "many", "setting several"),
    ("unsigned int", "unsigned long", "s_open"),
    ("void s_free(void);", "", "s_free"),
]

PYTHON = """
--- p/__init__.py
from ._inner import Node, load
__all__ = ["Node", "load"]
--- p/_inner.py
SIZE = 4
def load(path): ...
class Node(Base):
    def __init__(self, *, key=None): self.code = 0
    async def read(self, n=SIZE): ...
    def ban(self, peer, seconds=1): ...
    def open(self, name): ...
--- p/events.py
@dataclass
class Pong:
    peer: str
--- p/testing/__init__.py
from ._test import check
__all__ = ["check"]
--- p/testing/_test.py
def check(seeds): ...
"""
PYTHON_ADDITIONS = [("_inner", "_other"), ("SIZE", "CHUNK"), ("key=None", "new=1, key=None"), ("name)", "name=0, b=1)")]
PYTHON_BREAKS = [
    (', "load"]', "]", "p.load"),
    ("SIZE = 4", "SIZE = 5", "read(n) default"),
    ("Node(Base)", "Node", "extends Base"),
    ("key=None", "secret=None", "Node(key)"),
    ("self.code", "self._code", "Node.code"),
    ("async def", "def", "read: async def"),
    ("peer, seconds", "peer, *, seconds", "ban(seconds)"),
    ("name)", "name, mode)", "open requires mode"),
    ("peer: str", "peer: str\n    seconds: float", "Pong requires seconds"),
    ("check(seeds)", "check(runs)", "p.testing.check(seeds)"),
]

NPM = """
--- package.json
{ "name": "p", "type": "module", "exports": { ".": "./dist/index.js", "./p.wasm": "./dist/p.wasm" } }
--- lib/index.ts
export { type Code, type Events, Node, type NodeOptions, start } from './inner.js'
--- lib/inner.ts
export type Code = 'Lost' | 'Reset'
export interface NodeOptions { key?: string; relays?: string | string[] }
export interface Events { closed: { reason: string } }
export function start(options: NodeOptions = {}): void {}
export class Node {
  #secret = 1
  /** @internal */
  hidden(): void {}
  readonly id: string = ''
  dial(peer: string): void {}
  async ping(): Promise<number> { return 0 }
  close(): void {}
}
"""
NPM_ADDITIONS = [
    ("inner", "moved"),
    ("#secret", "#other"),
    ("hidden", "renamed"),
    ("'Lost'", "'New' | 'Lost'"),
    ("key?: string", "key?: string | number; more?: boolean"),
    ("reason: string", "reason: string; code: number"),
    ("peer: string", "to: string | URL, timeout?: number"),
]
NPM_BREAKS = [
    ('"./p.wasm"', '"./q.wasm"', "p/p.wasm"),
    (" Node, ", " type Node, ", "the value Node"),
    (" | 'Reset'", "", "Reset"),
    ("key?", "key", "NodeOptions requires key"),
    (" | string[]", "", "relays can be string[]"),
    ("reason", "cause", "closed.reason"),
    (" = {})", ")", "start() requires argument1"),
    ("id: string", "id: string | null", "Node.id"),
    ("peer: string", "peer: URL", "dial(argument1)"),
    ("<number>", "<bigint>", "ping()"),
    ("close()", "private close()", "Node.close"),
]

HELP = """
Usage: p get [OPTIONS] --from <URL> <NAME> [MORE]...

Arguments:
  <NAME>     The name
  [MORE]...  Others

Options:
  -o, --out <PATH>
          Where

          [aliases: --to]

      --from <URL>
          Source

      --mode <MODE>
          [possible values: fast, slow]

      --quiet
          Less
"""
HELP_ADDITIONS = [("PATH", "FILE"), ("fast,", "fast, new,"), ("--from <URL> <NAME>", "<NAME>"), ("Options", "Flags")]
HELP_BREAKS = [
    ("-o, --out", "    --out", "get -o"),
    ("[aliases: --to]", "", "get --to"),
    ("fast, slow", "fast", "takes slow"),
    ("--quiet", "--quiet <LEVEL>", "--quiet: switch"),
    ("[OPTIONS]", "[OPTIONS] --mode <MODE>", "requires --mode"),
    ("...  Others", "  Others", "argument2 takes several"),
    ("  [MORE]", "  <MORE>", "--mode, argument2"),
]

# It has one hidden item that counts.
HIDDEN = r"""
--- Cargo.toml
workspace = { members = ["open", "private"], resolver = "3" }
--- private/Cargo.toml
package = { name = "private", edition = "2024", version = "0.0.0", publish = false }
--- private/src/lib.rs
#[doc(hidden)] pub fn unpublished() {}
--- open/Cargo.toml
package = { name = "open", edition = "2024", version = "0.0.0" }
--- open/tests/it.rs
#[doc(hidden)] pub fn in_a_test() {}
--- open/src/lib.rs
/// Is not `#[doc(hidden)]`, /* and has one " in its comment.
#[doc(alias = "hidden")] pub mod inner;
const TEXTS: (char, &str, &str, &str) = ('"', "\" #[doc(hidden)]", r#"" #[doc(hidden)]"#, "a://b"); #[doc(hidden)]
pub fn counted<'a>(hidden: &'a str) { /* #[doc(hidden)] */ }
--- open/src/inner/mod.rs
pub fn shown() {}
"""
HIDDEN_BREAKS = [
    ("pub fn shown", "#[doc(hidden)] pub fn shown", "Make the new items private, or set EXPECTED to 2"),
    ("pub fn shown", "#![doc(hidden)] pub fn shown", "open 2"),
    ("pub fn shown", '#[cfg_attr(\nnot(feature = "a"),\ndoc(hidden)\n)] pub fn shown', "open 2"),
    ('alias = "hidden"', 'alias("a", "b"), hidden', "open 2"),
    (", publish = false", "", "private 1"),
    ("; #[doc(hidden)]", ";", "To keep that gain, set EXPECTED to 0"),
]


def _write(folder: str, files: str) -> Path:
    for file in files.split("\n--- ")[1:]:
        name, _, text = file.partition("\n")
        path = Path(folder, name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
    return Path(folder)


def _list_rust(files: str, released: Listing) -> Listing:
    with tempfile.TemporaryDirectory() as folder:
        root = _write(folder, files)
        return rust.items(rust.document(root, root / "target"), released) | rust.features(root)


def _list_python(files: str, _: Listing) -> Listing:
    with tempfile.TemporaryDirectory() as folder:
        return Package(_write(folder, files) / "p").names()


def _list_npm(files: str, _: Listing) -> Listing:
    with tempfile.TemporaryDirectory() as folder:
        return npm.exports(_write(folder, files))


def _edited(text: str, edits: list[tuple[str, str]]) -> str:
    for old, new in edits:
        if old not in text:
            raise SystemExit(f"error: the self-test cannot replace {old!r}")
        text = text.replace(old, new)
    return text


def _test(
    lister: Callable[[str, Listing], Listing], text: str, additions: list[tuple[str, str]], planted: list[Break]
) -> int:
    released = lister(text, set())
    recorded = lister(_edited(text, additions), released)
    if found := list(breaks(released, recorded)):
        raise SystemExit("\n".join(["error: the self-test's compatible changes were reported:", *found]))
    if changed := sorted(recorded ^ lister(_edited(text, additions), recorded)):
        raise SystemExit("\n".join(["error: the self-test's next release differs from its own listing:", *changed]))
    found = list(breaks(released, lister(_edited(text, [each[:2] for each in planted]), released)))
    if missed := [words for _, _, words in planted if not any(words in message for message in found)]:
        raise SystemExit("\n".join([*found, f"error: the self-test's breaks were not reported: {missed}"]))
    return len(planted)


def _hidden_mismatch(files: str) -> str:
    with tempfile.TemporaryDirectory() as folder:
        return hidden.mismatch(hidden.count(_write(folder, files)), 1) or ""


def _test_hidden() -> int:
    if error := _hidden_mismatch(HIDDEN):
        raise SystemExit(f"{error}\nerror: the self-test's hidden items were miscounted")
    for old, new, words in HIDDEN_BREAKS:
        if words not in _hidden_mismatch(_edited(HIDDEN, [(old, new)])):
            raise SystemExit(f"error: the self-test's change of {old!r} to {new!r} was not reported with {words!r}")
    return len(HIDDEN_BREAKS)


def run() -> None:
    """Fail unless compatible changes pass, also once they are released, and every planted break is reported."""
    count = _test(_list_rust, RUST, RUST_ADDITIONS, RUST_BREAKS)
    count += _test(lambda text, _: header.declarations(text), HEADER, HEADER_ADDITIONS, HEADER_BREAKS)
    count += _test(_list_python, PYTHON, PYTHON_ADDITIONS, PYTHON_BREAKS)
    count += _test(_list_npm, NPM, NPM_ADDITIONS, NPM_BREAKS)
    count += _test(lambda text, _: set(program.command("p get", text)), HELP, HELP_ADDITIONS, HELP_BREAKS)
    count += _test_hidden()
    print(f"all {count} planted breaks were reported")
