//! The end that has the files.

use alloc::{
    collections::{BTreeMap, VecDeque},
    vec::Vec,
};
use core::{convert::Infallible, time::Duration};

use bytes::Bytes;
use septa_core::{
    Instant, PeerId, ProtocolId,
    connection::{Priority, Tracking},
    machine::{Arrival, Exchange, Failure, Inquiry, Limits, Protocol, Question, Reply, Violation, Wish},
};

use super::wire::{self, Offer, PROTOCOL, Reason, Report, Response, Stage};
use crate::{folder::portable_name, hash::ContentId};

/// Time after which no new receiver is answered. Bounds the time for guessing the code.
pub const LIFETIME: Duration = Duration::from_secs(24 * 60 * 60);
/// Maximum number of receivers at a time. Stops a holder of the code from filling memory with invented ones.
pub const MAX_RECEIVERS: usize = 256;
/// How often a lost receiver is dialed. A firewall on this end may keep it from coming back by itself.
const TICK: Duration = Duration::from_secs(1);
/// Number of ticks after which a silent receiver is forgotten.
const MAX_SILENCE: u8 = 60;
/// Time that receivers have to learn why the offer ends.
const FAREWELL: Duration = Duration::from_secs(1);
/// Further time that receivers on a slow link have to ask after the files have changed.
const CHANGE_NOTICE: Duration = Duration::from_secs(4);

/// Tells receivers the [`Offer`], and follows their progress.
#[derive(Debug)]
pub struct Sender {
    offer: Offer,
    /// `None` once it has passed.
    expiry: Option<Instant>,
    receivers: BTreeMap<PeerId, Entry>,
    is_delivered: bool,
    next_tick: Instant,
    redials: Vec<PeerId>,
    manifest: Option<(ContentId, u64)>,
    /// At most [`MAX_RECEIVERS`]; further ones are dropped.
    notices: VecDeque<Notice>,
    had_receiver: bool,
    phase: Phase,
}

/// The steps of [`Sender::end`], each with its deadline.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    Offering,
    /// Waits until each connected receiver was told.
    Telling(Instant),
    /// Keeps answering, because a response that was sent has not always arrived. A receiver that moves from a relay to
    /// a direct connection loses it, and asks again.
    Lingering(Instant),
    Ended,
}

/// Something about a receiver that the user of a [`Sender`] wants to know.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Notice {
    /// It has given up. The offer stays valid.
    GaveUp(Reason),
    /// It has saved everything.
    Saved,
}

/// Why a [`Sender`] has nothing left to do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// A receiver has saved everything.
    Delivered,
    /// The [`LIFETIME`] has passed.
    Expired,
}

#[derive(Debug)]
struct Entry {
    done: u64,
    is_connected: bool,
    /// Ticks since its last request.
    silence: u8,
}

impl Sender {
    /// Creates a sender that is still hashing. A name that receivers would refuse is changed into one they accept.
    pub fn new(now: Instant, name: &str) -> Self {
        Self {
            offer: Offer { name: portable_name(name), stage: Stage::Hashing { done: 0, total: 0 } },
            expiry: Some(now.saturating_add(LIFETIME)),
            receivers: BTreeMap::new(),
            is_delivered: false,
            next_tick: now,
            redials: Vec::new(),
            manifest: None,
            notices: VecDeque::new(),
            had_receiver: false,
            phase: Phase::Offering,
        }
    }

    /// Returns the offer.
    pub fn offer(&self) -> &Offer {
        &self.offer
    }

    /// Sets the stage, which each receiver learns with its next request.
    pub fn set_stage(&mut self, stage: Stage) {
        self.offer.stage = stage;
    }

    /// Ends the offer with [`Stage::Withdrawn`] or [`Stage::Changed`].
    ///
    /// Keep the machine running until it [has ended](Self::has_ended). That takes at most 1 s, or 5 s after a change.
    pub fn end(&mut self, now: Instant, stage: Stage) {
        self.set_stage(stage);
        self.phase = match stage {
            _ if !self.had_receiver => Phase::Ended,
            Stage::Changed => Phase::Telling(now.saturating_add(CHANGE_NOTICE)),
            _ => Phase::Lingering(now.saturating_add(FAREWELL)),
        };
        self.advance_phase(now);
    }

    /// Whether the receivers have had their time to learn of the [end](Self::end).
    pub fn has_ended(&self) -> bool {
        self.phase == Phase::Ended
    }

