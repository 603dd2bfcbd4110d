//! Channels and requests, as far as a host schedules them differently from the async driver.

use alloc::{vec, vec::Vec};
use core::{assert_matches, iter::from_fn, time::Duration};

use bytes::Bytes;

use super::sockets::connected;
use crate::{
    ProtocolId,
    channel::{self, Channel, ChannelOptions, DropReason, Received, SendError, TrySendError},
    connection,
    host::{Event, Running},
    machine::{AcceptError, Protocol},
    node,
    requests::{self, RequestError, RequestOptions, Requests, RespondError},
    testing::hosts::{Net, peer},
};

const SECOND: Duration = Duration::from_secs(1);
const ASK: ProtocolId = ProtocolId::from_static("/ask/1");

fn channels(net: &mut Net, options: &ChannelOptions) -> [Running<Channel>; 2] {
    [0, 1].map(|at| net.hosts[at].run(net.now, Channel::named(peer(at), "chat", options.clone()).unwrap()).unwrap())
}

fn exchanges(net: &mut Net) -> [Running<Requests>; 2] {
    let create = |at| Requests::exchanges(peer(at), ASK, RequestOptions::default()).unwrap();
    [0, 1].map(|at| net.hosts[at].run(net.now, create(at)).unwrap())
}

fn events<M: Protocol + 'static>(net: &mut Net, at: usize, running: [Running<M>; 2]) -> Vec<M::Event> {
    from_fn(|| net.hosts[at].next_event(running[at])).collect()
}

/// Takes messages on host 1 for ten seconds, and counts them.
fn count_received(net: &mut Net, chat: [Running<Channel>; 2]) -> u64 {
    let mut count = 0;
    net.run(10 * SECOND, |net| {
        count += from_fn(|| net.hosts[1][chat[1]].recv()).filter(|got| matches!(got, Received::Message { .. })).count();
        false
    });
    count as u64
}

/// Sends until the receiver's inbox, the stream and the queue are full. Returns the number of messages.
fn fill(net: &mut Net, chat: [Running<Channel>; 2]) -> u64 {
    let mut count = 0;
    for _ in 0..3 {
        count += from_fn(|| net.hosts[0][chat[0]].try_send(peer(1), [7; 500]).ok()).count();
        net.wait(SECOND);
    }
    (count + from_fn(|| net.hosts[0][chat[0]].try_send(peer(1), [7; 500]).ok()).count()) as u64
}

#[test]
fn a_channel_announces_messages_once_and_room_after_it_was_full() {
    let net = &mut connected(&connection::Config::default());
    let chat = channels(net, &ChannelOptions::default());
    let sent = fill(net, chat);
    events(net, 0, chat);
    assert_matches!(net.hosts[0][chat[0]].check_ready(peer(1)), Err(TrySendError::Full { .. }));
    assert_eq!(events(net, 1, chat), [channel::Event::Readable]);
    assert_eq!(count_received(net, chat), sent);
    assert_eq!(events(net, 0, chat), [channel::Event::Ready(peer(1))]);
    let is_of_stream = |event: &&Event| matches!(event, Event::Readable { .. } | Event::Writable { .. });
    assert_eq!(net.events.iter().flatten().find(is_of_stream), None);
}

#[test]
fn a_closed_channel_sends_its_queue_and_then_says_so() {
    let net = &mut connected(&connection::Config::default());
    let chat = channels(net, &ChannelOptions::default());
    let sent = fill(net, chat);
    net.hosts[0][chat[0]].close();
    net.wait(SECOND);
    assert!(!events(net, 0, chat).contains(&channel::Event::Closed));
    assert_eq!(count_received(net, chat), sent);
    assert!(events(net, 0, chat).contains(&channel::Event::Closed));
}

#[test]
fn a_stop_loses_no_message_that_counts_as_sent() {
    let net = &mut connected(&connection::Config::default());
    let chat = channels(net, &ChannelOptions::default());
    let queued = fill(net, chat);
    let (stats, _) = net.hosts[0].stop(net.now, chat[0]).machine().totals();
    assert!(stats.dropped.get(DropReason::Closed) > 0);
    assert_eq!(stats.sent_messages + stats.dropped.total(), queued);
    assert_eq!(count_received(net, chat), stats.sent_messages);
}

