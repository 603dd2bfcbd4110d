//! Streams that the application finished and released before the remote finished.

use core::time::Duration;
use std::{vec, vec::Vec};

use super::support::*;
use crate::{
    Instant,
    node::UndeliveredCause,
    yamux::{
        Config, KeepAlive, MAX_DISCARDED, Purpose, Session,
        header::Kind::{Data, Ping, WindowUpdate},
    },
};

fn at(seconds: u64) -> Instant {
    NOW.saturating_add(Duration::from_secs(seconds))
}

/// A session whose stream 1 was finished with `body` and released while the remote may still send.
fn lingering(body: &[u8]) -> Session {
    let mut session = accepted();
    session.write(id(1), body).unwrap();
    session.finish(id(1)).unwrap();
    session.release(id(1));
    session
}

#[test]
fn what_comes_is_discarded_until_the_remote_finishes() {
    let mut session = lingering(b"x");
    assert_eq!(sent(&mut session), [(Data, NONE, 1, 1), (Data, FIN, 1, 0)], "and no reset");
    recv(&mut session, &[data(NONE, 1, &vec![0; 200_000])]).unwrap();
    assert_eq!(sent(&mut session), [(WindowUpdate, NONE, 1, 200_000)], "a remote that cannot write might never read");
    assert_eq!((session.receive_memory_used(), session.stream_count()), (0, 1));
    recv(&mut session, &[data(FIN, 1, b"end")]).unwrap();
    assert!(session.is_idle() && !session.wants_transmit());
    assert_eq!(session.poll_timeout(), None);
}

#[test]
fn a_remote_that_does_not_finish_is_reset_after_the_timeout() {
    let mut session = lingering(b"x");
    sent(&mut session);
    assert_eq!(session.poll_timeout(), Some(at(5)));
    session.handle_timeout(at(5)).unwrap();
    assert!(!session.wants_transmit(), "the end left after the first look was due");
    session.handle_timeout(at(9)).unwrap();
    assert_eq!((session.poll_timeout(), session.wants_transmit()), (Some(at(10)), false));
    session.handle_timeout(at(10)).unwrap();
    assert_eq!(sent(&mut session), [(WindowUpdate, RST, 1, 0)]);
    assert!(session.is_idle());
}

#[test]
fn what_is_still_on_its_way_is_not_destroyed() {
    let keep_alive = Some(KeepAlive::default());
    let mut session = listener(Config { keep_alive, ..quiet() });
    recv(&mut session, &[update(SYN, 1, 0)]).unwrap();
    let stream = session.accept().unwrap();
    session.write(stream, b"x").unwrap();
    session.finish(stream).unwrap();
    session.release(stream);
    let mut frames = sent(&mut session);
    // The transport delivers nothing for a while; something else from the remote shows that it lives.
    for second in 1..40 {
        session.handle_recv(at(second), &update(NONE, 3, 1)).unwrap();
        session.handle_timeout(at(second)).unwrap();
        frames.extend(sent(&mut session));
    }
    assert_eq!(session.stream_count(), 1, "{frames:?}");
    let mut second = 40;
    while session.stream_count() == 1 {
        let pings = frames.drain(..).filter(|frame| (frame.0, frame.1) == (Ping, SYN));
        let pongs: Vec<_> = pings.map(|ping| frame(Ping, ACK, 0, ping.3)).collect();
        session.handle_recv(at(second), &[&pongs.concat()[..], &update(NONE, 3, 1)].concat()).unwrap();
        session.handle_timeout(at(second)).unwrap();
        frames.extend(sent(&mut session));
        second += 1;
    }
    assert!((45..55).contains(&second), "{second}");
    assert_eq!(frames.last(), Some(&(WindowUpdate, RST, 1, 0)));
}

