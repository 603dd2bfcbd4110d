//! Sends, forwards and numbers the messages of topics.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use core::mem;

use bytes::Bytes;
use septa_core::{
    Instant, PeerId,
    machine::{Out, Peer, Violation},
    metrics::Metrics,
};

use super::subscribers::{OVERHEAD, Subscribers};
use crate::wire::{Reader, TOPICS, Writer};

/// Maximum length of a topic's name, in bytes.
pub(crate) const MAX_TOPIC_LEN: usize = 255;
/// Maximum length of a message of a topic: 64 KiB and the tag of its type.
pub(crate) const MAX_TOPIC_MESSAGE_LEN: usize = 64 * 1024 + 8;
/// Memory of the messages for one link at which further ones are dropped. Stops a stuck member from filling memory.
const MAX_QUEUED: usize = 1 << 20;
/// Maximum number of senders that are remembered. The longest silent one goes, so that restarts do not fill memory.
const MAX_SENDERS: usize = 4096;

const MESSAGE: u8 = 0;
/// The number of the sender's latest message. Reveals a loss that no further message follows.
const MARK: u8 = 1;

/// Why a command of a topic was refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TopicError {
    /// The name has more than 255 bytes.
    #[error("the name of a topic can have at most {MAX_TOPIC_LEN} bytes")]
    NameTooLong,
    /// The message has more than 64 KiB, beside the tag of its type.
    #[error("a message can have at most 64 KiB; put larger data in a cache, and publish its key")]
    MessageTooLong,
    /// This instance has left.
    #[error("this instance is no longer a member of the cluster")]
    Left,
}

#[derive(Default, Debug)]
struct Queue {
    messages: VecDeque<Bytes>,
    bytes: usize,
    /// Whether it has dropped a message since it was last empty.
    has_dropped: bool,
}

#[derive(Debug)]
pub(crate) struct Topics {
    local: PeerId,
    /// Random for each start.
    pub(crate) run: u64,
    published: u64,
    received: u64,
    missed: u64,
    /// Whether messages of others are passed on, because not all members are linked.
    pub(crate) forwards: bool,
    /// For each run, its highest number and when that arrived.
    senders: BTreeMap<u64, (u64, Instant)>,
    queues: BTreeMap<Peer, Queue>,
    ready: BTreeSet<Peer>,
    pub(crate) subscribers: Subscribers,
}

impl Topics {
    pub(crate) fn new(local: PeerId, run: u64) -> Self {
        let (published, received, missed, forwards, senders, queues, ready, subscribers) = Default::default();
        Self { local, run, published, received, missed, forwards, senders, queues, ready, subscribers }
    }

    pub(crate) fn publish(&mut self, topic: &str, data: &[u8]) {
        self.published = self.published.saturating_add(1);
        let mut message = Writer::default();
        message.begin(TOPICS, MESSAGE).u64(self.run).u64(self.published).peer(&self.local).str(topic).bytes(data);
        self.send(message.as_bytes(), None);
        self.subscribers.deliver(topic, self.local, data);
    }

    /// Whether a message would be dropped only on links that are already dropping.
    pub(crate) fn has_room(&self) -> bool {
        self.queues.values().all(|queue| queue.bytes < MAX_QUEUED || queue.has_dropped)
    }

    pub(crate) fn is_flushed(&self, peer: Peer) -> bool {
        self.queues.get(&peer).is_none_or(|queue| queue.messages.is_empty())
    }

    fn send(&mut self, message: &[u8], except: Option<Peer>) {
        let message = Bytes::copy_from_slice(message);
        for (peer, queue) in self.queues.iter_mut().filter(|(peer, _)| Some(**peer) != except) {
            queue.push(message.clone());
            self.ready.insert(*peer);
        }
    }

    /// `None` where it could overtake messages that others still forward.
    fn mark(&self) -> Option<Bytes> {
        let mut mark = Writer::default();
        mark.begin(TOPICS, MARK).u64(self.run).u64(self.published);
        (!self.forwards).then(|| mark.into_bytes().into())
    }

