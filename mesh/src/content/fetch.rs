//! One fetch: the requests that it asks, and when it gives up.

use alloc::collections::BTreeMap;
use core::{mem, time::Duration};

use septa_core::{Instant, PeerId, SeedStream, span, trace::Span};

use super::{
    config::{Config, Request},
    event::{FetchError, Progress},
    pieces::Pieces,
    source::{INITIAL_WINDOW, Source},
    sources::Sources,
    wire::{Part, Query},
};
use crate::hash::{ContentId, Layout};

/// The timeout is counted in ticks of this length, so that a machine that wakes from sleep does not give up at once.
const TICK: Duration = Duration::from_secs(1);
/// Maximum number of open `Have` requests of a fetch. Bounds its dials, and the copies of small content in flight.
pub(super) const MAX_PROBES: usize = 8;
/// Time allowed for a `Have`. Doubles with each failure, for slow links.
const PROBE_TIMEOUT: Duration = Duration::from_secs(4);

/// The part of the bytes in flight that is free.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Room {
    None,
    /// Only for peers with few open requests. Stops one peer that stalls from blocking all fetches.
    Reserve,
    Plenty,
}

/// An open request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Open {
    pub(super) peer: PeerId,
    /// With the true id.
    pub(super) query: Query,
    /// Whether the peer may not know the id, so that it gets a blinded request.
    pub(super) is_blinded: bool,
    /// The size under which hashes or a piece were asked for; `None` for a `Have`.
    pub(super) layout: Option<Layout>,
    pub(super) since: Instant,
    pub(super) timeout: Duration,
    /// The open requests to the peer, including this one.
    pub(super) depth: usize,
}

#[derive(Debug)]
pub(super) struct Fetch {
    pub(super) id: ContentId,
    pub(super) request: Request,
    pub(super) sources: Sources,
    /// One for each size that a source states, until the last piece has proven one.
    pub(super) claims: BTreeMap<Layout, Pieces>,
    pub(super) proven: Option<Layout>,
    pub(super) progress: Progress,
    /// The best explanation so far, should the fetch fail.
    pub(super) cause: FetchError,
    /// The peer that has sent the latest piece, and when.
    latest: (Option<PeerId>, Instant),
    /// When any other peer last sent one.
    latest_other: Instant,
    next_tick: Instant,
    done_at_tick: u64,
    /// Ticks without a new piece.
    pub(super) starved: u32,
    /// Ticks without a new piece and without a response that is slowly arriving.
    pub(super) stalled: u32,
    /// Ticks without a new piece and without a peer that offers one.
    deserted: u32,
    pub(super) span: Span,
}

impl Fetch {
    pub(super) fn new(now: Instant, id: ContentId, request: Request) -> Self {
        Self {
            id,
            request,
            // Not the id, with which a reader of the trace could fetch the content.
            span: span!("fetch", "client"),
            sources: Sources::default(),
            claims: BTreeMap::new(),
            proven: None,
            progress: Progress::default(),
            cause: FetchError::NoPeers,
            latest: (None, now),
            latest_other: now,
            next_tick: now.saturating_add(TICK),
            done_at_tick: 0,
            starved: 0,
            stalled: 0,
            deserted: 0,
        }
    }

    /// The pieces, once the size is proven.
    pub(super) fn pieces(&self) -> Option<&Pieces> {
        self.claims.get(&self.proven?)
    }

    pub(super) fn progress(&self) -> Progress {
        let holders = self.sources.active.iter().filter(|source| source.offer.is_some()).count();
        Progress { size: self.proven.map(Layout::size), holders, ..self.progress }
    }

    pub(super) fn note_delivery(&mut self, now: Instant, peer: PeerId) {
        let (previous, at) = mem::replace(&mut self.latest, (Some(peer), now));
        if previous != Some(peer) {
            self.latest_other = at;
        }
    }

