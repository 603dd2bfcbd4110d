//! Machines that do as a test says, report every call, and panic if a carrier breaks the contract.

use alloc::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    vec::Vec,
};

use bytes::Bytes;

use crate::{
    Instant, PeerId, ProtocolId,
    machine::{
        Arrival, Dialogue, DialogueId, Exchange, Failure, Inquiry, Limits, Machine, Opening, Out, Peer, Protocol,
        Question, Reply, Step, Violation, Wish,
    },
    node::{Dialed, FailedAttempt},
    protocol::identify::RemoteInfo,
};

/// The default protocol of a [`Probe`].
pub const PROBE: ProtocolId = ProtocolId::from_static("/test/probe/1");

/// A machine of the form [`Messages`], [`Questions`] or [`Steps`]. A message that begins with `!` is a violation.
#[derive(Default, Debug)]
pub struct Probe<F> {
    /// The state of the form.
    pub form: F,
    /// Replaces [`PROBE`].
    pub protocols: Option<Vec<ProtocolId>>,
    /// The limits.
    pub limits: Limits,
    /// Commands that the carrier has yet to take.
    #[doc(alias = "commands")]
    pub wishes: VecDeque<Wish>,
    /// Events that the carrier has yet to take.
    pub seen: VecDeque<Seen>,
    /// The connected peers, with their latest information.
    pub connected: BTreeMap<PeerId, Arrival>,
    /// How often a connected peer has sent new information.
    pub updates: usize,
}

/// A call that a [`Probe`] has received.
#[derive(Clone, PartialEq, Eq, Debug)]
#[allow(missing_docs, reason = "each is named after its method")]
pub enum Seen {
    DialFailed { peer: PeerId, attempts: usize },
    Dialed(Dialed),
    LastHeard(Option<Instant>),
    Peer(PeerId, ProtocolId),
    Reopened(PeerId),
    Gone(PeerId),
    Message(Bytes),
    Answer(u64, Result<Bytes, Failure>),
    Abandoned,
    Ended(Result<(), Failure>),
}

impl<F> Probe<F> {
    fn receive(&mut self, message: Bytes) -> Result<(), Violation> {
        judge(&message).map(|()| self.seen.push_back(Seen::Message(message)))
    }
}

fn judge(message: &[u8]) -> Result<(), Violation> {
    if message.starts_with(b"!") { Err(Violation) } else { Ok(()) }
}

impl<F> Protocol for Probe<F> {
    type Event = Seen;

    fn protocols(&self) -> &[ProtocolId] {
        self.protocols.as_deref().unwrap_or(const { &[PROBE] })
    }

    fn limits(&self) -> Limits {
        self.limits
    }

    fn handle_connected(&mut self, _: Instant, connection_info: &Arrival) {
        assert!(self.connected.insert(connection_info.id, connection_info.clone()).is_none(), "a peer connects once");
    }

    fn handle_identified(&mut self, _: Instant, peer: &PeerId, info: &RemoteInfo) {
        self.connected.get_mut(peer).expect("the peer is connected").info = Some(info.clone());
        self.updates += 1;
    }

    fn handle_disconnected(&mut self, _: Instant, peer: &PeerId) {
        self.connected.remove(peer).expect("the peer is connected");
    }

    fn handle_dial_failed(&mut self, _: Instant, peer: &PeerId, attempts: &[FailedAttempt]) {
        assert!(!self.connected.contains_key(peer), "a dial fails only without a connection");
        self.seen.push_back(Seen::DialFailed { peer: *peer, attempts: attempts.len() });
    }

    fn handle_dialed(&mut self, _: Instant, outcome: &Dialed) {
        self.seen.push_back(Seen::Dialed(outcome.clone()));
    }

    fn handle_last_heard(&mut self, _: Instant, _: &PeerId, at: Option<Instant>) {
        self.seen.push_back(Seen::LastHeard(at));
    }

