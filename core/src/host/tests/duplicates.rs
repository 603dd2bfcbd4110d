//! Requests and channels on a connection that only one end has retired, and the notice that leads to a retirement.

use alloc::{sync::Arc, vec::Vec};
use core::{assert_matches, iter::from_fn, slice, time::Duration};

use super::sockets::connected;
use crate::{
    ProtocolId,
    channel::{Channel, ChannelOptions},
    connection::{self, codes, codes::connection::SUPPLANTED},
    host::{self, Running},
    node,
    requests::{Event, RequestOptions, Requests},
    stream_id::StreamId,
    testing::{
        hosts::{Net, peer},
        machines::{Messages, PROBE, Probe, Seen},
    },
};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn a_shared_stream_keeps_a_retiring_connection_only_while_a_request_is_unanswered() {
    let net = &mut connected(&connection::Config::default());
    let create = |at| Requests::named(peer(at), "job", RequestOptions::default()).unwrap();
    let [client, server] = [0, 1].map(|at| net.hosts[at].run(net.now, create(at)).unwrap());
    let old = net.hosts[1].connection_to(&peer(0)).unwrap();
    net.hosts[1].connection(old).unwrap().retire(net.now, SUPPLANTED);

    for _ in 0..2 {
        net.hosts[0][client].request(net.now, peer(1), "work", 200 * SECOND).unwrap();
        net.wait(70 * SECOND);
        let request = net.hosts[1][server].next_request().unwrap();
        net.wait(70 * SECOND);
        net.hosts[1][server].respond(request.id, "done").unwrap();
        net.wait(SECOND);
        assert_matches!(net.hosts[0].next_event(client), Some(Event::Response { result: Ok(_), .. }));
    }

    net.wait(15 * SECOND);
    assert!(net.hosts[1].connection_ref(old).is_none());
}

#[test]
fn a_quiet_channel_does_not_keep_a_retiring_connection() {
    for (retiring, other) in [(0, 1), (1, 0)] {
        let net = &mut connected(&connection::Config::default());
        let protocol = ProtocolId::from_static("/chat/1");
        let create = |at| Channel::shared(peer(at), protocol.clone(), ChannelOptions::default()).unwrap();
        let [sender, _] = [0, 1].map(|at| net.hosts[at].run(net.now, create(at)).unwrap());
        net.hosts[0][sender].try_send(peer(1), "hi").unwrap();
        net.wait(SECOND);

        let old = net.hosts[retiring].connection_to(&peer(other)).unwrap();
        net.hosts[retiring].connection(old).unwrap().retire(net.now, SUPPLANTED);
        net.wait(20 * SECOND);
        assert!(net.hosts[retiring].connection_ref(old).is_none());
    }
}

#[test]
fn the_notice_of_a_shutdown_is_repeated_until_a_stream_is_free() {
    let mut config = connection::Config::default();
    Arc::make_mut(&mut config.yamux).max_streams = 8;
    let net = &mut connected(&config);
    let protocol = ProtocolId::from_static("/job/1");
    net.hosts[1].serve(net.now, &[protocol.clone()].into_iter().collect());
    net.wait(SECOND);
    let streams = Vec::from_iter(from_fn(|| net.hosts[0].open(net.now, &peer(1), slice::from_ref(&protocol)).ok()));

    net.hosts[0].shutdown_gracefully(net.now, 100 * SECOND);
    net.wait(5 * SECOND);
    assert!(!net.hosts[1].node().is_peer_shutting_down(&peer(0)));

    net.hosts[0].stream(streams[0]).unwrap().reset(0);
    net.wait(5 * SECOND);
    assert!(net.hosts[1].node().is_peer_shutting_down(&peer(0)));
}

/// Sends three messages from host 0 on a stream that host 1 neither reads nor answers, and returns that stream.
fn send_to_parked(net: &mut Net) -> (Running<Probe<Messages>>, StreamId) {
    net.hosts[1].serve(net.now, &[PROBE].into_iter().collect());
    let probe = net.hosts[0].run(net.now, Probe::<Messages>::default()).unwrap();
    net.wait(SECOND);
    for _ in 0..3 {
        net.hosts[0][probe].form.broadcast(b"hello".to_vec());
    }
    net.wait(SECOND);
    (probe, accepted(net))
}

/// The first stream among the events of host 1.
fn accepted(net: &Net) -> StreamId {
    let stream =
        |event: &host::Event| if let host::Event::Accepted { stream, .. } = event { Some(*stream) } else { None };
    net.events[1].iter().find_map(stream).unwrap()
}

/// The number of messages in each report of host 0.
fn losses(net: &Net) -> Vec<u64> {
    let lost = |event: &host::Event| match event {
        host::Event::Node(node::Event::Undelivered(report)) => Some(report.messages),
        _ => None,
    };
    net.events[0].iter().filter_map(lost).collect()
}

