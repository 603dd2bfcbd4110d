//! Sends, forwards and numbers the messages of topics.

use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};
use core::mem;

use bytes::Bytes;
use septa_core::{
    PeerId,
    machine::{Out, Peer, Violation},
    metrics::Metrics,
    node::Node,
};

use super::subscribers::{OVERHEAD, Subscribers};
use crate::{
    view::MAX_VIEW,
    wire::{Reader, TOPICS, Writer},
};

/// Maximum length of a topic's name, in bytes.
pub(crate) const MAX_TOPIC_LEN: usize = 255;
/// Maximum length of a message of a topic: 64 KiB and the tag of its type.
pub(crate) const MAX_TOPIC_MESSAGE_LEN: usize = 64 * 1024 + 8;
/// Memory of the messages for one link at which further ones are dropped. Stops a stuck member from filling memory.
const MAX_QUEUED: usize = 1 << 20;
/// Maximum number of senders that are remembered. The longest silent one goes, so that restarts do not fill memory.
const MAX_SENDERS: usize = 4096;
/// Heartbeats after which no member still forwards a message, so that its mark cannot overtake it.
const FORWARDING_HEARTBEATS: u64 = 3;

const MESSAGE: u8 = 0;
/// Runs, each with the number of its latest message. Reveals a loss that no message precedes or follows.
const MARKS: u8 = 1;

/// Why a command of a topic was refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TopicError {
    /// The name has more than 255 bytes.
    #[error("the name of a topic can have at most {MAX_TOPIC_LEN} bytes")]
    NameTooLong,
    /// The message has more than 64 KiB, beside the tag of its type.
    #[error("a message can have at most 64 KiB; {}", self.advice())]
    MessageTooLong,
    /// This instance has left.
    #[error("this instance is no longer a member of the cluster")]
    Left,
}

septa_core::error_hints!(TopicError {
    Self::MessageTooLong => "put larger data in a cache, and publish its key",
});

#[derive(Default, Debug)]
struct Queue {
    messages: VecDeque<Bytes>,
    bytes: usize,
    /// Whether it has dropped a message since it was last empty.
    has_dropped: bool,
    /// The heartbeat at which the peer gets the marks of all members.
    marks_due: Option<u64>,
}

#[derive(Debug)]
pub(crate) struct Topics {
    local: PeerId,
    /// That of this instance's record.
    pub(crate) run: u64,
    published: u64,
    received: u64,
    missed: u64,
    /// Whether messages of others are passed on, because not all members are linked.
    pub(crate) forwards: bool,
    /// For each run, its highest number and the heartbeat at which that arrived.
    senders: BTreeMap<u64, (u64, u64)>,
    heartbeats: u64,
    published_at: u64,
    queues: BTreeMap<Peer, Queue>,
    ready: BTreeSet<Peer>,
    pub(crate) subscribers: Subscribers,
}

impl Topics {
    pub(crate) fn new(local: PeerId, run: u64) -> Self {
        Self {
            local,
            run,
            published: 0,
            received: 0,
            missed: 0,
            forwards: false,
            senders: BTreeMap::new(),
            queues: BTreeMap::new(),
            ready: BTreeSet::new(),
            subscribers: Subscribers::default(),
            heartbeats: 0,
            published_at: 0,
        }
    }

    pub(crate) fn publish(&mut self, topic: &str, data: &[u8]) {
        self.published = self.published.saturating_add(1);
        self.published_at = self.heartbeats;
        let mut message = Writer::default();
        message.begin(TOPICS, MESSAGE).u64(self.run).u64(self.published).peer(&self.local).str(topic).bytes(data);
        self.send(message.as_bytes(), None);
        self.subscribers.deliver(topic, self.local, data);
    }

