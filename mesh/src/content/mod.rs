//! Content by hash: fetches pieces from many peers, verifies each, and passes them on at once.
//!
//! [`Transfers`] is an [`Exchange`](septa_core::machine::Exchange). It never hashes, copies or stores a piece: that
//! work leaves it as a [`Job`] and returns as an [`Outcome`].
//!
//! A fetch asks the peers that the application names, all neighbours, and the peers that those name. It takes the last
//! piece first, because only that [proves the size](crate::hash). A folder's listing follows, then the rest in random
//! order. A peer that sends wrong data is excluded from the fetch, and the third time within an hour it is banned.
//!
//! A peer that knows an id can fetch the content, and is told other peers that have asked for it. An
//! [`ExchangeGate`](septa_core::group::ExchangeGate) keeps both within a group. A fetch tells the id only to the peers that
//! the application names, and to peers that know it already.

mod blinding;
mod config;
mod copy_counter;
mod event;
mod fetch;
mod fetching;
mod job;
mod map;
mod neighbours;
mod pieces;
mod protocol;
mod record;
mod serving;
mod source;
mod sources;
#[cfg(test)]
mod tests;
mod uploads;
mod verdict;
pub mod wire;

use alloc::{
    collections::{BTreeMap, VecDeque},
    vec::Vec,
};
use core::mem;

use blinding::blind;
use bytes::Bytes;
pub use config::{Config, Request};
use copy_counter::CopyCounter;
pub use event::{Event, FetchError, Progress};
use fetch::{Fetch, Open};
pub use job::{Action, Job, JobId, Outcome, Piece};
use neighbours::Neighbours;
pub use record::Record;
use septa_core::{
    Instant, Multiaddr, PeerId, ProtocolId, Seed, SeedStream,
    machine::{Inquiry, Wish},
    metrics::Tally,
};
use uploads::Uploads;

use crate::hash::{ContentId, HashList};

/// The content protocol.
pub const PROTOCOL: ProtocolId = ProtocolId::from_static("/septa/content/1.0.0");

/// The state machine that fetches and serves content.
///
/// On a host, start it with [`Host::run`](septa_core::Host::run). The caller keeps the bytes:
///
/// * [`hold`](Self::hold) serves content, given its [`HashList`], and [`fetch`](Self::fetch) gets it. A [`Record`]
///   stores that list for a restart.
/// * While [`has_jobs`](Self::has_jobs) is true, take each [`Job`] from [`poll_disk`](Self::poll_disk). Read or write
///   its piece, check it with [`Piece::verify`], and pass the outcome to [`handle_disk`](Self::handle_disk). Jobs can
///   run on other threads, in any order.
/// * On [`Event::ProvidersWanted`], search the DHT and call [`add_provider`](Self::add_provider).
///
/// A shutdown of the node waits for the fetches, and for the pieces that peers have requested, so go on running jobs.
/// Further requests are refused, and their senders turn to other providers or to this node's next process.
#[derive(Debug)]
pub struct Transfers {
    config: Config,
    local: PeerId,
    rng: SeedStream,
    /// Everything that is held or being fetched.
    contents: BTreeMap<ContentId, Entry>,
    /// The ids of `contents`, by their names in blinded requests.
    unblinded: BTreeMap<ContentId, ContentId>,
    fetches: BTreeMap<ContentId, Fetch>,
    /// The fetch that has asked for data last.
    turn: ContentId,
    /// Open requests for data, and running writes.
    in_flight: usize,
    neighbours: Neighbours,
    uploads: Uploads,
    copy_counter: CopyCounter,
    /// The number of the latest request or job.
    serial: u64,
    open: BTreeMap<u64, (Requester, Open)>,
    running: BTreeMap<JobId, (Piece, Purpose)>,
    jobs: VecDeque<Job>,
    replies: VecDeque<(Inquiry, Bytes)>,
    commands: VecDeque<Wish>,
    events: VecDeque<Event>,
    outcomes: Tally,
    /// Bytes of the pieces that were verified and written, and of those that were read for peers.
    fetched: u64,
    served: u64,
    /// Whether the node is shutting down, so that peers get no further pieces.
    is_draining: bool,
    /// The number of the application's calls that need peers to get pieces even then.
    deliveries: usize,
    /// Whether the shutdown no longer waits for the application.
    is_closed: bool,
}

