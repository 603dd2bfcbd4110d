//! Runs a [`Nat`] as a carrier would, with whole messages in place of streams of bytes.

use alloc::{
    collections::{BTreeMap, BTreeSet},
    vec::Vec,
};
use core::{net::SocketAddr, time::Duration};

use bytes::Bytes;
use septa_core::{
    Instant, PeerId, ProtocolId, Seed,
    machine::{Dialogue, DialogueId, Failure, Protocol, Step, Wish},
    testing::swarm::{node_of, peer_id},
};

use super::remote::Remote;
use crate::{Announcement, Config, Event, Nat};

/// The time since 1970 at which a harness starts.
pub(crate) const START: Duration = Duration::from_secs(1_800_000_000);
/// Rounds without input after which the machine counts as spinning.
const MAX_ROUNDS: usize = 1000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum State {
    Receiving,
    Waiting,
    /// The peer does not take the last message.
    Blocked,
    Closed,
    Reset,
    HandedOver,
    Failed(Failure),
}

#[derive(Debug)]
pub(crate) struct Stream {
    pub(crate) peer: usize,
    pub(crate) protocol: ProtocolId,
    pub(crate) state: State,
    /// The machine's messages.
    pub(crate) sent: Vec<Bytes>,
    /// Whether the next message blocks the stream.
    pub(crate) is_full: bool,
    deadline: Instant,
}

impl Stream {
    pub(crate) fn is_open(&self) -> bool {
        matches!(self.state, State::Receiving | State::Waiting | State::Blocked)
    }
}

/// Every method runs the machine until it rests, and panics if it breaks its contract with the driver.
#[derive(Debug)]
pub(crate) struct Harness {
    pub(crate) nat: Nat,
    pub(crate) now: Instant,
    pub(crate) connected: BTreeSet<usize>,
    pub(crate) streams: BTreeMap<DialogueId, Stream>,
    /// The streams that the machine has opened.
    pub(crate) opened: Vec<DialogueId>,
    /// The streams that were handed over, and that no event has named yet.
    pub(crate) unclaimed: BTreeSet<DialogueId>,
    pub(crate) commands: Vec<Wish>,
    pub(crate) pins: BTreeMap<PeerId, u16>,
    /// The events other than announcements.
    pub(crate) events: Vec<Event>,
    pub(crate) announced: Announcement,
    next_id: u64,
}

impl Harness {
    pub(crate) fn new(config: Config, listeners: &[SocketAddr]) -> Self {
        let now = Instant::EPOCH;
        let mut harness = Self {
            nat: Nat::new(config, peer_id(0), Seed::from_bytes([1; 32]), now, START).unwrap(),
            now,
            connected: BTreeSet::new(),
            streams: BTreeMap::new(),
            opened: Vec::new(),
            unclaimed: BTreeSet::new(),
            commands: Vec::new(),
            pins: BTreeMap::new(),
            events: Vec::new(),
            announced: Announcement::default(),
            next_id: 0,
        };
        harness.call(|nat, now| nat.set_listeners(now, listeners));
        harness
    }

    pub(crate) fn call(&mut self, input: impl FnOnce(&mut Nat, Instant)) {
        input(&mut self.nat, self.now);
        self.settle();
    }

    pub(crate) fn connect(&mut self, remote: &Remote) {
        assert!(self.connected.insert(remote.peer), "the peer is connected already");
        self.call(|nat, now| nat.handle_connected(now, &remote.arrival()));
    }

    pub(crate) fn identify(&mut self, remote: &Remote) {
        self.call(|nat, now| nat.handle_identified(now, &peer_id(remote.peer), &remote.remote_info().unwrap()));
    }

    /// Ends the connection to a peer, and its streams.
    pub(crate) fn disconnect(&mut self, peer: usize) {
        self.connected.remove(&peer);
        self.nat.handle_disconnected(self.now, &peer_id(peer));
        self.fail_all(Failure::Disconnected, |stream| stream.peer == peer);
        self.settle();
    }

    /// Lets a peer open a stream.
    pub(crate) fn open(&mut self, peer: usize, protocol: ProtocolId) -> DialogueId {
        assert!(self.nat.served().contains(&protocol), "{protocol:?} is not served");
        let id = self.insert(peer, protocol.clone(), self.nat.limits().inbound_timeout);
        self.nat.handle_inbound(self.now, id, &peer_id(peer), &protocol);
        self.take_steps(id);
        self.settle();
        id
    }

    /// Delivers a message to a stream that waits for one.
    pub(crate) fn send(&mut self, id: DialogueId, message: Bytes) {
        assert_eq!(self.streams[&id].state, State::Receiving);
        match self.nat.handle_message(self.now, id, message) {
            Ok(()) => self.take_steps(id),
            Err(_) => self.end(id, State::Failed(Failure::Violation)),
        }
        self.settle();
    }

    /// Lets a peer open a stream and send a message.
    pub(crate) fn ask(&mut self, peer: usize, protocol: ProtocolId, message: Bytes) -> DialogueId {
        let id = self.open(peer, protocol);
        self.send(id, message);
        id
    }

