//! Answers requests, from held content and from running fetches alike.

use alloc::vec::Vec;

use septa_core::{
    Instant, PeerId,
    machine::{Inquiry, Reply},
};

use super::{
    Action, Event, FetchError, Outcome, Piece, Purpose, Transfers,
    map::page_of,
    pieces::Pieces,
    wire::{Header, MAX_WHOLE_SIZE, Part, Proof, Query, Status},
};
use crate::hash::{ContentId, Hash, HashList, Layout, PAGE_PIECES};

/// Maximum number of peers remembered for one content, to be named to others. Stops a crowd from filling memory.
pub(super) const MAX_CROWD: usize = 64;

/// The verified parts of one content.
#[derive(Clone, Copy)]
enum Stock<'a> {
    Whole(&'a HashList),
    Partial(&'a Pieces),
}

enum Data<'a> {
    Hashes(&'a [Hash]),
    Piece(Piece),
}

impl<'a> Stock<'a> {
    fn layout(self) -> Layout {
        match self {
            Self::Whole(list) => list.layout(),
            Self::Partial(pieces) => pieces.layout(),
        }
    }

    fn hashes(self, page: u32) -> &'a [Hash] {
        match self {
            Self::Whole(list) => list.page(page),
            Self::Partial(pieces) => pieces.hashes(page),
        }
    }

    fn data(self, query: &Query) -> Option<Data<'a>> {
        let number = match (query.part, self) {
            (Part::Have(0), Self::Whole(list)) if list.layout().size() <= MAX_WHOLE_SIZE => 0,
            (Part::Have(_), _) => return None,
            (Part::Top, Self::Whole(list)) => return Some(Data::Hashes(list.top())),
            (Part::Top, Self::Partial(pieces)) => return Some(Data::Hashes(pieces.top())),
            (Part::Hashes(page), _) => return Some(self.hashes(page)).filter(|all| !all.is_empty()).map(Data::Hashes),
            (Part::Piece(number), Self::Partial(pieces)) if !pieces.holds(number) => return None,
            (Part::Piece(number), _) => number,
        };
        let hash = *self.hashes(page_of(number)).get((number % PAGE_PIECES) as usize)?;
        Some(Data::Piece(Piece { content: query.content, layout: self.layout(), number, hash, is_folder: false }))
    }
}

impl Transfers {
    pub(super) fn serve(&mut self, now: Instant, peer: PeerId, request_id: Inquiry, query: Query) -> Reply {
        if matches!(query.part, Part::Have(_)) {
            self.join_crowd(&query.content, peer);
            self.fetches.entry(query.content).and_modify(|fetch| _ = fetch.sources.add_referred(peer));
        }
        if self.data(&query).is_none() {
            return Reply::Now(self.header(&peer, &query, Status::NoData).into());
        }
        let is_whole = self.holds(&query.content);
        let has_others = self.contents.get(&query.content).is_some_and(|entry| entry.crowd.len() > 1);
        if (has_others && self.uploads.turns_away(now, &peer, &query, is_whole))
            || !self.uploads.push(&self.config, request_id, peer, query)
        {
            return Reply::Now(self.header(&peer, &query, Status::Busy).into());
        }
        self.start_uploads();
        Reply::Later
    }

    pub(super) fn start_uploads(&mut self) {
        while let Some((request_id, upload)) = self.uploads.start(&self.config) {
            let status = self.data(&upload.query).map_or(Status::NoData, |_| Status::Data);
            let mut header = self.header(&upload.peer, &upload.query, status);
            match self.data(&upload.query) {
                Some(Data::Piece(piece)) => {
                    self.push_job(piece, Action::Read { header }, Purpose::Read(request_id));
                    continue;
                }
                Some(Data::Hashes(hashes)) => header.extend_from_slice(hashes.as_flattened()),
                None => {}
            }
            self.replies.push_back((request_id, header.into()));
        }
    }

    /// `is_current` is false if the content was removed or replaced while the piece was read.
    pub(super) fn end_read(&mut self, request_id: Inquiry, piece: &Piece, outcome: Outcome, is_current: bool) {
        let id = piece.content;
        if is_current && !matches!(outcome, Outcome::Read(_)) {
            self.events.push_back(if self.holds(&id) { Event::Lost(id) } else { Event::Failed(id, FetchError::Disk) });
            self.end_fetch(&id, Err("failed"));
            self.remove(&id);
        }

        let Some(upload) = self.uploads.awaited(request_id) else { return self.end_upload(request_id) };
        let response = match (outcome, self.contents.get_mut(&id)) {
            (Outcome::Read(response), Some(entry)) => {
                let len = piece.layout.piece_len(piece.number) as u64;
                entry.served = entry.served.saturating_add(len);
                self.served = self.served.saturating_add(len);
                response
            }
            _ => self.header(&upload.peer, &upload.query, Status::NoData).into(),
        };
        self.replies.push_back((request_id, response));
    }

    pub(super) fn end_upload(&mut self, request_id: Inquiry) {
        self.uploads.end(&self.config, request_id);
        self.start_uploads();
    }

    /// Remembers a peer that holds or fetches the content.
    ///
    /// In a full crowd it replaces a disconnected peer. If there is none, it replaces a random one, so that the first
    /// peers cannot keep all referrals to themselves.
    pub(super) fn join_crowd(&mut self, id: &ContentId, peer: PeerId) {
        let Some(entry) = self.contents.get_mut(id).filter(|entry| !entry.crowd.contains(&peer)) else { return };
        if entry.crowd.len() >= MAX_CROWD {
            let departed = entry.crowd.iter().position(|member| !self.neighbours.contains(member));
            entry.crowd.swap_remove(departed.unwrap_or_else(|| self.rng.next_u64() as usize % MAX_CROWD));
        }
        entry.crowd.push(peer);
    }

    fn stock(&self, id: &ContentId) -> Option<Stock<'_>> {
        match &self.contents.get(id)?.list {
            Some(list) => Some(Stock::Whole(list)),
            None => self.fetches.get(id)?.pieces().map(Stock::Partial),
        }
    }

    fn data(&self, query: &Query) -> Option<Data<'_>> {
        self.stock(&query.content)?.data(query)
    }

    fn header(&mut self, to: &PeerId, query: &Query, status: Status) -> Vec<u8> {
        let Some(entry) = self.contents.get(&query.content) else { return Header::default().encode() };
        let peers = if query.wants_peers { self.neighbours.refer(to, &entry.crowd, &mut self.rng) } else { Vec::new() };
        let stock = self.stock(&query.content);
        let map = match stock {
            Some(Stock::Partial(pieces)) => Some(pieces.map(query.part.page()).cloned().unwrap_or_default()),
            _ => None,
        };
        let proof = query.proof.map(|_| Proof::new(&query.content, &self.local, to));
        Header { status, layout: stock.map(Stock::layout), map, peers, proof }.encode()
    }
}
