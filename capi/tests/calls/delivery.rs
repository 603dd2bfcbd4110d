//! Accepted data arrives, or the program is told.

use std::{iter::from_fn, mem, time::Duration};

use septa_capi::{ErrorKind, Event, InfoField, MAX_PROTOCOLS, Output};

use crate::pair::{End, MINUTE, Pair, SECOND, assert_fails};

/// Returns a pair with the handles of a channel at both ends, after `a` has sent `count` numbered messages.
fn sent(count: u8, len: usize) -> (Pair, u64, u64) {
    let mut pair = Pair::joined(&[]);
    let writer = pair.a.host.channel(0, "chat").unwrap();
    let reader = pair.b.host.channel(0, "chat").unwrap();
    pair.settle();
    for number in 0..count {
        pair.a.host.send(0, writer, &pair.b.id, &vec![number; len]).unwrap();
        pair.settle();
    }
    (pair, writer, reader)
}

/// Takes the handle, the kind and the count of each report.
fn dropped(end: &mut End) -> Vec<(u64, ErrorKind, u64)> {
    let report = |output| match output {
        Output::Dropped { handle, error, .. } => Some((handle, error.kind(), error.messages().unwrap())),
        _ => None,
    };
    mem::take(&mut end.others).into_iter().filter_map(report).collect()
}

#[test]
fn a_shutdown_waits_for_a_slow_reader() {
    let (mut pair, writer, reader) = sent(20, 50_000);
    pair.a.host.shutdown_gracefully(0, MINUTE).unwrap();
    assert_fails(pair.a.host.send(0, writer, &pair.b.id, b""), ErrorKind::Ended, "closed");

    for number in 0..20 {
        let now = u64::from(number) * SECOND;
        pair.settle_at(now);
        assert!(!pair.a.events.contains(&Event::Stopped));
        assert_eq!(pair.b.host.receive(reader).unwrap().data[0], number);
        pair.settle_at(now);
    }
    take!(pair.a, Event::Stopped => ());
    assert_eq!(dropped(&mut pair.a), []);
}

#[test]
fn a_deadline_reports_the_rest_once_and_hands_it_back() {
    let (mut pair, writer, _) = sent(0, 0);
    let mut count = 0;
    while pair.a.host.send(0, writer, &pair.b.id, &[0; 100_000]).is_ok() {
        count += 1;
        pair.settle();
    }
    pair.a.host.shutdown_gracefully(0, Duration::from_secs(5)).unwrap();
    pair.settle_at(4 * SECOND);
    assert_eq!(dropped(&mut pair.a), []);

    pair.settle_at(5 * SECOND);
    take!(pair.a, Event::Stopped => ());
    assert_eq!(dropped(&mut pair.a), [(writer, ErrorKind::Lost, count)]);
    assert_eq!(from_fn(|| pair.a.host.take_returned(writer).ok()).count() as u64, count);
}

#[test]
fn a_deadline_reports_the_rest_of_a_stream() {
    let mut pair = Pair::joined(&[]);
    let (stream, _) = pair.stream();
    while pair.a.host.write(stream, &[0; 100_000]).is_ok() {
        pair.settle();
    }
    pair.a.host.finish(stream).unwrap();
    pair.a.host.close(stream).unwrap();
    pair.a.host.shutdown_gracefully(0, Duration::ZERO).unwrap();
    pair.settle();
    assert_eq!(dropped(&mut pair.a), [(0, ErrorKind::Lost, 0)]);
}

#[test]
fn a_flush_waits_only_for_earlier_messages() {
    let (mut pair, writer, reader) = sent(1, 1);
    let first = pair.a.host.flush(writer, &pair.b.id).unwrap();
    pair.a.host.set_user(first, 7).unwrap();
    pair.a.host.send(0, writer, &pair.b.id, b"later").unwrap();
    let second = pair.a.host.flush(writer, &pair.b.id).unwrap();
    pair.settle();
    assert_eq!(pair.a.others, []);

    for (handle, user) in [(first, 7), (second, 0)] {
        pair.b.host.receive(reader).unwrap();
        pair.settle();
        assert_eq!(mem::take(&mut pair.a.others), [Output::Receivable { handle, user }]);
        pair.a.host.receive(handle).unwrap();
    }
}

#[test]
fn flushes_that_are_not_closed_are_limited() {
    let Pair { a, mut b } = Pair::apart(&[("max_held_streams", 2)]);
    let channel = b.host.channel(0, "chat").unwrap();
    let held = b.host.flush(channel, &a.id).unwrap();
    assert_fails(b.host.flush(channel, &a.id), ErrorKind::Limit, "max_held_streams");
    b.host.close(held).unwrap();
    b.host.flush(channel, &a.id).unwrap();
}

#[test]
fn a_misspelt_channel_is_reported_at_once_as_queued() {
    let (mut pair, ..) = sent(0, 0);
    let writer = pair.a.host.channel(0, "Chat").unwrap();
    pair.a.host.send(0, writer, &pair.b.id, b"hi").unwrap();
    pair.settle();
    assert_eq!(dropped(&mut pair.a), [(writer, ErrorKind::Refused, 1)]);

    let flush = pair.a.host.flush(writer, &pair.b.id).unwrap();
    pair.settle();
    assert_fails(pair.a.host.receive(flush), ErrorKind::Refused, "no such channel");
    assert_fails(pair.a.host.take_returned(writer), ErrorKind::Blocked, "");
    assert_eq!(dropped(&mut pair.a), []);
}

#[test]
fn a_stopped_host_returns_what_has_arrived() {
    let (mut pair, _, reader) = sent(3, 1);
    pair.b.host.shutdown_gracefully(0, MINUTE).unwrap();
    pair.settle();
    take!(pair.b, Event::Stopped => ());
    assert_eq!(from_fn(|| pair.b.host.receive(reader).ok()).count(), 3);
    assert_fails(pair.b.host.receive(reader), ErrorKind::Ended, "closed");
}

#[test]
fn both_versions_of_every_channel_are_announced_and_reserved() {
    let mut pair = Pair::apart(&[]);
    for index in 0..MAX_PROTOCOLS {
        pair.b.host.channel(0, &format!("c{index}")).unwrap();
    }
    pair.join();

    let protocol = |index| pair.a.host.peer_info(pair.a.socket, InfoField::Protocol, index).unwrap();
    let names: Vec<_> = (0..).map_while(protocol).filter(|name| name.starts_with("/septa/")).collect();
    assert_eq!(names.len(), 2 * MAX_PROTOCOLS);
    for name in names {
        assert_fails(pair.b.host.serve(&name), ErrorKind::Invalid, "itself");
    }
}
