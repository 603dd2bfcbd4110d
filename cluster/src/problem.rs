//! Conditions that an operator should know about.

use alloc::string::{String, ToString};

use septa_core::{Multiaddr, PeerId, group::Refusal, node::DialFailure};

use crate::{clock::ClockSkew, view::MAX_MEMBERS};

/// A condition that an operator should know about. Its text has the cause and what to try.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Problem {
    /// A peer has a wrong key or cluster name. An instance never sees such a peer: the owner of its
    /// [`Gate`](septa_core::group::Gate) reports this.
    #[error("{peer} is kept out of the cluster: {}", explain(*.reason))]
    Refused {
        /// The peer.
        peer: PeerId,
        /// The reason.
        reason: Refusal,
    },
    /// The instance is alone, and its seeds do not answer. It works as a cluster of one.
    #[error(
        "no other member was found, so this instance runs alone and keeps asking its seeds; \
         unless it is the only one, check the seed {addr}: {cause}"
    )]
    SeedsUnreachable {
        /// The first address that failed.
        addr: Multiaddr,
        /// Its failure.
        cause: DialFailure,
    },
    /// The instance is alone, although a node answers at a seed. A new instance does not become ready.
    #[error(
        "the seed {addr} answers but does not admit this instance; check that it runs a cluster with the same name \
         and key, and that no other instance uses this identity file"
    )]
    NotAdmitted {
        /// The seed.
        addr: Multiaddr,
    },
    /// A seed leads to another node with this identity. A new instance does not become ready while it is alone.
    #[error("the instance at {addr} has the same identity as this one; give each instance its own identity file")]
    SeedSharesIdentity {
        /// The address of the other node.
        addr: Multiaddr,
    },
    /// Two running instances have had one identity within the last minute. Only one of them stays a member.
    #[error("two instances have the same identity, {peer}; give each instance its own identity file")]
    DuplicateIdentity {
        /// The identity.
        peer: PeerId,
    },
    /// This instance has withdrawn for good, because a running member has its identity.
    #[error(
        "another instance has the same identity, so this one stays out of the cluster; \
         restart it with its own identity file"
    )]
    IdentityTaken,
    /// A member is alive, but this instance has no link to it.
    #[error("the member {peer} is alive but cannot be reached from here; check firewalls, bans and its listen address")]
    MemberUnreachable {
        /// The member.
        peer: PeerId,
    },
    /// An instance was left out within the last minute, because there are [`MAX_MEMBERS`]. It waits for room.
    #[error("the cluster has its maximum of {MAX_MEMBERS} members, so further instances cannot join; stop some")]
    Full,
    /// The wall clock disagrees with the other members, so writes are refused.
    #[error(transparent)]
    Clock(ClockSkew),
}

impl Problem {
    /// Whether both describe one condition, whose details may have changed.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        match self {
            Self::DuplicateIdentity { .. } | Self::MemberUnreachable { .. } => self == other,
            _ => core::mem::discriminant(self) == core::mem::discriminant(other),
        }
    }
}

/// A gate speaks of its group, which users know as the cluster.
fn explain(reason: Refusal) -> String {
    reason.to_string().replace("group", "cluster")
}
