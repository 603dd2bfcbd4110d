//! The routing table.

use alloc::vec::Vec;

use septa_core::{PeerId, node::Prefix};

use super::{
    Contact,
    key::{Distance, Point},
    neighbour::Neighbour,
};

/// The size of a bucket and of a response, and the number of servers that store a key's providers.
#[doc(alias("K_VALUE", "replication_factor"))]
pub const K: usize = 20;
/// Maximum number of peers of one public IP group in the table. Ids are free, but networks are not.
const MAX_OF_GROUP: usize = 3;
/// Maximum number of peers of one public IP group in a bucket.
const MAX_OF_GROUP_IN_BUCKET: usize = 2;

/// Servers that have answered this node. A newcomer never displaces one, so a flood of ids cannot take the table.
#[derive(Debug)]
pub(super) struct Table {
    /// See [`Kademlia::limit_ip_groups`](super::Kademlia::limit_ip_groups).
    pub(super) limits_groups: bool,
    local: Point,
    /// Sorted by distance to this node. About `K` for each doubling of the network.
    entries: Vec<Entry>,
}

#[derive(Debug)]
struct Entry {
    point: Point,
    contact: Contact,
    group: Option<Prefix>,
}

impl Table {
    pub(super) fn new(local: &PeerId, limits_groups: bool) -> Self {
        Self { limits_groups, local: Point::of(local.as_bytes()), entries: Vec::new() }
    }

    /// The closest to this node first.
    pub(super) fn contacts(&self) -> impl ExactSizeIterator<Item = &Contact> {
        self.entries.iter().map(|entry| &entry.contact)
    }

    pub(super) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(super) fn bucket_of(&self, point: Point) -> u32 {
        self.local.distance(point).bucket()
    }

    /// The distance of the `K`th closest peer, if there are that many.
    pub(super) fn radius(&self) -> Option<Distance> {
        self.entries.get(K - 1).map(|entry| self.local.distance(entry.point))
    }

    pub(super) fn contains(&self, point: Point) -> bool {
        self.search(point).is_ok()
    }

    /// Estimates whether `server` is one of the `count` other servers of the network that are closest to `target`.
    pub(super) fn is_among_closest(&self, server: Point, target: Point, count: usize) -> bool {
        let distance = target.distance(server);
        // The table has only a sample of the servers around a far target. They are about as dense as around this node.
        self.radius().is_none_or(|radius| distance.bucket() >= radius.bucket())
            && self.entries.iter().filter(|entry| target.distance(entry.point) < distance).count() < count
    }

    /// Whether the peer is new and has a place.
    pub(super) fn wants(&self, peer: &Neighbour) -> bool {
        let bucket = self.bucket(self.bucket_of(peer.point));
        let of_group = |entries: &[Entry]| entries.iter().filter(|entry| entry.group == peer.group).count();
        peer.is_routable()
            && bucket.len() < K
            && self.search(peer.point).is_err()
            && (peer.group.is_none()
                || !self.limits_groups
                || of_group(bucket) < MAX_OF_GROUP_IN_BUCKET && of_group(&self.entries) < MAX_OF_GROUP)
    }

    /// Adds a peer if the table [wants](Self::wants) it.
    pub(super) fn insert(&mut self, peer: &Neighbour) {
        if let Err(index) = self.search(peer.point)
            && self.wants(peer)
        {
            self.entries.insert(index, Entry { point: peer.point, contact: peer.contact.clone(), group: peer.group });
        }
    }

    /// Takes over a known peer's addresses. It leaves if it has become a client, or has moved into a full IP group.
    pub(super) fn update(&mut self, peer: &Neighbour) {
        // A server without identify names no address when it dials. The known ones still hold.
        if (peer.is_routable() || !peer.may_serve) && self.remove(peer.point) {
            self.insert(peer);
        }
    }

    pub(super) fn remove(&mut self, point: Point) -> bool {
        let Ok(index) = self.search(point) else { return false };
        self.entries.remove(index);
        true
    }

    /// The `count` peers that are closest to `target`, in that order.
    pub(super) fn closest(&self, target: Point, count: usize) -> impl Iterator<Item = &Contact> {
        let mut all = Vec::from_iter(self.entries.iter().map(|entry| (target.distance(entry.point), &entry.contact)));
        if all.len() > count {
            all.select_nth_unstable_by_key(count, |(distance, _)| *distance);
            all.truncate(count);
        }
        all.sort_unstable_by_key(|(distance, _)| *distance);
        all.into_iter().map(|(_, contact)| contact)
    }

    pub(super) fn bucket_len(&self, bucket: u32) -> usize {
        self.bucket(bucket).len()
    }

    fn bucket(&self, index: u32) -> &[Entry] {
        let start = self.entries.partition_point(|entry| self.bucket_of(entry.point) > index);
        let end = self.entries.partition_point(|entry| self.bucket_of(entry.point) >= index);
        self.entries.get(start..end).unwrap_or_default()
    }

    fn search(&self, point: Point) -> Result<usize, usize> {
        self.entries.binary_search_by_key(&self.local.distance(point), |entry| self.local.distance(entry.point))
    }
}
