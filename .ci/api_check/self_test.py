"""Plants mistakes in a small workspace, and expects each to be reported."""

import tempfile
from pathlib import Path

from . import hidden, nameable, rust

WORKSPACE = """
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
#[doc(hidden)] pub mod module { #[doc(hidden)] pub use crate::Internal as Alias; }
#[derive(Clone, PartialEq, Eq)] pub struct Inner { #[doc(hidden)] pub field: u8 }
impl Inner { #[doc(hidden)] pub fn method() {} }
pub enum Choice { #[doc(hidden)] Variant }
"""
NEEDLESS = [
    "Alias, in inner::module",
    "Variant, in inner::Choice",
    "field, in inner::Inner",
    "method, in inner::Inner",
    "module, in inner",
]
UNNAMED = ["inner::Further, in `further` of Missing", "inner::Missing, in `shown` of Node"]


def write(folder: str, files: str) -> Path:
    """Write the files of a text in which each begins with a line `--- PATH`."""
    for file in files.split("\n--- ")[1:]:
        name, _, text = file.partition("\n")
        path = Path(folder, name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"{text}\n")
    return Path(folder)


def run() -> None:
    with tempfile.TemporaryDirectory() as folder:
        root = write(folder, WORKSPACE)
        definitions = nameable.load(rust.document(root, root / "target"))
    exported = nameable.exports("outer", definitions)
    found = hidden.needless(definitions, exported, "outer") + nameable.missing_types(definitions, exported)
    if found != NEEDLESS + UNNAMED:
        raise SystemExit(f"error: the self-test has found {found} instead of {NEEDLESS + UNNAMED}")
    print(f"all {len(found)} planted mistakes were reported")
