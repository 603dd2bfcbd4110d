//! The notices that wait for the application.

use alloc::{
    collections::{BTreeMap, VecDeque},
    vec::Vec,
};
use core::mem;

use septa_core::{PeerId, node::MAX_MERGED_PEERS};

use super::Notice;

/// Maximum number of notices about members of the group. Stops strangers that connect in a loop from filling memory.
const MAX_ADMISSIONS: usize = 256;
/// Maximum number of notices of losses about one peer, and of ended losses. Stops ever new topics from filling memory.
const MAX_PER_PEER: usize = 1024;

/// A bounded queue of notices that never drops a loss.
///
/// A notice of a loss replaces the queued one with the same topic, cause and peer. The losses of more than
/// [`MAX_MERGED_PEERS`] peers become one [count](Notice::FurtherLosses). Of the other notices, the latest 256 are kept.
#[derive(Default, Debug)]
pub struct Notices {
    /// By the number of their arrival.
    queued: BTreeMap<u64, Notice>,
    arrivals: u64,
    /// The numbers of each peer's notices of losses. Ended losses have no peer.
    losses: BTreeMap<Option<PeerId>, Vec<u64>>,
    /// The numbers of the other notices, the oldest first.
    admissions: VecDeque<u64>,
    further_losses: u64,
}

impl Notices {
    /// Adds a notice.
    pub fn push(&mut self, notice: Notice) {
        self.arrivals = self.arrivals.saturating_add(1);
        match notice {
            Notice::LossBegan(.., peer) => self.push_loss(Some(peer), notice),
            Notice::LossEnded(..) => self.push_loss(None, notice),
            Notice::FurtherLosses(count) => self.further_losses = self.further_losses.saturating_add(count),
            Notice::Refused(..) | Notice::Admitted(_) => {
                if self.admissions.len() >= MAX_ADMISSIONS
                    && let Some(oldest) = self.admissions.pop_front()
                {
                    self.queued.remove(&oldest);
                }
                self.admissions.push_back(self.arrivals);
                self.queued.insert(self.arrivals, notice);
            }
        }
    }

    fn push_loss(&mut self, peer: Option<PeerId>, mut notice: Notice) {
        let named_peers = self.losses.len().saturating_sub(self.losses.contains_key(&None).into());
        if peer.is_some() && named_peers >= MAX_MERGED_PEERS && !self.losses.contains_key(&peer) {
            return self.push(Notice::FurtherLosses(1));
        }

        // The merged notice moves to the end, so that the last notice of a topic tells whether the loss goes on.
        let numbers = self.losses.entry(peer).or_default();
        let is_same = |number: &mut u64| self.queued.get(number).is_some_and(|queued| is_same_subject(queued, &notice));
        let earlier = numbers.extract_if(.., is_same).next();
        let earlier = earlier.and_then(|number| self.queued.remove(&number));
        if let (Some(Notice::LossEnded(.., earlier)), Notice::LossEnded(.., count)) = (earlier, &mut notice) {
            *count = count.saturating_add(earlier);
        }

        if numbers.len() >= MAX_PER_PEER {
            return self.push(Notice::FurtherLosses(1));
        }
        numbers.push(self.arrivals);
        self.queued.insert(self.arrivals, notice);
    }

    /// Takes the oldest notice. The count of further losses comes last.
    pub fn pop(&mut self) -> Option<Notice> {
        let Some((number, notice)) = self.queued.pop_first() else {
            return Some(mem::take(&mut self.further_losses)).filter(|count| *count > 0).map(Notice::FurtherLosses);
        };

        self.admissions.pop_front_if(|oldest| *oldest == number);
        let peer = if let Notice::LossBegan(.., peer) = notice { Some(peer) } else { None };
        if let Some(numbers) = self.losses.get_mut(&peer) {
            numbers.retain(|other| *other != number);
            if numbers.is_empty() {
                self.losses.remove(&peer);
            }
        }
        Some(notice)
    }
}

fn is_same_subject(one: &Notice, other: &Notice) -> bool {
    match (one, other) {
        (Notice::LossEnded(topic, cause, _), Notice::LossEnded(other_topic, other_cause, _)) => {
            topic == other_topic && cause == other_cause
        }
        _ => one == other,
    }
}

#[cfg(test)]
mod tests {
    use alloc::format;
    use core::iter;

    use septa_core::testing::swarm::peer_id;

    use super::*;
    use crate::gossip::Loss::QueueFull;

    fn began(topic: &str, peer: usize) -> Notice {
        Notice::LossBegan(topic.into(), QueueFull, peer_id(peer))
    }

    fn pass(pushed: impl IntoIterator<Item = Notice>) -> Vec<Notice> {
        let mut notices = Notices::default();
        for notice in pushed {
            notices.push(notice);
        }
        let popped = iter::from_fn(|| notices.pop()).collect();
        assert!(notices.losses.is_empty() && notices.admissions.is_empty());
        popped
    }

    #[test]
    fn strangers_displace_only_each_other() {
        let admitted = |peers: core::ops::Range<usize>| peers.map(|peer| Notice::Admitted(peer_id(peer)));
        let expected = Vec::from_iter(iter::once(began("a", 1)).chain(admitted(744..1000)));
        assert_eq!(pass(iter::once(began("a", 1)).chain(admitted(0..1000))), expected);
    }

    #[test]
    fn losses_of_one_peer_and_topic_are_merged_and_the_last_notice_tells_the_state() {
        let ended = |count| Notice::LossEnded("a".into(), QueueFull, count);
        let pushed = [began("a", 1), began("b", 1), ended(2), began("a", 1), ended(3), began("a", 1), began("a", 2)];
        assert_eq!(pass(pushed), [began("b", 1), ended(5), began("a", 1), began("a", 2)]);
    }

    #[test]
    fn losses_beyond_the_limits_become_a_count() {
        let of_peers = |count| (0..count).map(|peer| began("a", peer));
        let expected = Vec::from_iter(of_peers(MAX_MERGED_PEERS).chain([Notice::FurtherLosses(7)]));
        assert_eq!(pass(of_peers(MAX_MERGED_PEERS + 7)), expected);

        let of_topics = |count| (0..count).map(|topic| began(&format!("{topic}"), 1));
        let expected = Vec::from_iter(of_topics(MAX_PER_PEER).chain([Notice::FurtherLosses(2)]));
        assert_eq!(pass(of_topics(MAX_PER_PEER + 2)), expected);
    }
}
