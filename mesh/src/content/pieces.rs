//! The hashes and pieces of a fetch, and the order in which they are asked for.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::{mem, time::Duration};

use septa_core::{Instant, PeerId};

use super::{
    job::Piece,
    map::{Map, page_of},
    source::Offer,
    wire::Part,
};
use crate::hash::{ContentId, Hash, HashList, Kind, Layout, PAGE_PIECES, kind_of_top, verify_page, verify_top};

/// A part that takes this long is also asked of a peer that has nothing else to give. Doubles with each further peer.
const OVERDUE: Duration = Duration::from_secs(1);
/// Maximum number of running checks of a fetch. Leaves the disk time for other jobs.
pub(super) const MAX_CHECKS: usize = 32;

/// The state of a fetch for one stated size. The id and the size fix all hashes, so peers that agree share it.
#[derive(Debug)]
pub(super) struct Pieces {
    id: ContentId,
    layout: Layout,
    kind: Kind,
    /// Empty until it is verified.
    top: Vec<Hash>,
    pages: BTreeMap<u32, Page>,
    /// Pieces to ask for, by page. No map is empty.
    wanted: BTreeMap<u32, Map>,
    asked: BTreeMap<Part, Asked>,
    /// Pieces with a running job.
    on_disk: BTreeSet<u32>,
    /// The pieces from here on, apart from the last, are neither checked nor wanted yet.
    cursor: u32,
    /// The cursor waits here until all earlier pieces and the last one are held.
    barrier: u32,
    held: u32,
}

#[derive(Debug)]
struct Page {
    hashes: Vec<Hash>,
    held: Map,
}

#[derive(Debug)]
struct Asked {
    peers: Vec<PeerId>,
    overdue_at: Instant,
}

impl Pieces {
    pub(super) fn new(id: ContentId, layout: Layout) -> Self {
        let mut pieces = Self {
            id,
            layout,
            kind: Kind::File,
            top: Vec::new(),
            pages: BTreeMap::new(),
            wanted: BTreeMap::new(),
            asked: BTreeMap::new(),
            on_disk: BTreeSet::new(),
            cursor: 0,
            barrier: 0,
            held: 0,
        };
        if layout.pieces() == 1 {
            pieces.add_hashes(Part::Top, id.as_bytes());
        }
        pieces
    }

    pub(super) fn layout(&self) -> Layout {
        self.layout
    }

    pub(super) fn top(&self) -> &[Hash] {
        &self.top
    }

    pub(super) fn hashes(&self, page: u32) -> &[Hash] {
        self.pages.get(&page).map_or(&[], |page| &page.hashes)
    }

    pub(super) fn map(&self, page: u32) -> Option<&Map> {
        self.pages.get(&page).map(|page| &page.held)
    }

    pub(super) fn holds(&self, piece: u32) -> bool {
        self.map(page_of(piece)).is_some_and(|map| map.contains(piece))
    }

    pub(super) fn has_jobs(&self) -> bool {
        !self.on_disk.is_empty()
    }

    pub(super) fn is_in_use(&self) -> bool {
        self.has_jobs() || !self.asked.is_empty()
    }

    /// The page whose maps matter most.
    pub(super) fn front(&self) -> u32 {
        let wanted = self.wanted.keys().next().copied();
        wanted.or_else(|| Some(self.missing_list().or(self.asked.keys().next().copied())?.page())).unwrap_or(0)
    }

    /// Chooses the next part to ask of a peer.
    ///
    /// Pages go in order, so that one map describes a peer. Within a page the order is random, so that peers that fetch
    /// at the same time have different pieces to give each other.
    pub(super) fn choose(&self, now: Instant, peer: &PeerId, offer: &Offer, random: u32) -> Option<Part> {
        let list = self.missing_list().filter(|part| !self.asked.contains_key(part) && offer.has(*part));
        let piece = || self.wanted.iter().find_map(|(page, wanted)| offer.choose(*page, wanted, random));
        let overdue = || {
            let late = self.asked.iter().filter(|(_, asked)| asked.overdue_at <= now && !asked.peers.contains(peer));
            late.map(|(part, _)| *part).find(|part| self.lacks(*part) && offer.has(*part))
        };
        list.or_else(|| piece().map(Part::Piece)).or_else(overdue)
    }

    pub(super) fn begin_request(&mut self, now: Instant, peer: PeerId, part: Part) {
        let asked = self.asked.entry(part).or_insert(Asked { peers: Vec::new(), overdue_at: now });
        asked.overdue_at = now.saturating_add(OVERDUE.saturating_mul(1 << asked.peers.len().min(8)));
        asked.peers.push(peer);
        if let Part::Piece(piece) = part {
            self.unwant(piece);
        }
    }

