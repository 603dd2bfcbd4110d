//! Admits inbound streams, and shares the application fairly among their peers.

use alloc::{collections::VecDeque, vec::Vec};

use super::{Budget, Limits, Mode, RequestStream, StreamKey, budget::Reservation, wire::Wire};
use crate::{
    ConnectionId, Instant, PeerId,
    collections::OrdMap,
    requests::rpc::Config,
    shares::{Share, Shares},
};

/// Decides which streams are read, and whose request the application takes next.
///
/// `S` is the caller's handle for a [`RequestStream`], and should be cheap to clone. `P` is its handle for a stream
/// that is not admitted yet.
///
/// Peers take turns, one request each, and the peer of which the application holds the fewest goes first. It holds at most [`Config::max_answering`] requests of a peer, and
/// [`Limits::max_answering_in_all`] in total. A request counts until it is [released](Self::release), even if it was
/// cancelled or its stream has ended. This stops a peer from occupying the application by sending and cancelling.
///
/// Memory is bounded by the caller's connections. A peer has one multiplexed stream for each connection, or
/// `max_answering` exchanges and [`Limits::max_waiting_streams`] parked ones. A peer without streams is remembered only
/// until its requests are released.
///
/// Keys of removed streams are ignored, so a report from another thread can arrive late.
#[derive(Debug)]
#[doc(alias = "request-response")]
pub struct Scheduler<S, P> {
    mode: Mode,
    has_length_prefix: bool,
    config: Config,
    limits: Limits,
    budget: Budget,
    /// False if the owner limits the bytes of exchanges and the total itself.
    uses_budgets: bool,
    peers: OrdMap<PeerId, Peer<S, P>>,
    /// The requests that the application holds. Its line has the peers with a request that can be taken.
    handlers: Shares<PeerId>,
    /// Streams that wait for the common budget, in order.
    stalled: OrdMap<u64, S>,
    /// Parked streams that have been given a slot.
    unparked: VecDeque<(Permit, P)>,
    /// The last number given to a stream or a stalled entry.
    last_number: u64,
    is_closed: bool,
}

#[derive(Debug)]
struct Peer<S, P> {
    /// Slots in use: one for each of `streams`, and one for each permit.
    slots: usize,
    streams: OrdMap<u64, Entry<S>>,
    /// Unread streams that wait for a slot.
    parked: VecDeque<P>,
    /// Announced streams with their numbers, in order.
    ready: VecDeque<(u64, S)>,
    handlers: Share,
    /// None of its requests can be taken for now.
    is_paused: bool,
    last_turn: Option<Instant>,
    /// The budget that its exchanges share.
    budget: Option<Budget>,
}

#[derive(Debug)]
struct Entry<S> {
    stream: S,
    connection: ConnectionId,
    /// A stream of another mode than the scheduler's takes no slot.
    mode: Mode,
    /// The number of its latest entry among the stalled streams; 0 before the first.
    stalled: u64,
}

/// A slot for one stream of a peer. Pass it to [`Scheduler::admit`]: dropping it does not free the slot.
#[derive(Debug)]
#[must_use]
pub struct Permit(PeerId);

/// The decision on a stream that a peer has opened.
#[derive(Debug)]
#[must_use]
pub enum Offer<P> {
    /// [Admit](Scheduler::admit) the stream.
    Granted(Permit, P),
    /// The stream waits unread until [`Scheduler::next_unparked`] returns it.
    Parked,
    /// Reset the stream: its peer has too many, or the scheduler is closed.
    Refused(P),
}

/// The result of admitting a stream.
#[derive(Debug)]
pub struct Admitted<S> {
    /// The new stream.
    pub stream: S,
    /// The previous multiplexed stream of the same connection. The peer awaits no more responses on it: end it as
    /// [`Lost`](super::Ending::Lost).
    pub replaced: Option<S>,
}

impl<S: Clone, P> Scheduler<S, P> {
    /// Creates a scheduler without streams. `config` should be [valid](Config::validate).
    pub fn new(mode: Mode, config: &Config, limits: Limits) -> Self {
        Self {
            mode,
            has_length_prefix: true,
            config: config.clone(),
            limits,
            budget: Budget::new(limits.max_received_bytes_in_all),
            uses_budgets: true,
            peers: OrdMap::new(),
            handlers: Shares::new(limits.max_answering_in_all),
            stalled: OrdMap::new(),
            unparked: VecDeque::new(),
            last_number: 0,
            is_closed: false,
        }
    }

