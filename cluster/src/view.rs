//! The members of a cluster, as one instance sees them.

use alloc::{collections::BTreeMap, string::String, sync::Arc, vec::Vec};
use core::{fmt, hash::Hasher};

use septa_core::PeerId;
use siphasher::sip::SipHasher13;

use crate::wire::Writer;

/// The default of [`max_members`](crate::ClusterOptions::max_members). Up to this size, each member is connected to
/// every other, so the traffic grows with the square.
pub const MAX_MEMBERS: usize = 64;
/// The greatest `max_members`. Each heartbeat lists all members.
pub(crate) const MAX_VIEW: usize = 1024;
/// The number of owners of a key by default, and in versions without the setting.
pub(crate) const DEFAULT_OWNERS: usize = 2;
pub(crate) const MAX_OWNERS: usize = 5;

/// The stage of a member's life. Within one incarnation, it only advances.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Status {
    /// The member is receiving the state and its share of the cache.
    Joining,
    /// The member owns a share of the cache.
    Active,
    /// The member is handing its share to the others.
    Leaving,
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Joining => "joining",
            Self::Active => "active",
            Self::Leaving => "leaving",
        })
    }
}

/// An instance in a cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Member {
    /// The identity of its node.
    pub peer: PeerId,
    /// A number that is higher after each restart. Only the member itself raises it.
    pub incarnation: u64,
    /// The stage of its life.
    pub status: Status,
    /// Its failure domain, such as a rack or an availability zone; empty if it has none.
    pub zone: String,
    /// The version of its application; empty if it has none.
    pub version: String,
    /// Labels that its application has set.
    pub meta: BTreeMap<String, String>,
}

impl Member {
    /// Describes a member without zone, version or metadata.
    pub fn new(peer: PeerId, incarnation: u64, status: Status) -> Self {
        Self { peer, incarnation, status, zone: String::new(), version: String::new(), meta: BTreeMap::new() }
    }
}

/// The members that an instance knows, including itself.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct View {
    members: Arc<[Member]>,
    owners: usize,
    digest: u64,
    is_sparse: bool,
}

impl View {
    /// Creates a view. Of several members with one peer id, the first counts.
    pub fn new(members: impl IntoIterator<Item = Member>) -> Self {
        Self::with_owners(members, DEFAULT_OWNERS)
    }

    pub(crate) fn with_owners(members: impl IntoIterator<Item = Member>, owners: usize) -> Self {
        let mut members: Vec<_> = members.into_iter().collect();
        members.sort_by_key(|member| member.peer);
        members.dedup_by_key(|member| member.peer);
        let mut fields = Writer::default();
        let mut hasher = SipHasher13::new();
        for member in &members {
            fields.peer(&member.peer).u64(member.incarnation).u8(member.status as u8).str(&member.zone);
        }

        if owners != DEFAULT_OWNERS {
            fields.count(owners);
        }
        hasher.write(fields.as_bytes());
        Self { is_sparse: members.len() > MAX_MEMBERS, members: members.into(), owners, digest: hasher.finish() }
    }

    /// Sets the size of the largest full mesh, which is otherwise [`MAX_MEMBERS`].
    pub(crate) fn with_max_mesh(self, max_mesh: usize) -> Self {
        Self { is_sparse: self.members.len() > max_mesh, ..self }
    }

    /// Whether there are too many members for a link to each.
    pub(crate) fn is_sparse(&self) -> bool {
        self.is_sparse
    }

    /// Returns the members, sorted by peer id.
    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// Returns the number of [owners](crate::ClusterOptions::owners) that each key has, given enough members.
    pub fn owners(&self) -> usize {
        self.owners
    }

    /// Returns the position of a peer in [`members`](Self::members).
    pub fn index_of(&self, peer: &PeerId) -> Option<usize> {
        self.members.binary_search_by(|member| member.peer.cmp(peer)).ok()
    }

    /// Returns the member with this peer id.
    pub fn get(&self, peer: &PeerId) -> Option<&Member> {
        self.members.get(self.index_of(peer)?)
    }

    /// Returns a hash of the ids, incarnations, statuses and zones. Instances with equal digests agree on all owners.
    pub fn digest(&self) -> u64 {
        self.digest
    }
}
