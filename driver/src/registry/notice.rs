//! Trouble that no call can return.

use std::{fmt, sync::Arc};

use septa_core::{PeerId, group::Refusal};
use septa_mesh::registry::{Conflict, Release};

use super::error::RegistryError;
use crate::content::ContentError;

/// The beginning or the end of trouble. Displayed as one line.
#[derive(Debug)]
#[non_exhaustive]
pub enum Notice {
    /// Other content for a known version was refused.
    Conflict(Conflict),
    /// A key has reached [`max_kept_len`](super::Config::max_kept_len).
    Exhausted(PeerId),
    /// A follower has not proved the group's key.
    Refused(PeerId, Refusal),
    /// The catalogue cannot be saved. Attempts continue.
    NotSaved(RegistryError),
    /// The catalogue is saved again.
    Saved,
    /// The mirror cannot get a release. Attempts continue.
    NotMirrored(Arc<Release>, ContentError),
    /// The mirror has got such a release.
    Mirrored(Arc<Release>),
    /// The mirror leaves out releases, because the store is too small for all.
    MirrorFull,
    /// This node's own registry had no [access](super::RegistryBuilder::access) stored, and now needs its read key.
    NowPrivate,
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Conflict(conflict) => conflict.fmt(f),
            Self::Exhausted(key) => write!(f, "the key {key} has published too much; the owner can admit a new key"),
            Self::Refused(peer, reason) => write!(f, "{peer} is kept out of the registry: {reason}"),
            Self::NotSaved(error) => write!(f, "the catalogue is not saved: {error}"),
            Self::Saved => write!(f, "the catalogue is saved again"),
            Self::NotMirrored(release, error) => write!(f, "{release} is not mirrored yet: {error}"),
            Self::Mirrored(release) => write!(f, "{release} is mirrored now"),
            Self::MirrorFull => write!(f, "the store is too small to mirror every release; raise the amount to keep"),
            Self::NowPrivate => {
                write!(f, "your registry now needs a read key; hand it out, or make the registry public")
            }
        }
    }
}
