//! The subscriptions and control messages that wait for one peer, and the portions in which they leave.

use alloc::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    vec::Vec,
};
use core::{mem, time::Duration};

use septa_core::Instant;

use crate::gossip::{
    MAX_ID_LEN,
    wire::{MessageId, RpcBuilder, field_len},
};

/// rust-libp2p ends the stream at 16 KiB of subscriptions and control in one RPC.
const MAX_CONTROL_LEN: usize = 15 * 1024;
/// rust-libp2p ignores an RPC with more subscriptions.
const MAX_SUBSCRIPTIONS: usize = 100;
/// With more queued, leaving a topic cancels its unsent subscription. Stops a peer that does not read from collecting
/// every topic that was ever joined. With fewer, it is announced, in case the peer has grafted unasked.
const MAX_ANNOUNCEMENTS: usize = 256;
/// go-libp2p ignores IHAVE after ten control RPCs of any kind in a heartbeat.
const MAX_RPCS_PER_SECOND: usize = 8;
/// IDONTWANT alone gets only this many of them, so that it cannot delay repairs.
const MAX_OPTIONAL_RPCS: usize = 5;
/// Number of RPCs over which [`ControlQueue::spread_requests`] spreads IWANT. It leaves room for other control.
const SPREAD_RPCS: usize = 6;
/// Maximum bytes of queued IWANT. Stops a peer that sends IHAVE and does not read from filling memory.
const MAX_IWANT_BYTES: usize = 512 * 1024;
/// Maximum bytes of queued IDONTWANT. More would be outdated before it leaves.
const MAX_IDONTWANT_BYTES: usize = 4 * 1024;
/// Maximum bytes of the peers in one PRUNE. Stops long records from exceeding [`MAX_CONTROL_LEN`].
pub(crate) const MAX_PEER_LIST_LEN: usize = 12 * 1024;
/// Room for the tags and lengths of an entry, and for a backoff.
const ENTRY_OVERHEAD: usize = 24;

/// The times of the last control RPCs to a peer, the latest first.
#[derive(Default)]
pub(crate) struct Pacer([Option<Instant>; MAX_RPCS_PER_SECOND]);

impl Pacer {
    /// From when fewer than `count` RPCs lie within the last second.
    fn below(&self, count: usize) -> Instant {
        let sent = self.0.get(count.saturating_sub(1)).copied().flatten();
        sent.map_or(Instant::EPOCH, |sent| sent.saturating_add(Duration::from_secs(1)))
    }

    pub(crate) fn next_allowed(&self) -> Instant {
        self.below(MAX_RPCS_PER_SECOND)
    }

