//! Channels, topics and requests: their limits, their losses and their end.

use std::{assert_matches, iter::from_fn, time::Duration};

use septa_capi::{ErrorKind, Event, MAX_PROTOCOLS, Output};
use septa_core::requests::{Refusal, RequestError};

use crate::pair::{MINUTE, Pair, SECOND, assert_fails};

const TIMEOUT: Duration = Duration::from_secs(5);

#[test]
fn a_host_without_them_announces_none_of_their_protocols() {
    let mut pair = Pair::joined(&[]);
    let protocol = |index| pair.a.host.peer_info(pair.a.socket, septa_capi::InfoField::Protocol, index).unwrap();
    let own: Vec<_> = (0..).map_while(protocol).filter(|name| !name.starts_with("/ipfs/")).collect();
    assert_eq!(own, ["/echo/1"]);
    pair.settle_at(600 * SECOND);
    assert_eq!((pair.a.others, pair.b.others), (vec![], vec![]));
}

#[test]
fn names_are_limited_and_belong_to_their_machine() {
    let host = &mut Pair::apart(&[]).a.host;
    let handles: Vec<_> = (0..MAX_PROTOCOLS).map(|index| host.channel(0, &format!("c{index}")).unwrap()).collect();
    assert_eq!(host.channel(0, "c0"), Ok(handles[0]));
    assert_fails(host.requests(0, "c0"), ErrorKind::Limit, "at most 128");
    assert_fails(host.close(handles[0]), ErrorKind::State, "as long as");
    host.subscribe(0, "news").unwrap();
    assert_fails(host.serve("/meshsub/1.1.0"), ErrorKind::Invalid, "itself");
}

#[test]
fn requests_that_are_not_closed_are_limited() {
    let Pair { a, mut b } = Pair::apart(&[("max_held_streams", 3)]);
    let requests = b.host.requests(0, "length").unwrap();
    let held = [(); 2].map(|()| b.host.request(0, requests, &a.id, b"", TIMEOUT).unwrap());
    assert_fails(b.host.request(0, requests, &a.id, b"", TIMEOUT), ErrorKind::Limit, "max_held_streams");
    b.host.close(held[0]).unwrap();
    b.host.request(0, requests, &a.id, b"", TIMEOUT).unwrap();
}

#[test]
fn a_request_that_times_out_is_cancelled_at_the_peer() {
    let mut pair = Pair::joined(&[]);
    let (client, server) = (pair.a.host.requests(0, "length").unwrap(), pair.b.host.requests(0, "length").unwrap());
    pair.settle();
    let asked = pair.a.host.request(0, client, &pair.b.id, b"septum", TIMEOUT).unwrap();
    pair.a.host.set_user(asked, 7).unwrap();
    pair.settle();
    let request = pair.b.host.receive(server).unwrap().request;
    pair.settle_at(5 * SECOND);
    assert_eq!(pair.a.others, [Output::Receivable { handle: asked, user: 7 }]);
    assert_fails(pair.a.host.receive(asked), ErrorKind::Lost, "in time");
    assert_eq!(pair.b.others.last(), Some(&Output::Cancelled { request, user: 0 }));
    assert_fails(pair.b.host.respond(request, b"6"), ErrorKind::Lost, "cancelled");
    assert_fails(pair.b.host.close(request), ErrorKind::Unknown, "no such");
}

#[test]
fn a_request_beyond_the_stated_handlers_waits_until_one_is_answered() {
    let mut pair = Pair::joined(&[]);
    let client = pair.a.host.requests(0, "work").unwrap();
    let server = pair.b.host.requests(0, "work").unwrap();
    assert_fails(pair.b.host.set_max_handlers(server, 0), ErrorKind::Invalid, "at least 1");
    pair.b.host.set_max_handlers(server, 2).unwrap();
    pair.settle();
    for _ in 0..4 {
        pair.a.host.request(0, client, &pair.b.id, b"job", TIMEOUT).unwrap();
    }
    pair.settle();

    let taken = Vec::from_iter(from_fn(|| pair.b.host.receive(server).ok()));
    assert_eq!(taken.len(), 2);

    pair.b.others.clear();
    pair.b.host.respond(taken[0].request, b"done").unwrap();
    pair.settle();
    assert_eq!(pair.b.others, [Output::Receivable { handle: server, user: 0 }]);
    assert_eq!(from_fn(|| pair.b.host.receive(server).ok()).count(), 1);
}

#[test]
fn a_topic_that_is_not_read_reports_its_loss() {
    let mut pair = Pair::joined(&[]);
    let (writer, reader) = (pair.a.host.subscribe(0, "news").unwrap(), pair.b.host.subscribe(0, "news").unwrap());
    pair.settle();
    for number in 0..169 {
        assert_eq!(pair.a.host.publish(0, writer, &vec![number; 50_000]), Ok(1));
        pair.settle();
    }
    assert_eq!(pair.b.others, [Output::Receivable { handle: reader, user: 0 }]);
    assert_fails(pair.b.host.receive(reader), ErrorKind::Lost, "not read in time: 2");
    pair.settle();
    assert_matches!(&pair.b.others[1..], [Output::Dropped { .. }, Output::Receivable { .. }]);
    let numbers: Vec<_> = from_fn(|| pair.b.host.receive(reader).ok()).map(|message| message.data[0]).collect();
    assert_eq!(numbers, Vec::from_iter(2..169));
}

