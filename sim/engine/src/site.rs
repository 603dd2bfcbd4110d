//! The places in this program that use `sometimes!` or `fail_point!`.

use std::fmt;

/// The macro of a [`Site`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum SiteKind {
    /// `sometimes!`.
    Sometimes,
    /// `fail_point!`.
    FailPoint,
}

/// One use of a macro. Sites with the same name are one point.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Site {
    pub(crate) name: &'static str,
    pub(crate) file: &'static str,
    pub(crate) line: u32,
    /// The hash of the name, which is the same in every build.
    pub(crate) id: u64,
    kind: SiteKind,
}

inventory::collect!(Site);

impl Site {
    /// Describes a site at compile time.
    pub const fn new(kind: SiteKind, name: &'static str, file: &'static str, line: u32) -> Self {
        Self { name, file, line, id: fnv1a(name.as_bytes()), kind }
    }

    pub(crate) fn find(id: u64) -> Option<&'static Self> {
        inventory::iter::<Self>().find(|site| site.id == id)
    }
}

impl SiteKind {
    /// Returns the first site of each name. They are sorted, because the linker's order can change.
    pub(crate) fn sites(self) -> Vec<&'static Site> {
        let mut sites = Vec::from_iter(inventory::iter::<Site>().filter(|site| site.kind == self));
        sites.sort();
        sites.dedup_by_key(|site| site.name);
        sites
    }

    /// Whether this program uses the macro anywhere.
    pub fn is_used(self) -> bool {
        inventory::iter::<Site>().any(|site| site.kind == self)
    }
}

impl fmt::Display for SiteKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Sometimes => "`sometimes!`",
            Self::FailPoint => "`fail_point!`",
        })
    }
}

const fn fnv1a(mut bytes: &[u8]) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325;
    while let [byte, rest @ ..] = bytes {
        hash = (hash ^ *byte as u64).wrapping_mul(0x100_0000_01b3);
        bytes = rest;
    }
    hash
}
