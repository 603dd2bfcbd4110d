"""Plants mistakes in small workspaces, and expects each to be reported."""

import tempfile
from pathlib import Path

from . import hidden, nameable, rust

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

NAMEABLE = """
--- Cargo.toml
workspace = { members = ["outer", "inner"], resolver = "3" }
--- Cargo.lock
version = 4
package = [{ name = "inner", version = "0.0.0" }, { name = "outer", version = "0.0.0", dependencies = ["inner"] }]
--- outer/Cargo.toml
package = { name = "outer", edition = "2024", version = "0.0.0" }
dependencies = { inner.path = "../inner" }
--- outer/src/lib.rs
pub use inner::Node;
pub mod types { pub use inner::parts::*; }
#[doc(hidden)] pub use inner::Missing;
--- inner/Cargo.toml
package = { name = "inner", edition = "2024", version = "0.0.0" }
--- inner/src/lib.rs
pub mod parts { pub struct Exported; }
pub struct Node;
pub struct Missing;
pub struct Internal;
pub trait Further {}
impl Node {
    pub fn shown(_: parts::Exported) -> Option<Missing> { None }
    #[doc(hidden)] pub fn hidden(_: Internal) {}
    #[expect(dead_code)] fn private(_: Internal) {}
}
impl Missing { pub fn further(_: &dyn Further) {} }
"""
UNNAMED = ["inner::Further, in `further` of Missing", "inner::Missing, in `shown` of Node"]


def write(folder: str, files: str) -> Path:
    """Write the files of a text in which each begins with a line `--- PATH`."""
    for file in files.split("\n--- ")[1:]:
        name, _, text = file.partition("\n")
        path = Path(folder, name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"{text}\n")
    return Path(folder)


def edited(text: str, edits: list[tuple[str, str]]) -> str:
    for old, new in edits:
        if old not in text:
            raise SystemExit(f"error: the self-test cannot replace {old!r}")
        text = text.replace(old, new)
    return text


def _hidden_mismatch(files: str) -> str:
    with tempfile.TemporaryDirectory() as folder:
        return hidden.mismatch(hidden.count(write(folder, files)), 1) or ""


def run() -> None:
    if error := _hidden_mismatch(HIDDEN):
        raise SystemExit(f"{error}\nerror: the self-test's hidden items were miscounted")
    for old, new, words in HIDDEN_BREAKS:
        if words not in _hidden_mismatch(edited(HIDDEN, [(old, new)])):
            raise SystemExit(f"error: the self-test's change of {old!r} to {new!r} was not reported with {words!r}")

    with tempfile.TemporaryDirectory() as folder:
        root = write(folder, NAMEABLE)
        found = nameable.missing_types(rust.document(root, root / "target"), "outer")
    if found != UNNAMED:
        raise SystemExit(f"error: the self-test has found {found} instead of {UNNAMED}")
    print(f"all {len(HIDDEN_BREAKS) + len(UNNAMED)} planted mistakes were reported")