    /// Makes the messages of a [`Mode::Exchange`] end with their half of the stream, and have no length prefix.
    #[must_use]
    pub fn without_length_prefix(self) -> Self {
        Self { has_length_prefix: false, ..self }
    }

    /// Decides on a stream that a peer has opened.
    ///
    /// If the peer has the maximum of parked streams, those for which `is_lost` is true make way. They are returned for
    /// the caller to drop.
    pub fn offer(&mut self, id: PeerId, stream: P, is_lost: impl FnMut(&P) -> bool) -> (Offer<P>, Vec<P>) {
        if self.is_closed {
            return (Offer::Refused(stream), Vec::new());
        }
        let peer = self.peers.entry(id).or_insert_with(Peer::new);
        if self.mode == Mode::Multiplexed || peer.slots < self.config.max_answering {
            peer.slots = peer.slots.saturating_add(1);
            return (Offer::Granted(Permit(id), stream), Vec::new());
        }
        let mut lost = VecDeque::new();
        if peer.parked.len() >= self.limits.max_waiting_streams {
            (lost, peer.parked) = core::mem::take(&mut peer.parked).into_iter().partition(is_lost);
        }
        if peer.parked.len() >= self.limits.max_waiting_streams {
            return (Offer::Refused(stream), lost.into());
        }
        peer.parked.push_back(stream);
        (Offer::Parked, lost.into())
    }

    /// Whether a peer has neither a free slot nor room for a parked stream.
    pub(crate) fn is_full(&self, id: &PeerId) -> bool {
        let Some(peer) = self.peers.get(id).filter(|_| self.mode == Mode::Exchange && !self.is_closed) else {
            return false;
        };
        peer.slots >= self.config.max_answering && peer.parked.len() >= self.limits.max_waiting_streams
    }

    /// Returns a parked stream that can be admitted now.
    pub fn next_unparked(&mut self) -> Option<(Permit, P)> {
        self.unparked.pop_front()
    }

    /// Creates the state of a stream and passes it to `store`, which returns its handle. `None` once closed.
    pub fn admit(
        &mut self,
        permit: Permit,
        connection: ConnectionId,
        now: Instant,
        store: impl FnOnce(RequestStream) -> S,
    ) -> Option<Admitted<S>> {
        self.add(self.mode, permit.0, connection, now, store)
    }

    /// Admits a multiplexed stream beside the exchanges of a peer.
    pub(crate) fn admit_multiplexed(
        &mut self,
        id: PeerId,
        connection: ConnectionId,
        now: Instant,
        store: impl FnOnce(RequestStream) -> S,
    ) -> Option<Admitted<S>> {
        self.peers.entry(id).or_insert_with(Peer::new);
        self.add(Mode::Multiplexed, id, connection, now, store)
    }

    fn add(
        &mut self,
        mode: Mode,
        id: PeerId,
        connection: ConnectionId,
        now: Instant,
        store: impl FnOnce(RequestStream) -> S,
    ) -> Option<Admitted<S>> {
        let peer = self.peers.get_mut(&id).filter(|_| !self.is_closed)?;
        let new_budget = || Budget::new(self.limits.max_received_bytes);
        let is_alike = |entry: &&Entry<S>| entry.connection == connection && entry.mode == mode;
        let (budget, replaced) = match mode {
            // Any earlier streams of the connection were replaced already.
            Mode::Multiplexed => (Some(new_budget()), peer.streams.values().rfind(is_alike)),
            Mode::Exchange => (self.uses_budgets.then(|| peer.budget.get_or_insert_with(new_budget).clone()), None),
        };
        let total = self.uses_budgets.then(|| self.budget.clone());
        let replaced = replaced.map(|entry| entry.stream.clone());

        let key = StreamKey { number: increment(&mut self.last_number), peer: id };
        let wire = Wire::new(mode, self.has_length_prefix, &self.config, now, self.limits.read_timeout);
        let stream = store(RequestStream::new(key, wire, Reservation::new(total, budget)));
        peer.streams.insert(key.number, Entry { stream: stream.clone(), connection, mode, stalled: 0 });
        Some(Admitted { stream, replaced })
    }