    /// Drops the unread messages of banned members.
    pub(crate) fn drop_banned(&mut self, node: &Node) {
        // An allow list need not name the node itself.
        self.subscribers.drop_banned(|member| *member != self.local && node.is_banned(member));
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

    /// Returns this instance's mark for a peer that may have missed messages. Where members forward, it schedules all marks.
    fn mark(&mut self, peer: Peer) -> Option<Bytes> {
        if self.forwards {
            self.queues.get_mut(&peer)?.marks_due = Some(self.heartbeats.saturating_add(FORWARDING_HEARTBEATS));
        }
        (!self.forwards).then(|| encode_marks(&[(self.run, self.published)]))
    }

    /// Sends the marks that are due. A sender that has published meanwhile needs none, since that has revealed any gap.
    pub(crate) fn handle_heartbeat(&mut self, members: impl Iterator<Item = u64>) {
        self.heartbeats = self.heartbeats.saturating_add(1);
        let now = self.heartbeats;
        let mut due = self.queues.iter_mut().filter(|(_, queue)| queue.marks_due == Some(now)).peekable();
        if due.peek().is_none() {
            return;
        }
        let others = members.filter_map(|run| Some((run, *self.senders.get(&run)?)));
        let all = others.chain([(self.run, (self.published, self.published_at))]);
        let quiet = all.filter(|(_, (_, at))| at.saturating_add(FORWARDING_HEARTBEATS) <= now);
        let marks = encode_marks(&Vec::from_iter(quiet.map(|(run, (number, _))| (run, number))));
        for (peer, queue) in due {
            queue.push(marks.clone());
            self.ready.insert(*peer);
        }
    }

    pub(crate) fn handle_peer(&mut self, peer: Peer) {
        self.queues.insert(peer, Queue::default());
        if let Some((mark, queue)) = self.mark(peer).zip(self.queues.get_mut(&peer)) {
            queue.push(mark);
            self.ready.insert(peer);
        }
    }

    pub(crate) fn handle_gone(&mut self, peer: Peer) {
        self.queues.remove(&peer);
        self.ready.remove(&peer);
    }

    pub(crate) fn handle_message(&mut self, peer: Peer, message: &[u8]) -> Result<(), Violation> {
        let from = &mut Reader::new(message);
        let [_, kind @ (MESSAGE | MARKS)] = from.array()? else { return Ok(()) };
        if kind == MARKS {
            return self.handle_marks(peer, from);
        }

        let run = from.u64()?;
        let number = from.u64()?;
        let sender = from.peer()?;
        let topic = from.str(MAX_TOPIC_LEN)?;
        let data = from.bytes(MAX_TOPIC_MESSAGE_LEN)?;

        if run != self.run && self.advance(run, number.saturating_sub(1), number) {
            self.received = self.received.saturating_add(1);
            self.subscribers.deliver(topic, sender, data);
            if self.forwards {
                self.send(message, Some(peer));
            }
        }
        Ok(())
    }

    fn handle_marks(&mut self, peer: Peer, from: &mut Reader<'_>) -> Result<(), Violation> {
        let mut news = Vec::new();
        for _ in 0..from.count(MAX_VIEW)? {
            let run = from.u64()?;
            let number = from.u64()?;
            let is_unknown = !self.senders.contains_key(&run);
            if run != self.run && (self.advance(run, number, number) || is_unknown) {
                news.push((run, number));
            }
        }

        if self.forwards && !news.is_empty() {
            self.send(&encode_marks(&news), Some(peer));
        }
        Ok(())
    }

    /// Raises a sender's number, and reports a gap unless it was `expected`. Returns false if it was as high already.
    fn advance(&mut self, run: u64, expected: u64, number: u64) -> bool {
        if self.senders.len() >= MAX_SENDERS
            && !self.senders.contains_key(&run)
            && let Some((&oldest, _)) = self.senders.iter().min_by_key(|(_, (_, at))| *at)
        {
            self.senders.remove(&oldest);
        }

        let (highest, at) = self.senders.entry(run).or_insert((expected, self.heartbeats));
        if let missed @ 1.. = expected.saturating_sub(*highest) {
            self.missed = self.missed.saturating_add(missed);
            self.subscribers.report_gap(missed);
        }

        let is_higher = *highest < number;
        if is_higher {
            *highest = number;
            *at = self.heartbeats;
        }
        is_higher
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
            None => mem::take(&mut queue.has_dropped).then(|| self.mark(peer)).flatten(),
        };
        message.map(|message| out.share(message)).is_some()
    }

    pub(crate) fn collect_metrics(&self, metrics: &mut Metrics) {
        let name = "septa_cluster_topic_messages_total";
        let help = "Messages of the cluster's topics at this instance.";
        let counts = [self.published, self.received, self.missed, self.subscribers.dropped];
        for (outcome, count) in ["published", "received", "missed", "unread"].into_iter().zip(counts) {
            metrics.add(name, help, &[("outcome", outcome)], count);
        }
    }
}

fn encode_marks(marks: &[(u64, u64)]) -> Bytes {
    let mut message = Writer::default();
    message.begin(TOPICS, MARKS).count(marks.len());
    for &(run, number) in marks {
        message.u64(run).u64(number);
    }
    message.into_bytes().into()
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
    fn a_new_neighbour_gets_no_mark_of_a_message_that_others_may_still_forward() {
        let (mut topics, mut out) = (Topics::new(septa_core::testing::swarm::peer_id(0), 0), Out::unframed());
        topics.forwards = true;
        topics.advance(1, 7, 7);
        topics.handle_peer(Peer::new(1));
        for number in 1..=FORWARDING_HEARTBEATS {
            topics.advance(2, number, number);
            topics.handle_heartbeat([1, 2].into_iter());
        }
        while topics.poll_message(Peer::new(1), &mut out) {}
        assert_eq!(Vec::from_iter(out.drain()), [encode_marks(&[(1, 7), (0, 0)])]);
    }

    #[test]
    fn senders_are_remembered_up_to_their_limit() {
        let mut topics = Topics::new(septa_core::testing::swarm::peer_id(0), 0);
        assert!((0..=MAX_SENDERS as u64).all(|run| topics.advance(run, 0, 1)));
        assert_eq!((topics.senders.len(), topics.advance(1, 0, 1)), (MAX_SENDERS, false));
    }
}