    pub(super) fn end_request(&mut self, peer: &PeerId, part: Part) {
        let Some(asked) = self.asked.get_mut(&part) else { return };
        asked.peers.retain(|other| other != peer);
        if asked.peers.is_empty() {
            self.asked.remove(&part);
            if let Part::Piece(piece) = part {
                self.want(piece);
            }
        }
    }

    /// Stores the top list or a page. False if it does not fit the id.
    pub(super) fn add_hashes(&mut self, part: Part, bytes: &[u8]) -> bool {
        let (hashes, []) = bytes.as_chunks() else { return false };
        if part == Part::Top {
            if !verify_top(&self.id, self.layout, hashes) {
                return false;
            }
            self.kind = kind_of_top(&self.id, hashes).unwrap_or(Kind::File);
            self.top = hashes.to_vec();
            if self.layout.pages() > 1 {
                return true;
            }
        } else if !verify_page(self.layout, &self.top, part.page(), hashes) {
            return false;
        }
        self.pages.entry(part.page()).or_insert_with(|| Page { hashes: hashes.to_vec(), held: Map::default() });
        self.want(self.layout.last_piece());
        true
    }

    /// Describes a piece for a job. `None` if it is held or has a job already.
    pub(super) fn begin_job(&mut self, number: u32) -> Option<Piece> {
        let hash = *self.hashes(page_of(number)).get((number % PAGE_PIECES) as usize)?;
        let is_new = !self.holds(number) && self.on_disk.insert(number);
        self.unwant(number);
        let is_folder = self.kind == Kind::Folder;
        is_new.then_some(Piece { content: self.id, layout: self.layout, number, hash, is_folder })
    }

    pub(super) fn reject(&mut self, piece: u32) {
        self.on_disk.remove(&piece);
        self.want(piece);
    }

    /// Records a good piece. `listing` is the number of leading pieces that have to come next.
    ///
    /// Returns whether the turn of further pieces has come.
    pub(super) fn accept(&mut self, piece: u32, listing: u32) -> bool {
        self.on_disk.remove(&piece);
        self.pages.entry(page_of(piece)).and_modify(|page| page.held.insert(piece));
        self.held = self.held.saturating_add(1);
        let barrier = self.barrier.max(listing).max((self.kind == Kind::Folder).into());
        let barrier = if self.held > barrier { u32::MAX } else { barrier }.min(self.layout.last_piece());
        mem::replace(&mut self.barrier, barrier) < barrier
    }

    /// Moves the cursor over the pieces whose turn has come. With `resume`, it stops at each and returns it for a
    /// check.
    pub(super) fn advance(&mut self, resume: bool) -> Option<Piece> {
        while self.cursor < self.barrier
            && self.pages.contains_key(&page_of(self.cursor))
            && !(resume && self.on_disk.len() >= MAX_CHECKS)
        {
            let piece = self.cursor;
            self.cursor = piece.saturating_add(1);
            if resume {
                return self.begin_job(piece);
            }
            self.wanted.entry(page_of(piece)).or_default().insert(piece);
        }
        None
    }

    /// Returns the list of all hashes once every piece is held.
    pub(super) fn finished(&self) -> Option<HashList> {
        if self.held < self.layout.pieces() {
            return None;
        }
        let hashes = self.pages.values().flat_map(|page| &page.hashes).copied();
        HashList::single(self.id, self.layout).or_else(|| HashList::new(self.kind, self.layout, hashes.collect()))
    }

    /// The hashes to fetch next. They run one page ahead of the pieces.
    fn missing_list(&self) -> Option<Part> {
        let ahead = (self.cursor < self.barrier && self.wanted.len() < 2).then_some(page_of(self.cursor));
        let page = if self.held == 0 { Some(page_of(self.layout.last_piece())) } else { ahead };
        if self.top.is_empty() { Some(Part::Top) } else { page.map(Part::Hashes).filter(|part| self.lacks(*part)) }
    }

    fn lacks(&self, part: Part) -> bool {
        match part {
            Part::Have(_) => false,
            Part::Top => self.top.is_empty(),
            Part::Hashes(page) => !self.pages.contains_key(&page),
            Part::Piece(piece) => !self.holds(piece) && !self.on_disk.contains(&piece),
        }
    }

    fn want(&mut self, piece: u32) {
        if self.lacks(Part::Piece(piece)) && !self.asked.contains_key(&Part::Piece(piece)) {
            self.wanted.entry(page_of(piece)).or_default().insert(piece);
        }
    }

    fn unwant(&mut self, piece: u32) {
        let Some(wanted) = self.wanted.get_mut(&page_of(piece)) else { return };
        wanted.remove(piece);
        if wanted.is_empty() {
            self.wanted.remove(&page_of(piece));
        }
    }
}
