//! The upgrades of all relayed peers, and the limit on those that run at once.

use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;

use septa_core::{
    Instant, PeerId,
    machine::{Violation, Wish},
};

use super::{MAX_PUNCHES, upgrade::Upgrade};
use crate::{
    addresses::Addresses,
    context::Context,
    streams::{End, Key},
};

/// Least time between two retries of this node. Stops a crowd of relayed peers from taking the application's dial slots.
const RETRY_SPACING: Duration = Duration::from_secs(2);
/// A retry begins only while fewer punches run. Stops old circuits from taking the places of new ones.
const RETRY_PLACES: usize = MAX_PUNCHES / 2;

#[derive(Debug)]
pub(crate) struct Punches {
    is_enabled: bool,
    /// One for each relayed peer.
    upgrades: BTreeMap<PeerId, Upgrade>,
    no_retry_before: Instant,
}

impl Punches {
    pub(crate) fn new(is_enabled: bool) -> Self {
        Self { is_enabled, upgrades: BTreeMap::new(), no_retry_before: Instant::EPOCH }
    }

    pub(crate) fn handle_connected(&mut self, cx: &mut Context, peer: PeerId) {
        let Some((role, circuit)) = cx.peers.get(&peer).and_then(|link| Some((link.role, *link.path.circuit()?)))
        else {
            return;
        };
        if self.is_enabled {
            self.upgrades.insert(peer, Upgrade::new(cx, peer, role, circuit));
        } else {
            cx.commands.push_back(Wish::StayRelayed(peer));
        }
    }

    /// A punch that succeeds ends here, too: the peer moves to the direct connection.
    pub(crate) fn handle_disconnected(&mut self, cx: &mut Context, peer: &PeerId) {
        if let Some(key) = self.upgrades.remove(peer).and_then(|upgrade| upgrade.stream()) {
            cx.streams.reset(key);
        }
    }

    fn running(&self) -> usize {
        self.upgrades.values().filter(|upgrade| upgrade.is_running()).count()
    }

    pub(crate) fn handle_inbound(&mut self, cx: &mut Context, key: Key, peer: &PeerId) {
        let has_room_for_retry = self.running() < RETRY_PLACES;
        if !self.upgrades.get_mut(peer).is_some_and(|upgrade| upgrade.accept(cx, key, has_room_for_retry)) {
            cx.streams.reset(key);
        }
    }

    pub(crate) fn handle_message(
        &mut self,
        cx: &mut Context,
        own: &Addresses,
        (key, peer): (Key, PeerId),
        message: &[u8],
    ) -> Result<(), Violation> {
        let upgrade = self.upgrades.get_mut(&peer).filter(|upgrade| upgrade.stream() == Some(key));
        upgrade.map_or(Ok(()), |upgrade| upgrade.handle_message(cx, own, message))
    }

    pub(crate) fn handle_ended(&mut self, cx: &mut Context, own: &Addresses, (key, peer): (Key, PeerId), end: End) {
        if let Some(upgrade) = self.upgrades.get_mut(&peer).filter(|upgrade| upgrade.stream() == Some(key)) {
            upgrade.handle_failure(cx, own, end.failure());
        }
    }

    /// Begins the tries that have waited for a place or for an observation, in the order in which they began to wait.
    pub(crate) fn advance(&mut self, cx: &mut Context, own: &Addresses) {
        let mut taken = self.upgrades.values().filter(|upgrade| upgrade.has_place()).count();

        // Every wait for a place has the same timeout, so the deadlines give that order.
        let mut in_line = Vec::from_iter(self.upgrades.values_mut());
        in_line.sort_by_key(|upgrade| upgrade.deadline);
        for upgrade in in_line {
            if upgrade.advance(cx, own, taken < MAX_PUNCHES) {
                taken = taken.saturating_add(1);
            }
        }
    }

    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        let deadlines = self.upgrades.values().map(|upgrade| upgrade.deadline);
        deadlines.chain(self.next_retry().map(|(due, _)| due)).min().filter(|deadline| *deadline != Instant::NEVER)
    }

    /// The time and the peer of the retry that is first in line. `None` while no place is free for it.
    fn next_retry(&self) -> Option<(Instant, PeerId)> {
        let (due, peer) =
            self.upgrades.iter().filter_map(|(peer, upgrade)| Some((upgrade.retry_due()?, peer))).min()?;
        (self.running() < RETRY_PLACES).then_some((due.max(self.no_retry_before), *peer))
    }

    pub(crate) fn handle_timeout(&mut self, cx: &mut Context, own: &Addresses) {
        let now = cx.now;
        for upgrade in self.upgrades.values_mut().filter(|upgrade| upgrade.deadline <= now) {
            upgrade.handle_timeout(cx, own);
        }

        if let Some((due, peer)) = self.next_retry()
            && due <= now
            && let Some(upgrade) = self.upgrades.get_mut(&peer)
        {
            self.no_retry_before = cx.after(RETRY_SPACING);
            upgrade.retry(cx, own);
        }
    }
}
