//! Streams, their handles and full sockets.

use std::{io, time::Duration};

use septa_capi::{ErrorKind::*, Event, MIN_BUFFER};
use septa_core::connection::codes::stream::RESOURCE_LIMIT;

use crate::pair::{ECHO, Pair, assert_fails};

#[test]
fn the_rest_of_a_full_socket_is_sent_in_order_through_any_buffer() {
    let mut pair = Pair::joined(&[]);
    let (a, b) = pair.stream();
    let data: Vec<u8> = (0..251).cycle().take(10_000).collect();
    assert_eq!(pair.a.host.write(a, &data), Ok(data.len()));
    pair.a.host.finish(a).unwrap();
    assert_fails(pair.a.host.write(a, b"more"), Ended, "finished");
    pair.a.host.close(a).unwrap();
    pair.a.room = 10;
    pair.settle();
    pair.a.buffer.truncate(MIN_BUFFER);
    for room in [0, 1, MIN_BUFFER, 1000, usize::MAX] {
        pair.a.room = room;
        (0..2).for_each(|_| pair.a.host.writable(0, pair.a.socket).unwrap());
        assert_eq!(pair.a.host.timeout(0), Ok(Some(Duration::ZERO)));
        pair.settle();
    }
    assert_eq!(pair.b.read(b), Ok(data));
    assert_eq!(pair.b.read(b), Ok(Vec::new()));
}

#[test]
fn only_an_offered_tail_can_be_handed_back() {
    let Pair { mut a, b } = Pair::joined(&[]);
    assert_fails(a.host.sent(0, a.socket, b"x"), State, "not asked");
    a.host.ping(0, &b.id).unwrap();
    let Ok(Some(Event::Send { len, .. })) = a.host.poll(0, &mut a.buffer) else { panic!("nothing to send") };
    assert_fails(a.host.sent(0, a.socket, &a.buffer[..=len]), Invalid, "longer");
    a.host.sent(0, a.socket, &a.buffer[..len]).unwrap();
}

#[test]
fn a_confirmation_and_a_cancellation_follow_their_events() {
    let mut pair = Pair::joined(&[]);
    let (a, b) = pair.stream();
    pair.a.host.write(a, b"data").unwrap();
    assert_fails(pair.a.host.confirmed(a), Blocked, "");
    assert_eq!(pair.b.host.is_cancelled(b), Ok(false));
    pair.settle();
    take!(pair.a, Event::Writable { .. } => ());
    assert_eq!(pair.a.host.confirmed(a), Ok(()));

    pair.a.host.reset(a, 1).unwrap();
    pair.settle();
    take!(pair.b, Event::Writable { .. } => ());
    assert_eq!(pair.b.host.is_cancelled(b), Ok(true));
}

#[test]
fn a_graceful_shutdown_waits_for_a_silent_stream_and_names_it_at_the_deadline() {
    const SECOND: u64 = 1_000_000_000;
    let mut pair = Pair::joined(&[]);
    let (a, b) = pair.stream();
    pair.b.host.shutdown_gracefully(0, Duration::from_secs(10)).unwrap();
    pair.settle_at(9 * SECOND);
    pair.b.host.write(b, b"late").unwrap();
    pair.settle_at(9 * SECOND);
    assert_eq!(pair.a.read(a), Ok(b"late".to_vec()));

    pair.settle_at(10 * SECOND);
    take!(pair.b, Event::Stopped => ());
    let [septa_capi::Output::Dropped { error, .. }] = &pair.b.others[..] else { panic!("{:?}", pair.b.others) };
    assert_eq!(error.protocol(), Some(ECHO));
}

#[test]
fn closing_an_unfinished_upload_is_a_loss_unless_the_program_has_reset_it() {
    for is_reset in [false, true] {
        let mut pair = Pair::joined(&[]);
        let (a, b) = pair.stream();
        pair.a.host.write(a, b"half").unwrap();
        pair.settle();
        if is_reset {
            pair.a.host.reset(a, 0).unwrap();
        }
        pair.a.host.close(a).unwrap();
        pair.settle();

        assert_eq!(pair.a.others.len(), usize::from(!is_reset));
        assert_eq!(pair.a.host.losses().unwrap().is_none(), is_reset);
        assert_eq!(pair.b.host.is_cancelled(b), Ok(true));
    }
}