#[test]
fn the_messages_on_a_stream_that_the_peer_has_parked_are_reported() {
    let net = &mut connected(&connection::Config::default());
    let (probe, parked) = send_to_parked(net);
    net.hosts[1].stream(parked).unwrap().reset(codes::stream::SUPPLANTED);
    net.wait(10 * SECOND);

    assert_eq!(losses(net), [3]);
    assert_eq!(from_fn(|| net.hosts[0].next_event(probe)).last(), Some(Seen::Gone(peer(1))));

    net.hosts[1].open(net.now, &peer(0), &[PROBE]).unwrap();
    net.wait(SECOND);
    assert_eq!(net.hosts[0].next_event(probe), Some(Seen::Peer(peer(1), PROBE)));
}

#[test]
fn messages_wait_for_a_peer_that_leaves_the_connection_and_returns_at_once() {
    let net = &mut connected(&connection::Config::default());
    let (probe, first) = send_to_parked(net);
    let own = net.hosts[1].open(net.now, &peer(0), &[PROBE]).unwrap();
    net.wait(SECOND);

    net.events[1].clear();
    net.hosts[1].stream(first).unwrap().abandon(Some(codes::stream::RECEIPT));
    net.hosts[1].stream(own).unwrap().finish().unwrap();
    net.wait(SECOND / 4);
    net.hosts[0][probe].form.broadcast(b"later".to_vec());
    let second = accepted(net);
    net.hosts[1].stream(second).unwrap().reset(codes::stream::SUPPLANTED);
    net.wait(SECOND / 4);

    net.events[1].clear();
    net.hosts[1].open(net.now, &peer(0), &[PROBE]).unwrap();
    net.wait(SECOND);
    let third = accepted(net);
    assert_eq!(net.hosts[1].stream(third).unwrap().read_chunk(100).unwrap().unwrap()[..], *b"\x05later");
    assert!(losses(net).is_empty());
}

#[test]
fn parked_messages_are_reported_if_the_peer_closes_the_whole_connection() {
    for (code, reports) in [(SUPPLANTED, &[3][..]), (codes::connection::NO_ERROR, &[])] {
        let net = &mut connected(&connection::Config::default());
        let (_, parked) = send_to_parked(net);
        net.hosts[1].connection(parked.connection).unwrap().close(net.now, code);
        net.wait(10 * SECOND);
        assert_eq!(losses(net), reports);
    }
}

#[test]
fn a_graceful_shutdown_waits_for_the_reset_of_a_stream_that_may_be_parked() {
    for (deadline, is_reset, reports) in [(30, true, &[3][..]), (2, false, &[3]), (30, false, &[])] {
        let net = &mut connected(&connection::Config::default());
        let (_, parked) = send_to_parked(net);
        net.hosts[0].shutdown_gracefully(net.now, deadline * SECOND);
        net.wait(3 * SECOND);
        if is_reset {
            net.hosts[1].stream(parked).unwrap().reset(codes::stream::SUPPLANTED);
        }

        net.wait(3 * SECOND);
        assert_eq!(losses(net), reports, "deadline {deadline}, reset {is_reset}");
        assert_eq!(net.hosts[1].connection_to(&peer(0)), None);
    }
}

#[test]
fn a_graceful_shutdown_does_not_wait_for_a_peer_that_has_opened_its_own_stream() {
    let net = &mut connected(&connection::Config::default());
    send_to_parked(net);
    net.hosts[1].open(net.now, &peer(0), &[PROBE]).unwrap();
    net.wait(SECOND / 10);

    net.hosts[0].shutdown_gracefully(net.now, 30 * SECOND);
    net.wait(2 * SECOND);
    assert_eq!((losses(net), net.hosts[1].connection_to(&peer(0))), (Vec::new(), None));
}

#[test]
fn a_connection_without_stream_ids_is_replaced_and_finishes_its_calls() {
    let net = &mut connected(&connection::Config::default());
    let protocol = ProtocolId::from_static("/job/1");
    let create = |at| Requests::exchanges(peer(at), protocol.clone(), RequestOptions::default()).unwrap();
    let [client, server] = [0, 1].map(|at| net.hosts[at].run(net.now, create(at)).unwrap());
    net.hosts[0].set_several_sockets(true);
    let old = net.hosts[0].connection_to(&peer(1)).unwrap();

    for _ in 0..2 {
        net.hosts[0][client].request(net.now, peer(1), "work", 10 * SECOND).unwrap();
        net.wait(SECOND);
        net.hosts[0].connection(old).unwrap().use_up_stream_ids();
    }
    for _ in 0..2 {
        let request = net.hosts[1][server].next_request().unwrap();
        net.hosts[1][server].respond(request.id, "done").unwrap();
        net.wait(SECOND);
        assert_matches!(net.hosts[0].next_event(client), Some(Event::Response { result: Ok(_), .. }));
    }
}
