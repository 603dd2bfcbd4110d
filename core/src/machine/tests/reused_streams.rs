//! A stream that carries one request after another cannot be used to evade a limit.

use alloc::vec::Vec;

use bytes::Bytes;

use super::world::{SECOND, World};
use crate::{
    Instant, PeerId, ProtocolId,
    connection::{ReadError, codes},
    machine::{Exchange, Failure, InboundLimits, Inquiry, Limits, Protocol, Question, Reply, Violation},
    node::Rate,
    testing::machines::PROBE,
};

/// Records the first three bytes of two requests a minute.
#[derive(Default)]
struct Recorder {
    requests: Vec<Bytes>,
}

impl Protocol for Recorder {
    type Event = ();

    fn protocols(&self) -> &[ProtocolId] {
        const { &[PROBE] }
    }

    fn limits(&self) -> Limits {
        Limits { max_message_len: 3, reuse_inbound: true, ..Limits::default() }
    }

    fn inbound_limits(&self) -> InboundLimits {
        InboundLimits::default().per_peer(Rate { burst: 2, interval: 30 * SECOND })
    }
}

impl Exchange for Recorder {
    fn truncates_up_to(&self) -> usize {
        10
    }

    fn poll_question(&mut self, _: Instant) -> Option<Question> {
        None
    }

    fn handle_answer(&mut self, _: Instant, _: u64, _: Result<Bytes, Failure>) -> Result<(), Violation> {
        unreachable!("it sends no request")
    }

    fn handle_question(&mut self, _: Instant, _: &PeerId, _: Inquiry, request: Bytes) -> Result<Reply, Violation> {
        self.requests.push(request);
        Ok(Reply::Never)
    }
}

/// Writes `bytes` to a recorder. Returns the requests that it got, and what the sender reads afterwards.
fn send(bytes: &[u8]) -> (Vec<Bytes>, Result<usize, ReadError>) {
    let mut world = World::new(2, [Recorder::default()]).star();
    let stream = world.inject(1, &bytes[..1]);
    world.run(SECOND);
    world.net.hosts[1].stream(stream).unwrap().write(&bytes[1..]).unwrap();
    world.run(SECOND);

    let read = world.net.hosts[1].stream(stream).unwrap().read(&mut [0]);
    (world.machine(0).requests.clone(), read)
}

#[test]
fn each_request_counts_towards_the_rate() {
    let (requests, read) = send(b"\x01a\x01b\x01c");
    assert_eq!(requests, ["a", "b"]);
    assert_eq!(read, Err(ReadError::Reset(codes::stream::RATE_LIMITED)));
}

#[test]
fn the_rest_of_a_truncated_request_is_not_taken_for_the_next() {
    let (requests, read) = send(b"\x05abc\x01d");
    assert_eq!(requests, ["abc"]);
    assert_eq!(read, Err(ReadError::Reset(codes::stream::NO_ERROR)));
}
