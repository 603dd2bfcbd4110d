//! The end that has only the code.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::{convert::Infallible, mem, time::Duration};

use bytes::Bytes;
use septa_core::{
    Instant, Multiaddr, PeerId, ProtocolId,
    connection::Tracking,
    machine::{Arrival, Exchange, Failure, Inquiry, Limits, Protocol, Question, Reply, Violation, Wish},
    node::{DialFailure, Dialed, Scope},
};

use super::wire::{self, Offer, PROTOCOL, Reason, Report, Response, Stage};
use crate::hash::ContentId;

/// Time between two requests to a peer.
const TICK: Duration = Duration::from_millis(200);
/// Time between two requests to a sender that is hashing. The transfer begins only after one of them.
const HASHING_TICK: Duration = Duration::from_millis(25);
/// Time between two requests to a lost sender, for each of which the node dials it.
const REDIAL: Duration = Duration::from_secs(1);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for telling the sender why this end gives up.
const FAREWELL: Duration = Duration::from_secs(1);
/// A fetch waits this much longer than the receiver, which knows better why the sender is silent.
const EXTRA_FETCH_TIME: Duration = Duration::from_secs(15);

/// Settings of a [`Receiver`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Config {
    /// Time for finding the sender. A given address is awaited for longer. Raising it delays the report of a wrong
    /// code. Default: 4 s.
    pub search: Duration,
    /// Time without a response or a byte after which the sender has left. Raising it bridges longer cuts.
    /// Default: 30 s.
    pub idle_timeout: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self { search: Duration::from_secs(4), idle_timeout: Duration::from_secs(30) }
    }
}

/// Why a [`Receiver`] has no sender.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SenderError {
    /// No connected peer has an offer for this code.
    #[error("no sender was found")]
    NotFound,
    /// The dial of the given address has failed.
    #[error("the sender's address cannot be reached: {0}")]
    Unreachable(DialFailure),
    /// This peer is at the given address, and has no offer for this code.
    #[error("the peer at that address offers nothing")]
    NoOffer(PeerId),
    /// The [timeout](Config::idle_timeout) has run out.
    #[error("the sender has left, or the network is down")]
    Lost,
    /// See [`Stage::Withdrawn`].
    #[error("the sender has left")]
    Withdrawn,
    /// See [`Stage::Changed`].
    #[error("the sender's files have changed since they were offered")]
    Changed,
    /// The sender has answered with a malformed offer, such as one whose name is a path.
    #[error("the sender has made an invalid offer")]
    Invalid,
}

septa_core::error_hints!(SenderError {
    Self::Unreachable(error) => error.hint()?,
});

/// Finds the sender among the connected peers, learns its [`Offer`], and tells it the progress.
#[derive(Debug)]
pub struct Receiver {
    config: Config,
    address: Address,
    /// Connected peers that may be the sender, and later only the sender.
    candidates: BTreeSet<PeerId>,
    /// Candidates to ask now.
    due: BTreeSet<PeerId>,
    /// At most one request for each peer.
    asked: BTreeMap<u64, (PeerId, Report)>,
    next_id: u64,
    offer: Option<(PeerId, Offer)>,
    done: u64,
    /// The report that ends the transfer.
    last_report: Option<Report>,
    manifest: Option<(ContentId, u64)>,
    fetched: u64,
    is_cut: bool,
    /// Time since the sender's last sign of life. Counted in ticks, so that a pause of this process does not count.
    silence: Duration,
    /// When bytes of any protocol last came from the sender, and whether to ask the node for that again.
    last_heard: Option<Instant>,
    is_check_due: bool,
    next_tick: Instant,
    /// When a receiver that has given up stops trying to tell the sender.
    farewell_until: Option<Instant>,
    outcome: Option<Result<(), SenderError>>,
}

#[derive(Debug)]
enum Address {
    None,
    Given(Multiaddr),
    Dialing,
    /// The peers there have yet to answer.
    Reached(Vec<PeerId>),
    Failed(DialFailure),
}

impl Receiver {
    /// Creates a receiver, which dials `address` if there is one.
    pub fn new(now: Instant, config: Config, address: Option<Multiaddr>) -> Self {
        Self {
            config,
            address: address.map_or(Address::None, Address::Given),
            candidates: BTreeSet::new(),
            due: BTreeSet::new(),
            asked: BTreeMap::new(),
            next_id: 0,
            offer: None,
            done: 0,
            last_report: None,
            manifest: None,
            fetched: 0,
            is_cut: false,
            silence: Duration::ZERO,
            next_tick: now.saturating_add(TICK),
            last_heard: None,
            is_check_due: false,
            farewell_until: None,
            outcome: None,
        }
    }