#[derive(Default, Debug)]
struct Entry {
    /// `None` while the content is being fetched.
    list: Option<HashList>,
    /// Requests and jobs up to this number belong to an earlier fetch or file.
    since: u64,
    /// Peers that hold or fetch the content.
    crowd: Vec<PeerId>,
    served: u64,
}

#[derive(Debug)]
enum Requester {
    Fetch,
    CopyCounter,
}

#[derive(Debug)]
enum Purpose {
    Read(Inquiry),
    Write(PeerId),
    Check,
}

impl Transfers {
    /// Creates the machine of the node `local`.
    pub fn new(config: Config, local: PeerId, mut seed: Seed) -> Self {
        let uploads = Uploads::new(&config);
        Self {
            config,
            local,
            rng: seed.public_stream(),
            contents: BTreeMap::new(),
            unblinded: BTreeMap::new(),
            fetches: BTreeMap::new(),
            turn: ContentId::from_bytes([0; 32]),
            in_flight: 0,
            neighbours: Neighbours::default(),
            uploads,
            copy_counter: CopyCounter::default(),
            serial: 0,
            open: BTreeMap::new(),
            running: BTreeMap::new(),
            jobs: VecDeque::new(),
            replies: VecDeque::new(),
            commands: VecDeque::new(),
            events: VecDeque::new(),
            outcomes: Tally::default(),
            fetched: 0,
            served: 0,
            is_draining: false,
            deliveries: 0,
            is_closed: false,
        }
    }

    /// Serves content of which every piece can be read. A running fetch of it ends with [`Event::Fetched`].
    pub fn hold(&mut self, list: HashList) {
        if self.end_fetch(&list.id(), Ok("ok")) {
            self.events.push_back(Event::Fetched(list.clone()));
        }
        self.unblinded.insert(blind(&list.id()), list.id());
        let entry = self.contents.entry(list.id()).or_default();
        entry.list = Some(list);
        entry.since = self.serial;
    }

    /// Whether all of the content is served.
    pub fn holds(&self, id: &ContentId) -> bool {
        self.contents.get(id).is_some_and(|entry| entry.list.is_some())
    }

    /// Stops fetching and serving content, without an event. Jobs that were polled still need their outcomes.
    pub fn remove(&mut self, id: &ContentId) {
        self.contents.remove(id);
        self.unblinded.remove(&blind(id));
        self.end_fetch(id, Ok("cancelled"));
        let dropped: VecDeque<_>;
        (dropped, self.jobs) = mem::take(&mut self.jobs).into_iter().partition(|job| job.piece.content == *id);
        for job in dropped {
            match self.running.remove(&job.id) {
                Some((piece, Purpose::Read(request_id))) => self.end_read(request_id, &piece, Outcome::Failed, false),
                Some((_, Purpose::Write(_))) => self.in_flight = self.in_flight.saturating_sub(1),
                _ => {}
            }
        }
    }

    /// Begins a fetch, which ends with [`Event::Fetched`] or [`Event::Failed`].
    ///
    /// # Errors
    /// [`FetchError::Duplicate`], [`FetchError::TooManyFetches`] or [`FetchError::Closed`]. Nothing has changed.
    pub fn fetch(&mut self, now: Instant, id: ContentId, request: Request) -> Result<(), FetchError> {
        if self.is_closed {
            return Err(FetchError::Closed);
        }
        if self.contents.contains_key(&id) {
            return Err(FetchError::Duplicate);
        }
        if self.fetches.len() >= self.config.max_fetches {
            return Err(FetchError::TooManyFetches);
        }

        let named = request.from.clone();
        let mut fetch = Fetch::new(now, id, request);
        for peer in self.neighbours.ranked(&mut self.rng) {
            fetch.sources.add_neighbour(peer);
        }
        self.fetches.insert(id, fetch);
        self.contents.insert(id, Entry { since: self.serial, ..Entry::default() });
        self.unblinded.insert(blind(&id), id);
        for peer in named.into_iter().rev() {
            self.add_provider(now, &id, peer, &[]);
        }
        Ok(())
    }

    /// Tells a running fetch of a peer that should have the content. The addresses are dialed whatever their scope.
    ///
    /// The peer is told the id only once it has proven that it knows the id, because anybody can claim to be a provider.
    pub fn add_provider(&mut self, _now: Instant, id: &ContentId, peer: PeerId, addrs: &[Multiaddr]) {
        let Some(fetch) = self.fetches.get_mut(id).filter(|_| peer != self.local) else { return };
        fetch.sources.add_named(peer);
        self.commands.extend(addrs.iter().map(|addr| Wish::Learn { peer, addr: addr.clone(), source: None }));
    }

