//! The state of a mesh, and the commands of the application.

use alloc::{
    boxed::Box,
    collections::{BTreeMap, BTreeSet, VecDeque},
    string::String,
    sync::Arc,
    vec,
    vec::Vec,
};
use core::{fmt, mem, net::SocketAddr, time::Duration};

use septa_core::{
    Instant, PeerId, ProtocolId,
    group::{self, Gate, Group},
    machine::{Carrier, Peer, Protocol, Transport},
    metrics::{Metrics, Stopwatch},
    node,
};

use super::{
    Closed, Diagnosis, Event, Message, Notice, Problem, PublishError, Queue, RecvError, SubscribeError, TopicOptions,
    banned::BannedAuthors,
    pause::{Pause, READ_AHEAD},
    roster::{MOVE_TIMEOUT, PeerChange, Roster},
    validation::Validation,
};
use crate::{
    discovery::Discovery,
    gossip::{self, Gossip, Ticket, TopicConfig, Verdict},
};

/// How long a closed mesh waits for its next message to leave. Stops a peer that does not read from delaying the end.
/// During a shutdown of the node, the limit of the shutdown applies instead.
const LINGER: Duration = Duration::from_secs(2);

/// Gossipsub and peer discovery on one node; see the [module](super).
#[doc(alias("gossipsub", "pubsub"))]
pub struct Mesh {
    pub(super) gate: Gate<Gossip>,
    /// `None` if discovery runs apart from the mesh, as in the driver.
    pub(super) discovery: Option<Box<Carrier<Discovery>>>,
    /// The protocols of both.
    pub(super) served: Vec<ProtocolId>,
    /// The TCP listeners of the host, as of the last scan.
    pub(super) listeners: Vec<SocketAddr>,
    /// The time of the latest message.
    pub(super) now: Instant,
    pub(super) events: VecDeque<Event>,
    /// The requests of discovery, if the event loop takes them instead of the application.
    #[cfg(feature = "std")]
    pub(super) io: Option<VecDeque<Event>>,
    topics: BTreeMap<Arc<str>, Topic>,
    /// Their messages can still arrive through other peers.
    banned: BannedAuthors,
    /// The topics that can have a message for their validator.
    unjudged: BTreeSet<Arc<str>>,
    /// No validator's backlog is due before this.
    next_shed: Instant,
    /// Set while a validator catches up.
    pub(super) pause: Option<Box<Pause>>,
    /// The peers whose pause has ended, until the carrier has taken them.
    pub(super) resumed: BTreeSet<Peer>,
    /// The topics and lengths of messages that found no room. Bounded by the application, as is the next.
    blocked: BTreeSet<(Arc<str>, usize)>,
    /// The topics and numbers of peers that the application waits for.
    awaited: BTreeSet<(Arc<str>, usize)>,
    /// No roster gives up a moving peer before this.
    next_lapse: Instant,
    state: State,
    /// Whether the node is shutting down.
    pub(super) is_leaving: bool,
}

struct Topic {
    messages: Queue<Message>,
    validation: Validation,
    /// Runs while the topic is among the blocked ones.
    backpressure: Stopwatch,
    roster: Roster,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Open,
    /// Closed, and queued messages can leave until then.
    Lingering(Instant),
    Finished,
}

impl Mesh {
    /// Joins a topic: this node receives its messages and forwards them.
    ///
    /// # Errors
    /// See [`SubscribeError`]. Nothing has changed.
    pub fn subscribe(&mut self, now: Instant, topic: &str) -> Result<(), SubscribeError> {
        self.subscribe_with(now, topic, TopicOptions::new())
    }

    /// Joins a topic with validation or other settings.
    ///
    /// # Errors
    /// See [`SubscribeError`]. Nothing has changed.
    pub fn subscribe_with(&mut self, now: Instant, topic: &str, options: TopicOptions) -> Result<(), SubscribeError> {
        if self.is_leaving || self.is_closed() {
            return Err(SubscribeError::Closed);
        } else if self.topics.contains_key(topic) {
            return Err(SubscribeError::AlreadySubscribed);
        }
        let config = TopicConfig { validate: options.validate > 0, expected_interval: options.expected_interval };
        self.gate.inner_mut().subscribe_with(now, topic, config)?;
        self.gate.inner_mut().set_rates(topic, options.forwarder_rate, options.author_rate);
        let validation = Validation::new(options.validate, self.gossip().config().validation_timeout);
        let backpressure = Stopwatch::default();
        self.topics.insert(
            topic.into(),
            Topic { messages: options.queue(), validation, backpressure, roster: Roster::default() },
        );
        Ok(())
    }