    pub(crate) fn fail(&mut self, id: DialogueId, failure: Failure) {
        self.end(id, State::Failed(failure));
        self.settle();
    }

    /// Stops or resumes the peer's reading of a stream.
    pub(crate) fn set_full(&mut self, id: DialogueId, is_full: bool) {
        let stream = self.streams.get_mut(&id).unwrap();
        stream.is_full = is_full;
        if stream.state == State::Blocked && !is_full {
            stream.state = State::Waiting;
            self.take_steps(id);
            self.settle();
        }
    }

    /// Advances the time, and stops at each deadline on the way.
    pub(crate) fn pass(&mut self, time: Duration) {
        let end = self.now.saturating_add(time);
        while self.now < end {
            let of_streams = self.streams.values().filter(|stream| stream.is_open()).map(|stream| stream.deadline);
            self.now = of_streams.chain(self.nat.poll_timeout()).fold(end, Instant::min);
            self.settle();
        }
    }

    fn settle(&mut self) {
        for _ in 0..MAX_ROUNDS {
            let now = self.now;
            if self.is_due() {
                self.nat.handle_timeout(now);
            }
            while let Some(opening) = self.nat.poll_open(now, DialogueId::numbered(self.next_id)) {
                let peer = node_of(&opening.to).filter(|peer| self.connected.contains(peer));
                let protocol = self.nat.proposals(DialogueId::numbered(self.next_id))[0].clone();
                let id = self.insert(peer.expect("a stream must not cause a dial"), protocol, opening.timeout);
                self.opened.push(id);
                self.take_steps(id);
            }
            while let Some(id) = self.nat.poll_dialogue() {
                self.take_steps(id);
            }
            self.fail_all(Failure::TimedOut, |stream| stream.deadline <= now);
            self.take_output();
            if !self.is_due() {
                return;
            }
        }
        panic!("the machine never rests");
    }

    fn is_due(&self) -> bool {
        self.nat.poll_timeout().is_some_and(|deadline| deadline <= self.now)
    }

    fn insert(&mut self, peer: usize, protocol: ProtocolId, timeout: Duration) -> DialogueId {
        let (id, deadline) = (DialogueId::numbered(self.next_id), self.now.saturating_add(timeout));
        self.next_id += 1;
        self.streams
            .insert(id, Stream { peer, protocol, state: State::Waiting, sent: Vec::new(), is_full: false, deadline });
        id
    }

    fn take_steps(&mut self, id: DialogueId) {
        let stream = self.streams.get_mut(&id).unwrap();
        assert!(stream.is_open(), "the machine uses a dialogue that has ended");
        while stream.state != State::Blocked {
            match self.nat.poll_step(self.now, id) {
                Step::Send(message) => {
                    stream.sent.push(message);
                    stream.state = if stream.is_full { State::Blocked } else { State::Waiting };
                }
                Step::Receive => return stream.state = State::Receiving,
                Step::Wait => return stream.state = State::Waiting,
                Step::Close => return self.end(id, State::Closed),
                Step::Reset => return self.end(id, State::Reset),
                Step::HandOver => return self.end(id, State::HandedOver),
                step => panic!("no part takes the step {step:?}"),
            }
        }
    }

    fn fail_all(&mut self, failure: Failure, is_hit: impl Fn(&Stream) -> bool) {
        let hit = self.streams.iter().filter(|(_, stream)| stream.is_open() && is_hit(stream));
        for id in hit.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.end(id, State::Failed(failure));
        }
    }

    fn end(&mut self, id: DialogueId, state: State) {
        let stream = self.streams.get_mut(&id).unwrap();
        assert!(stream.is_open(), "the dialogue has ended already");
        stream.state = state;
        self.unclaimed.extend((state == State::HandedOver).then_some(id));
        self.nat.handle_ended(self.now, id, if let State::Failed(failure) = state { Err(failure) } else { Ok(()) });
    }

    fn take_output(&mut self) {
        while let Some(command) = self.nat.poll_wish() {
            match command {
                Wish::Pin(peer, Some(port)) => {
                    assert_ne!(self.pins.insert(peer, port), Some(port), "a pin is repeated")
                }
                Wish::Pin(peer, None) => assert!(self.pins.remove(&peer).is_some(), "the peer was not pinned"),
                _ => {}
            }
            self.commands.push(command);
        }
        while let Some(event) = self.nat.poll_event() {
            let named = match &event {
                Event::Dialed { stream, .. } | Event::Accepted { stream, .. } | Event::Discard(stream) => {
                    core::slice::from_ref(stream)
                }
                Event::Splice { streams, .. } => streams,
                _ => &[],
            };
            assert!(named.iter().all(|id| self.unclaimed.remove(id)), "{event:?} names a stream that is not free");
            match event {
                Event::Announce(announcement) => self.announced = announcement,
                event => self.events.push(event),
            }
        }
    }
}