    /// Removes a stream that was ended and settled. Returns true if a [parked one](Self::next_unparked) got its slot.
    pub fn remove(&mut self, key: &StreamKey) -> bool {
        let Some(peer) = self.peers.get_mut(&key.peer) else { return false };
        let Some(entry) = peer.streams.remove(&key.number) else { return false };
        self.stalled.remove(&entry.stalled);
        peer.ready.retain(|(number, _)| *number != key.number);
        if entry.mode != self.mode {
            self.update_turn(&key.peer);
            return false;
        }

        let unparks = !peer.parked.is_empty();
        match peer.parked.pop_front() {
            Some(parked) => self.unparked.push_back((Permit(key.peer), parked)),
            None => peer.slots = peer.slots.saturating_sub(1),
        }
        self.update_turn(&key.peer);
        unparks
    }

    /// Queues a stream that [has a request](super::Changes::has_request). Returns true if the application should be
    /// woken to take the [next turn](Self::next_turn).
    pub fn announce(&mut self, key: &StreamKey) -> bool {
        let Some(peer) = self.peers.get_mut(&key.peer) else { return false };
        let Some(entry) = peer.streams.get(&key.number) else { return false };
        peer.ready.push_back((key.number, entry.stream.clone()));
        self.update_turn(&key.peer);
        self.has_turn()
    }

    /// Returns the stream to [take a request](RequestStream::take_request) from, if the limits allow one.
    ///
    /// Each turn must be [released](Self::release), even if the stream no longer has a request.
    pub fn next_turn(&mut self) -> Option<S> {
        self.next_turn_at(Instant::EPOCH)
    }

    /// Works like [`next_turn`](Self::next_turn), and notes the time.
    pub(crate) fn next_turn_at(&mut self, now: Instant) -> Option<S> {
        let id = self.handlers.next_turn().filter(|_| !self.is_closed)?;
        let peer = self.peers.get_mut(&id)?;
        self.handlers.leave(&mut peer.handlers);
        let (_, stream) = peer.ready.pop_front()?;
        self.handlers.charge(&mut peer.handlers, 1);
        peer.last_turn = Some(now);
        self.update_turn(&id);
        Some(stream)
    }

    /// Ends a turn: the application is done with a request of this peer. Returns true if it should be woken for
    /// another.
    pub fn release(&mut self, id: &PeerId) -> bool {
        let Some(peer) = self.peers.get_mut(id).filter(|peer| peer.handlers.held() > 0) else { return false };
        self.handlers.refund(&mut peer.handlers, 1);
        self.update_turn(id);
        self.has_turn()
    }

    /// Queues a stream that [is stalled](super::Changes::is_stalled) until the common budget has room.
    pub fn stall(&mut self, key: &StreamKey) {
        if let Some(entry) = self.peers.get_mut(&key.peer).and_then(|peer| peer.streams.get_mut(&key.number)) {
            entry.stalled = increment(&mut self.last_number);
            self.stalled.insert(entry.stalled, entry.stream.clone());
        }
    }

    /// Returns the stream that has been stalled longest, if the common budget has room.
    ///
    /// [Resume](RequestStream::resume) and settle it. Call after settling any stream, until it returns `None`.
    pub fn next_to_resume(&mut self) -> Option<S> {
        let first = self.stalled.first_entry()?;
        if self.budget.has_room() { Some(first.remove()) } else { None }
    }

    /// Whether any stream is stalled.
    pub fn has_stalled(&self) -> bool {
        !self.stalled.is_empty()
    }

    /// Returns the budget of all streams. A clone can be checked without access to the scheduler.
    pub fn budget(&self) -> &Budget {
        &self.budget
    }

    /// Returns the admitted streams of a peer, oldest first.
    pub fn streams_of(&self, id: &PeerId) -> Vec<S> {
        self.peers.get(id).into_iter().flat_map(Peer::handles).collect()
    }

    /// Returns the number of turns that were not released yet.
    #[doc(alias = "inbound_requests")]
    pub fn answering(&self) -> usize {
        self.handlers.used()
    }

    /// Returns the number of peers that have a stream, a permit or an unreleased turn.
    pub fn peers(&self) -> usize {
        self.peers.len()
    }

