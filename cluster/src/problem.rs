//! Conditions that an operator should know about.

use alloc::string::{String, ToString};

use septa_core::{Multiaddr, PeerId, group::Refusal, hints::hint_in, node::DialFailure};

use crate::{clock::ClockSkew, state, view::MAX_MEMBERS};

/// A condition that an operator should know about. Its text has the cause and what to try.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Problem {
    /// A peer has a wrong key or cluster name. An instance never sees such a peer: its
    /// [`Cluster`](crate::Cluster) reports this.
    #[error("{peer} is kept out of the cluster: {}", explain(*.reason))]
    Refused {
        /// The peer.
        peer: PeerId,
        /// The reason.
        reason: Refusal,
    },
    /// The instance is alone, and its seeds do not answer. It works as a cluster of one.
    #[error("no other member was found, so this instance runs alone and keeps asking its seeds; {}", self.advice())]
    SeedsUnreachable {
        /// The first address that failed.
        addr: Multiaddr,
        /// Its failure.
        cause: DialFailure,
    },
    /// The instance is alone, although a node answers at a seed. A new instance does not become ready.
    #[error("the seed {addr} answers but does not admit this instance; {}", self.advice())]
    NotAdmitted {
        /// The seed.
        addr: Multiaddr,
    },
    /// A seed leads to another node with this identity. A new instance does not become ready while it is alone.
    #[error("the instance at {addr} has the same identity as this one; {}", self.advice())]
    SeedSharesIdentity {
        /// The address of the other node.
        addr: Multiaddr,
    },
    /// Two running instances have had one identity within the last minute. Only one of them stays a member.
    #[error("two instances have the same identity, {peer}; {}", self.advice())]
    DuplicateIdentity {
        /// The identity.
        peer: PeerId,
    },
    /// This instance has withdrawn for good, because a running member has its identity.
    #[error("another instance has the same identity, so this one stays out of the cluster; {}", self.advice())]
    IdentityTaken,
    /// A member is alive, but this instance has lacked a link to it for 20 s.
    #[error(
        "the member {peer} is alive but cannot be reached from here, nor can it reach this instance; {}",
        self.advice()
    )]
    MemberUnreachable {
        /// The member.
        peer: PeerId,
    },
    /// An instance was left out within the last minute, because of its own or a member's
    /// [`max_members`](crate::ClusterOptions::max_members). It waits for room.
    #[error("the cluster is full, so further instances cannot join; {}", self.advice())]
    Full,
    /// The wall clock disagrees with the other members, so writes are refused.
    #[error(transparent)]
    Clock(ClockSkew),
    /// A new instance is not among its seeds, and none of them answers. It does not become ready, because it cannot
    /// tell a first start from a wrong seed.
    #[error("no seed answers, so this instance cannot tell whether its cluster runs, and waits; {}", self.advice())]
    NoSeedAnswers {
        /// The first address that failed.
        addr: Multiaddr,
        /// Its failure.
        cause: DialFailure,
    },
    /// At least half of the members are lost. It ends when enough have returned or were replaced.
    #[error(
        "the cluster is split, or the others have crashed: this instance sees {members} of {expected} members and \
         goes on without the rest; {}",
        self.advice()
    )]
    Split {
        /// The members in this instance's view, including itself.
        members: usize,
        /// The number of members without the losses.
        expected: usize,
    },
    /// A member has tried the addresses of this instance in vain, and no member has ever dialed it.
    #[error("other members cannot reach this instance: {peer} has tried its addresses; {}", self.advice())]
    Undialable {
        /// The member that has tried.
        peer: PeerId,
    },
    /// The state has no room for a new key or for a large value.
    #[error("the state is full, so writes can fail: {0}")]
    StateFull(state::Error),
    /// The instance has left with data, as the last member of its cluster.
    #[error("this was the last member, so the state and the cache were not handed off and are lost; {}", self.advice())]
    LastMember,
    /// The instance is cut off from the other members, so it has left with its data, or
    /// [waits for one](crate::Instance::hand_off).
    #[error(
        "no other member could be reached, so this instance's state and cache were not handed off; {}",
        self.advice()
    )]
    NotHandedOff,
    /// The store of snapshots fails. A new instance does not become ready, and a running one keeps trying to save.
    #[error("the snapshots of the state cannot be loaded or saved: {cause}")]
    SnapshotStore {
        /// The store's error.
        cause: String,
    },
    /// A snapshot is damaged, or of a cluster with another name or key. It is never changed, and a new instance does not
    /// become ready.
    #[error("new instances cannot start, because the snapshot {name:?} {defect}")]
    UnusableSnapshot {
        /// Its name in the store.
        name: String,
        /// What is wrong with it, and what to try.
        defect: &'static str,
    },
    /// Stands in for [`LastMember`](Self::LastMember) where the state goes to a snapshot.
    #[error("this was the last member, so the cache is lost; {}", self.advice())]
    CacheLost,
    /// Within the last hour, the store had none of the snapshots that it had before. The instance saves the state there
    /// again.
    #[error("the snapshots have vanished from the store, so the state is saved there anew; {}", self.advice())]
    SnapshotsVanished,
}

septa_core::error_hints!(Problem {
    Self::SeedsUnreachable { addr, cause } => format_args!("unless it is the only one, check the seed {addr}: {cause}"),
    Self::NotAdmitted { .. } => {
        "check that it runs a cluster with the same name and key, and that no other instance uses this identity file"
    },
    Self::SeedSharesIdentity { .. } | Self::DuplicateIdentity { .. } => "give each instance its own identity file",
    Self::IdentityTaken => "restart it with its own identity file",
    Self::MemberUnreachable { .. } => {
        "on both, check firewalls, bans and the addresses that the node listens on and announces"
    },
    Self::Full => format_args!(
        "stop some, or raise `max_members` on all instances: the least value applies, and the default is a maximum of \
         {MAX_MEMBERS} members"
    ),
    Self::Clock(error) => error.hint()?,
    Self::NoSeedAnswers { addr, cause } => format_args!(
        "check the seed {addr}: {cause}. To start a new cluster, make this instance one of its seeds, or use \
         `start_alone`"
    ),
    Self::Split { .. } => "check the network, or start the missing instances",
    Self::Undialable { .. } => "check firewalls and the addresses that the node listens on and announces",
    Self::StateFull(error) => error.hint()?,
    Self::LastMember => "to keep them, stop a member only while another one is ready",
    Self::NotHandedOff => "check the network, and whether the others run",
    Self::CacheLost => "snapshots keep only the state",
    Self::SnapshotsVanished => "check that its volume is mounted, and that nothing else deletes them",
    Self::Refused { reason, .. } => explain(reason.hint()?),
    Self::SnapshotStore { cause } => hint_in(cause)?,
    Self::UnusableSnapshot { defect, .. } => hint_in(defect)?,
});

impl Problem {
    /// Whether its details tell an operator what to repair.
    pub(crate) fn has_cause(&self) -> bool {
        matches!(
            self,
            Self::SeedsUnreachable { .. }
                | Self::NoSeedAnswers { .. }
                | Self::SnapshotStore { .. }
                | Self::UnusableSnapshot { .. }
        )
    }

    /// Whether both describe one condition, whose details may have changed.
    pub(crate) fn is_same(&self, other: &Self) -> bool {
        match self {
            Self::DuplicateIdentity { .. } | Self::MemberUnreachable { .. } => self == other,
            _ => core::mem::discriminant(self) == core::mem::discriminant(other),
        }
    }
}

/// A gate speaks of its group, which users know as the cluster.
fn explain(text: impl ToString) -> String {
    text.to_string().replace("group", "cluster")
}
