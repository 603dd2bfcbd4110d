//! The queues of this instance's subscribers.

use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    string::String,
};
use core::mem;

use bytes::Bytes;
use septa_core::PeerId;

/// Maximum memory of the messages that wait for a subscriber. Stops a slow one from filling memory, or delaying others.
const MAX_UNREAD: usize = 4 << 20;
/// The memory that a queued message takes beside its bytes.
pub(super) const OVERHEAD: usize = 128;

/// Identifies a subscription to a topic of the cluster.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct SubscriptionId(u64);

/// The next thing that a subscriber learns.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TopicEvent {
    /// A member has published this. It can be this instance.
    Message(TopicMessage),
    /// So many messages were lost at this point. Those lost on the way can have been of other topics.
    Missed(u64),
}

/// A message of a topic.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct TopicMessage {
    /// The member that has published it.
    pub from: PeerId,
    /// The bytes that [`Instance::publish`](crate::Instance::publish) was given.
    pub data: Bytes,
}

#[derive(Default, Debug)]
struct Subscriber {
    topic: String,
    /// Each message, with the number of those that were lost before it.
    unread: VecDeque<(u64, TopicMessage)>,
    bytes: usize,
    /// Messages lost after the last unread one.
    missed: u64,
}

#[derive(Default, Debug)]
pub(crate) struct Subscribers {
    all: BTreeMap<SubscriptionId, Subscriber>,
    last_id: u64,
    readable: BTreeSet<SubscriptionId>,
    /// Messages for which a subscriber had no room.
    pub(super) dropped: u64,
}

impl Subscribers {
    pub(crate) fn insert(&mut self, topic: &str) -> SubscriptionId {
        self.last_id = self.last_id.saturating_add(1);
        self.all.insert(SubscriptionId(self.last_id), Subscriber { topic: topic.into(), ..Subscriber::default() });
        SubscriptionId(self.last_id)
    }

    pub(crate) fn remove(&mut self, id: SubscriptionId) {
        self.all.remove(&id);
        self.readable.remove(&id);
    }

    pub(super) fn deliver(&mut self, topic: &str, from: PeerId, data: &[u8]) {
        let mut copy = None;
        for (id, subscriber) in self.all.iter_mut().filter(|(_, it)| it.topic == topic) {
            let bytes = subscriber.bytes.saturating_add(data.len()).saturating_add(OVERHEAD);
            if bytes > MAX_UNREAD {
                subscriber.missed = subscriber.missed.saturating_add(1);
                self.dropped = self.dropped.saturating_add(1);
            } else {
                let data = copy.get_or_insert_with(|| Bytes::copy_from_slice(data)).clone();
                subscriber.unread.push_back((mem::take(&mut subscriber.missed), TopicMessage { from, data }));
                subscriber.bytes = bytes;
            }
            self.readable.insert(*id);
        }
    }

    pub(super) fn report_gap(&mut self, missed: u64) {
        for subscriber in self.all.values_mut() {
            subscriber.missed = subscriber.missed.saturating_add(missed);
        }
        self.readable.extend(self.all.keys());
    }

    /// Drops the unread messages of the members that `is_banned` selects. The gaps between them stay.
    pub(crate) fn drop_banned(&mut self, is_banned: impl Fn(&PeerId) -> bool) {
        for subscriber in self.all.values_mut() {
            let mut gap: u64 = 0;
            for (missed, message) in mem::take(&mut subscriber.unread) {
                gap = gap.saturating_add(missed);
                if is_banned(&message.from) {
                    subscriber.bytes = subscriber.bytes.saturating_sub(message.data.len()).saturating_sub(OVERHEAD);
                } else {
                    subscriber.unread.push_back((mem::take(&mut gap), message));
                }
            }
            subscriber.missed = subscriber.missed.saturating_add(gap);
        }
    }

    pub(crate) fn poll_readable(&mut self) -> Option<SubscriptionId> {
        self.readable.pop_first()
    }

    pub(crate) fn poll(&mut self, id: SubscriptionId) -> Option<TopicEvent> {
        let Subscriber { unread, bytes, missed, .. } = self.all.get_mut(&id)?;
        if let missed @ 1.. = mem::take(unread.front_mut().map_or(missed, |(before, _)| before)) {
            return Some(TopicEvent::Missed(missed));
        }
        let (_, message) = unread.pop_front()?;
        *bytes = bytes.saturating_sub(message.data.len()).saturating_sub(OVERHEAD);
        Some(TopicEvent::Message(message))
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;
    use core::iter;

    use septa_core::testing::swarm::peer_id;

    use super::*;

    #[test]
    fn a_ban_drops_the_messages_of_a_member_and_keeps_the_gaps() {
        let mut subscribers = Subscribers::default();
        let id = subscribers.insert("news");
        for member in [1, 2, 1] {
            subscribers.report_gap(1);
            subscribers.deliver("news", peer_id(member), b"hi");
        }
        subscribers.drop_banned(|member| *member == peer_id(1));

        let kept = TopicEvent::Message(TopicMessage { from: peer_id(2), data: "hi".into() });
        let events = Vec::from_iter(iter::from_fn(|| subscribers.poll(id)));
        assert_eq!(events, [TopicEvent::Missed(2), kept, TopicEvent::Missed(1)]);
        assert_eq!(subscribers.all[&id].bytes, 0);
    }
}