    pub(super) fn ask(&mut self, now: Instant, config: &Config, room: Room, rng: &mut SeedStream) -> Option<Open> {
        let data = self.choose_data(now, config, room, rng);
        let (index, part) = data.or_else(|| self.choose_probe())?;
        let wants_peers = self.sources.wants_referrals();
        let source = self.sources.active.get_mut(index)?;
        let peer = source.peer;
        let mut timeout = config.answer_timeout;
        let layout = data.and(source.offer.as_ref()).map(|offer| offer.layout);
        if let Some(layout) = layout {
            self.claims.get_mut(&layout)?.begin_request(now, peer, part);
            source.open = source.open.saturating_add(1);
        } else {
            source.is_probed = true;
            timeout = timeout.min(PROBE_TIMEOUT.saturating_mul(1 << source.failures.min(4)));
        }

        let by_others = if self.latest.0 == Some(peer) { self.latest_other } else { self.latest.1 };
        let insists = now.saturating_duration_since(by_others) >= TICK;
        let wants_peers = wants_peers && source.referrals_left > 0;
        let query = Query { content: self.id, part, wants_peers, insists, proof: None };
        let is_blinded = !(source.knows_id || self.request.is_public || self.request.from.contains(&peer));
        Some(Open { peer, query, is_blinded, layout, since: now, timeout, depth: source.open })
    }

    /// Prefers the source with the fewest open requests, which is usually the one that has just answered.
    fn choose_data(
        &mut self,
        now: Instant,
        config: &Config,
        room: Room,
        rng: &mut SeedStream,
    ) -> Option<(usize, Part)> {
        let in_use = self.sources.active.iter().filter(|source| source.open > 0).count();
        let least = usize::from(in_use >= config.max_peers_per_fetch.max(1));
        let allowed = match room {
            Room::None => return None,
            Room::Reserve => least..INITIAL_WINDOW,
            Room::Plenty => least..usize::MAX,
        };
        loop {
            let sources = self.sources.active.iter_mut().enumerate();
            let ready = sources.filter(|(_, source)| source.can_be_asked() && allowed.contains(&source.open));
            let (index, source) = ready.min_by_key(|(_, source)| source.open)?;
            match choose(&self.claims, now, source, rng.next_u64() as u32) {
                Some(part) => return Some((index, part)),
                None => source.is_exhausted = true,
            }
        }
    }

    fn choose_probe(&mut self) -> Option<(usize, Part)> {
        if self.sources.active.iter().filter(|source| source.is_probed).count() >= MAX_PROBES {
            return None;
        }
        let index = self.sources.promote().or_else(|| self.sources.active.iter().position(Source::needs_probe))?;
        // To the end of the table, so that sources take turns.
        self.sources.active.get_mut(index..)?.rotate_left(1);
        Some((self.sources.active.len().checked_sub(1)?, Part::Have(self.pieces().map_or(0, Pieces::front))))
    }

    pub(super) fn poll_timeout(&self) -> Instant {
        self.sources.active.iter().filter_map(|source| source.paused_until).fold(self.next_tick, Ord::min)
    }

    /// Returns whether a tick has passed without a new piece.
    pub(super) fn handle_timeout(&mut self, now: Instant, config: &Config) -> Result<bool, FetchError> {
        for source in &mut self.sources.active {
            source.paused_until.take_if(|until| *until <= now);
        }
        if now < self.next_tick {
            return Ok(false);
        }
        self.next_tick = now.saturating_add(TICK);
        let has_gained = mem::replace(&mut self.done_at_tick, self.progress.done) < self.progress.done;
        let is_starved = !has_gained && !self.claims.values().any(Pieces::has_jobs);
        let is_provider = |source: &Source| source.open > 0 || choose(&self.claims, now, source, 0).is_some();
        let is_deserted = is_starved && !self.sources.active.iter().any(is_provider);
        self.starved = if is_starved { self.starved.saturating_add(1) } else { 0 };
        self.stalled = if is_starved { self.stalled.saturating_add(1) } else { 0 };
        self.deserted = if is_deserted { self.deserted.saturating_add(1) } else { 0 };
        if is_deserted && TICK.saturating_mul(self.deserted) >= self.request.idle_timeout {
            return Err(self.cause);
        }
        if TICK.saturating_mul(self.stalled) > config.answer_timeout.saturating_mul(2).max(self.request.idle_timeout) {
            return Err(if is_deserted { self.cause } else { FetchError::Stalled });
        }
        self.sources.thin_out(is_starved);
        // Requests may have become overdue.
        self.sources.reconsider();
        Ok(is_starved)
    }
}

/// Chooses a part that `source` offers and the fetch wants.
pub(super) fn choose(claims: &BTreeMap<Layout, Pieces>, now: Instant, source: &Source, random: u32) -> Option<Part> {
    let offer = source.offer.as_ref()?;
    claims.get(&offer.layout)?.choose(now, &source.peer, offer, random)
}