#[test]
fn a_reset_code_reaches_the_peer() {
    let mut pair = Pair::joined(&[]);
    let (a, b) = pair.stream();
    assert_fails(pair.a.host.reset_code(a), State, "no reset");
    pair.a.host.set_user(a, 8).unwrap();
    pair.b.host.reset(b, u32::MAX).unwrap();
    pair.settle();
    take!(pair.a, Event::Readable { user: 8, .. } => ());
    assert_fails(pair.a.read(a), Reset, "reset");
    assert_eq!(pair.a.host.reset_code(a), Ok(u32::MAX));
    assert_fails(pair.b.read(b), Ended, "");
    pair.b.host.close(b).unwrap();
    pair.stream();
    assert_fails(pair.b.host.close(b), Unknown, "no such stream");
}

#[test]
fn streams_of_a_lost_connection_are_woken_and_keep_their_data() {
    let mut pair = Pair::joined(&[]);
    let [(full, b), (waiting, _), (closed, _)] = [(); 3].map(|()| pair.stream());
    pair.b.host.write(b, b"last").unwrap();
    pair.settle();
    pair.a.events.clear();
    pair.a.host.failed(0, pair.a.socket, &io::Error::other("no cable")).unwrap();
    pair.a.host.close(closed).unwrap();
    pair.settle();
    assert_eq!(take!(pair.a, Event::Readable { stream, .. } => stream), waiting);
    assert!(!pair.a.events.iter().any(|event| matches!(event, Event::Readable { .. })));
    assert_fails(pair.a.host.read(full, &mut []), Invalid, "0 bytes");
    assert_eq!(pair.a.read(full).unwrap(), b"last");
    assert_fails(pair.a.read(waiting), Lost, "no cable");
}

#[test]
fn a_blocked_open_is_told_when_to_try_again() {
    let mut pair = Pair::joined(&[]);
    let streams: Vec<_> = (0..256).map(|_| pair.stream().0).collect();
    assert_fails(pair.open(ECHO), Blocked, "");
    pair.a.host.close(streams[0]).unwrap();
    pair.settle();
    assert_eq!(take!(pair.a, Event::OpenUnblocked { peer, .. } => peer.to_string()), pair.b.id);
    pair.open(ECHO).unwrap();
}

#[test]
fn forgotten_streams_are_bounded_across_connections() {
    let mut pair = Pair::joined(&[("max_held_streams", 2)]);
    let (_, old) = pair.stream();
    pair.a.host.failed(0, pair.a.socket, &io::ErrorKind::ConnectionReset.into()).unwrap();
    pair.settle();
    pair.join();
    pair.stream();
    let excess = pair.open(ECHO).unwrap();
    assert_eq!(pair.a.read(excess).unwrap_err().reset_code(), Some(RESOURCE_LIMIT));
    assert_fails(pair.b.host.open(0, &pair.a.id, ECHO, 0), Limit, "max_held_streams");
    pair.b.host.close(old).unwrap();
    pair.a.events.clear();
    pair.stream();
}

#[test]
fn a_stream_that_waits_for_its_peer_is_blocked_and_can_be_cancelled() {
    let mut pair = Pair::joined(&[]);
    let address = pair.address();
    let cancelled = pair.a.host.connect_and_open(0, &address, ECHO, 7).unwrap();
    let wanted = pair.a.host.connect_and_open(0, &address, ECHO, 8).unwrap();
    assert_eq!(pair.a.host.write(wanted, b"early").unwrap_err().kind(), Blocked);
    pair.a.host.close(cancelled).unwrap();
    pair.settle();

    assert_eq!(take!(pair.a, Event::Negotiated { stream, user, .. } => (stream, user)), (wanted, 8));
    pair.a.host.write(wanted, b"hello").unwrap();
    pair.settle();
    let accepted = take!(pair.b, Event::Accepted { stream, .. } => stream);
    assert_eq!(pair.b.read(accepted), Ok(b"hello".to_vec()));
}

#[test]
fn an_open_counts_as_a_held_stream_only_once_it_has_one() {
    let mut pair = Pair::joined(&[("max_held_streams", 2)]);
    pair.stream();

    let [first, second] = [(); 2].map(|()| pair.b.host.connect_and_open(0, &pair.a.id, ECHO, 0).unwrap());
    pair.settle();

    assert_eq!(take!(pair.b, Event::Negotiated { stream, .. } => stream), first);
    let (stream, error) = take!(pair.b, Event::StreamRefused { stream, error, .. } => (stream, error));
    assert_eq!(stream, second);
    assert_fails(Err::<(), _>(error), Limit, "max_held_streams");
}
