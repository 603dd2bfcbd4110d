//! The walk towards a key: which peer to ask next, and when to stop.

use alloc::{collections::BTreeMap, vec::Vec};

use septa_core::{Multiaddr, PeerId, machine::Wish, multiaddr::Transports, node::Scope};

use super::{
    Contact, K,
    contact::{MAX_ADDRS, has_ip, is_name},
    key::{Distance, Point},
    pending::Pending,
};

/// Maximum number of requests of one lookup. Stops liars that always name yet closer peers.
#[doc(alias = "MAX_REQUESTS_PER_LOOKUP")]
pub const MAX_QUESTIONS_PER_LOOKUP: usize = 200;
/// Maximum number of candidates. The farthest that was not asked makes room.
const MAX_CANDIDATES: usize = 512;
/// Maximum number of a candidate's addresses. More than one response can hold, so that one liar cannot hide a peer.
const MAX_CANDIDATE_ADDRS: usize = 2 * MAX_ADDRS;
/// Maximum number of a candidate's DNS names. Each can cost a resolution and a dial.
const MAX_NAMES: usize = 4;
/// Number of requests at once, without those to slow peers.
const ALPHA: usize = 10;
/// Number of closest peers whose responses end a lookup.
pub(super) const BETA: usize = 3;

#[derive(Debug)]
pub(super) struct Lookup {
    target: Point,
    candidates: BTreeMap<Distance, Candidate>,
    requests: usize,
    parallelism: usize,
    pub(super) transports: Transports,
}

#[derive(Debug)]
pub(super) struct Candidate {
    pub(super) id: PeerId,
    pub(super) state: State,
    /// Each with the peer that has named it.
    addrs: Vec<(Multiaddr, Option<PeerId>)>,
    /// How many of `addrs` were known at the last dial.
    tried: usize,
    /// Like `addrs`. They are dialed one at a time, once those have failed.
    names: Vec<(Multiaddr, Option<PeerId>)>,
    names_tried: usize,
    /// Whether a request has ended with its connection.
    pub(super) was_cut_off: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum State {
    New,
    Asked,
    Answered {
        /// Whether it has named a provider that can be dialed.
        knows_providers: bool,
    },
    /// The dial has failed, so the peer has not seen the request.
    Unreachable,
    Failed,
}

impl Candidate {
    pub(super) fn contact(&self) -> Contact {
        Contact::new(
            self.id,
            self.addrs.iter().chain(&self.names).map(|(addr, _)| addr.clone()).collect(),
            Scope::Machine,
        )
    }

    /// Returns a name that was not dialed yet, with the peer that has told it.
    pub(super) fn next_name(&mut self) -> Option<(Multiaddr, Option<PeerId>)> {
        let name = self.names.get(self.names_tried)?.clone();
        self.names_tried = self.names_tried.saturating_add(1);
        Some(name)
    }

    /// The commands that let the node dial the peer.
    pub(super) fn commands(&self, is_connected: impl Fn(&PeerId) -> bool) -> impl Iterator<Item = Wish> {
        // The scope was checked on arrival. Once the source has left, the node would drop every private address.
        self.addrs.iter().map(move |(addr, source)| Wish::Learn {
            peer: self.id,
            addr: addr.clone(),
            source: source.filter(&is_connected),
        })
    }

    /// Notes that all of its addresses are being dialed.
    pub(super) fn note_dial(&mut self) {
        self.tried = self.addrs.len();
    }

    /// Whether further addresses have become known since its open request began.
    pub(super) fn has_late_addrs(&self) -> bool {
        self.state == State::Asked && self.addrs.len() > self.tried
    }

    /// A peer that has moved is named with its old address by some servers, and with the new one by others.
    pub(super) fn can_be_asked(&self) -> bool {
        self.state == State::New
            || self.state == State::Unreachable
                && (self.addrs.len() > self.tried || self.names.len() > self.names_tried)
    }

    fn has_answered(&self) -> bool {
        matches!(self.state, State::Answered { .. })
    }

    fn is_open(&self) -> bool {
        self.state == State::Asked || self.can_be_asked()
    }
}

impl Lookup {
    pub(super) fn new(target: Point) -> Self {
        Self { target, candidates: BTreeMap::new(), requests: 0, parallelism: ALPHA, transports: Transports::default() }
    }

