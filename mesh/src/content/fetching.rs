//! Connects the fetches with the network and the disk.

use alloc::vec::Vec;
use core::{mem, ops::Bound};

use bytes::Bytes;
use septa_core::{
    Instant, Multiaddr, PeerId,
    machine::{Failure, Wish},
};

use super::{
    Action, Event, FetchError, Outcome, Piece, Purpose, Transfers,
    fetch::{Open, Room},
    verdict::Verdict,
    wire::Header,
};
use crate::hash::{ContentId, PIECE_SIZE};

/// Ticks between two requests for providers.
const SEARCH_INTERVAL: u32 = 5;

impl Transfers {
    /// Returns the next request of any fetch. They take turns.
    pub(super) fn ask(&mut self, now: Instant) -> Option<Open> {
        let max = (self.config.max_bytes_in_flight / PIECE_SIZE).max(1);
        let room = match max.saturating_sub(self.in_flight) {
            0 => Room::None,
            free if free <= max / 8 => Room::Reserve,
            _ => Room::Plenty,
        };

        let halves = [(Bound::Excluded(self.turn), Bound::Unbounded), (Bound::Unbounded, Bound::Included(self.turn))];
        let open = halves.into_iter().find_map(|half| {
            self.fetches.range_mut(half).find_map(|(_, fetch)| fetch.ask(now, &self.config, room, &mut self.rng))
        })?;

        if open.layout.is_some() {
            self.turn = open.query.content;
            self.in_flight = self.in_flight.saturating_add(1);
        }
        Some(open)
    }

    pub(super) fn take_response(&mut self, now: Instant, open: &Open, response: Result<(Header, Bytes), Failure>) {
        let id = open.query.content;
        let peer = open.peer;
        let Some(fetch) = self.fetches.get_mut(&id) else { return };
        let (mut header, data) = match response {
            Ok(response) => response,
            Err(failure) => {
                fetch.handle_answer(now, open, Err(failure));
                // Only after a probe, because the source's backoff paces those.
                if failure == Failure::Reset && open.layout.is_none() {
                    self.commands.push_back(Wish::DialSuccessor(peer));
                }
                return;
            }
        };
        let referrals = mem::take(&mut header.peers);
        let is_provider = header.layout.is_some();

        match fetch.handle_answer(now, open, Ok((header, &data))) {
            Some(Verdict::Write(piece)) => {
                let bytes = piece.layout.piece_len(piece.number).saturating_mul(open.depth.max(1));
                self.neighbours.measure(peer, bytes, now.saturating_duration_since(open.since));
                self.in_flight = self.in_flight.saturating_add(1);
                self.push_job(piece, Action::Write(data), Purpose::Write(peer));
            }
            Some(Verdict::Forged) => self.strike(now, peer),
            None if open.layout.is_some() => self.advance(id),
            None if is_provider => self.join_crowd(&id, peer),
            None => {}
        }
        self.follow(&id, peer, referrals);
    }

    fn follow(&mut self, id: &ContentId, from: PeerId, referrals: Vec<(PeerId, Multiaddr)>) {
        let Some(fetch) = self.fetches.get_mut(id).filter(|fetch| !fetch.sources.is_excluded(&from)) else { return };
        for (peer, addr) in referrals.into_iter().filter(|(peer, _)| *peer != self.local) {
            if fetch.sources.get_mut(&from).is_some_and(|source| source.referrals_left > 0)
                && fetch.sources.add_referred(peer)
                && let Some(source) = fetch.sources.get_mut(&from)
            {
                source.referrals_left = source.referrals_left.saturating_sub(1);
                self.commands.push_back(Wish::Learn { peer, addr, source: Some(from) });
            }
        }
    }

    /// Handles the outcome of a write, or of a check if `from` is `None`.
    pub(super) fn take_outcome(&mut self, now: Instant, piece: &Piece, from: Option<PeerId>, outcome: &Outcome) {
        let Some(fetch) = self.fetches.get_mut(&piece.content) else { return };
        if from.is_some() && matches!(outcome, Outcome::Good | Outcome::Listing { .. }) {
            self.fetched = self.fetched.saturating_add(piece.layout.piece_len(piece.number) as u64);
        }

        match outcome {
            Outcome::Good => fetch.accept(piece, from, 0),
            Outcome::Listing { pieces } => fetch.accept(piece, from, *pieces),
            Outcome::Wrong => {
                // Pieces that were in flight together count once.
                let culprit = from.filter(|peer| !fetch.sources.is_excluded(peer));
                fetch.reject(piece, from);
                if let Some(peer) = culprit {
                    self.strike(now, peer);
                }
            }
            Outcome::Failed | Outcome::Read(_) => return self.fail(piece.content, FetchError::Disk),
        }
        self.advance(piece.content);
    }

    /// Starts the checks whose turn has come, and ends a fetch that has every piece.
    fn advance(&mut self, id: ContentId) {
        while let Some(fetch) = self.fetches.get_mut(&id)
            && let Some(pieces) = fetch.proven.and_then(|layout| fetch.claims.get_mut(&layout))
        {
            if let Some(list) = pieces.finished() {
                return self.hold(list);
            }
            let Some(piece) = pieces.advance(fetch.request.resume) else { return };
            self.push_job(piece, Action::Check, Purpose::Check);
        }
    }

    fn strike(&mut self, now: Instant, peer: PeerId) {
        if self.neighbours.strike(now, peer) {
            self.commands.push_back(Wish::ReportForgery(peer));
        }
    }

    pub(super) fn expire(&mut self, now: Instant) {
        let mut failed = Vec::new();
        for (id, fetch) in &mut self.fetches {
            match fetch.handle_timeout(now, &self.config) {
                Ok(false) => {}
                Ok(true) => {
                    // A request outlives its timeout only while bytes arrive.
                    let is_arriving = |open: &Open| {
                        open.query.content == *id
                            && open.layout.is_some()
                            && now > open.since.saturating_add(open.timeout)
                    };
                    if self.open.values().any(|(_, open)| is_arriving(open)) {
                        fetch.stalled = 0;
                    }

                    // A neighbour may have got the content since it was asked.
                    if !fetch.sources.has_candidates() {
                        let ranked = self.neighbours.ranked(&mut self.rng);
                        for peer in ranked {
                            fetch.sources.add_neighbour(peer);
                        }
                    }

                    if fetch.starved % SEARCH_INTERVAL == 1 && !self.events.contains(&Event::ProvidersWanted(*id)) {
                        self.events.push_back(Event::ProvidersWanted(*id));
                    }
                }
                Err(error) => failed.push((*id, error)),
            }
        }

        for (id, error) in failed {
            self.fail(id, error);
        }
    }

    pub(super) fn fail(&mut self, id: ContentId, error: FetchError) {
        self.end_fetch(&id, Err("failed"));
        self.remove(&id);
        self.events.push_back(Event::Failed(id, error));
    }
}
