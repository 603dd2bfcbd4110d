//! What a fetch concludes from responses, failures and verified pieces.

use alloc::vec::Vec;

use septa_core::{Instant, PeerId, machine::Failure};

use super::{
    event::FetchError,
    fetch::{Fetch, Open, choose},
    job::Piece,
    pieces::Pieces,
    source::Offer,
    wire::{Header, Part, Status},
};
use crate::hash::Layout;

/// The consequence of a response outside its fetch.
pub(super) enum Verdict {
    /// The data has to be verified and written.
    Write(Piece),
    /// The hashes do not fit the id.
    Forged,
}

impl Fetch {
    pub(super) fn handle_answer(
        &mut self,
        now: Instant,
        open: &Open,
        response: Result<(Header, &[u8]), Failure>,
    ) -> Option<Verdict> {
        let source = self.sources.get_mut(&open.peer)?;
        match open.layout {
            Some(_) => source.open = source.open.saturating_sub(1),
            None => source.is_probed = false,
        }
        let mut verdict = None;
        match response {
            _ if self.sources.is_excluded(&open.peer) => self.sources.remove_if_idle(&open.peer),
            Err(Failure::Violation) => self.exclude(open.peer, FetchError::Corrupt(open.peer)),
            Err(failure) => self.lose(now, open.peer, Some(failure)),
            Ok((Header { status: Status::Gone, .. }, _)) => self.lose(now, open.peer, None),
            Ok((header, data)) => verdict = self.handle_offer(now, open, header, data),
        }
        if let Some(pieces) = open.layout.and_then(|layout| self.claims.get_mut(&layout)) {
            pieces.end_request(&open.peer, open.query.part);
            if !matches!(verdict, Some(Verdict::Write(_))) {
                self.sources.reconsider();
            }
        }
        verdict
    }

    fn handle_offer(&mut self, now: Instant, open: &Open, header: Header, data: &[u8]) -> Option<Verdict> {
        let peer = open.peer;
        let part = open.query.part;
        let took = now.saturating_duration_since(open.since);
        if let Some(layout) = header.layout
            && let Err(cause) = self.admit_size(open, layout)
        {
            self.exclude(peer, cause);
            return None;
        }

        self.explain(if header.layout.is_some() { FetchError::Stalled } else { FetchError::NotFound });
        let source = self.sources.get_mut(&peer)?;
        source.offer = header.layout.map(|layout| Offer { layout, page: part.page(), map: header.map });
        source.knows_id = true;
        source.is_kept |= source.is_complete();
        source.is_exhausted = false;
        source.failures = 0;

        let has_data =
            |layout: &Layout| header.status == Status::Data && (open.layout.is_some() || layout.pieces() == 1);
        let Some(layout) = header.layout.filter(has_data) else {
            if open.layout.is_some() {
                source.window = source.open.max(1);
                source.back_off(now, took);
            } else if !source.is_complete() && choose(&self.claims, now, source, 0).is_none() {
                source.is_exhausted = true;
                source.back_off(now, took);
            }
            return None;
        };

        let pieces = self.claims.get_mut(&layout)?;
        match part {
            Part::Have(_) => pieces.begin_job(0).map(Verdict::Write),
            Part::Piece(number) => {
                source.delivered(took);
                let piece = pieces.begin_job(number);
                self.note_delivery(now, peer);
                piece.map(Verdict::Write)
            }
            Part::Top | Part::Hashes(_) if pieces.add_hashes(part, data) => None,
            Part::Top | Part::Hashes(_) => {
                self.exclude(peer, FetchError::Corrupt(peer));
                Some(Verdict::Forged)
            }
        }
    }

    /// Accepts a peer's statement of the size as a claim, unless it is known to be false or useless.
    fn admit_size(&mut self, open: &Open, layout: Layout) -> Result<(), FetchError> {
        if [self.proven, open.layout].iter().flatten().any(|known| *known != layout) {
            return Err(FetchError::Corrupt(open.peer));
        }
        if layout.size() > self.request.max_size {
            return Err(FetchError::TooLarge { size: layout.size(), max: self.request.max_size });
        }
        if !self.claims.contains_key(&layout) {
            let offers = self.sources.active.iter().filter_map(|source| source.offer.as_ref());
            self.claims.retain(|size, pieces| pieces.is_in_use() || offers.clone().any(|offer| offer.layout == *size));
            self.claims.insert(layout, Pieces::new(self.id, layout));
        }
        Ok(())
    }

    /// Handles a peer that has failed, or with `None` has answered that it does not have the content.
    pub(super) fn lose(&mut self, now: Instant, peer: PeerId, failure: Option<Failure>) {
        let Some(source) = self.sources.get_mut(&peer) else { return };
        let cause = match failure {
            None if source.is_complete() => FetchError::Withdrawn(peer),
            Some(Failure::TimedOut) if source.is_complete() => FetchError::Stalled,
            Some(_) if source.is_complete() => FetchError::ProviderLeft(peer),
            Some(failure) if source.is_kept => FetchError::Unanswered(peer, failure),
            _ => FetchError::NotFound,
        };
        source.fail(now);
        if !source.is_kept {
            self.sources.remove_if_idle(&peer);
        }
        self.explain(cause);
    }

    /// Records a good piece. `from` is `None` for a check.
    pub(super) fn accept(&mut self, piece: &Piece, from: Option<PeerId>, listing: u32) {
        let Some(pieces) = self.claims.get_mut(&piece.layout) else { return };
        if pieces.accept(piece.number, listing) || from.is_none() {
            self.sources.reconsider();
        }
        let len = piece.layout.piece_len(piece.number) as u64;
        self.progress.done = self.progress.done.saturating_add(len);
        if from.is_none() {
            self.progress.resumed = self.progress.resumed.saturating_add(len);
        }
        if self.proven.is_none() {
            self.prove(piece.layout);
        }
    }

    /// Records a wrong piece. Its sender has stated the size itself, so no other peer's list can be the reason.
    pub(super) fn reject(&mut self, piece: &Piece, from: Option<PeerId>) {
        self.claims.entry(piece.layout).and_modify(|pieces| pieces.reject(piece.number));
        self.sources.reconsider();
        if let Some(peer) = from {
            self.exclude(peer, FetchError::Corrupt(peer));
        }
    }

    /// Fixes the size of the content once a piece was verified, and excludes the peers that stated another size.
    ///
    /// A hash list alone does not prove the size. One level up in the BLAKE3 tree, the parents of its hashes give the
    /// same id, and pass as the list of content half as long. No piece matches such a list.
    fn prove(&mut self, layout: Layout) {
        self.proven = Some(layout);
        self.claims.retain(|size, _| *size == layout);
        let sources = self.sources.active.iter();
        let liars = sources.filter(|source| source.offer.as_ref().is_some_and(|offer| offer.layout != layout));
        for liar in liars.map(|source| source.peer).collect::<Vec<_>>() {
            self.sources.exclude(liar);
        }
    }

    fn exclude(&mut self, peer: PeerId, cause: FetchError) {
        self.sources.exclude(peer);
        self.explain(cause);
    }

    /// Keeps the most specific cause, and of equals the latest.
    fn explain(&mut self, cause: FetchError) {
        let rank = |cause| match cause {
            FetchError::NoPeers => 0,
            FetchError::NotFound => 1,
            FetchError::Unanswered(..) => 2,
            FetchError::Stalled => 3,
            _ => 4,
        };
        if rank(cause) >= rank(self.cause) {
            self.cause = cause;
        }
    }
}