    /// Asks fewer peers at once if `quorum` responses can end the lookup, with spare requests for silent peers.
    pub(super) fn narrow_to(&mut self, quorum: usize) {
        self.parallelism = quorum.saturating_add(1).saturating_mul(2).min(ALPHA);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.candidates.is_empty()
    }

    /// Adds a candidate, or further addresses of a known one.
    pub(super) fn add(&mut self, contact: &Contact, source: Option<PeerId>) {
        let new = Candidate {
            id: contact.id,
            state: State::New,
            addrs: Vec::new(),
            tried: 0,
            names: Vec::new(),
            names_tried: 0,
            was_cut_off: false,
        };

        let Candidate { addrs, names, .. } = self.candidates.entry(self.distance(&contact.id)).or_insert(new);
        for addr in contact.usable(self.transports) {
            let is_new = addrs.iter().all(|(known, _)| known != addr);
            if is_new && addrs.len() < MAX_CANDIDATE_ADDRS && has_ip(addr) {
                addrs.push((addr.clone(), source));
            }

            // Without a source, a name is dialed only if it is public.
            let is_new = names.iter().all(|(known, by)| known != addr || by.is_none() && source.is_some());
            if is_new && names.len() < MAX_NAMES && is_name(addr) {
                names.push((addr.clone(), source));
            }
        }

        if self.candidates.len() > MAX_CANDIDATES
            && let Some((&farthest, _)) = self.candidates.iter().rfind(|(_, known)| known.state == State::New)
        {
            self.candidates.remove(&farthest);
        }
    }

    pub(super) fn get_mut(&mut self, peer: &PeerId) -> Option<&mut Candidate> {
        self.candidates.get_mut(&self.distance(peer))
    }

    /// Returns the next peer to ask, and counts it as asked.
    pub(super) fn poll_next(&mut self, pending: &Pending) -> Option<&Candidate> {
        let (&next, _) = self.promising(pending).take(K).find(|(_, peer)| peer.can_be_asked())?;
        // A response from a peer that `K` others have overtaken is no longer worth a wait.
        let awaited = self.promising(pending).take(K).filter(|(_, peer)| peer.state == State::Asked).count();
        if awaited >= self.parallelism || self.requests >= MAX_QUESTIONS_PER_LOOKUP {
            return None;
        }

        self.requests = self.requests.saturating_add(1);
        let candidate = self.candidates.get_mut(&next)?;
        candidate.state = State::Asked;
        candidate.note_dial();
        Some(candidate)
    }

    /// The peers that have answered, the closest first.
    pub(super) fn answered(&self) -> impl Iterator<Item = &Candidate> {
        self.candidates.values().filter(|peer| peer.has_answered())
    }

    /// Those of the `count` closest peers that have answered. Peers that have failed take no place.
    pub(super) fn answered_among(&self, count: usize) -> impl Iterator<Item = PeerId> {
        let closest = self.candidates.values().filter(|peer| peer.has_answered() || peer.is_open()).take(count);
        closest.filter(|peer| peer.has_answered()).map(|peer| peer.id)
    }

    /// Whether the `width` closest peers have answered. Slow ones are awaited only below `min_responses`.
    pub(super) fn has_converged(&self, pending: &Pending, width: usize, min_responses: usize) -> bool {
        self.promising(pending).take(width).all(|(_, peer)| peer.has_answered())
            && (self.answered().count() >= min_responses || !self.candidates.values().any(Candidate::is_open))
    }

    /// Whether all requests are used up and no response is awaited.
    pub(super) fn is_exhausted(&self, pending: &Pending) -> bool {
        self.requests >= MAX_QUESTIONS_PER_LOOKUP && self.promising(pending).all(|(_, peer)| peer.state != State::Asked)
    }

    /// The candidates that have neither failed nor are slow, the closest first. No other can replace the target itself.
    fn promising(&self, pending: &Pending) -> impl Iterator<Item = (&Distance, &Candidate)> {
        self.candidates.iter().filter(|(distance, peer)| {
            peer.has_answered() || peer.is_open() && (**distance == Distance::ZERO || !pending.is_slow(peer.id))
        })
    }

    fn distance(&self, peer: &PeerId) -> Distance {
        self.target.distance(Point::of(peer.as_bytes()))
    }
}