#[test]
fn messages_for_a_peer_that_stays_away_are_reported() {
    let net = &mut connected(&connection::Config::default());
    let chat = channels(net, &ChannelOptions { keep: 5 * SECOND, ..ChannelOptions::default() });
    net.hosts[0][chat[0]].try_send(peer(2), "hello").unwrap();
    net.wait(4 * SECOND);
    assert_eq!(events(net, 0, chat), []);
    net.wait(2 * SECOND);
    assert_eq!(events(net, 0, chat), [channel::Event::PeerGone(peer(2))]);
}

#[test]
fn an_overlong_message_is_an_event_of_the_node() {
    let net = &mut connected(&connection::Config::default());
    let mut options = ChannelOptions::default();
    let near = net.hosts[0].run(net.now, Channel::named(peer(0), "chat", options.clone()).unwrap()).unwrap();
    options.config.max_message_len = 4;
    net.hosts[1].run(net.now, Channel::named(peer(1), "chat", options).unwrap()).unwrap();
    net.hosts[0][near].try_send(peer(1), "hello").unwrap();
    net.wait(SECOND);
    let is_report = |event: &&Event| matches!(event, Event::Node(node::Event::MessageTooLong { max_len: 4, .. }));
    assert_eq!(net.events[1].iter().filter(is_report).count(), 1);
}

#[test]
fn a_shutdown_sends_what_is_queued_and_closes_the_machines() {
    let net = &mut connected(&connection::Config::default());
    let (chat, asking) = (channels(net, &ChannelOptions::default()), exchanges(net));
    net.hosts[0][chat[0]].try_send(peer(1), "first").unwrap();
    let id = net.hosts[0][asking[0]].request(net.now, peer(2), "?", 60 * SECOND).unwrap();
    net.hosts[0][asking[0]].set_wait_for_ready(id, true);
    net.wait(SECOND);
    net.hosts[0][chat[0]].try_send(peer(1), "last").unwrap();
    net.hosts[0].shutdown_gracefully(net.now, SECOND / 2);
    assert_eq!(count_received(net, chat), 2);
    let refused = net.hosts[0][chat[0]].try_send(peer(1), "late");
    assert_matches!(refused, Err(TrySendError::Failed(SendError::Closed { .. })));
    let result = Err(RequestError::Closed { protocol: ASK });
    assert_eq!(events(net, 0, asking), [requests::Event::Response { id, result }, requests::Event::Closed]);
    let another = Channel::named(peer(0), "other", ChannelOptions::default()).unwrap();
    assert_eq!(net.hosts[0].run(net.now, another).unwrap_err(), AcceptError::ShutDown);
}

#[test]
fn a_request_at_the_stream_limit_goes_on_as_soon_as_another_stream_ends() {
    const HELD: ProtocolId = ProtocolId::from_static("/held/1");
    let mut config = connection::Config { protocols: [HELD].into_iter().collect(), ..connection::Config::default() };
    alloc::sync::Arc::make_mut(&mut config.yamux).max_streams = 8;
    let net = &mut connected(&config);
    let asking = exchanges(net);
    net.wait(SECOND);
    let held: Vec<_> = from_fn(|| net.hosts[0].open(net.now, &peer(1), &[HELD]).ok()).collect();
    net.hosts[0][asking[0]].request(net.now, peer(1), "?", SECOND / 5).unwrap();
    net.wait(SECOND / 20);
    assert_eq!(net.hosts[1][asking[1]].answering_stats(&peer(0)), None);
    held.into_iter().for_each(|stream| net.hosts[0].stream(stream).unwrap().release());
    for event in net.events[1].clone() {
        if let Event::Accepted { stream, .. } = event {
            net.hosts[1].stream(stream).unwrap().release();
        }
    }
    net.run(SECOND, |net| {
        while let Some(request) = net.hosts[1][asking[1]].next_request() {
            net.hosts[1][asking[1]].respond(request.id, "!").unwrap();
        }
        false
    });
    let result = |event| if let requests::Event::Response { result, .. } = event { Some(result) } else { None };
    let results: Vec<_> = events(net, 0, asking).into_iter().filter_map(result).collect();
    assert_eq!(results, [Ok(Bytes::from("!"))]);
}