    fn advance_phase(&mut self, now: Instant) {
        match self.phase {
            Phase::Telling(until) if until <= now || self.receivers().next().is_none() => {
                self.phase = Phase::Lingering(now.saturating_add(FAREWELL));
            }
            Phase::Lingering(until) if until <= now => self.phase = Phase::Ended,
            _ => {}
        }
    }

    /// Names the content that is the offer's [`Manifest`](crate::folder::Manifest). Call it before the offer is ready.
    pub fn set_manifest(&mut self, id: ContentId, size: u64) {
        self.manifest = Some((id, size));
    }

    /// Returns the oldest notice that was not taken.
    pub fn poll_notice(&mut self) -> Option<Notice> {
        self.notices.pop_front()
    }

    fn note(&mut self, notice: Notice) {
        if self.notices.len() < MAX_RECEIVERS {
            self.notices.push_back(notice);
        }
    }

    /// Returns the connected receivers with the bytes that each claims to have.
    ///
    /// A receiver is left out once it has saved everything, or was told that the offer has ended.
    pub fn receivers(&self) -> impl Iterator<Item = (PeerId, u64)> {
        self.receivers.iter().filter(|(_, entry)| entry.is_connected).map(|(peer, entry)| (*peer, entry.done))
    }

    /// Returns the outcome, unless a receiver is connected or still expected.
    pub fn outcome(&self) -> Option<Outcome> {
        if self.is_delivered {
            self.receivers().next().is_none().then_some(Outcome::Delivered)
        } else {
            (self.expiry.is_none() && self.receivers.is_empty()).then_some(Outcome::Expired)
        }
    }
}

impl Exchange for Sender {
    fn poll_question(&mut self, _: Instant) -> Option<Question> {
        None
    }

    fn handle_answer(&mut self, _: Instant, _: u64, _: Result<Bytes, Failure>) -> Result<(), Violation> {
        Ok(())
    }

    fn handle_question(&mut self, now: Instant, from: &PeerId, _: Inquiry, request: Bytes) -> Result<Reply, Violation> {
        let report = Report::decode(&request).ok_or(Violation)?;
        let known = self.receivers.remove(from);
        if known.is_none() && (self.expiry.is_none() || self.receivers.len() >= MAX_RECEIVERS) {
            return Ok(Reply::Never);
        }

        match (report, self.offer.stage) {
            (Report::Saved, Stage::Ready { .. }) => {
                self.is_delivered = true;
                self.note(Notice::Saved);
            }
            (Report::GaveUp(reason), _) => self.note(Notice::GaveUp(reason)),
            (Report::Has(done), Stage::Hashing { total: size, .. } | Stage::Ready { size, .. }) => {
                self.receivers.insert(*from, Entry { done: done.min(size), is_connected: true, silence: 0 });
                self.had_receiver = true;
            }
            _ => {}
        }
        self.advance_phase(now);
        Ok(Reply::Now(Response { offer: self.offer.clone(), manifest: self.manifest }.encode()))
    }
}

impl Protocol for Sender {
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

    fn limits(&self) -> Limits {
        wire::limits()
    }

    fn priority(&self) -> Priority {
        Priority::High
    }

    fn handle_connected(&mut self, _: Instant, connection_info: &Arrival) {
        self.receivers.entry(connection_info.id).and_modify(|entry| entry.is_connected = true);
    }

    fn handle_disconnected(&mut self, now: Instant, peer: &PeerId) {
        self.receivers.entry(*peer).and_modify(|entry| entry.is_connected = false);
        self.advance_phase(now);
    }

    fn poll_wish(&mut self) -> Option<Wish> {
        self.redials.pop().map(Wish::Connect)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let tick = if self.receivers.is_empty() { self.expiry } else { Some(self.next_tick) };
        let end_of_phase = match self.phase {
            Phase::Telling(until) | Phase::Lingering(until) => Some(until),
            Phase::Offering | Phase::Ended => None,
        };
        tick.into_iter().chain(end_of_phase).min()
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.advance_phase(now);
        self.expiry = self.expiry.filter(|expiry| now < *expiry);
        if now < self.next_tick {
            return;
        }
        self.next_tick = now.saturating_add(TICK);
        self.receivers.retain(|_, entry| {
            entry.silence = entry.silence.saturating_add(1);
            entry.silence <= MAX_SILENCE
        });
        self.redials = self.receivers.iter().filter(|(_, entry)| !entry.is_connected).map(|(peer, _)| *peer).collect();
    }
}