    /// Leaves a topic, and drops its unread messages. Returns false if it was not joined, or the mesh is closed.
    pub fn unsubscribe(&mut self, now: Instant, topic: &str) -> bool {
        // Otherwise a new subscription, whose validator has not seen them, would get the messages of this one.
        while self.dispatch() {}
        let is_closed = self.is_closed();
        let Some(mut left) = self.topics.remove(topic).filter(|_| !is_closed) else { return false };
        self.gate.inner_mut().unsubscribe(now, topic);
        left.validation.abandon(now, self.gate.inner_mut());
        self.awaited.retain(|(name, _)| **name != *topic);
        true
    }

    /// Publishes a message, and returns the number of connected peers for which it was queued. They pass it on.
    ///
    /// The topic need not be joined. With 0 peers, the message goes to those that subscribe within
    /// [`hold_time`](gossip::Config::hold_time). This node does not receive it.
    ///
    /// # Errors
    /// See [`PublishError`]. Nothing was sent. While [queues are full or the rate is used up](Gossip::can_publish), it
    /// is [`QueuesFull`](gossip::PublishError::QueuesFull), and [`Event::Writable`] follows.
    pub fn publish(&mut self, now: Instant, topic: &str, data: &[u8]) -> Result<usize, PublishError> {
        if self.is_leaving || self.is_closed() {
            return Err(PublishError::Closed);
        } else if !self.gossip().can_publish(topic, data.len()) {
            self.blocked.insert((topic.into(), data.len()));
            if let Some(topic) = self.topics.get_mut(topic) {
                topic.backpressure.set(now, true);
            }
            return Err(gossip::PublishError::QueuesFull.into());
        }
        Ok(self.gate.inner_mut().publish(now, topic, data)?)
    }

    /// Returns the next message of a topic if one is queued.
    ///
    /// # Errors
    /// See [`RecvError`]. After `Lagged`, the topic still works. A topic that is not joined is `Closed`.
    pub fn try_next(&mut self, topic: &str) -> Result<Option<Message>, RecvError> {
        self.topics.get_mut(topic).ok_or(RecvError::Closed)?.messages.try_next()
    }

    /// Gives the verdict that [`Event::Validate`] asked for. Returns false if it is late, or the ticket is used.
    ///
    /// Judge every ticket, even late: it counts against [`validate`](TopicOptions::validate) until then.
    #[doc(alias = "report_message_validation_result")]
    pub fn judge(&mut self, now: Instant, ticket: Ticket, verdict: Verdict) -> bool {
        self.end_call(now, ticket).is_some() && self.gate.inner_mut().judge(now, ticket, verdict)
    }

    /// Ignores a message on which the validator has panicked or raised an exception, and counts it for the diagnosis.
    pub fn handle_panic(&mut self, now: Instant, ticket: Ticket) {
        if let Some(validation) = self.end_call(now, ticket) {
            validation.panics = validation.panics.saturating_add(1);
            self.gate.inner_mut().judge(now, ticket, Verdict::Ignore);
        }
    }

    /// The connected peers that have joined a topic. Messages also reach subscribers beyond them.
    pub fn peers(&self, topic: &str) -> Vec<PeerId> {
        self.gossip().peers(topic).collect()
    }

    /// Returns whether a topic has at least `count` [peers](Self::peers). If not, [`Event::Peers`] follows once it has.
    ///
    /// # Errors
    /// The mesh is closed.
    pub fn wait_for_peers(&mut self, topic: &str, count: usize) -> Result<bool, Closed> {
        let has_peers = self.has_peers(topic, count)?;
        self.awaited.extend((!has_peers).then(|| (topic.into(), count)));
        Ok(has_peers)
    }

    /// Returns the next change of a topic's [peers](Self::peers). After `None`, [`Event::Peers`] announces the next.
    ///
    /// The first calls report the peers that are there already. One that comes and goes between two calls is left out.
    ///
    /// # Errors
    /// The mesh is closed, or the topic is not joined.
    pub fn next_peer_change(&mut self, topic: &str) -> Result<Option<PeerChange>, Closed> {
        let is_open = !self.is_closed();
        let joined = self.topics.get_mut(topic).filter(|_| is_open).ok_or(Closed)?;
        Ok(joined.roster.next(self.gate.inner(), topic))
    }

    /// Explains why messages of a topic may not arrive. Print the result.
    pub fn diagnose(&self, topic: &str) -> Diagnosis {
        let discovery = self.discovery.iter().flat_map(|carrier| carrier.machine().problems()).collect();
        self.diagnose_with(topic, discovery, self.topics.get(topic).map_or(0, |topic| topic.messages.dropped()))
    }