    fn record(&mut self, now: Instant) {
        self.0.rotate_right(1);
        self.0[0] = Some(now);
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum MeshChange {
    Graft,
    Prune { backoff_secs: u64, lists_peers: bool },
}

impl MeshChange {
    pub(crate) fn prune(backoff: Duration, lists_peers: bool) -> Self {
        // Peers take 0 for their default.
        let backoff_secs = backoff.as_secs().saturating_add((backoff.subsec_nanos() > 0).into()).max(1);
        Self::Prune { backoff_secs, lists_peers }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Announcement {
    Joined,
    /// The peer may know of an earlier subscription, so leaving cannot just cancel this one.
    Repeated,
    Left,
}

#[derive(Default)]
struct IdQueue {
    ids: VecDeque<MessageId>,
    bytes: usize,
    /// Maximum number of ids in one RPC.
    portion: Option<usize>,
}

impl IdQueue {
    fn push(&mut self, id: &[u8], max_bytes: usize) -> bool {
        // Each id counts with its bookkeeping, or empty ones would be free.
        let size = self.ids.len().saturating_mul(size_of::<MessageId>()).saturating_add(self.bytes);
        let fits = id.len() <= MAX_ID_LEN && size.saturating_add(id.len()) <= max_bytes;
        if fits {
            self.bytes = self.bytes.saturating_add(id.len());
            self.ids.push_back(id.to_vec());
        }
        fits
    }

    /// Takes the ids that fit into `room` bytes, if any do.
    fn take(&mut self, mut room: Option<usize>) -> Option<impl Iterator<Item = MessageId>> {
        let mut count = 0_usize;
        for id in self.ids.iter().take(self.portion.unwrap_or(usize::MAX)) {
            room = room.and_then(|room| room.checked_sub(field_len(id.len())));
            if room.is_none() {
                break;
            }
            self.bytes = self.bytes.saturating_sub(id.len());
            count = count.saturating_add(1);
        }

        if count > 0 { Some(self.ids.drain(..count)) } else { None }
    }
}

/// Holds only the latest change for each topic, so it is bounded by the number of topics.
#[derive(Default)]
pub(crate) struct ControlQueue {
    /// The longest frame that this node wants, until the peer is told.
    pub(crate) max_frame_len: Option<usize>,
    /// The number of messages from the peer, which is sent together with that.
    pub(crate) received: Option<u64>,
    subscriptions: BTreeMap<Arc<str>, Announcement>,
    changes: BTreeMap<Arc<str>, MeshChange>,
    ihave: Vec<(Arc<str>, IdQueue)>,
    iwant: IdQueue,
    idontwant: IdQueue,
}

impl ControlQueue {
    pub(crate) fn id_bytes(&self) -> usize {
        self.ihave.iter().map(|(_, ids)| ids).chain([&self.iwant, &self.idontwant]).map(|ids| ids.bytes).sum()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.max_frame_len.is_none()
            && self.subscriptions.is_empty()
            && self.idontwant.ids.is_empty()
            && !self.has_essential()
    }

    /// Whether control waits that must be sent.
    pub(crate) fn has_essential(&self) -> bool {
        !self.changes.is_empty() || !self.ihave.is_empty() || !self.iwant.ids.is_empty()
    }

    /// Announces a topic as joined or left.
    pub(crate) fn announce(&mut self, topic: &Arc<str>, announcement: Announcement) {
        match (self.subscriptions.get(topic), announcement) {
            (Some(Announcement::Joined), Announcement::Left) if self.subscriptions.len() > MAX_ANNOUNCEMENTS => {
                self.subscriptions.remove(topic);
                self.changes.remove(topic);
            }
            (Some(_), Announcement::Joined) => _ = self.subscriptions.insert(topic.clone(), Announcement::Repeated),
            _ => _ = self.subscriptions.insert(topic.clone(), announcement),
        }
    }

    /// Returns the topic's name if the peer has yet to be told that it was left.
    pub(crate) fn leaving(&self, topic: &[u8]) -> Option<Arc<str>> {
        let (name, announcement) = self.subscriptions.get_key_value(str::from_utf8(topic).ok()?)?;
        (*announcement == Announcement::Left).then(|| name.clone())
    }

    pub(crate) fn change(&mut self, topic: &Arc<str>, change: MeshChange) {
        self.changes.insert(topic.clone(), change);
    }

    /// Withdraws a GRAFT or PRUNE that the peer's own message has made pointless.
    pub(crate) fn cancel_change(&mut self, topic: &str) {
        self.changes.remove(topic);
    }

    pub(crate) fn offer(&mut self, topic: &Arc<str>, ids: VecDeque<MessageId>) {
        self.ihave.push((topic.clone(), IdQueue { bytes: ids.iter().map(Vec::len).sum(), ids, portion: None }));
    }

    /// Drops the offers that have not left, because their messages are about to expire. True if there were any.
    pub(crate) fn withdraw_offers(&mut self) -> bool {
        !mem::take(&mut self.ihave).is_empty()
    }

    pub(crate) fn ask(&mut self, id: &[u8]) -> bool {
        self.iwant.push(id, MAX_IWANT_BYTES)
    }

    /// Spreads the queued IWANT over several RPCs.
    ///
    /// js-libp2p answers each with one RPC, and silently sends nothing if that would exceed 4 MiB. Ids do not tell how
    /// long their messages are, so the portions are as small as the rate of control allows.
    pub(crate) fn spread_requests(&mut self) {
        self.iwant.portion = Some(self.iwant.ids.len().div_ceil(SPREAD_RPCS));
    }

    pub(crate) fn decline(&mut self, id: &[u8]) {
        self.idontwant.push(id, MAX_IDONTWANT_BYTES);
    }

    /// Builds the next RPC, if one can leave now.
    ///
    /// Calls `on_prune` with the topic and the fields of each [`MeshChange::Prune`] in it, for the encoded peers.
    pub(crate) fn next_rpc(
        &mut self,
        now: Instant,
        pacer: &mut Pacer,
        on_prune: impl FnMut(&str, u64, bool) -> Vec<u8>,
    ) -> Option<Vec<u8>> {
        if self.is_empty() {
            return None;
        }
        let mut rpc = RpcBuilder::new();
        if let Some(len) = self.max_frame_len.take() {
            rpc.max_frame_len(len);
        }
        if let Some(count) = self.received.take() {
            rpc.received(count);
        }
        self.write_subscriptions(&mut rpc);
        let allowance = if self.has_essential() { MAX_RPCS_PER_SECOND } else { MAX_OPTIONAL_RPCS };
        if pacer.below(allowance) <= now {
            let before = rpc.len();
            self.write_changes(&mut rpc, on_prune);
            self.write_ids(&mut rpc);
            if rpc.len() > before {
                pacer.record(now);
            }
        } else {
            // By the next chance, the copies will have been sent.
            self.idontwant = IdQueue::default();
        }
        if self.is_empty() {
            // Empty collections keep their memory.
            *self = Self::default();
        }
        (!rpc.is_empty()).then(|| rpc.finish())
    }

    fn write_subscriptions(&mut self, rpc: &mut RpcBuilder) {
        // rust-libp2p sets the long backoff if a mesh peer leaves a topic before its PRUNE has arrived.
        if self
            .subscriptions
            .iter()
            .any(|(topic, queued)| *queued == Announcement::Left && self.changes.contains_key(topic))
        {
            return;
        }

        let mut places = 0..MAX_SUBSCRIPTIONS;
        let mut fits = true;
        // Topics are left first, so that the peer never counts more than this node has joined.
        for is_joined in [false, true] {
            self.subscriptions.retain(|topic, queued| {
                if is_joined == (*queued == Announcement::Left) {
                    return true;
                }
                fits &= room(rpc, topic).is_some() && places.next().is_some();
                if fits {
                    rpc.subscription(topic.as_bytes(), is_joined);
                }
                !fits
            });
        }
    }

    fn write_changes(&mut self, rpc: &mut RpcBuilder, mut on_prune: impl FnMut(&str, u64, bool) -> Vec<u8>) {
        self.changes.retain(|topic, change| {
            // rust-libp2p drops a GRAFT that comes before the subscription.
            let is_early = self.subscriptions.get(topic).is_some_and(|queued| *queued != Announcement::Left);
            if is_early || room(rpc, topic).is_none() {
                return true;
            }
            match *change {
                MeshChange::Graft => rpc.graft(topic.as_bytes()),
                MeshChange::Prune { lists_peers: true, .. } if room(rpc, topic) < Some(MAX_PEER_LIST_LEN) => {
                    return true;
                }
                MeshChange::Prune { backoff_secs, lists_peers } => {
                    let peers = on_prune(topic, backoff_secs, lists_peers);
                    rpc.prune_with_peers(topic.as_bytes(), backoff_secs, &peers)
                }
            };
            false
        });
    }

    fn write_ids(&mut self, rpc: &mut RpcBuilder) {
        if let Some(ids) = self.idontwant.take(room(rpc, "")) {
            rpc.idontwant(ids);
        }
        if let Some(ids) = self.iwant.take(room(rpc, "")) {
            rpc.iwant(ids);
        }
        self.ihave.retain_mut(|(topic, queue)| {
            if let Some(ids) = queue.take(room(rpc, topic)) {
                rpc.ihave(topic.as_bytes(), ids);
            }
            !queue.ids.is_empty()
        });
    }
}

/// The bytes that remain in `rpc` after an entry for `topic`; `None` if it does not fit.
fn room(rpc: &RpcBuilder, topic: &str) -> Option<usize> {
    (MAX_CONTROL_LEN - ENTRY_OVERHEAD).checked_sub(rpc.len())?.checked_sub(topic.len())
}
