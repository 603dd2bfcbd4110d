//! The requests that get data, from their arrival until their responses have left.

use alloc::collections::{BTreeMap, VecDeque};
use core::time::Duration;

use septa_core::{
    Instant, PeerId,
    machine::Inquiry,
    shares::{Share, Shares},
};

use super::{
    config::Config,
    wire::{Part, Query},
};
use crate::hash::ContentId;

/// Peers that get pieces at a time, unless more insist. A piece that reaches a few peers soon is passed on sooner than
/// one that reaches all of them late.
pub(super) const UPLOAD_SLOTS: usize = 3;
/// For this long after a peer has found no slot, the others cannot queue requests, so that slots change hands.
const CROWDED_TIME: Duration = Duration::from_secs(1);
/// Number of pieces that count as just sent.
const RECENT_PIECES: usize = 32;

#[derive(Debug)]
pub(super) struct Uploads {
    all: BTreeMap<Inquiry, Upload>,
    /// The number of those that are abandoned.
    abandoned: usize,
    /// Only peers with an entry in `all`.
    peers: BTreeMap<PeerId, Load>,
    /// The responses in memory. Its line has the peers that wait only for the limit on all of them.
    in_memory: Shares<PeerId>,
    crowded_until: Option<Instant>,
    /// The latest pieces that were granted while crowded.
    recent: VecDeque<(ContentId, Part)>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Upload {
    pub(super) peer: PeerId,
    pub(super) query: Query,
    /// Whether a job or a response holds memory for it.
    is_started: bool,
    is_abandoned: bool,
}

#[derive(Default, Debug)]
struct Load {
    in_memory: Share,
    waiting: VecDeque<Inquiry>,
}

impl Uploads {
    pub(super) fn new(config: &Config) -> Self {
        // Peers that do not read keep their places, so the last quarter is for peers that have none.
        let max = config.max_answers.max(1);
        let in_memory = Shares::new(max.saturating_sub(max / 4)).with_reserve(1, max);
        Self {
            all: BTreeMap::new(),
            abandoned: 0,
            peers: BTreeMap::new(),
            in_memory,
            crowded_until: None,
            recent: VecDeque::new(),
        }
    }

    /// Counts the requests whose peers still wait.
    pub(super) fn pending(&self) -> usize {
        self.all.len().saturating_sub(self.abandoned)
    }

    #[cfg(test)]
    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty() && self.peers.is_empty() && self.in_memory.used() == 0 && self.in_memory.waiting() == 0
    }

    /// Whether a request for a piece is better sent to other peers.
    ///
    /// A whole copy may be the only source of some pieces, and the crowd cannot finish before it has sent each once.
    /// So it does not repeat a piece that is already spreading, unless it has nothing else to do.
    pub(super) fn turns_away(&mut self, now: Instant, peer: &PeerId, query: &Query, is_whole: bool) -> bool {
        if query.insists || !matches!(query.part, Part::Piece(_)) {
            return false;
        }
        let has_slot = self.peers.contains_key(peer);
        if !has_slot && self.peers.len() >= UPLOAD_SLOTS {
            self.crowded_until = Some(now.saturating_add(CROWDED_TIME));
            return true;
        }
        if self.crowded_until <= Some(now) {
            return false;
        }
        let piece = (query.content, query.part);
        if has_slot || (is_whole && self.in_memory.used() > 0 && self.recent.contains(&piece)) {
            return true;
        }
        self.recent.push_front(piece);
        self.recent.truncate(RECENT_PIECES);
        false
    }

    /// Queues a request. False if too many of its peer wait.
    pub(super) fn push(&mut self, config: &Config, request_id: Inquiry, peer: PeerId, query: Query) -> bool {
        let load = self.peers.entry(peer).or_default();
        if load.waiting.len() >= config.max_waiting_per_peer.max(1) {
            return false;
        }
        load.waiting.push_back(request_id);
        self.all.insert(request_id, Upload { peer, query, is_started: false, is_abandoned: false });
        self.update(config, peer);
        true
    }

    /// Returns the next request for whose response there is memory.
    pub(super) fn start(&mut self, config: &Config) -> Option<(Inquiry, Upload)> {
        let peer = self.in_memory.next_turn()?;
        let load = self.peers.get_mut(&peer)?;
        let request_id = load.waiting.pop_front()?;
        self.in_memory.leave(&mut load.in_memory);
        self.in_memory.charge(&mut load.in_memory, 1);
        self.update(config, peer);

        let upload = self.all.get_mut(&request_id)?;
        upload.is_started = true;
        Some((request_id, *upload))
    }

    /// The request, unless its peer has given up.
    pub(super) fn awaited(&self, request_id: Inquiry) -> Option<Upload> {
        self.all.get(&request_id).filter(|upload| !upload.is_abandoned).copied()
    }

    /// A running read keeps its place. Otherwise a peer could queue reads without end, by asking and resetting.
    pub(super) fn abandon(&mut self, config: &Config, request_id: Inquiry) {
        match self.all.get_mut(&request_id) {
            Some(upload) if upload.is_abandoned => {}
            Some(upload) if upload.is_started => {
                upload.is_abandoned = true;
                self.abandoned = self.abandoned.saturating_add(1);
            }
            _ => self.end(config, request_id),
        }
    }

    pub(super) fn end(&mut self, config: &Config, request_id: Inquiry) {
        let Some(upload) = self.all.remove(&request_id) else { return };
        self.abandoned = self.abandoned.saturating_sub(upload.is_abandoned.into());
        let Some(load) = self.peers.get_mut(&upload.peer) else { return };
        if upload.is_started {
            self.in_memory.refund(&mut load.in_memory, 1);
        } else {
            load.waiting.retain(|other| *other != request_id);
        }
        self.update(config, upload.peer);
    }

    fn update(&mut self, config: &Config, peer: PeerId) {
        let Some(load) = self.peers.get_mut(&peer) else { return };
        if load.waiting.is_empty() {
            self.in_memory.leave(&mut load.in_memory);
            if load.in_memory.held() == 0 {
                self.peers.remove(&peer);
            }
        } else if load.in_memory.held() < config.max_answers_per_peer.max(1) {
            self.in_memory.join(peer, &mut load.in_memory);
        }
    }
}