    fn poll_wish(&mut self) -> Option<Wish> {
        self.wishes.pop_front()
    }

    fn poll_event(&mut self) -> Option<Seen> {
        self.seen.pop_front()
    }
}

/// Makes a probe a [`Machine`].
#[derive(Default, Debug)]
pub struct Messages {
    peers: BTreeMap<Peer, (PeerId, VecDeque<Bytes>)>,
    ready: BTreeSet<Peer>,
    is_full: bool,
    /// Collects the parts of overlong messages, each with its offset and the whole length. `None` refuses them.
    pub parts: Option<Vec<(usize, usize, Bytes)>>,
}

impl Messages {
    /// Queues a message for every peer.
    pub fn broadcast(&mut self, message: impl Into<Bytes>) {
        let message = message.into();
        self.peers.values_mut().for_each(|(_, queue)| queue.push_back(message.clone()));
        self.ready.extend(self.peers.keys());
    }

    /// Number of messages that the carrier has yet to take.
    pub fn queued(&self) -> usize {
        self.peers.values().map(|(_, queue)| queue.len()).sum()
    }

    /// Sets whether the machine refuses messages.
    pub fn set_full(&mut self, is_full: bool) {
        self.is_full = is_full;
        self.ready.extend(self.peers.keys());
    }
}

impl Machine for Probe<Messages> {
    fn handle_peer(&mut self, _: Instant, peer: Peer, protocol: &ProtocolId, connection_info: &Arrival) {
        assert_eq!(
            self.connected.get(&connection_info.id).map(|known| known.channel_binding),
            Some(connection_info.channel_binding)
        );
        assert!(self.form.peers.insert(peer, (connection_info.id, VecDeque::new())).is_none(), "a peer arrives once");
        self.seen.push_back(Seen::Peer(connection_info.id, protocol.clone()));
    }

    fn handle_reopened(&mut self, _: Instant, peer: Peer) {
        self.seen.push_back(Seen::Reopened(self.form.peers.get(&peer).expect("the peer has arrived").0));
    }

    fn handle_gone(&mut self, _: Instant, peer: Peer) {
        let (id, _) = self.form.peers.remove(&peer).expect("the peer has arrived");
        assert!(self.connected.contains_key(&id), "a peer is gone before it disconnects");
        self.seen.push_back(Seen::Gone(id));
    }

    fn handle_message(&mut self, _: Instant, peer: Peer, message: Bytes) -> Result<(), Violation> {
        assert!(self.has_room(peer) && message.len() <= self.limits.max_message_len);
        self.receive(message)
    }

    fn handle_part(&mut self, _: Instant, peer: Peer, offset: usize, len: usize, part: Bytes) -> Result<(), Violation> {
        assert!(self.has_room(peer) && len > self.limits.max_message_len && offset + part.len() <= len);
        self.form.parts.as_mut().map(|parts| parts.push((offset, len, part))).ok_or(Violation)
    }

    fn has_room(&self, peer: Peer) -> bool {
        assert!(self.form.peers.contains_key(&peer), "the peer has arrived");
        !self.form.is_full
    }

    fn poll_peer(&mut self) -> Option<Peer> {
        self.form.ready.pop_first()
    }

    fn poll_message(&mut self, _: Instant, peer: Peer, out: &mut Out) {
        if let Some(message) = self.form.peers.get_mut(&peer).expect("the peer has arrived").1.pop_front() {
            out.share(message);
        }
    }
}

/// Makes a probe an [`Exchange`]. It defers requests that begin with `?`, ignores empty ones and echoes the rest.
#[derive(Default, Debug)]
#[doc(alias = "Requests")]
pub struct Questions {
    /// Requests that the carrier has yet to take.
    pub unasked: VecDeque<Question>,
    /// Requests that have no outcome yet.
    pub asked: Vec<u64>,
    /// Deferred requests.
    pub deferred: BTreeMap<Inquiry, Bytes>,
    /// Whether deferred requests are answered now.
    pub replies: bool,
    /// Replaces the echo of a request that is not deferred.
    pub answer: Option<Bytes>,
    /// Number of responses that were sent or lost.
    pub sent: usize,
}