    /// The state of gossipsub, such as its [counters](Gossip::stats).
    pub fn gossip(&self) -> &Gossip {
        self.gate.inner()
    }

    /// The group to which the topics are closed.
    pub fn group(&self) -> Option<&Group> {
        self.gate.group()
    }

    /// Ends discovery, and each queue after the messages that it holds.
    ///
    /// [`Event::Closed`] follows once this node's messages have left, or none has for 2 s. Then stop the mesh, which
    /// [reports](septa_core::node::Event::Undelivered) the rest. A shutdown of the host does all of this itself.
    ///
    /// Messages that still wait for a validator are dropped, and [reported](septa_core::node::Event::Unread).
    ///
    /// No topic is left: a PRUNE would keep a restarted node out of its peers' meshes.
    pub fn close(&mut self, now: Instant) {
        if self.is_closed() {
            return;
        }

        while self.dispatch() {}
        self.resume();
        self.state = State::Lingering(now.saturating_add(LINGER));
        self.gate.inner_mut().drop_unjudged(now);
        for topic in self.topics.values_mut() {
            topic.messages.close();
            topic.backpressure.set(now, false);
            topic.validation.abandon(now, self.gate.inner_mut());
        }

        self.blocked = BTreeSet::new();
        self.awaited = BTreeSet::new();
        if let Some(carrier) = &mut self.discovery {
            carrier.machine_mut().close();
        }
    }

    /// Whether the mesh was [closed](Self::close).
    pub fn is_closed(&self) -> bool {
        self.state != State::Open
    }
}

/// For `septa-driver`, which runs discovery and keeps the queues apart from the mesh.
#[doc(hidden)]
impl Mesh {
    /// Creates a mesh without discovery.
    pub fn new(gate: Gate<Gossip>) -> Self {
        let served = gate.served().to_vec();
        Self {
            gate,
            discovery: None,
            served,
            listeners: Vec::new(),
            now: Instant::EPOCH,
            events: VecDeque::new(),
            #[cfg(feature = "std")]
            io: None,
            topics: BTreeMap::new(),
            banned: BannedAuthors::default(),
            unjudged: BTreeSet::new(),
            next_shed: Instant::NEVER,
            pause: None,
            resumed: BTreeSet::new(),
            blocked: BTreeSet::new(),
            awaited: BTreeSet::new(),
            state: State::Open,
            next_lapse: Instant::NEVER,
            is_leaving: false,
        }
    }

    /// Works like [`wait_for_peers`](Self::wait_for_peers), without the event.
    pub fn has_peers(&self, topic: &str, count: usize) -> Result<bool, Closed> {
        if self.is_closed() { Err(Closed) } else { Ok(self.gossip().peers(topic).take(count).count() == count) }
    }

    /// Whether [`next_peer_change`](Self::next_peer_change) is worth a call.
    pub fn may_have_peer_change(&self, topic: &str) -> bool {
        self.is_closed()
            || self.topics.get(topic).is_none_or(|joined| joined.roster.may_have_changed(self.gossip(), topic))
    }

    /// Reports each sender of messages that got no verdict during a shutdown, or had none when the mesh was closed.
    pub fn report_unjudged(&mut self, transport: &mut dyn Transport) {
        while let Some(peer) = self.gate.inner_mut().next_unjudged_sender()
            && let Some(protocol) = self.protocols().first()
        {
            transport.report(node::Event::Unread { peer, protocol: protocol.clone() });
        }
    }

    /// Works like [`diagnose`](Self::diagnose), with the problems of discovery and the number of dropped messages.
    pub fn diagnose_with(&self, topic: &str, discovery: Vec<String>, lagged: u64) -> Diagnosis {
        let Ok(has_peers) = self.has_peers(topic, 1) else { return Diagnosis { problems: vec![Problem::Closed] } };
        let mut problems: Vec<_> = self.gossip().diagnose(topic).into_iter().map(Problem::Gossip).collect();
        problems.extend(self.gate.refused().map(|(peer, reason)| Problem::NotAMember(peer, reason)));
        problems.extend(discovery.into_iter().filter(|_| !has_peers).map(Problem::Discovery));
        let if_any = |count: u64| (count > 0).then_some(count);
        problems.extend(if_any(lagged).map(Problem::Lagged));
        if let Some(Topic { validation, .. }) = self.topics.get(topic) {
            problems.extend(if_any(validation.too_slow).map(Problem::SlowValidator));
            problems.extend(if_any(validation.panics).map(Problem::ValidatorPanicked));
        }
        Diagnosis { problems }
    }

