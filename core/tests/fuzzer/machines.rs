//! Small machines. Each has at most one planted bug, and is correct with [`Bug::None`].

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};

use bytes::Bytes;
use septa_core::{
    Instant, PeerId, ProtocolId,
    machine::{
        Arrival, Dialogue, DialogueId, Exchange, Failure, Inquiry, Machine, Opening, Out, Peer, Protocol, Question,
        Reply, Step, Violation, Wish,
    },
    testing::swarm::peer_id,
};

const PROTOCOLS: &[ProtocolId] = &[ProtocolId::from_static("/planted/1")];
const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Default, Debug)]
pub(crate) enum Bug {
    #[default]
    None,
    KindIsIndex,
    LengthTrusted,
    UnwrapAfterLogout,
    SumOverflows,
    ByteCounter,
    ShortCounter,
    PeerNeverFreed,
    UnboundedQueue,
    SeenNeverPruned,
    EchoLoop,
    EndlessOutput,
    EndlessEvents,
    EndlessPollPeer,
    EndlessPollWish,
    StuckDeadline,
    EndlessLoop,
    HugeAllocation,
    UnknownReply,
    RetryAtOnce,
    RepeatedRequest,
    AfterChallenge,
}

pub(crate) const SAMPLES: [&[u8]; 6] =
    [b"SEPT\0ada", b"SEPT\x01\0\x05hello", b"SEPT\x02\0\0\0\x07", b"SEPT\x03", b"SEPT\x04abcd", b"SEPT\x05"];

/// A server with sessions. A message is `SEPT`, a kind and a body.
#[derive(Default)]
pub(crate) struct Server {
    bug: Bug,
    ids: BTreeMap<Peer, PeerId>,
    /// The name of each peer that has logged in; `None` after it has logged out.
    sessions: BTreeMap<PeerId, Option<Vec<u8>>>,
    queues: BTreeMap<Peer, VecDeque<&'static [u8]>>,
    ready: BTreeSet<Peer>,
    seen: BTreeSet<Vec<u8>>,
    sum: u32,
    pings: u32,
    deadline: Option<Instant>,
}

impl Server {
    const MAX_SEEN: usize = 1000;

    pub(crate) fn new(bug: Bug) -> Self {
        Self { bug, ..Self::default() }
    }

    pub(crate) fn size(&self) -> usize {
        self.sessions.len() + self.seen.len() + self.queues.values().map(VecDeque::len).sum::<usize>()
    }

    fn queue(&mut self, peer: Peer, message: &'static [u8]) {
        let queue = self.queues.entry(peer).or_default();
        if queue.len() < 100 || self.bug == Bug::UnboundedQueue {
            queue.push_back(message);
        }
        self.ready.insert(peer);
    }
}

impl Protocol for Server {
    type Event = ();

    fn protocols(&self) -> &[ProtocolId] {
        PROTOCOLS
    }

    fn poll_event(&mut self) -> Option<()> {
        (self.bug == Bug::EndlessEvents && self.pings > 0).then_some(())
    }

    fn poll_wish(&mut self) -> Option<Wish> {
        (self.bug == Bug::EndlessPollWish && self.pings > 0).then(|| Wish::Release(peer_id(0)))
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.deadline
    }

    fn handle_timeout(&mut self, _: Instant) {
        // The correct timer catches up tick by tick after a jump of the clock.
        let period = if self.bug == Bug::StuckDeadline { Duration::ZERO } else { SECOND };
        self.deadline = self.deadline.map(|deadline| deadline.saturating_add(period));
    }
}

impl Machine for Server {
    fn handle_peer(&mut self, now: Instant, peer: Peer, _: &ProtocolId, arrival: &Arrival) {
        self.ids.insert(peer, arrival.id);
        self.deadline.get_or_insert(now.saturating_add(SECOND));
    }

    fn handle_reopened(&mut self, _: Instant, _: Peer) {}

    fn handle_gone(&mut self, _: Instant, peer: Peer) {
        let id = self.ids.remove(&peer).unwrap();
        self.queues.remove(&peer);
        if self.bug != Bug::PeerNeverFreed {
            self.sessions.remove(&id);
        }
    }

    fn handle_message(&mut self, _: Instant, peer: Peer, message: Bytes) -> Result<(), Violation> {
        let (bug, id) = (self.bug, self.ids[&peer]);
        match message.strip_prefix(b"SEPT").ok_or(Violation)? {
            [0, name @ ..] => _ = self.sessions.insert(id, Some(name.to_vec())),
            [1, high, low, text @ ..] => {
                let (session, len) =
                    (self.sessions.get(&id).ok_or(Violation)?, u16::from_be_bytes([*high, *low]).into());
                assert!(bug != Bug::UnwrapAfterLogout || session.is_some(), "no name");
                assert!(bug != Bug::LengthTrusted || len <= text.len(), "out of range");
                while std::hint::black_box(bug == Bug::EndlessLoop && len == 0) {}
                if bug == Bug::HugeAllocation {
                    std::hint::black_box(Vec::<[u8; 2048]>::with_capacity(len));
                }
                text.get(..len).ok_or(Violation)?;
            }
            [2, a, b, c, d] => {
                let sum = self.sum.checked_add(u32::from_be_bytes([*a, *b, *c, *d]));
                assert!(bug != Bug::SumOverflows || sum.is_some(), "overflow");
                self.sum = sum.ok_or(Violation)?;
            }
            [3] => {
                self.pings += 1;
                self.queue(peer, b"SEPT\x06");
            }
            [4, key @ ..] => {
                self.seen.insert(key.to_vec());
                if self.seen.len() > Self::MAX_SEEN && bug != Bug::SeenNeverPruned {
                    self.seen.pop_first();
                }
            }
            [5] => _ = self.sessions.get_mut(&id).ok_or(Violation)?.take(),
            [6] if bug == Bug::EchoLoop => self.queue(peer, b"SEPT\x06"),
            [6] => {}
            [7..=255, ..] if bug == Bug::KindIsIndex => panic!("no such kind"),
            _ => return Err(Violation),
        }
        assert!(bug != Bug::ByteCounter || self.pings <= u8::MAX.into(), "overflow");
        assert!(bug != Bug::ShortCounter || self.pings <= u16::MAX.into(), "overflow");
        Ok(())
    }