#[test]
fn a_cancelled_request_is_held_until_it_is_answered() {
    let net = &mut connected(&connection::Config::default());
    let asking = exchanges(net);
    let id = net.hosts[0][asking[0]].request(net.now, peer(1), "?", 60 * SECOND).unwrap();
    net.wait(SECOND);
    let request = net.hosts[1][asking[1]].next_request().unwrap();
    net.hosts[0][asking[0]].cancel(id);
    net.wait(SECOND);
    assert_eq!(events(net, 1, asking), [requests::Event::Incoming, requests::Event::Cancelled(request.id)]);
    let server = &mut net.hosts[1][asking[1]];
    assert_eq!((server.is_cancelled(request.id), server.answering()), (true, 1));
    assert_eq!((server.respond(request.id, "!"), server.answering()), (Err(RespondError::Cancelled), 0));
    assert_eq!(events(net, 0, asking), []);
}

#[test]
fn a_stop_does_not_end_an_unprefixed_response_early() {
    let net = &mut connected(&connection::Config::default());
    let create = |at| Requests::unprefixed_exchanges(peer(at), ASK, RequestOptions::default()).unwrap();
    let asking = [0, 1].map(|at| net.hosts[at].run(net.now, create(at)).unwrap());
    let id = net.hosts[0][asking[0]].request(net.now, peer(1), "?", 60 * SECOND).unwrap();
    net.wait(SECOND);
    let request = net.hosts[1][asking[1]].next_request().unwrap();
    net.hosts[1][asking[1]].respond(request.id, vec![7; 1 << 20]).unwrap();
    net.hosts[1].stop(net.now, asking[1]);
    net.wait(SECOND);
    assert_matches!(events(net, 0, asking)[..], [requests::Event::Response { id: of, result: Err(_) }] if of == id);
}

#[test]
fn two_ends_of_a_shared_channel_that_close_with_full_queues_both_end() {
    let net = &mut connected(&connection::Config::default());
    let create = |at| Channel::shared(peer(at), ASK, ChannelOptions::default()).unwrap();
    let chat = [0, 1].map(|at| net.hosts[at].run(net.now, create(at)).unwrap());
    net.hosts[0][chat[0]].try_send(peer(1), "hello").unwrap();
    net.wait(SECOND);
    net.hosts[1][chat[1]].try_send(peer(0), "hello").unwrap();
    net.wait(SECOND);
    for at in [0, 1] {
        net.hosts[at][chat[at]].try_send(peer(1 - at), vec![7; 1 << 20]).unwrap();
        net.hosts[at][chat[at]].close();
    }
    net.wait(SECOND);
    assert!((0..2).all(|at| events(net, at, chat).contains(&channel::Event::Closed)));
}

#[cfg(feature = "zstd")]
#[test]
fn a_compressed_channel_repeats_a_message_that_was_cut_off() {
    let net = &mut connected(&connection::Config::default());
    let options = ChannelOptions { compression: Some(channel::CompressionLevel::MIN), ..ChannelOptions::default() };
    let chat = channels(net, &options);
    let mut incompressible = vec![0; 900_000];
    crate::Seed::from_bytes([1; 32]).public_stream().fill(&mut incompressible);
    net.hosts[0][chat[0]].try_send(peer(1), &incompressible).unwrap();
    let connection = net.hosts[0].connection_to(&peer(1)).unwrap();
    assert!(net.run(SECOND, |net| net.hosts[0].connection_ref(connection).unwrap().stats().bytes_sent > 100_000));

    net.cut((0, connection));
    net.wait(5 * SECOND);
    assert_matches!(net.hosts[1][chat[1]].recv(), Some(Received::Message { body, .. }) if body == incompressible);
    assert_eq!(net.hosts[0][chat[0]].recv(), None);
}