    /// Whether the node is shutting down.
    pub fn is_leaving(&self) -> bool {
        self.is_leaving
    }

    /// Whether the mesh is closed, and its messages have left or run out of time.
    pub fn is_finished(carrier: &Carrier<Self>) -> bool {
        let mesh = carrier.machine();
        mesh.state == State::Finished || (mesh.is_closed() && carrier.is_delivered())
    }
}

/// For the language bindings, which turn the state of a queue into events.
#[doc(hidden)]
impl Mesh {
    /// Whether a message of this topic is queued.
    pub fn has_unread(&self, topic: &str) -> bool {
        self.topics.get(topic).is_some_and(|topic| !topic.messages.is_empty())
    }

    /// Takes the counts that [`try_next`](Self::try_next) would return as [`RecvError::Lagged`], with their topics.
    pub fn take_lags(&mut self) -> Vec<(Arc<str>, u64)> {
        let lags = self.topics.iter_mut().map(|(name, topic)| (name.clone(), topic.messages.take_unreported()));
        lags.filter(|(_, count)| *count > 0).collect()
    }
}

impl Mesh {
    pub(super) fn next_event(&mut self) -> Option<Event> {
        while self.events.is_empty() && (self.begin_call() || self.dispatch()) {}
        if self.events.is_empty() {
            self.end_waits();
        }
        self.events.pop_front()
    }

    pub(super) fn add_metrics(&self, now: Instant, metrics: &mut Metrics) {
        self.gate.collect_metrics(now, metrics);
        if let Some(carrier) = &self.discovery {
            carrier.collect_metrics(now, metrics);
        }
        for (name, Topic { messages, backpressure, .. }) in &self.topics {
            messages.collect_metrics(name, metrics);
            let help = "Time in which publishing had to wait, because the queues of subscribers were full.";
            metrics.add("septa_topic_backpressure_seconds_total", help, &[("topic", name)], backpressure.total(now));
        }
    }

    /// The next deadline besides those of gossip.
    pub(super) fn deadline(&self) -> Instant {
        match self.state {
            State::Lingering(_) if self.is_leaving => Instant::NEVER,
            State::Lingering(until) => until,
            State::Open | State::Finished => {
                let next = self.next_shed.min(self.next_lapse);
                self.pause.as_ref().map_or(next, |pause| pause.deadline().min(next))
            }
        }
    }

    /// Keeps a peer in the rosters while it subscribes again on its new connection.
    pub(super) fn await_move(&mut self, now: Instant, peer: PeerId) {
        let until = now.saturating_add(MOVE_TIMEOUT);
        for topic in self.topics.values_mut() {
            topic.roster.await_move(peer, until);
        }
        self.next_lapse = self.next_lapse.min(until);
    }

    pub(super) fn forget_move(&mut self, peer: &PeerId) {
        for topic in self.topics.values_mut() {
            topic.roster.forget_move(peer);
        }
    }

    /// Ends the pause, if there is one.
    pub(super) fn resume(&mut self) {
        if let Some(pause) = self.pause.take() {
            self.resumed.extend(pause.peers);
        }
    }

    /// Notes that a message of a closed mesh has left.
    pub(super) fn prolong(&mut self, now: Instant) {
        if let State::Lingering(until) = &mut self.state {
            *until = now.saturating_add(LINGER);
        }
    }

    pub(super) fn handle_deadline(&mut self, now: Instant) {
        if self.is_closed() {
            self.state = State::Finished;
        }
        if self.pause.as_mut().is_some_and(|pause| pause.handle_timeout(now)) {
            self.resume();
        }
        for topic in self.topics.values_mut() {
            topic.validation.shed(now, self.gate.inner_mut());
        }
        let lapses = self.topics.values_mut().filter_map(|topic| topic.roster.end_moves(now));
        self.next_lapse = lapses.min().unwrap_or(Instant::NEVER);
        self.next_shed =
            self.topics.values().filter_map(|topic| topic.validation.deadline()).min().unwrap_or(Instant::NEVER);
    }

    /// Drops the messages that banned peers have written or forwarded, wherever they wait.
    pub(super) fn drop_banned_messages(&mut self, node: &node::Node) {
        self.banned = BannedAuthors::of(node);
        while self.dispatch() {}

        for topic in self.topics.values_mut() {
            topic.messages.drop_banned(node);
            topic.validation.retain(|message| !self.banned.has_sent(node, message));
        }
        // That includes the messages that a validator has, so that its verdict delivers nothing.
        self.gate.inner_mut().discard_if(|message| self.banned.has_sent(node, &message.clone().into()));
    }