    fn poll_peer(&mut self) -> Option<Peer> {
        if self.bug == Bug::EndlessPollPeer { self.ready.first().copied() } else { self.ready.pop_first() }
    }

    fn poll_message(&mut self, _: Instant, peer: Peer, out: &mut Out) {
        if self.bug == Bug::EndlessOutput {
            out.write(&[b'x'; 200]);
        } else if let Some(message) = self.queues.get_mut(&peer).and_then(VecDeque::pop_front) {
            out.write(message);
        }
    }
}

/// Asks for tickets. A request and its response are `TICKET` and a number.
#[derive(Default)]
pub(crate) struct Client<const PREFIXED: bool> {
    bug: Bug,
    unasked: Vec<PeerId>,
    pending: BTreeSet<u64>,
    last: u64,
}

impl<const PREFIXED: bool> Client<PREFIXED> {
    pub(crate) fn new(bug: Bug) -> Self {
        Self { bug, ..Self::default() }
    }

    pub(crate) fn ask(&mut self, peer: usize) {
        self.unasked.push(peer_id(peer));
    }
}

fn ticket(message: &[u8]) -> Result<u64, Violation> {
    Ok(u64::from_be_bytes(message.strip_prefix(b"TICKET").and_then(|rest| rest.try_into().ok()).ok_or(Violation)?))
}

impl<const PREFIXED: bool> Protocol for Client<PREFIXED> {
    type Event = ();

    fn protocols(&self) -> &[ProtocolId] {
        PROTOCOLS
    }

    fn served(&self) -> &[ProtocolId] {
        &[]
    }
}

impl<const PREFIXED: bool> Exchange for Client<PREFIXED> {
    fn has_length_prefix(&self) -> bool {
        PREFIXED
    }

    fn poll_question(&mut self, _: Instant) -> Option<Question> {
        let to = self.unasked.pop()?;
        self.last += 1;
        self.pending.insert(self.last);
        let body = [&b"TICKET"[..], &self.last.to_be_bytes()].concat().into();
        Some(Question { id: self.last, to, body, timeout: 5 * SECOND })
    }

    fn handle_answer(&mut self, _: Instant, id: u64, response: Result<Bytes, Failure>) -> Result<(), Violation> {
        if response.is_err() && self.bug == Bug::RetryAtOnce {
            self.ask(0);
        }
        let is_known = response.map_or(Ok(id), |response| ticket(&response)).map(|id| self.pending.contains(&id));
        self.pending.remove(&id);
        assert!(self.bug != Bug::UnknownReply || is_known != Ok(false), "unknown id");
        is_known.map(drop)
    }

    fn handle_question(&mut self, _: Instant, _: &PeerId, _: Inquiry, _: Bytes) -> Result<Reply, Violation> {
        Err(Violation)
    }
}

/// Serves a [`Client`], as a dialogue.
#[derive(Default)]
pub(crate) struct Desk {
    bug: Bug,
    steps: BTreeMap<DialogueId, Vec<Step>>,
    last: u64,
}

impl Desk {
    pub(crate) fn new(bug: Bug) -> Self {
        Self { bug, ..Self::default() }
    }
}

impl Protocol for Desk {
    type Event = ();

    fn protocols(&self) -> &[ProtocolId] {
        PROTOCOLS
    }
}

impl Dialogue for Desk {
    fn poll_open(&mut self, _: Instant, _: DialogueId) -> Option<Opening> {
        None
    }

    fn handle_inbound(&mut self, _: Instant, _: DialogueId, _: &PeerId, _: &ProtocolId) {}

    fn poll_step(&mut self, _: Instant, id: DialogueId) -> Step {
        self.steps.get_mut(&id).and_then(Vec::pop).unwrap_or(Step::Receive)
    }

    fn handle_message(&mut self, _: Instant, id: DialogueId, message: Bytes) -> Result<(), Violation> {
        if self.steps.contains_key(&id) {
            assert!(self.bug != Bug::AfterChallenge || ticket(&message) != Ok(self.last), "the challenge is met");
        }
        let number = ticket(&message)?;
        assert!(self.bug != Bug::RepeatedRequest || number != self.last, "issued twice");
        self.last =
            if self.bug == Bug::AfterChallenge { number.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ 1 } else { number };
        let reply = Step::Send([&b"TICKET"[..], &self.last.to_be_bytes()].concat().into());
        self.steps.insert(id, vec![reply]);
        Ok(())
    }

    fn handle_ended(&mut self, _: Instant, id: DialogueId, _: Result<(), Failure>) {
        self.steps.remove(&id);
    }
}
