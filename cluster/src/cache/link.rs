//! The cache's queues, debts and leases for each other member.

use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use core::{mem, time::Duration};

use bytes::Bytes;
use septa_core::{Instant, PeerId, machine::Peer};

use super::{command::RequestId, message::Written};
use crate::{
    clock::Stamp,
    placement::{MemberSet, Segment},
    store::Walk,
    view::View,
};

/// The length of a lease, on which all members must agree. Writes can take this long just after an owner has died.
pub(super) const LEASE: Duration = Duration::from_millis(200);
/// The time after which a read renews a lease.
const RENEWAL: Duration = Duration::from_millis(100);
/// The failover timeout in ticks. Counting ticks keeps an instance from blaming its own pause on its peers.
pub(super) const FAILOVER_TICKS: u32 = 5;
/// Time for which a link that was opened on demand stays after its last request.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// A request, and the round of it that a message belongs to.
pub(super) type Attempt = (RequestId, u32);

/// A response that waits for room in the stream.
#[derive(Debug)]
pub(super) enum Response {
    /// The key is looked up when the response is sent, so that no values queue up for a slow peer.
    Read {
        key: Bytes,
        tag: u64,
        load: Option<Stamp>,
    },
    Written(Written),
    Copied,
}

/// This instance's request for a lease.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(super) enum Asking {
    #[default]
    Due,
    Sent {
        serial: u64,
        at: Instant,
    },
    Answered,
}

/// The state that ends with a connection.
#[derive(Default, Debug)]
pub(super) struct CacheLink {
    /// The digest of the peer's view.
    pub(super) view: Option<u64>,
    pub(super) queued: VecDeque<Attempt>,
    pub(super) in_flight: VecDeque<(u64, Attempt)>,
    pub(super) responses: VecDeque<(u64, Response)>,
    pub(super) unanswered_ticks: u32,

    /// The peer is owed each of these segments' entries from this version on.
    pub(super) owed: BTreeMap<Segment, Stamp>,
    /// The debt that is being sent.
    pub(super) walk: Option<(Walk, Stamp)>,
    pub(super) unconfirmed: VecDeque<u64>,
    /// For each segment, the least version among the peer's recent writes, and the time of the last.
    pub(super) writes: BTreeMap<Segment, (Stamp, Instant)>,
    /// The segments in which the peer's copies had news. It may still owe those to the other holders.
    pub(super) copied: BTreeSet<Segment>,

    pub(super) asking: Asking,
    /// The start of the latest lease from the peer, under the current views.
    pub(super) leased_at: Option<Instant>,
    /// The serial number of the peer's request for a lease.
    pub(super) lease_wanted: Option<u64>,
}

impl CacheLink {
    pub(super) fn is_silent(&self) -> bool {
        self.unanswered_ticks >= FAILOVER_TICKS
    }

    pub(super) fn owe(&mut self, segment: Segment, since: Stamp) {
        self.owed.entry(segment).and_modify(|least| *least = since.min(*least)).or_insert(since);
    }

    /// Whether the peer has this view and was sent all copies.
    pub(super) fn is_supplied(&self, view: u64) -> bool {
        self.view == Some(view) && self.owed.is_empty() && self.walk.is_none()
    }

    pub(super) fn void_lease(&mut self) {
        self.leased_at = None;
        self.asking = Asking::Due;
    }
}

#[derive(Debug)]
struct Slot {
    id: PeerId,
    link: Option<(Peer, Box<CacheLink>)>,
    /// While the member is dialed on demand, the ticks for which requests still wait for that.
    dialing: Option<u32>,
    /// When a request last went to the member.
    used_at: Option<Instant>,
    /// The time of the latest lease to the member, which may not notice at once that the connection has ended.
    granted_at: Option<Instant>,
    /// The digest of the view under which that lease was granted.
    granted_under: u64,
}

/// The links, by the position of their members in the view.
#[derive(Default, Debug)]
pub(super) struct Links {
    slots: Vec<Slot>,
    positions: BTreeMap<Peer, usize>,
    /// Peers for which there may be messages.
    woken: BTreeSet<Peer>,
    /// Members that a request needs a link to, each at most once.
    pub(super) demanded: Vec<PeerId>,
}

impl Links {
    pub(super) fn set_view(&mut self, view: &View) {
        let mut old = mem::take(&mut self.slots).into_iter().peekable();
        self.positions.clear();
        for (member, id) in view.members().iter().map(|member| member.peer).enumerate() {
            while old.next_if(|slot| slot.id < id).is_some() {}
            let new = Slot { id, link: None, dialing: None, used_at: None, granted_at: None, granted_under: 0 };
            let mut slot = old.next_if(|slot| slot.id == id).unwrap_or(new);
            if let Some((peer, link)) = &mut slot.link {
                link.void_lease();
                self.positions.insert(*peer, member);
            }
            self.slots.push(slot);
        }
        self.woken = self.positions.keys().copied().collect();
    }

