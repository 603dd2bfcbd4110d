//! The shared stream of typed requests against peers that are written from docs/reference/wire.md.

use alloc::{vec, vec::Vec};
use core::iter::from_fn;

use super::{
    delivery::{SECOND, cut, dialed, reports},
    delivery_wire::exchange,
};
use crate::{
    ProtocolId,
    channel::message::encode,
    connection::{self, ReadError, codes::stream::PROTOCOL_VIOLATION},
    host::{Running, StreamId},
    node::UndeliveredCause,
    requests::{RequestOptions, Requests, rpc::PART_LEN},
    testing::hosts::{Net, peer},
};

/// Host 0 serves two requests at a time, and the test plays host 1.
fn start() -> (Net, Running<Requests>, StreamId) {
    let mut net = dialed(1, &connection::Config::default());
    let mut options = RequestOptions::default();
    options.config.max_answering = 2;
    let server = net.hosts[0].run(net.now, Requests::typed_with(peer(0), "/job/1", options).unwrap()).unwrap();

    let stream = net.hosts[1].open(net.now, &peer(0), &[ProtocolId::from_static("/septa/shared/1.0.0/job/1")]).unwrap();
    assert_eq!(exchange(&mut net, stream, b""), [0]);
    (net, server, stream)
}

fn frame(kind: u8, number: u8, body: &[u8]) -> Vec<u8> {
    encode(&[&[kind, number], body], usize::MAX).unwrap()
}

#[test]
fn a_refusal_has_a_code_in_place_of_its_reason_and_passes_a_long_response() {
    let (ref mut net, server, stream) = start();
    exchange(net, stream, &[frame(0, 0, b"a"), frame(0, 1, &[7; PART_LEN])].concat());

    let server = &mut net.hosts[0][server];
    let [long, refused] = [(); 2].map(|()| server.next_request().unwrap().id);
    server.respond(long, vec![7; PART_LEN + 1]).unwrap();
    server.refuse(refused, "a secret").unwrap();
    assert!(exchange(net, stream, b"") == [frame(2, 1, b"0"), frame(5, 0, &[7; PART_LEN]), frame(1, 0, &[7])].concat());
}

#[test]
fn a_long_request_is_a_violation() {
    let (ref mut net, _, stream) = start();
    exchange(net, stream, &frame(0, 0, &[7; PART_LEN + 1]));
    assert_eq!(net.hosts[1].stream(stream).unwrap().read_chunk(1), Err(ReadError::Reset(PROTOCOL_VIOLATION)));
}

#[test]
fn unread_long_responses_keep_their_places_until_they_are_dropped_and_reported() {
    let (ref mut net, server, stream) = start();
    exchange(net, stream, &[0, 1, 2].map(|number| frame(0, number, b"a")).concat());
    for request in Vec::from_iter(from_fn(|| net.hosts[0][server].next_request())) {
        net.hosts[0][server].respond(request.id, vec![7; 2 << 20]).unwrap();
    }

    net.wait(9 * SECOND);
    assert_eq!(net.hosts[0][server].next_request(), None);
    net.wait(2 * SECOND);
    assert!(net.hosts[0][server].next_request().is_some());
    assert_eq!(reports(net), [(2, UndeliveredCause::NotTaken, false)]);
}

#[test]
fn a_response_that_a_break_overtakes_is_reported() {
    let (ref mut net, server, stream) = start();
    // The last of them no longer fit into the window.
    for number in 0..20 {
        net.hosts[1].stream(stream).unwrap().write(&frame(0, number, b"a")).unwrap();
        net.wait(SECOND / 10);
        let request = net.hosts[0][server].next_request().unwrap();
        net.hosts[0][server].respond(request.id, vec![7; PART_LEN]).unwrap();
    }

    net.wait(SECOND);
    cut(net);
    net.wait(SECOND);
    assert_eq!(reports(net), [(0, UndeliveredCause::Broken, false)]);
}
