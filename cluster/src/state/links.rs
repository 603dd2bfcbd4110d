//! Sends writes to the linked peers, and compares the map with theirs.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use core::mem::take;

use septa_core::machine::Peer;

use super::{
    backlog::Backlog,
    map::{Id, Map, Sums},
    message::Message,
};
use crate::clock::Reading;

#[derive(Default, Debug)]
pub(super) struct StateLink {
    pub(super) backlog: Backlog,
    is_summary_due: bool,
    is_ask_due: bool,
    is_end_due: bool,
    is_confirm_due: bool,
    pub(super) is_synced: bool,
    pub(super) is_confirmed: bool,
}

#[derive(Default, Debug)]
pub(super) struct Links {
    links: BTreeMap<Peer, StateLink>,
    /// Peers for which there are new messages.
    ready: BTreeSet<Peer>,
    /// One peer is asked at a time, or a newcomer would get the whole map from every member.
    asked: Option<Peer>,
    /// The peers to ask next with their latest digests, each peer at most once.
    waiting: VecDeque<(Peer, u128)>,
    is_leaving: bool,
}

impl Links {
    pub(super) fn get(&self, peer: Peer) -> Option<&StateLink> {
        self.links.get(&peer)
    }

    pub(super) fn insert(&mut self, peer: Peer) {
        self.links.insert(peer, StateLink { is_summary_due: true, ..StateLink::default() });
        self.ready.insert(peer);
    }

    pub(super) fn remove(&mut self, peer: Peer, map: &Map) {
        self.links.remove(&peer);
        self.ready.remove(&peer);
        self.waiting.retain(|&(waiting, _)| waiting != peer);
        self.end_turn(peer, map);
    }

    pub(super) fn broadcast(&mut self, id: Id) {
        self.update_all(|link| link.backlog.push_write(id));
    }

    /// Passes on a peer's write. Those of a first comparison are old news, which a newcomer would send to all.
    pub(super) fn forward(&mut self, id: Id, from: Peer) {
        if self.links.get(&from).is_some_and(|link| link.is_synced) {
            for (peer, link) in self.links.iter_mut().filter(|(peer, _)| **peer != from) {
                link.backlog.push_write(id);
                self.ready.insert(*peer);
            }
        }
    }

    pub(super) fn begin_round(&mut self, map: &Map) {
        self.update_all(|link| link.is_summary_due = true);
        // A peer that never answers must not hold up the others.
        self.asked = None;
        self.ask_next(map);
    }

    pub(super) fn leave(&mut self) {
        if !self.is_leaving {
            self.is_leaving = true;
            self.update_all(|link| link.is_summary_due = true);
        }
    }

    pub(super) fn handle_summary(&mut self, peer: Peer, digest: u128, is_leaving: bool, map: &Map) {
        if is_leaving {
            return self.update(peer, |link| link.is_ask_due = true);
        }
        match self.waiting.iter_mut().find(|(waiting, _)| *waiting == peer) {
            Some((_, latest)) => *latest = digest,
            None => self.waiting.push_back((peer, digest)),
        }
        self.ask_next(map);
    }

    pub(super) fn handle_ask(&mut self, peer: Peer, theirs: &Sums, map: &Map) {
        self.update(peer, |link| {
            // A response that takes longer than a round would never end if each round added to it.
            if !link.is_end_due {
                link.is_end_due = true;
                let differing = map.sums().filter(|(leaf, sum)| theirs.get(leaf) != Some(sum));
                for (leaf, _) in differing {
                    link.backlog.push_leaf(leaf);
                }
            }
        });
    }

    pub(super) fn handle_end(&mut self, peer: Peer, is_leaving: bool, map: &Map) {
        self.update(peer, |link| {
            link.is_synced = true;
            link.is_confirm_due |= is_leaving;
        });
        self.end_turn(peer, map);
    }

    pub(super) fn handle_confirm(&mut self, peer: Peer) {
        if let Some(link) = self.links.get_mut(&peer) {
            link.is_confirmed = self.is_leaving;
        }
    }

    pub(super) fn poll_peer(&mut self) -> Option<Peer> {
        self.ready.pop_first()
    }

    pub(super) fn poll_message<'a>(&mut self, peer: Peer, clock: Reading, map: &'a Map) -> Option<Message<'a>> {
        let link = self.links.get_mut(&peer)?;
        let is_leaving = self.is_leaving;
        if take(&mut link.is_summary_due) {
            Some(Message::Summary { clock, digest: map.digest(), is_leaving })
        } else if take(&mut link.is_ask_due) {
            Some(Message::Ask(map.sums().collect()))
        } else if take(&mut link.is_confirm_due) {
            Some(Message::Confirm)
        } else if let Some(id) = link.backlog.pop(map) {
            Some(Message::Entry(map.stamp(id)?, map.write(id)))
        } else {
            take(&mut link.is_end_due).then_some(Message::End { is_leaving })
        }
    }

    fn end_turn(&mut self, peer: Peer, map: &Map) {
        self.asked.take_if(|asked| *asked == peer);
        self.ask_next(map);
    }

    fn ask_next(&mut self, map: &Map) {
        while self.asked.is_none()
            && let Some((peer, digest)) = self.waiting.pop_front()
        {
            if digest != map.digest() {
                self.asked = Some(peer);
                self.update(peer, |link| link.is_ask_due = true);
            } else if let Some(link) = self.links.get_mut(&peer) {
                link.is_synced = true;
            }
        }
    }

    fn update(&mut self, peer: Peer, change: impl FnOnce(&mut StateLink)) {
        if let Some(link) = self.links.get_mut(&peer) {
            change(link);
            self.ready.insert(peer);
        }
    }

    fn update_all(&mut self, mut change: impl FnMut(&mut StateLink)) {
        for link in self.links.values_mut() {
            change(link);
        }
        self.ready.extend(self.links.keys());
    }
}
