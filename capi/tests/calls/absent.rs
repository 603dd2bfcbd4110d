//! Messages for a kept peer that is away.

use std::{io, time::Duration};

use septa_capi::{ErrorKind, Event};

use crate::pair::{Pair, SECOND, assert_fails, host, remote};

/// Later than a channel waits for its peer.
const AN_HOUR: u64 = 3600 * SECOND;

/// Returns a pair and the channel of `a`, which has queued two messages after a failed dial of its kept peer.
fn queued() -> (Pair, u64) {
    let mut pair = Pair::apart(&[]);
    let channel = pair.a.host.channel(0, "chat").unwrap();
    pair.a.host.keep(0, &pair.address()).unwrap();
    let socket = pair.dial();
    pair.a.host.failed(0, socket, &io::Error::other("no cable")).unwrap();
    pair.settle();

    assert_eq!(pair.a.host.is_redialing(0, &pair.address()), Ok(true));
    for message in [b"1", b"2"] {
        pair.a.host.send(0, channel, &pair.b.id, message).unwrap();
    }
    pair.settle();
    (pair, channel)
}

/// Lets the time pass until `a` dials, connects that socket to `b`, and returns the time.
fn answer_next_dial(pair: &mut Pair, mut now: u64) -> u64 {
    while !pair.a.events.iter().any(|event| matches!(event, Event::Connect { .. })) {
        assert!(now < AN_HOUR);
        now += SECOND / 10;
        pair.settle_at(now);
    }
    pair.a.socket = take!(pair.a, Event::Connect { socket, .. } => socket);
    pair.a.host.connected(now, pair.a.socket).unwrap();
    pair.b.socket = pair.b.host.accepted(now, remote()).unwrap();
    pair.settle_at(now);
    now
}

fn losses(pair: &mut Pair) -> Option<String> {
    pair.a.host.losses().unwrap().map(|(error, _)| error.to_string())
}

fn losses_after_shutdown(pair: &mut Pair) -> Option<String> {
    pair.a.host.shutdown_gracefully(0, Duration::ZERO).unwrap();
    pair.settle();
    take!(pair.a, Event::Stopped => ());
    losses(pair)
}

#[test]
fn a_loss_names_the_failed_dial_whether_it_comes_at_the_shutdown_or_before() {
    for wait in [0, AN_HOUR] {
        let (mut pair, _) = queued();
        assert_eq!(losses(&mut pair), None);
        pair.settle_at(wait);

        let cause = "/ip4/192.0.2.2/tcp/4001: no cable";
        let losses = losses_after_shutdown(&mut pair).unwrap();
        assert!(losses.starts_with("2 messages"), "{losses}");
        assert!(losses.ends_with(&format!("cannot connect to {}: {cause}", pair.b.id)), "{losses}");
        assert!(pair.a.host.losses().unwrap().unwrap().0.call().is_of_dial);
    }
}

#[test]
fn a_loss_that_a_flush_has_reported_does_not_count() {
    for begins_before in [false, true] {
        let (mut pair, channel) = queued();
        pair.settle_at(if begins_before { 0 } else { AN_HOUR });
        let flush = pair.a.host.flush(channel, &pair.b.id).unwrap();
        pair.settle_at(AN_HOUR);

        assert_fails(pair.a.host.receive(flush), ErrorKind::Lost, "not connected");
        assert_eq!(losses_after_shutdown(&mut pair), None);
    }
}

#[test]
fn a_flush_that_is_closed_unread_has_reported_nothing() {
    let (mut pair, channel) = queued();
    let flush = pair.a.host.flush(channel, &pair.b.id).unwrap();
    pair.settle_at(AN_HOUR);

    pair.a.host.close(flush).unwrap();
    assert!(losses_after_shutdown(&mut pair).is_some());
}

#[test]
fn messages_count_until_they_are_taken_back() {
    let (mut pair, channel) = queued();
    pair.settle_at(AN_HOUR);

    pair.a.host.take_returned(channel).unwrap();
    assert!(losses(&mut pair).is_some());
    pair.a.host.take_returned(channel).unwrap();
    assert_eq!(losses_after_shutdown(&mut pair), None);
}

#[test]
fn a_report_that_the_application_takes_excuses_only_a_loss_before_the_shutdown() {
    for (wait, counts) in [(0, true), (AN_HOUR, false)] {
        let (mut pair, _) = queued();
        pair.a.host.set_takes_reports(true).unwrap();
        pair.settle_at(wait);
        assert_eq!(losses_after_shutdown(&mut pair).is_some(), counts);
    }
}

#[test]
fn messages_count_if_their_peer_returns_and_never_accepts_them() {
    let (mut pair, _) = queued();
    answer_next_dial(&mut pair, 0);
    let losses = losses_after_shutdown(&mut pair).unwrap();
    assert!(losses.contains("no such channel"), "{losses}");
    assert!(!pair.a.host.losses().unwrap().unwrap().0.call().is_of_dial);
}

#[test]
fn messages_count_if_their_peer_had_left_unnoticed() {
    for is_kept in [false, true] {
        let mut pair = Pair::joined(&[]);
        let channel = pair.a.host.channel(0, "chat").unwrap();
        if is_kept {
            pair.a.host.keep(0, &pair.address()).unwrap();
        }
        pair.a.host.send(0, channel, &pair.b.id, b"1").unwrap();
        pair.a.host.failed(0, pair.a.socket, &io::Error::other("no cable")).unwrap();
        pair.settle();
        assert!(losses_after_shutdown(&mut pair).is_some());
    }
}

#[test]
fn a_peer_with_a_wrong_key_is_not_waited_for() {
    let mut pair = Pair::apart(&[]);
    let address = pair.address().replace(&pair.b.id, &host(3).peer_id().to_string());
    pair.a.host.keep(0, &address).unwrap();
    answer_next_dial(&mut pair, 0);

    take!(pair.a, Event::DialFailed { .. } => ());
    assert_eq!(pair.a.host.is_redialing(0, &address), Ok(false));
}

#[test]
fn a_peer_that_keeps_denying_is_an_error_until_it_admits_this_node() {
    let (mut pair, _) = queued();
    pair.b.host.ban(0, &pair.a.id, None).unwrap();
    let mut now = 0;
    for _ in 0..3 {
        now = answer_next_dial(&mut pair, now);
    }
    assert_fails(pair.a.host.is_redialing(0, &pair.address()), ErrorKind::NotConnected, "denies this node");

    pair.b.host.unban(0, &pair.a.id).unwrap();
    answer_next_dial(&mut pair, now);
    pair.a.host.failed(0, pair.a.socket, &io::Error::other("no cable")).unwrap();
    pair.settle();
    assert_eq!(pair.a.host.is_redialing(0, &pair.address()), Ok(true));
}
