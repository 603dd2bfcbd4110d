//! A version of a package, before and after it is published.

use alloc::{string::String, vec::Vec};
use core::fmt;

use semver::{Comparator, Op, Version};
use septa_core::PeerId;

use super::{FullName, Major, Name};
use crate::hash::ContentId;

/// A publisher's description of a release.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Package {
    /// The name, without the publisher.
    pub name: Name,
    /// The version, without build metadata.
    pub version: Version,
    /// One line of text.
    pub description: String,
    /// Further words by which a search finds the package. They include its [categories](Self::category) and tags.
    pub words: Vec<String>,
    /// The dependencies.
    pub needs: Vec<Need>,
}

impl Package {
    /// Describes a release without text or dependencies.
    pub fn new(name: Name, version: Version) -> Self {
        Self { name, version, description: String::new(), words: Vec::new(), needs: Vec::new() }
    }
}

/// The file or folder of a release.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Artifact {
    /// The id under which it is fetched.
    pub id: ContentId,
    /// Its size in bytes.
    pub size: u64,
    /// The SHA-256 of its bytes, for tools that know no BLAKE3.
    pub sha256: [u8; 32],
}

/// A dependency on a package of the same registry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Need {
    /// A key of the publisher. Once it is removed, nothing fits, even if another key gets its name.
    pub key: PeerId,
    /// The package.
    pub package: Name,
    /// The oldest version that fits. Newer ones of the same [`Major`] fit, too.
    pub at_least: Version,
}

impl Need {
    /// Whether `version` fits. A pre-release only fits a need for a pre-release of the same version.
    pub fn accepts(&self, version: &Version) -> bool {
        let Version { major, minor, patch, ref pre, .. } = self.at_least;
        Comparator { op: Op::Caret, major, minor: Some(minor), patch: Some(patch), pre: pre.clone() }.matches(version)
    }
}

/// A published version of a package. Displayed as `alice/tool@1.2.0`. Its texts are safe to print.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Release {
    /// The publisher and the package.
    pub name: FullName,
    /// The key that has signed it.
    pub key: PeerId,
    /// The version.
    pub version: Version,
    /// The id of its file or folder.
    pub id: ContentId,
    /// The size of the content in bytes, according to the publisher.
    pub size: u64,
    /// The SHA-256 of the content, according to the publisher.
    pub sha256: [u8; 32],
    /// One line of text.
    pub description: String,
    /// Further words by which a search finds it. They include its [categories](Self::categories) and tags.
    pub words: Vec<String>,
    /// The dependencies.
    pub needs: Vec<Need>,
}

impl Release {
    /// The search word that marks a release as a crate for cargo.
    pub const CRATE: &str = "crate";

    pub(super) fn new(publisher: Name, key: PeerId, package: Package, artifact: Artifact) -> Self {
        let Package { name, version, description, words, needs } = package;
        let Artifact { id, size, sha256 } = artifact;
        Self { name: FullName { publisher, package: name }, key, version, id, size, sha256, description, words, needs }
    }

    /// The major of its version.
    pub fn major(&self) -> Major {
        Major::of(&self.version)
    }

    /// Whether it has the word [`CRATE`](Self::CRATE).
    pub fn is_crate(&self) -> bool {
        self.words.iter().any(|word| word == Self::CRATE)
    }

    /// Whether getting either release has the same result.
    pub(super) fn installs_like(&self, other: &Self) -> bool {
        (self.id, self.size, self.sha256, &self.needs) == (other.id, other.size, other.sha256, &other.needs)
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.name, self.version)
    }
}