    /// Returns the [timeout](crate::content::Request::idle_timeout) for fetches from the sender.
    pub fn fetch_timeout(&self) -> Duration {
        self.config.idle_timeout.saturating_add(EXTRA_FETCH_TIME)
    }

    /// Returns the id and the size of the [`Manifest`](crate::folder::Manifest), by which the caller saves the content.
    pub fn manifest(&self) -> Option<(ContentId, u64)> {
        self.manifest
    }

    /// Returns the sender and its latest offer, once it is found.
    pub fn offer(&self) -> Option<&(PeerId, Offer)> {
        self.offer.as_ref()
    }

    /// Whether a request to the sender has failed since its last sign of life.
    pub fn is_cut(&self) -> bool {
        self.is_cut
    }

    /// Returns the outcome once the machine has nothing left to do. It is `Ok` only after [`finish`](Self::finish)
    /// or [`give_up`](Self::give_up).
    pub fn outcome(&self) -> Option<&Result<(), SenderError>> {
        self.outcome.as_ref()
    }

    /// Sets the number of bytes that this end has, and how many of them an earlier attempt has left.
    pub fn set_progress(&mut self, done: u64, resumed: u64) {
        self.done = done;
        // New bytes are a sign of life: on a slow link, responses wait behind them.
        if mem::replace(&mut self.fetched, done.saturating_sub(resumed)) < self.fetched {
            self.silence = Duration::ZERO;
            self.is_cut = false;
        }
    }

    /// Makes one attempt to tell the sender that everything is saved.
    pub fn finish(&mut self) {
        self.last_report = Some(Report::Saved);
        self.due.clone_from(&self.candidates);
    }

    /// Tries for a second to tell the sender why this end leaves.
    pub fn give_up(&mut self, reason: Reason) {
        if self.offer.is_some() {
            self.last_report = Some(Report::GaveUp(reason));
            self.due.clone_from(&self.candidates);
        } else {
            self.outcome.get_or_insert(Ok(()));
        }
    }

    /// Starts the time for the last report, which [`give_up`](Self::give_up) cannot do without a clock.
    fn begin_farewell(&mut self, now: Instant) {
        if matches!(self.last_report, Some(Report::GaveUp(_))) {
            self.farewell_until.get_or_insert(now.saturating_add(FAREWELL));
        }
    }

    fn report(&self) -> Report {
        self.last_report.unwrap_or(Report::Has(self.done))
    }

    fn interval(&self) -> Duration {
        match self.offer {
            _ if self.is_cut => REDIAL,
            Some((_, Offer { stage: Stage::Hashing { .. }, .. })) => HASHING_TICK,
            _ => TICK,
        }
    }

    fn handle_response(&mut self, now: Instant, peer: PeerId, Response { offer, manifest }: Response) {
        match offer.stage {
            Stage::Withdrawn => self.outcome = Some(Err(SenderError::Withdrawn)),
            Stage::Changed => self.outcome = Some(Err(SenderError::Changed)),
            Stage::Hashing { .. } | Stage::Ready { .. } => {
                self.candidates = [peer].into();
                self.offer = Some((peer, offer));
                self.silence = Duration::ZERO;
                self.is_cut = false;
                self.next_tick = self.next_tick.min(now.saturating_add(self.interval()));
                self.manifest = manifest;

                if self.last_report.is_some() {
                    self.due.insert(peer);
                }
            }
        }
    }

    /// Returns the error if the current silence is too long.
    fn overdue(&self) -> Option<SenderError> {
        // A tick of silence is normal.
        let is_lost = self.silence > self.config.idle_timeout.max(TICK);
        match &self.address {
            _ if self.offer.is_some() => is_lost.then_some(SenderError::Lost),
            _ if self.silence < self.config.search => None,
            Address::Given(_) | Address::Dialing => None,
            Address::Reached(_) => is_lost.then_some(SenderError::Lost),
            Address::Failed(why) => Some(SenderError::Unreachable(why.clone())),
            Address::None => Some(SenderError::NotFound),
        }
    }
}

impl Exchange for Receiver {
    fn poll_question(&mut self, now: Instant) -> Option<Question> {
        self.begin_farewell(now);
        while self.outcome.is_none() {
            let id = self.next_id;
            let to = self.due.pop_first()?;
            if self.candidates.contains(&to) && self.asked.values().all(|(peer, _)| *peer != to) {
                self.next_id = id.wrapping_add(1);
                self.asked.insert(id, (to, self.report()));
                return Some(Question { id, to, body: self.report().encode(), timeout: RESPONSE_TIMEOUT });
            }
        }
        None
    }