    /// The state of a running fetch.
    pub fn progress(&self, id: &ContentId) -> Option<Progress> {
        self.fetches.get(id).map(Fetch::progress)
    }

    /// Bytes of the content that were read for peers.
    pub fn served_bytes(&self, id: &ContentId) -> u64 {
        self.contents.get(id).map_or(0, |entry| entry.served)
    }

    /// Asks each neighbour once whether it has all of the content. The responses update [`copies`](Self::copies).
    pub fn ask_copies(&mut self, id: &ContentId) {
        for peer in self.neighbours.peers() {
            self.copy_counter.push(*id, peer);
        }
    }

    /// Works like [`ask_copies`](Self::ask_copies), but at most once in 250 ms, so it can be called in every turn.
    pub fn count_copies(&mut self, now: Instant, id: &ContentId) {
        if !self.is_counting_copies(id) {
            self.copy_counter.begin_round(now, *id);
            self.ask_copies(id);
        }
    }

    /// Whether it is too early for [`count_copies`](Self::count_copies) to ask again.
    pub fn is_counting_copies(&self, id: &ContentId) -> bool {
        self.copy_counter.has_round(id)
    }

    /// Number of connected peers that have stated to have all of the content. Their statements are not verified.
    pub fn copies(&self, id: &ContentId) -> usize {
        self.copy_counter.providers(*id).filter(|peer| self.neighbours.contains(peer)).count()
    }

    /// Whether `peer` had all of the content when it was last [asked](Self::ask_copies).
    pub fn has_copy(&self, id: &ContentId, peer: &PeerId) -> bool {
        self.copy_counter.providers(*id).any(|provider| provider == *peer)
    }

    /// Keeps serving pieces during a shutdown of the node, for a call that waits until peers have some content.
    ///
    /// It lasts until [`end_delivery`](Self::end_delivery) was called as often, or the shutdown stops waiting for calls.
    pub fn begin_delivery(&mut self) {
        self.deliveries = self.deliveries.saturating_add(1);
    }

    /// Undoes one [`begin_delivery`](Self::begin_delivery).
    pub fn end_delivery(&mut self) {
        self.deliveries = self.deliveries.saturating_sub(1);
    }

    /// Whether [`poll_disk`](Self::poll_disk) has a job.
    pub fn has_jobs(&self) -> bool {
        !self.jobs.is_empty()
    }

    /// Returns the next job. Any call that changes the machine can add jobs; the [`Config`] bounds their number.
    pub fn poll_disk(&mut self) -> Option<Job> {
        self.jobs.pop_front()
    }

    /// Handles the outcome of a job.
    pub fn handle_disk(&mut self, now: Instant, job: JobId, outcome: Outcome) {
        let Some((piece, purpose)) = self.running.remove(&job) else { return };
        let is_current = self.is_current(&piece.content, job.0);
        let from = match purpose {
            Purpose::Read(request_id) => return self.end_read(request_id, &piece, outcome, is_current),
            Purpose::Write(peer) => Some(peer),
            Purpose::Check => None,
        };
        self.in_flight = self.in_flight.saturating_sub(from.is_some().into());
        if is_current {
            self.take_outcome(now, &piece, from, &outcome);
        }
    }

    /// Removes a fetch, and counts its outcome. False if there is none.
    fn end_fetch(&mut self, id: &ContentId, outcome: Result<&'static str, &'static str>) -> bool {
        let Some(mut fetch) = self.fetches.remove(id) else { return false };
        self.outcomes.count(outcome.unwrap_or_else(|code| code));
        fetch.span.end(outcome);
        true
    }

    fn refuses_requests(&self) -> bool {
        self.is_closed || (self.is_draining && self.deliveries == 0)
    }

    fn next_serial(&mut self) -> u64 {
        self.serial = self.serial.saturating_add(1);
        self.serial
    }

    fn is_current(&self, id: &ContentId, serial: u64) -> bool {
        self.contents.get(id).is_some_and(|entry| entry.since < serial)
    }

    fn push_job(&mut self, piece: Piece, action: Action, purpose: Purpose) {
        let id = JobId(self.next_serial());
        self.running.insert(id, (piece, purpose));
        self.jobs.push_back(Job { id, piece, action });
    }
}