    pub(crate) fn handle_peer(&mut self, peer: Peer) {
        let mut queue = Queue::default();
        self.mark().into_iter().for_each(|mark| queue.push(mark));
        self.queues.insert(peer, queue);
        self.ready.insert(peer);
    }

    pub(crate) fn handle_gone(&mut self, peer: Peer) {
        self.queues.remove(&peer);
        self.ready.remove(&peer);
    }

    pub(crate) fn handle_message(&mut self, now: Instant, peer: Peer, message: &[u8]) -> Result<(), Violation> {
        let from = &mut Reader::new(message);
        let [_, kind @ (MESSAGE | MARK)] = from.array()? else { return Ok(()) };
        let (run, number) = (from.u64()?, from.u64()?);
        if kind == MARK {
            self.advance(now, run, number, number);
            return Ok(());
        }
        let (sender, topic, data) = (from.peer()?, from.str(MAX_TOPIC_LEN)?, from.bytes(MAX_TOPIC_MESSAGE_LEN)?);
        if run != self.run && self.advance(now, run, number.saturating_sub(1), number) {
            self.received = self.received.saturating_add(1);
            self.subscribers.deliver(topic, sender, data);
            if self.forwards {
                self.send(message, Some(peer));
            }
        }
        Ok(())
    }

    /// Raises a sender's number, and reports a gap unless it was `expected`. Returns false if it was as high already.
    fn advance(&mut self, now: Instant, run: u64, expected: u64, number: u64) -> bool {
        if self.senders.len() >= MAX_SENDERS
            && !self.senders.contains_key(&run)
            && let Some((&oldest, _)) = self.senders.iter().min_by_key(|(_, (_, at))| *at)
        {
            self.senders.remove(&oldest);
        }
        let (highest, at) = self.senders.entry(run).or_insert((expected, now));
        if let missed @ 1.. = expected.saturating_sub(*highest) {
            self.missed = self.missed.saturating_add(missed);
            self.subscribers.report_gap(missed);
        }
        *at = now;
        mem::replace(highest, number.max(*highest)) < number
    }

    pub(crate) fn poll_peer(&mut self) -> Option<Peer> {
        self.ready.pop_first()
    }

    /// Writes the next message for the peer. False if there is none.
    pub(crate) fn poll_message(&mut self, peer: Peer, out: &mut Out) -> bool {
        let Some(queue) = self.queues.get_mut(&peer) else { return false };
        let message = match queue.messages.pop_front() {
            Some(message) => {
                queue.bytes = queue.bytes.saturating_sub(message.len()).saturating_sub(OVERHEAD);
                Some(message)
            }
            None => mem::take(&mut queue.has_dropped).then(|| self.mark()).flatten(),
        };
        message.map(|message| out.share(message)).is_some()
    }

    pub(crate) fn collect_metrics(&self, metrics: &mut Metrics) {
        let (name, help) = ("septa_cluster_topic_messages_total", "Messages of the cluster's topics at this instance.");
        let counts = [self.published, self.received, self.missed, self.subscribers.dropped];
        for (outcome, count) in ["published", "received", "missed", "unread"].into_iter().zip(counts) {
            metrics.add(name, help, &[("outcome", outcome)], count);
        }
    }
}

impl Queue {
    fn push(&mut self, message: Bytes) {
        if self.bytes >= MAX_QUEUED {
            self.has_dropped = true;
        } else {
            self.bytes = self.bytes.saturating_add(message.len()).saturating_add(OVERHEAD);
            self.messages.push_back(message);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn senders_are_remembered_up_to_their_limit() {
        let mut topics = Topics::new(septa_core::testing::swarm::peer_id(0), 0);
        assert!((0..=MAX_SENDERS as u64).all(|run| topics.advance(Instant::EPOCH, run, 0, 1)));
        assert_eq!((topics.senders.len(), topics.advance(Instant::EPOCH, 1, 0, 1)), (MAX_SENDERS, false));
    }
}