    /// Grants no more slots or turns. Returns the streams to [close](RequestStream::close), and the parked ones to
    /// drop.
    pub fn close(&mut self) -> (Vec<S>, Vec<P>) {
        self.is_closed = true;
        let unparked = self.unparked.drain(..).map(|(_, stream)| stream);
        let parked = unparked.chain(self.peers.values_mut().flat_map(|peer| peer.parked.drain(..))).collect();
        (self.peers.values().flat_map(Peer::handles).collect(), parked)
    }

    /// Whether [`close`](Self::close) was called.
    pub fn is_closed(&self) -> bool {
        self.is_closed
    }

    pub(crate) fn has_turn(&self) -> bool {
        !self.is_closed && self.handlers.next_turn().is_some()
    }

    /// Queues a peer exactly while one of its requests can be taken. Forgets a peer that holds nothing.
    fn update_turn(&mut self, id: &PeerId) {
        let Some(peer) = self.peers.get_mut(id) else { return };
        if !peer.ready.is_empty() && !peer.is_paused && peer.handlers.held() < self.config.max_answering {
            self.handlers.join(*id, &mut peer.handlers);
        } else {
            self.handlers.leave(&mut peer.handlers);
        }
        if peer.slots == 0 && peer.handlers.held() == 0 && peer.streams.is_empty() {
            self.peers.remove(id);
        }
    }
}

/// For [`Requests`](crate::requests::Requests).
impl<S: Clone, P> Scheduler<S, P> {
    /// Leaves all limits of bytes to the owner, except that of each multiplexed stream.
    pub(crate) fn without_budgets(self) -> Self {
        Self { uses_budgets: false, ..self }
    }

    /// Lets the application hold `reserve` requests of each peer beyond the limit, and `ceiling` in all.
    pub(crate) fn with_reserve(self, reserve: usize, ceiling: usize) -> Self {
        Self { handlers: self.handlers.with_reserve(reserve, ceiling), ..self }
    }

    /// Replaces the limit on all requests that the application holds with one that has no reserve.
    pub(crate) fn set_max_handlers(&mut self, max: usize) {
        self.limits.max_answering_in_all = max;
        self.handlers.set_hard_limit(max);
    }

    /// Sets whether a peer gets no turn. It is forgotten with the peer.
    pub(crate) fn set_paused(&mut self, id: &PeerId, is_paused: bool) {
        if let Some(peer) = self.peers.get_mut(id) {
            peer.is_paused = is_paused;
            self.update_turn(id);
        }
    }

    /// Returns when a peer last had a turn, if it has had a stream ever since.
    pub(crate) fn last_turn(&self, id: &PeerId) -> Option<Instant> {
        self.peers.get(id)?.last_turn
    }

    /// Whether the application could take another request, and no peer waits for a turn.
    pub(crate) fn is_idle(&self) -> bool {
        self.handlers.waiting() == 0 && self.handlers.used() < self.limits.max_answering_in_all
    }

    /// Whether the application holds the maximum of a peer's requests.
    pub(crate) fn is_at_max(&self, id: &PeerId) -> bool {
        self.peers.get(id).is_some_and(|peer| peer.handlers.held() >= self.config.max_answering)
    }

    /// Whether an earlier stream of the same peer has a request that waits.
    pub(crate) fn is_behind(&self, key: &StreamKey) -> bool {
        let mut ready = self.peers.get(&key.peer).into_iter().flat_map(|peer| &peer.ready);
        ready.next().is_some_and(|(first, _)| *first != key.number) && ready.any(|(number, _)| *number == key.number)
    }

    /// Returns the parked streams of a peer, for the caller to drop.
    pub(crate) fn take_parked(&mut self, id: &PeerId) -> VecDeque<P> {
        self.peers.get_mut(id).map(|peer| core::mem::take(&mut peer.parked)).unwrap_or_default()
    }
}

impl<S: Clone, P> Peer<S, P> {
    fn new() -> Self {
        Self {
            slots: 0,
            streams: OrdMap::new(),
            parked: VecDeque::new(),
            ready: VecDeque::new(),
            handlers: Share::default(),
            is_paused: false,
            last_turn: None,
            budget: None,
        }
    }

    fn handles(&self) -> impl Iterator<Item = S> {
        self.streams.values().map(|entry| entry.stream.clone())
    }
}

fn increment(number: &mut u64) -> u64 {
    *number = number.saturating_add(1);
    *number
}
