//! The datagrams that one socket receives.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr},
    ops::Bound,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Wake, Waker},
};

use septa_core::Instant;
use septa_driver::runtime::Timer as _;

use crate::{binding::Binding, timer::SimTimer};

/// Maximum number of datagrams for one socket, in flight or unread.
const MAX_QUEUED: usize = 1024;
/// Maximum number of bytes for one socket, in flight or unread.
const MAX_QUEUED_BYTES: usize = 2 * 1024 * 1024;

/// A datagram as its receiver sees it.
#[derive(Clone, Debug)]
pub struct Datagram {
    /// The sender.
    pub from: SocketAddr,
    /// The address at which it has arrived.
    pub to: IpAddr,
    /// The payload.
    pub data: Arc<[u8]>,
}

/// A multicast group on one interface.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Membership {
    /// The address of the group.
    pub group: IpAddr,
    /// Whether the interface is the loopback.
    pub is_on_loopback: bool,
}

/// Decides which of the datagrams to its port a socket receives.
#[derive(Clone, Debug)]
pub struct Filter {
    /// The bound address, which can be a group.
    pub binding: Binding,
    /// The only sender, if the socket is connected.
    pub peer: Option<SocketAddr>,
    /// The groups that it has joined.
    pub groups: Vec<Membership>,
}

impl Filter {
    pub(super) fn accepts(&self, from: SocketAddr, to: IpAddr) -> bool {
        let membership = Membership { group: to, is_on_loopback: from.ip().is_loopback() };
        self.binding.covers(to)
            && self.peer.is_none_or(|peer| peer == from)
            && (!to.is_multicast() || self.groups.contains(&membership))
    }

    /// Of several sockets that accept a unicast datagram, the most specific one gets it.
    pub(super) fn specificity(&self) -> (bool, bool) {
        (self.peer.is_some(), !self.binding.ip.is_unspecified())
    }
}

pub(super) struct Inbox {
    pub(super) filter: Filter,
    /// By time of arrival and serial number.
    queue: BTreeMap<(Instant, u64), Datagram>,
    bytes: usize,
    /// When ICMP tells a connected socket that its peer's port is closed.
    pub(super) refusal: Option<Instant>,
    timer: SimTimer,
    pub(super) waker: Option<Waker>,
    /// Only a plain socket has one.
    edge: Option<Edge>,
}

/// Wakes a plain socket at its next arrival. Linux raises an edge for each one, also behind unread datagrams.
struct Edge {
    at: Option<Instant>,
    signal: Arc<Signal>,
}

struct Signal {
    waker: Waker,
    is_raised: AtomicBool,
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.is_raised.store(true, Ordering::Relaxed);
        self.waker.wake_by_ref();
    }
}

impl Edge {
    /// Returns a waker that the caller must wake, if `at` has come.
    fn set(&mut self, at: Option<Instant>, timer: &mut SimTimer) -> Option<Waker> {
        self.at = at;
        self.signal.is_raised.store(false, Ordering::Relaxed);
        let waker = Waker::from(self.signal.clone());
        timer.reset(at);
        timer.poll_expired(&mut Context::from_waker(&waker)).is_ready().then_some(waker)
    }
}

impl Inbox {
    pub(super) fn new(filter: Filter, timer: SimTimer) -> Self {
        Self { filter, queue: BTreeMap::new(), bytes: 0, refusal: None, timer, waker: None, edge: None }
    }

    /// `on_line` is the number of bytes that the line holds. They get room in addition, in datagrams of 1 KiB.
    pub(super) fn has_room_for(&self, data: &[u8], on_line: usize) -> bool {
        self.queue.len() < MAX_QUEUED + on_line / 1024
            && self.bytes + data.len() <= MAX_QUEUED_BYTES.saturating_add(on_line)
    }

    /// Queues a datagram. Returns the receiver's waker if its timer must be set again.
    pub(super) fn push(&mut self, arrival: Instant, serial: u64, datagram: Datagram) -> Option<Waker> {
        let is_first = self.next_arrival().is_none_or(|first| arrival < first);
        self.bytes += datagram.data.len();
        self.queue.insert((arrival, serial), datagram);
        match &mut self.edge {
            Some(edge) if edge.at.is_none_or(|at| arrival < at) => edge.set(Some(arrival), &mut self.timer),
            // The socket looks for later arrivals when it handles that edge.
            Some(_) => None,
            None => self.waker.take_if(|_| is_first),
        }
    }

    /// Lets `waker` be woken at the next arrival of a datagram or a refusal, whatever is unread.
    pub(super) fn watch_arrivals(&mut self, waker: &Waker, now: Instant) {
        let signal = || Arc::new(Signal { waker: waker.clone(), is_raised: AtomicBool::new(false) });
        let edge = self.edge.get_or_insert_with(|| Edge { at: None, signal: signal() });
        if edge.at.is_some_and(|at| at <= now) && !edge.signal.is_raised.load(Ordering::Relaxed) {
            waker.wake_by_ref();
        }

        let mut later = self.queue.range((Bound::Excluded((now, u64::MAX)), Bound::Unbounded));
        let next = later.next().map(|((arrival, _), _)| *arrival);
        edge.set(next.into_iter().chain(self.refusal.filter(|at| *at > now)).min(), &mut self.timer);
        self.waker = Some(waker.clone());
    }

    /// Returns whether a datagram or a refusal has arrived. Otherwise `waker` is woken when one does.
    pub(super) fn poll_arrival(&mut self, waker: &Waker) -> bool {
        self.timer.reset(self.next_arrival().into_iter().chain(self.refusal).min());
        let has_arrived = self.timer.poll_expired(&mut Context::from_waker(waker)).is_ready();
        if !has_arrived {
            self.waker = Some(waker.clone());
        }
        has_arrived
    }

    pub(super) fn peek(&self, now: Instant) -> Option<&Datagram> {
        self.queue.first_key_value().filter(|((arrival, _), _)| *arrival <= now).map(|(_, datagram)| datagram)
    }

    pub(super) fn pop(&mut self) -> Option<Datagram> {
        let (_, datagram) = self.queue.pop_first()?;
        self.bytes -= datagram.data.len();
        Some(datagram)
    }

    fn next_arrival(&self) -> Option<Instant> {
        self.queue.keys().next().map(|(arrival, _)| *arrival)
    }
}