    fn handle_answer(&mut self, now: Instant, id: u64, response: Result<Bytes, Failure>) -> Result<(), Violation> {
        let Some((peer, report)) = self.asked.remove(&id) else { return Ok(()) };
        match response.map(|response| Response::decode(&response)) {
            _ if self.outcome.is_some() || !self.candidates.contains(&peer) => {}
            _ if matches!(report, Report::Saved | Report::GaveUp(_)) => self.outcome = Some(Ok(())),
            Ok(Some(response)) => self.handle_response(now, peer, response),
            Ok(None) => {
                self.outcome = Some(Err(SenderError::Invalid));
                return Err(Violation);
            }
            Err(Failure::Unsupported) if self.offer.is_some() => self.outcome = Some(Err(SenderError::Withdrawn)),
            // On a slow line, responses wait behind the content.
            Err(Failure::TimedOut) if self.silence.saturating_mul(2) < RESPONSE_TIMEOUT => {}
            Err(_) if self.offer.is_some() => self.is_cut = true,
            Err(Failure::Unsupported | Failure::Closed | Failure::Violation) => {
                self.candidates.remove(&peer);
                if let Address::Reached(peers) = &mut self.address {
                    peers.retain(|other| *other != peer);
                    self.outcome = peers.is_empty().then_some(Err(SenderError::NoOffer(peer)));
                }
            }
            Err(_) => {}
        }
        Ok(())
    }

    fn handle_question(&mut self, _: Instant, _: &PeerId, _: Inquiry, _: Bytes) -> Result<Reply, Violation> {
        Ok(Reply::Never)
    }
}

impl Protocol for Receiver {
    type Event = Infallible;

    fn protocols(&self) -> &[ProtocolId] {
        const { &[PROTOCOL] }
    }

    fn is_best_effort(&self) -> bool {
        true
    }

    fn tracking(&self) -> Tracking {
        Tracking::Untracked
    }

    /// Nothing, so that every peer that refuses the code is a sender.
    fn served(&self) -> &[ProtocolId] {
        &[]
    }

    fn limits(&self) -> Limits {
        wire::limits()
    }

    fn handle_connected(&mut self, _: Instant, connection_info: &Arrival) {
        if self.offer.as_ref().is_none_or(|(sender, _)| *sender == connection_info.id) {
            self.candidates.insert(connection_info.id);
            self.due.insert(connection_info.id);
        }
    }

    fn handle_disconnected(&mut self, _: Instant, peer: &PeerId) {
        if self.offer.is_none() && !matches!(&self.address, Address::Reached(peers) if peers.contains(peer)) {
            self.candidates.remove(peer);
            self.due.remove(peer);
        }
    }

    fn handle_dialed(&mut self, _: Instant, Dialed { reached, failed, .. }: &Dialed) {
        if reached.is_empty() {
            self.address = Address::Failed(failed.first().map_or(DialFailure::Other, |attempt| attempt.why.clone()));
        } else if self.offer.is_none() {
            // One that has connected earlier and has refused is asked again.
            self.candidates.extend(reached);
            self.address = Address::Reached(reached.clone());
        }
    }

    fn handle_last_heard(&mut self, _: Instant, _: &PeerId, at: Option<Instant>) {
        let Some(at) = at else { return };
        if self.last_heard.replace(at).is_some_and(|before| before < at) {
            self.silence = Duration::ZERO;
            self.is_cut = false;
        }
    }

    fn poll_wish(&mut self) -> Option<Wish> {
        if mem::take(&mut self.is_check_due)
            && let Some((sender, _)) = &self.offer
        {
            return Some(Wish::LastHeard(*sender));
        }

        let Address::Given(addr) = &self.address else { return None };
        let addr = addr.clone();
        self.address = Address::Dialing;
        Some(Wish::Dial { addr, scope: Scope::Machine })
    }

    fn poll_timeout(&self) -> Option<Instant> {
        if self.outcome.is_some() {
            return None;
        }
        Some(self.farewell_until.map_or(self.next_tick, |until| until.min(self.next_tick)))
    }

    fn handle_timeout(&mut self, now: Instant) {
        if self.outcome.is_some() {
            return;
        }

        self.begin_farewell(now);
        if self.farewell_until.is_some_and(|until| until <= now) {
            self.outcome = Some(Ok(()));
        } else if self.next_tick <= now {
            self.silence = self.silence.saturating_add(self.interval());
            self.next_tick = now.saturating_add(self.interval());
            self.is_check_due = true;
            self.outcome = self.overdue().map(Err);
            self.due.clone_from(&self.candidates);
        }
    }
}
