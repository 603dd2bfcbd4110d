//! A peer as one fetch sees it: its pieces, and the pace at which it is asked.

use core::time::Duration;

use septa_core::{Instant, PeerId};

use super::{
    map::{Map, page_of},
    wire::Part,
};
use crate::hash::Layout;

pub(super) const INITIAL_WINDOW: usize = 2;
/// Maximum number of open requests of one fetch to one peer.
const MAX_WINDOW: usize = 64;
/// A response within this time widens the window by one.
const FAST: Duration = Duration::from_secs(1);
/// A response after this time halves the window.
const SLOW: Duration = Duration::from_secs(5);
const MIN_PAUSE: Duration = Duration::from_millis(1);
const MAX_PAUSE: Duration = Duration::from_secs(1);
/// Shortest pause after a failed request. A dial can fail without any time passing.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Maximum number of peers that one source adds to a fetch. Stops it from causing dials without end.
pub(super) const REFERRALS_PER_SOURCE: usize = 64;

/// A peer's latest statement about its pieces.
#[derive(Debug)]
pub(super) struct Offer {
    pub(super) layout: Layout,
    pub(super) page: u32,
    /// `None` if the peer has everything.
    pub(super) map: Option<Map>,
}

impl Offer {
    /// A peer that states a size has the last piece and the hashes above it.
    pub(super) fn has(&self, part: Part) -> bool {
        let last = self.layout.last_piece();
        let Some(map) = &self.map else { return true };
        match part {
            Part::Have(_) | Part::Top => true,
            Part::Hashes(page) => page == page_of(last) || (page == self.page && !map.is_empty()),
            Part::Piece(piece) => piece == last || (page_of(piece) == self.page && map.contains(piece)),
        }
    }

    pub(super) fn choose(&self, page: u32, wanted: &Map, random: u32) -> Option<u32> {
        let last = self.layout.last_piece();
        if page == page_of(last) && wanted.contains(last) {
            return Some(last);
        }
        (self.map.is_none() || page == self.page).then(|| wanted.choose(page, self.map.as_ref(), random))?
    }
}

#[derive(Debug)]
pub(super) struct Source {
    pub(super) peer: PeerId,
    /// Whether the peer is asked again after a failure: the application has named it, or it has had the content.
    pub(super) is_kept: bool,
    /// Whether the peer has shown that it knows the id, or such a peer has named it.
    pub(super) knows_id: bool,
    pub(super) offer: Option<Offer>,
    /// Whether the offer had nothing to ask for, and nothing has changed since.
    pub(super) is_exhausted: bool,
    /// Open requests for hashes and pieces.
    pub(super) open: usize,
    pub(super) window: usize,
    /// Whether a `Have` is open.
    pub(super) is_probed: bool,
    /// Failed requests since the last response.
    pub(super) failures: u32,
    pub(super) referrals_left: usize,
    /// No request is asked before this.
    pub(super) paused_until: Option<Instant>,
    pause: Duration,
}

impl Source {
    pub(super) fn new(peer: PeerId, is_kept: bool) -> Self {
        Self {
            peer,
            is_kept,
            knows_id: false,
            offer: None,
            is_exhausted: false,
            open: 0,
            window: INITIAL_WINDOW,
            is_probed: false,
            failures: 0,
            referrals_left: REFERRALS_PER_SOURCE,
            paused_until: None,
            pause: Duration::ZERO,
        }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.open == 0 && !self.is_probed
    }

    pub(super) fn is_complete(&self) -> bool {
        self.offer.as_ref().is_some_and(|offer| offer.map.is_none())
    }

    pub(super) fn can_be_asked(&self) -> bool {
        !self.is_exhausted && self.paused_until.is_none() && self.open < self.window && self.offer.is_some()
    }

    /// Whether only a newer map can lead to a request.
    pub(super) fn needs_probe(&self) -> bool {
        let is_stale = self.offer.is_none() || (self.is_exhausted && !self.is_complete());
        self.paused_until.is_none() && self.is_idle() && is_stale
    }

    pub(super) fn delivered(&mut self, took: Duration) {
        self.pause = Duration::ZERO;
        self.paused_until = None;
        if took <= FAST {
            self.window = self.window.saturating_add(1).min(MAX_WINDOW);
        } else if took > SLOW {
            self.window = (self.window / 2).max(1);
        }
    }

    /// Handles a response that has brought nothing. The pause begins at its round trip, so it suits any network.
    pub(super) fn back_off(&mut self, now: Instant, took: Duration) {
        if self.paused_until.is_none() {
            self.pause = self.pause.saturating_mul(2).max(took).clamp(MIN_PAUSE, MAX_PAUSE);
            self.paused_until = Some(now.saturating_add(self.pause));
        }
    }

    pub(super) fn fail(&mut self, now: Instant) {
        self.offer = None;
        self.window = 1;
        self.failures = self.failures.saturating_add(1);
        self.back_off(now, RETRY_PAUSE);
    }
}