#[test]
fn a_shutdown_reports_the_loss_of_a_topic_that_was_not_read_again() {
    let mut pair = Pair::joined(&[]);
    let writer = pair.a.host.subscribe(0, "news").unwrap();
    let reader = pair.b.host.subscribe(0, "news").unwrap();
    pair.settle();
    for number in 0..169 {
        assert_eq!(pair.a.host.publish(0, writer, &vec![number; 50_000]), Ok(1));
        pair.settle();
    }

    pair.b.host.shutdown_gracefully(0, MINUTE).unwrap();
    pair.settle();
    take!(pair.b, Event::Stopped => ());
    assert_matches!(&pair.b.others[1..], [Output::Dropped { error, .. }] if error.to_string().contains("in time: 2"));
    assert_eq!(from_fn(|| pair.b.host.receive(reader).ok()).count(), 167);
}

#[test]
fn the_errors_of_topics_name_no_setting_that_only_rust_has() {
    let mut pair = Pair::joined(&[]);
    let topics = Vec::from_iter((0..100).map(|number| pair.a.host.subscribe(0, &number.to_string()).unwrap()));
    let too_many = pair.a.host.subscribe(0, "news").unwrap_err();
    let too_long = pair.a.host.publish(0, topics[0], &[0; 56_001]).unwrap_err();

    assert_eq!(too_many.to_string(), "a node can join at most 100 topics; leave one first");
    assert_eq!(too_long.to_string(), "the message has 56001 bytes, and a topic takes at most 56000; split it");
}

#[test]
fn a_shutdown_sends_the_first_message_of_a_channel() {
    let mut pair = Pair::joined(&[]);
    let (writer, reader) = (pair.a.host.channel(0, "chat").unwrap(), pair.b.host.channel(0, "chat").unwrap());
    pair.settle();
    pair.a.host.send(0, writer, &pair.b.id, b"bye").unwrap();
    pair.a.host.shutdown_gracefully(0, MINUTE).unwrap();
    pair.settle();
    assert_eq!(pair.b.host.receive(reader).unwrap().data, &b"bye"[..]);
    pair.settle();
    take!(pair.a, Event::Stopped => ());
}

#[test]
fn a_shutdown_waits_for_a_request_only_until_the_program_ends_it() {
    let mut pair = Pair::joined(&[]);
    let client = pair.a.host.requests(0, "poll").unwrap();
    let server = pair.b.host.requests(0, "poll").unwrap();
    pair.settle();
    let calls = [(); 2].map(|()| pair.a.host.request(0, client, &pair.b.id, b"", Duration::from_secs(60)).unwrap());
    pair.settle();
    let [job, long_poll] = [(); 2].map(|()| pair.b.host.receive(server).unwrap().request);

    pair.b.host.shutdown_gracefully(0, MINUTE).unwrap();
    pair.b.host.close(long_poll).unwrap();
    pair.settle_at(5 * SECOND);
    // A program would stop its job at this event.
    assert!(!pair.b.others.iter().any(|output| matches!(output, Output::Cancelled { .. })));

    pair.b.host.respond(job, b"done").unwrap();
    pair.settle();
    take!(pair.b, Event::Stopped => ());
    assert_eq!(pair.a.host.receive(calls[0]).unwrap().data, &b"done"[..]);
    assert_fails(pair.a.host.receive(calls[1]), ErrorKind::Refused, "stopped");
}

#[test]
fn metrics_count_while_the_connection_is_open() {
    let sample = |pair: &mut Pair, start: &str| -> u64 {
        let text = pair.b.host.metrics(0).unwrap();
        let line = text.lines().find(|line| line.starts_with(start) && line.contains("direction=\"in\"")).expect(&text);
        line.rsplit(' ').next().unwrap().parse().unwrap()
    };
    let mut pair = Pair::joined(&[]);
    let (writer, reader) = (pair.a.host.channel(0, "chat").unwrap(), pair.b.host.channel(0, "chat").unwrap());
    pair.settle();
    let bytes = "septa_bytes_total{direction=\"in\",transport=\"tcp\"}";
    let before = sample(&mut pair, bytes);
    assert_eq!(sample(&mut pair, "septa_channel_messages_total"), 0);
    pair.a.host.send(0, writer, &pair.b.id, &[0; 5000]).unwrap();
    pair.settle();
    pair.b.host.receive(reader).unwrap();
    assert_eq!(sample(&mut pair, "septa_channel_messages_total"), 1);
    assert!(sample(&mut pair, bytes) > before + 5000);
    assert_fails(crate::pair::host(3).metrics(0), ErrorKind::State, "not started");
}

#[test]
fn a_request_that_is_turned_away_does_not_count_as_lost() {
    let peer = crate::pair::host(1).peer_id();
    let limited = RequestError::Refused { peer, why: Refusal::Reason("too many requests".into()) };
    assert_eq!(limited.code(), "rate_limited");
    assert_fails::<()>(Err(limited.into()), ErrorKind::Refused, "too many requests");
    let open = RequestError::CircuitOpen { peer, retry_in: TIMEOUT };
    assert_fails::<()>(Err(open.into()), ErrorKind::Limit, "try again in 5s");
}

#[test]
fn a_setting_limits_the_length_of_messages_and_of_both_kinds_of_requests() {
    let Pair { a, mut b } = Pair::apart(&[("max_message_len", 2000)]);
    let channel = b.host.channel(0, "/data/1").unwrap();
    for (len, fits) in [(2000, true), (2001, false)] {
        let data = vec![0; len];
        assert_eq!(b.host.send(0, channel, &a.id, &data).is_ok(), fits);
        for name in ["length", "/length/1"] {
            let requests = b.host.requests(0, name).unwrap();
            assert_eq!(b.host.request(0, requests, &a.id, &data, TIMEOUT).is_ok(), fits);
        }
    }
}
