//! Orders of events that real connections rarely produce.

use alloc::vec::Vec;
use core::{iter, time::Duration};

use super::world::{SECOND, message};
use crate::{
    ConnectionId, Instant,
    machine::{Carrier, Failure, Limits, Question, Status},
    testing::{
        fuzz::scripted_node::ScriptedNode,
        machines::{Messages, PROBE, Probe, Questions, Seen},
        swarm::peer_id,
    },
};

/// A machine with one peer, to which there are two connections.
struct Script {
    carrier: Carrier<Probe<Messages>>,
    node: ScriptedNode,
    now: Instant,
    current: ConnectionId,
    other: ConnectionId,
}

impl Script {
    fn new() -> Self {
        let mut node = ScriptedNode::new();
        let (current, other) = (node.add_connection(0), node.add_connection(0));
        node.status[0] = Status::Established { connection: current, has_duplicate: true };
        let carrier = Carrier::new(Probe {
            limits: Limits { max_events: 10_000, ..Limits::default() },
            ..Probe::<Messages>::default()
        });
        let mut script = Self { carrier, node, now: Instant::EPOCH, current, other };
        assert_eq!(script.after(Duration::ZERO), [Seen::Peer(peer_id(0), PROBE)]);
        script
    }

    fn send(&mut self, connection: ConnectionId, bytes: &[u8]) {
        let stream = self.node.add_stream(connection, Some(PROBE)).unwrap();
        self.node.stream(stream).input.extend_from_slice(bytes);
        self.carrier.handle_accepted(peer_id(0), stream);
    }

    /// Lets time pass, accepts every proposal and returns the events.
    fn after(&mut self, time: Duration) -> Vec<Seen> {
        self.now = self.now.saturating_add(time);
        while self.carrier.drive(self.now, &mut self.node) {
            for (id, stream) in &mut self.node.streams {
                if stream.protocol.replace(PROBE).is_none() {
                    self.carrier.handle_ready(*id);
                }
            }
        }
        iter::from_fn(|| self.carrier.poll_event()).collect()
    }

    fn streams_on(&self, connection: ConnectionId) -> usize {
        self.node.streams.keys().filter(|id| id.connection == connection).count()
    }
}

#[test]
fn messages_on_another_connection_wait_until_the_node_moves_there_without_an_event() {
    let mut script = Script::new();
    script.send(script.other, b"\x01x");
    assert_eq!(script.after(SECOND), []);
    script.node.status[0] = Status::Established { connection: script.other, has_duplicate: false };
    assert_eq!(script.after(SECOND), [Seen::Gone(peer_id(0)), Seen::Peer(peer_id(0), PROBE), message("x")]);
    assert_eq!((script.streams_on(script.current), script.carrier.poll_timeout()), (0, None));
}

#[test]
fn a_peer_holds_one_stream_on_each_connection_and_on_a_duplicate_for_five_seconds() {
    let mut script = Script::new();
    [script.current, script.other].repeat(3).into_iter().for_each(|connection| script.send(connection, b""));
    for (wait, parked) in [(0, 1), (4, 1), (1, 0)] {
        script.after(wait * SECOND);
        assert_eq!((script.streams_on(script.current), script.streams_on(script.other)), (2, parked));
    }
}

#[test]
fn a_departure_is_noticed_after_lost_events_and_waits_for_the_last_messages() {
    let mut script = Script::new();
    script.send(script.current, &[0; 5000]);
    (script.node.status[0], script.node.lost_events) = (Status::Absent, 1);
    assert!(script.carrier.drive(script.now, &mut script.node));
    assert_eq!(iter::from_fn(|| script.carrier.poll_event()).count(), 4096 + 32);
    let mut seen = script.after(SECOND);
    assert_eq!((seen.pop(), seen.len(), script.node.streams.len()), (Some(Seen::Gone(peer_id(0))), 872, 0));
}

#[test]
fn a_request_fails_at_once_if_the_event_of_its_failed_dial_is_lost() {
    let (mut carrier, mut node) = (Carrier::new(Probe::<Questions>::default()), ScriptedNode::new());
    carrier.machine_mut().form.unasked.push_back(Question { id: 0, to: peer_id(0), body: "x".into(), timeout: SECOND });
    while carrier.drive(Instant::EPOCH, &mut node) {}
    assert_eq!((node.status[0], carrier.poll_event()), (Status::Connecting, None));
    (node.status[0], node.lost_events) = (Status::Absent, 1);
    while carrier.drive(Instant::EPOCH, &mut node) {}
    assert_eq!(carrier.poll_event(), Some(Seen::Answer(0, Err(Failure::Unreachable))));
}