impl Exchange for Probe<Questions> {
    fn poll_question(&mut self, _: Instant) -> Option<Question> {
        assert!(self.form.asked.len() < self.limits.max_outbound);
        self.form.unasked.pop_front().inspect(|request| self.form.asked.push(request.id))
    }

    fn handle_answer(&mut self, _: Instant, id: u64, answer: Result<Bytes, Failure>) -> Result<(), Violation> {
        self.form.asked.remove(self.form.asked.iter().position(|asked| *asked == id).expect("one answer each"));
        self.seen.push_back(Seen::Answer(id, answer.clone()));
        judge(&answer.unwrap_or_default())
    }

    fn handle_question(
        &mut self,
        _: Instant,
        _: &PeerId,
        request_id: Inquiry,
        body: Bytes,
    ) -> Result<Reply, Violation> {
        assert!(self.form.deferred.len() < self.limits.max_inbound);
        self.receive(body.clone())?;
        if body.starts_with(b"?") {
            self.form.deferred.insert(request_id, body);
            return Ok(Reply::Later);
        }
        Ok(if body.is_empty() { Reply::Never } else { Reply::Now(self.form.answer.clone().unwrap_or(body)) })
    }

    fn poll_reply(&mut self) -> Option<(Inquiry, Reply)> {
        let (request_id, body) = self.form.replies.then(|| self.form.deferred.pop_first())??;
        Some((request_id, Reply::Now(body)))
    }

    fn handle_sent(&mut self, _: Instant, _: Inquiry) {
        self.form.sent += 1;
    }

    fn handle_abandoned(&mut self, _: Instant, request_id: Inquiry) {
        self.form.deferred.remove(&request_id).expect("the question was deferred");
        self.seen.push_back(Seen::Abandoned);
    }
}

/// Makes a probe a [`Dialogue`].
#[derive(Default, Debug)]
pub struct Steps {
    /// The steps of each new dialogue. After the last one, it waits.
    pub script: Vec<Step>,
    /// Dialogues to begin.
    pub openings: VecDeque<Opening>,
    /// The remaining steps of each dialogue.
    pub running: BTreeMap<DialogueId, VecDeque<Step>>,
}

impl Steps {
    fn begin(&mut self, id: DialogueId) {
        assert!(self.running.insert(id, self.script.clone().into()).is_none(), "a dialogue begins once");
    }

    fn of(&mut self, id: DialogueId) -> &mut VecDeque<Step> {
        self.running.get_mut(&id).expect("the dialogue is running")
    }
}

impl Dialogue for Probe<Steps> {
    fn poll_open(&mut self, _: Instant, id: DialogueId) -> Option<Opening> {
        self.form.openings.pop_front().inspect(|_| self.form.begin(id))
    }

    fn handle_inbound(&mut self, _: Instant, id: DialogueId, from: &PeerId, _: &ProtocolId) {
        assert!(self.connected.contains_key(from), "the peer is connected");
        self.form.begin(id);
    }

    fn poll_step(&mut self, _: Instant, id: DialogueId) -> Step {
        let steps = self.form.of(id);
        if steps.front() == Some(&Step::Receive) { Step::Receive } else { steps.pop_front().unwrap_or(Step::Wait) }
    }

    fn handle_message(&mut self, _: Instant, id: DialogueId, message: Bytes) -> Result<(), Violation> {
        assert_eq!(self.form.of(id).pop_front(), Some(Step::Receive));
        self.receive(message)
    }

    fn handle_ended(&mut self, _: Instant, id: DialogueId, outcome: Result<(), Failure>) {
        self.form.running.remove(&id).expect("a dialogue ends once");
        self.seen.push_back(Seen::Ended(outcome));
    }
}