#[test]
fn a_stream_that_gets_no_credit_is_given_up() {
    let mut session = accepted();
    session.write(id(1), &vec![0; 256 * 1024]).unwrap();
    sent(&mut session);
    session.write(id(1), b"stuck").unwrap();
    session.finish(id(1)).unwrap();
    session.release(id(1));
    session.handle_timeout(at(4)).unwrap();
    assert_eq!((session.stream_count(), session.wants_transmit()), (1, false));
    session.handle_timeout(at(5)).unwrap();
    assert_eq!((session.stream_count(), sent(&mut session)), (0, vec![(WindowUpdate, RST, 1, 0)]));
}

#[test]
fn a_stream_that_moves_is_not_given_up() {
    let mut session = accepted();
    session.write(id(1), &vec![0; 256 * 1024]).unwrap();
    sent(&mut session);
    session.write(id(1), &[0; 10]).unwrap();
    session.finish(id(1)).unwrap();
    session.release(id(1));
    for byte in 1..=10 {
        recv(&mut session, &[update(NONE, 1, 1)]).unwrap();
        assert_eq!(sent(&mut session)[0], (Data, NONE, 1, 1));
        session.handle_timeout(at(5 * byte)).unwrap();
        assert_eq!(session.stream_count(), 1, "after {byte} bytes");
    }
    recv(&mut session, &[update(FIN, 1, 0)]).unwrap();
    assert!(session.is_idle());
}

#[test]
fn streams_that_the_remote_never_ends_do_not_fill_the_session() {
    let mut session = dialer(Config { max_streams: 8, ..quiet() });
    for round in 1..=3_u64 {
        for _ in 0..8 {
            let stream = session.open().unwrap();
            session.write(stream, b"request").unwrap();
            session.finish(stream).unwrap();
            session.release(stream);
        }
        transmit(&mut session);
        assert!(session.open().is_err());
        session.handle_timeout(at(20 * round)).unwrap();
        session.handle_timeout(at(20 * round + 5)).unwrap();
        assert!(session.is_idle(), "every place is free");
    }
}

#[test]
fn a_download_without_a_reader_is_cut_off_at_the_limit() {
    let mut session = lingering(b"x");
    sent(&mut session);
    let piece = vec![0; 128 * 1024];
    let pieces = MAX_DISCARDED / piece.len() as u64;
    for n in 0..pieces {
        recv(&mut session, &[data(NONE, 1, &piece)]).unwrap();
        assert_eq!(sent(&mut session), [(WindowUpdate, NONE, 1, 128 * 1024)], "piece {n}");
    }
    recv(&mut session, &[data(NONE, 1, b"x")]).unwrap();
    assert_eq!(sent(&mut session), [(WindowUpdate, RST, 1, 0)]);
    assert!(session.is_idle());
}

#[test]
fn the_end_of_the_session_takes_them_along() {
    let mut session = lingering(b"x");
    session.end();
    assert!(session.is_idle());
    assert_eq!(session.poll_timeout(), None);
}

#[test]
fn a_response_that_is_not_read_gives_its_place_to_a_new_stream() {
    let mut session = listener(Config { max_streams: 1, accept_backlog: 1, ack_backlog: 1, ..quiet() });
    recv(&mut session, &[update(SYN, 1, 0), data(FIN, 1, b"")]).unwrap();
    let stream = session.accept().unwrap();
    while session.write(stream, &[0; 10_000]).is_ok() {
        sent(&mut session);
    }
    session.finish(stream).unwrap();
    session.track(stream, Purpose::Expected);
    session.release(stream);

    session.handle_timeout(at(5)).unwrap();
    session.handle_recv(at(5), &update(SYN, 3, 0)).unwrap();
    assert_eq!(session.accept(), None, "the reader may only pause");

    session.handle_timeout(at(10)).unwrap();
    assert!(session.dropped.is_empty(), "no place is needed");
    session.handle_recv(at(10), &update(SYN, 5, 0)).unwrap();
    assert_eq!(session.accept(), Some(id(5)));
    assert_eq!(session.dropped.take()[0].outcome, crate::yamux::Outcome::Lost(UndeliveredCause::NotTaken));
}