    pub(super) fn open(&mut self, member: usize, peer: Peer) {
        if let Some(slot) = self.slots.get_mut(member) {
            slot.link = Some((peer, Box::default()));
            slot.dialing = None;
            self.positions.insert(peer, member);
            self.woken.insert(peer);
        }
    }

    pub(super) fn close(&mut self, member: usize) -> Option<CacheLink> {
        let (peer, link) = self.slots.get_mut(member)?.link.take()?;
        self.positions.remove(&peer);
        self.woken.remove(&peer);
        Some(*link)
    }

    pub(super) fn position(&self, peer: Peer) -> Option<usize> {
        self.positions.get(&peer).copied()
    }

    pub(super) fn get(&self, member: usize) -> Option<&CacheLink> {
        Some(&self.slots.get(member)?.link.as_ref()?.1)
    }

    pub(super) fn get_mut(&mut self, member: usize) -> Option<&mut CacheLink> {
        Some(&mut self.slots.get_mut(member)?.link.as_mut()?.1)
    }

    /// Returns a link for a change after which there may be something to send.
    pub(super) fn wake(&mut self, member: usize) -> Option<&mut CacheLink> {
        let (peer, link) = self.slots.get_mut(member)?.link.as_mut()?;
        self.woken.insert(*peer);
        Some(link)
    }

    /// Whether requests wait for the member: its link answers, or one can be opened `on_demand`.
    #[inline]
    pub(super) fn is_reachable(&self, member: usize, on_demand: bool) -> bool {
        self.slots.get(member).is_some_and(|slot| match &slot.link {
            Some((_, link)) => !link.is_silent(),
            None => on_demand && slot.dialing != Some(0),
        })
    }

    /// Queues a request. Without a link, it asks for one and lets requests wait for `ticks`.
    #[inline]
    pub(super) fn send(&mut self, now: Instant, member: usize, attempt: Attempt, ticks: u32) {
        let Some(slot) = self.slots.get_mut(member) else { return };
        slot.used_at = Some(now);
        if let Some((peer, link)) = &mut slot.link {
            link.queued.push_back(attempt);
            self.woken.insert(*peer);
        } else if slot.dialing.is_none() {
            slot.dialing = Some(ticks);
            self.demanded.push(slot.id);
        }
    }

    pub(super) fn tick_dials(&mut self) {
        for ticks in self.slots.iter_mut().flat_map(|slot| &mut slot.dialing) {
            *ticks = ticks.saturating_sub(1);
        }
    }

    /// The members that requests have used lately, or have yet to reach.
    pub(super) fn in_use(&self, now: Instant) -> MemberSet {
        let is_used = |slot: &Slot| {
            slot.dialing.is_some() || slot.used_at.is_some_and(|at| now < at.saturating_add(IDLE_TIMEOUT))
        };
        MemberSet::of(self.slots.iter().enumerate().filter(|(_, slot)| is_used(slot)).map(|(member, _)| member))
    }

    pub(super) fn poll_woken(&mut self) -> Option<Peer> {
        self.woken.pop_first()
    }

    pub(super) fn iter_mut(&mut self) -> impl Iterator<Item = &mut CacheLink> {
        self.slots.iter_mut().filter_map(|slot| Some(&mut *slot.link.as_mut()?.1))
    }

    /// Returns whether the lease from the member is valid, and asks for the next one in time.
    pub(super) fn use_lease(&mut self, now: Instant, member: usize) -> bool {
        let Some(&CacheLink { leased_at: Some(start), asking, .. }) = self.get(member) else { return false };
        let age = now.saturating_duration_since(start);
        if age >= RENEWAL
            && asking == Asking::Answered
            && let Some(link) = self.wake(member)
        {
            link.asking = Asking::Due;
        }
        age < LEASE
    }

    /// Grants the lease that the member has asked for, unless it is owed copies. Returns the request's serial number.
    pub(super) fn grant_lease(&mut self, now: Instant, member: usize, view: u64) -> Option<u64> {
        let slot = self.slots.get_mut(member)?;
        let (_, link) = slot.link.as_mut().filter(|(_, link)| link.is_supplied(view))?;
        let serial = link.lease_wanted.take()?;
        slot.granted_at = Some(now);
        slot.granted_under = view;
        Some(serial)
    }

    /// Returns the members whose latest lease is of another view than `view`, and which may still have that view.
    pub(super) fn lagging(&self, view: u64) -> MemberSet {
        let lags = |slot: &Slot| {
            let announced = slot.link.as_ref().and_then(|(_, link)| link.view);
            slot.granted_at.is_some()
                && slot.granted_under != view
                && announced.is_none_or(|it| it == slot.granted_under)
        };
        MemberSet::of(self.slots.iter().enumerate().filter(|(_, slot)| lags(slot)).map(|(member, _)| member))
    }

    /// Returns the time for which the member can still use a lease from this instance.
    pub(super) fn granted_for(&self, now: Instant, member: usize) -> Duration {
        let granted_at = self.slots.get(member).and_then(|slot| slot.granted_at);
        granted_at.map_or(Duration::ZERO, |at| at.saturating_add(LEASE).saturating_duration_since(now))
    }
}
