//! Why a node reaches no peer.

use alloc::{string::String, vec::Vec};
use core::fmt;

use septa_core::{
    PeerId,
    node::{DialFailure, FailedAttempt},
};

/// Maximum number of causes in a [`Problem`]. Stops a long list of addresses from filling memory and logs.
pub const MAX_CAUSES: usize = 8;

/// Why the last round has left the node without peers. Its text is meant for people.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct Problem {
    causes: Vec<Cause>,
    has_more: bool,
}

/// Why one source has yielded no peer.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Cause {
    /// An address could not be dialed.
    #[error("{}: {}", .0.addr, .0.why)]
    Dial(FailedAttempt),
    /// A `/dnsaddr` name has yielded no address.
    #[error("/dnsaddr/{name}: {why}")]
    Lookup {
        /// The name.
        name: String,
        /// The reason.
        why: String,
    },
    /// A peer was dialed, but no usable connection remained.
    #[error("{0} did not stay connected (it may be full, or refuse this node)")]
    Dropped(PeerId),
}

impl Problem {
    /// The causes, at most [`MAX_CAUSES`]. Empty if there was nothing to dial.
    pub fn causes(&self) -> &[Cause] {
        &self.causes
    }

    pub(super) fn add(&mut self, cause: Cause) {
        if self.causes.contains(&cause) {
            return;
        }
        self.causes.push(cause);
        if self.causes.len() > MAX_CAUSES {
            // Public lists are full of other transports. After those the oldest goes, because the book comes first.
            self.causes.remove(self.position(&DialFailure::Unsupported).unwrap_or(0));
            self.has_more = true;
        }
    }

    fn position(&self, why: &DialFailure) -> Option<usize> {
        self.causes.iter().position(|cause| matches!(cause, Cause::Dial(failed) if failed.why == *why))
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some((first, others)) = self.causes.split_first() else {
            return f.write_str("no peer is connected, and there is no address to dial; give the address of a peer");
        };
        write!(f, "no peer can be reached: {first}")?;
        others.iter().try_for_each(|cause| write!(f, "; {cause}"))?;
        if self.has_more {
            f.write_str("; and more")?;
        }
        if self.position(&DialFailure::OutOfScope).is_some() {
            f.write_str("; set `dnsaddr_scope` to allow private addresses in /dnsaddr records")?;
        }
        Ok(())
    }
}
