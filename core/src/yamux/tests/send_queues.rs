//! The limit on the send queues of all sessions of a node.

use std::{vec, vec::Vec};

use bytes::Bytes;

use super::support::*;
use crate::{
    buf::MIN_BLOCK_LEN,
    connection::MIN_SEND_QUOTA,
    yamux::{
        Config, Event, INITIAL_WINDOW, MemoryLimits, MemoryPool, Session, StreamId, WriteError, memory::SEND_RESERVE,
    },
};

const QUOTA: usize = 256 * 1024;
const LIMIT: usize = 4 * QUOTA;

fn limited() -> Config {
    Config { memory: MemoryPool::new(MemoryLimits { window_loans: 0, hard_cap: 4 * LIMIT }), ..quiet() }
}

/// Opens a stream, offers it a whole quota, and returns the number of bytes that it takes.
fn open_and_write(session: &mut Session) -> (StreamId, usize) {
    let stream = session.open().unwrap();
    (stream, session.write(stream, &vec![7; QUOTA]).unwrap())
}

/// Returns a session whose queues reach the limit.
fn hoarder(config: &Config) -> Session {
    let mut session = dialer(config.clone());
    for _ in 0..LIMIT / QUOTA {
        assert_eq!(open_and_write(&mut session).1, QUOTA);
    }
    session
}

#[test]
fn at_the_limit_each_session_has_a_reserve_and_each_stream_a_little() {
    let config = limited();
    let mut hoarder = hoarder(&config);
    let (stream, written) = open_and_write(&mut hoarder);
    assert_eq!(written, MIN_SEND_QUOTA);
    assert_eq!(hoarder.write(stream, b"x"), Err(WriteError::Blocked));

    let mut other = dialer(config);
    assert_eq!(open_and_write(&mut other).1, SEND_RESERVE);
    assert_eq!(open_and_write(&mut other).1, MIN_SEND_QUOTA);
}

#[test]
fn the_quota_returns_however_the_data_leaves() {
    let ways: [fn(&mut Session); 5] = [
        |session| drop(transmit(session)),
        |session| session.reset(id(1), 0),
        |session| {
            assert_ne!(session.poll_transmit(NOW, &mut [0; 100]), 0);
            recv(session, &[update(RST, 1, 0)]).unwrap();
        },
        Session::end,
        |session| *session = dialer(quiet()),
    ];
    for leave in ways {
        let config = limited();
        let mut hoarder = hoarder(&config);
        leave(&mut hoarder);
        assert_eq!(open_and_write(&mut dialer(config)).1, QUOTA);
    }
}

#[test]
fn a_stream_loses_nothing_while_others_hold_the_limit() {
    let config = limited();
    let _hoarder = hoarder(&config);
    let mut sender = dialer(config);
    let mut receiver = listener(quiet());
    // A corked stream keeps the session's reserve.
    let (idle, _) = open_and_write(&mut sender);
    sender.cork(idle);

    let data: Vec<u8> = (0..2 * QUOTA).map(|index| (index % 251) as u8).collect();
    let mut rest = Bytes::from(data.clone());
    let mut received = Vec::new();
    let stream = sender.open().unwrap();
    while !rest.is_empty() {
        assert_eq!(sender.write_chunk(stream, &mut rest), Ok(MIN_SEND_QUOTA));
        sender.cork(stream);
        assert_eq!(sender.write(stream, b"x"), Err(WriteError::Blocked));

        deliver(&mut sender, &mut receiver);
        receiver.accept();
        received.extend(read_all(&mut receiver, stream).0);
        deliver(&mut receiver, &mut sender);
        assert_eq!(events(&mut sender), [Event::Writable(stream)]);
    }
    assert!(received == data);
}

#[test]
fn a_woken_writer_has_room_although_the_limit_was_reached_since() {
    let config = limited();
    let mut session = dialer(config.clone());
    let (stream, _) = open_and_write(&mut session);
    assert_eq!(session.write(stream, b"x"), Err(WriteError::Blocked));
    assert_ne!(session.poll_transmit(NOW, &mut vec![0; QUOTA * 5 / 8]), 0);
    assert_eq!(events(&mut session), [Event::Writable(stream)]);

    let _hoarder = hoarder(&config);
    assert_eq!(session.write(stream, b"xy"), Ok(1));
    assert_eq!(session.write(stream, b"y"), Err(WriteError::Blocked));
}

#[test]
fn the_end_of_a_shared_buffer_counts_for_all_of_it() {
    let config = limited();
    let mut session = dialer(config.clone());
    for _ in 0..LIMIT / QUOTA {
        let stream = session.open().unwrap();
        let mut response = Bytes::from(vec![7; INITIAL_WINDOW as usize + 2048]);
        while !response.is_empty() {
            session.write_chunk(stream, &mut response).unwrap();
            transmit(&mut session);
        }
    }
    assert_eq!(open_and_write(&mut dialer(config)).1, SEND_RESERVE);
}

#[test]
fn peers_that_grant_no_credit_cannot_exceed_the_bound() {
    const SESSIONS: usize = 8;
    let config = limited();
    let mut sessions: Vec<Session> = (0..SESSIONS).map(|_| dialer(config.clone())).collect();
    for session in &mut sessions {
        session.initial_credit = 1;
        for _ in 0..config.max_streams {
            let stream = session.open().unwrap();
            // Short writes around a frame would otherwise begin a full block.
            while session.write(stream, &[7; 300]).is_ok() {
                transmit(session);
            }
        }
    }

    let held: usize = sessions.iter().map(Session::memory_used).sum();
    let per_session = SEND_RESERVE + config.max_streams * (MIN_SEND_QUOTA + MIN_BLOCK_LEN);
    assert!((LIMIT..=LIMIT + QUOTA + SESSIONS * per_session).contains(&held), "{held}");
}