    /// Handles the next event of gossip. False if there is none.
    pub(super) fn dispatch(&mut self) -> bool {
        let Some(event) = self.gate.poll_event() else { return false };
        let is_banned = |message: &gossip::Message| message.author.is_some_and(|author| self.banned.contains(&author));
        let notice = match event {
            group::Event::Inner(gossip::Event::Validate { ticket, message }) if is_banned(&message) => {
                self.gate.inner_mut().discard(ticket);
                return true;
            }
            group::Event::Inner(gossip::Event::Message(message)) if is_banned(&message) => return true,
            group::Event::Inner(gossip::Event::Validate { ticket, message }) if !self.is_closed() => {
                if let Some(Topic { validation, .. }) = self.topics.get_mut(&message.topic) {
                    let name = message.topic.clone();
                    validation.push(self.now, ticket, message.into());
                    self.next_shed = validation.deadline().map_or(self.next_shed, |at| at.min(self.next_shed));
                    if validation.waiting().is_multiple_of(READ_AHEAD) && !self.is_leaving {
                        self.pause.get_or_insert_with(|| Box::new(Pause::new(self.now, name.clone())));
                    }
                    self.unjudged.insert(name);
                }
                return true;
            }
            group::Event::Inner(gossip::Event::Message(message)) if !self.is_closed() => {
                if let Some(topic) = self.topics.get_mut(&message.topic) {
                    self.events.push_back(Event::Readable(message.topic.clone()));
                    topic.messages.push_message(message.into());
                }
                return true;
            }
            group::Event::Inner(gossip::Event::LossBegan { topic, cause, peer }) => {
                Notice::LossBegan(topic, cause, peer)
            }
            group::Event::Inner(gossip::Event::LossEnded { topic, cause, count }) => {
                Notice::LossEnded(topic, cause, count)
            }
            group::Event::Refused { peer, reason } => Notice::Refused(peer, reason),
            group::Event::Admitted { peer } => Notice::Admitted(peer),
            group::Event::Inner(_) => return true,
        };
        if !self.is_closed() {
            self.events.push_back(Event::Notice(notice));
        }
        true
    }

    /// Passes a message to a validator if one is free. False if no topic is left to look at.
    fn begin_call(&mut self) -> bool {
        let Some(topic) = self.unjudged.first().cloned() else { return false };
        let call = self.topics.get_mut(&topic).and_then(|topic| topic.validation.begin_call());
        let has_caught_up = self.topics.get(&topic).is_none_or(|topic| topic.validation.waiting() == 0);
        if has_caught_up && self.pause.as_ref().is_some_and(|pause| pause.topic == topic) {
            self.resume();
        }

        match call {
            Some((ticket, message, deadline)) => {
                self.events.push_back(Event::Validate { topic, ticket, message, deadline })
            }
            None => _ = self.unjudged.pop_first(),
        }
        true
    }

    fn end_call(&mut self, now: Instant, ticket: Ticket) -> Option<&mut Validation> {
        let (name, validation) = self.topics.iter_mut().find_map(|(name, Topic { validation, .. })| {
            validation.end_call(now, ticket).then_some((name, validation))
        })?;
        self.unjudged.insert(name.clone());
        Some(validation)
    }

    fn end_waits(&mut self) {
        let mut blocked = mem::take(&mut self.blocked);
        let mut awaited = mem::take(&mut self.awaited);
        blocked.retain(|(topic, len)| {
            let has_room = self.gossip().can_publish(topic, *len);
            self.events.extend(has_room.then(|| Event::Writable(topic.clone())));
            if let Some(joined) = self.topics.get_mut(topic) {
                joined.backpressure.set(self.gate.inner().now(), !has_room);
            }
            !has_room
        });
        awaited.retain(|(topic, count)| {
            let has_peers = self.has_peers(topic, *count) == Ok(true);
            self.events.extend(has_peers.then(|| Event::Peers(topic.clone())));
            !has_peers
        });
        self.blocked = blocked;
        self.awaited = awaited;

        for (name, Topic { roster, .. }) in &mut self.topics {
            if roster.is_awaited && roster.may_have_changed(self.gate.inner(), name) {
                roster.is_awaited = false;
                self.events.push_back(Event::Peers(name.clone()));
            }
        }
    }
}

impl fmt::Debug for Mesh {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Mesh").field("topics", &self.topics.keys()).finish_non_exhaustive()
    }
}
