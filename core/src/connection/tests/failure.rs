//! Transports that end without a goodbye: who has ended them, and what is lost with them.

use core::{assert_matches, task::Poll};

use super::*;
use crate::{
    multistream::{self, Foreign},
    protocol::perf,
    services::{Failure, Measurement},
    testing::RawPeer,
};

/// multistream-select's header and [`ECHO`], as a proposal or an answer, with `body` after it.
fn echo(body: &[u8]) -> Vec<u8> {
    [b"\x13/multistream/1.0.0\n\x0d/test/echo/1\n", body].concat()
}

/// Why a connection has ended whose transport was reset behind `before`.
fn reason_of_reset(role: Role, before: impl FnOnce(&mut RawPeer)) -> CloseReason {
    let mut peer = RawPeer::new(role, serving(&[ECHO]));
    peer.upgrade();
    peer.now = peer.now.saturating_add(DENIAL_WINDOW);
    before(&mut peer);
    peer.connection.handle_reset(peer.now);
    assert!(peer.connection.is_closed());
    peer.connection.close_reason().cloned().unwrap()
}

#[test]
fn a_peer_that_resets_an_idle_connection_has_ended_it() {
    for role in [Role::Dialer, Role::Listener] {
        assert_eq!(reason_of_reset(role, |_| {}), CloseReason::Eof);
    }
    // A stream that is open for later use changes nothing.
    let idle = |peer: &mut RawPeer| {
        peer.send(&data(SYN, 1, &echo(b"read")));
        let id = peer.connection.accept().unwrap();
        assert_eq!(read_all(&mut peer.connection, id).0, b"read");
        peer.connection.stream(id).write(b"sent").unwrap();
        peer.receive();
    };
    assert_eq!(reason_of_reset(Role::Listener, idle), CloseReason::Eof);
    // Nor does data that has all come: it can still be read.
    let complete = |peer: &mut RawPeer| peer.send(&[data(SYN, 1, &echo(b"unread")), data(FIN, 1, b"")].concat());
    assert_eq!(reason_of_reset(Role::Listener, complete), CloseReason::Eof);
}

#[test]
fn a_reset_that_leaves_something_unfinished_is_a_failure() {
    let unread = |peer: &mut RawPeer| peer.send(&data(SYN, 1, &echo(b"unread")));
    assert_eq!(reason_of_reset(Role::Listener, unread), CloseReason::Io);
    let unsent = |peer: &mut RawPeer| {
        peer.send(&data(SYN, 1, &echo(b"")));
        let id = peer.connection.accept().unwrap();
        peer.receive();
        peer.connection.stream(id).write(b"unsent").unwrap();
    };
    assert_eq!(reason_of_reset(Role::Listener, unsent), CloseReason::Io);
    let unanswered = |peer: &mut RawPeer| {
        peer.connection.open(peer.now, &[ECHO]).unwrap();
        peer.receive();
    };
    assert_eq!(reason_of_reset(Role::Dialer, unanswered), CloseReason::Io);
    let inside_a_record = |peer: &mut RawPeer| peer.send_raw(&[0, 40, 1]);
    assert_eq!(reason_of_reset(Role::Listener, inside_a_record), CloseReason::Truncated);
}

#[test]
fn a_network_that_fails_is_never_taken_for_the_peer() {
    for late in [Duration::ZERO, DENIAL_WINDOW] {
        let mut peer = RawPeer::new(Role::Dialer, serving(&[]));
        peer.upgrade();
        peer.connection.handle_failure(peer.now.saturating_add(late), "Connection timed out (os error 110)");
        let reason = peer.connection.close_reason().unwrap();
        assert_eq!(reason, &CloseReason::Failed { cause: "Connection timed out (os error 110)".into() });
        assert_eq!(alloc::format!("{reason}"), "the network failed: Connection timed out (os error 110)");
    }
}

#[test]
fn a_listener_that_has_refused_every_security_protocol_says_so() {
    type End = fn(&mut Connection, Instant);
    let ends: [End; 2] = [Connection::handle_recv_eof, Connection::handle_reset];
    for end in ends {
        let link = Link::listener(crate::Seed::from_bytes([1; 32]));
        let config = Arc::new(serving(&[]));
        let mut connection = Connection::new(link, config, crate::testing::credentials(1), Instant::EPOCH);
        let mut proposal = b"\x13/multistream/1.0.0\n\x0b/tls/1.0.0\n".to_vec();
        connection.handle_recv(Instant::EPOCH, &mut proposal).unwrap();
        end(&mut connection, Instant::EPOCH);
        let reason = connection.close_reason().unwrap();
        assert_eq!(reason, &CloseReason::NothingInCommon(Layer::Security));
        let words = "no security protocol in common with the peer: \
            both must allow Noise under the same name, usually /noise, or both /tls/1.0.0";
        assert_eq!(alloc::format!("{reason}"), words);
    }
}

#[test]
fn a_dialer_whose_security_protocol_is_refused_says_so() {
    let link = Link::dialer(ExpectedPeer::Any, crate::Seed::from_bytes([1; 32]));
    let config = Arc::new(serving(&[]));
    let mut connection = Connection::new(link, config, crate::testing::credentials(1), Instant::EPOCH);
    let _ = connection.poll_transmit(Instant::EPOCH, &mut [0; 1024]).unwrap();
    connection.handle_recv(Instant::EPOCH, &mut b"\x13/multistream/1.0.0\n\x03na\n".to_vec()).unwrap();
    assert_eq!(connection.close_reason(), Some(&CloseReason::NothingInCommon(Layer::Security)));
}

#[test]
fn what_is_not_libp2p_is_named_at_once_by_both_ends() {
    let cases: [(&[u8], Foreign); 4] = [
        (b"HTTP/1.1 400 Bad Request\r\n", Foreign::Http),
        (b"SSH-2.0-OpenSSH_9.6\r\n", Foreign::Ssh),
        (&[0x15, 3, 1, 0, 2, 2, 70], Foreign::Tls),
        // A nonce of XSalsa20, with which each side of a private network begins.
        (&[0x4c; 24], Foreign::Unknown),
    ];
    for (bytes, foreign) in cases {
        for role in [Role::Dialer, Role::Listener] {
            let seed = crate::Seed::from_bytes([1; 32]);
            let link = if role == Role::Dialer { Link::dialer(ExpectedPeer::Any, seed) } else { Link::listener(seed) };
            let config = Arc::new(serving(&[]));
            let mut connection = Connection::new(link, config, crate::testing::credentials(1), Instant::EPOCH);
            bytes.chunks(3).for_each(|piece| connection.handle_recv(Instant::EPOCH, &mut piece.to_vec()).unwrap());
            let error = multistream::Error::NotLibp2p(foreign);
            assert_eq!(connection.close_reason(), Some(&CloseReason::Protocol(error.into())));
        }
    }
}

#[test]
fn codes_are_told_in_words() {
    let closed = alloc::format!("{}", CloseReason::Remote { code: 0x1005 });
    assert_eq!(closed, "closed by the peer with code 0x1005: to have fewer connections");
    let reset = alloc::format!("{}", ReadError::Reset(0x1002));
    assert!(reset.starts_with("the peer reset the stream with code 0x1002: the peer's limit of streams"), "{reset}");
    for code in 0x1000..=0x1008 {
        assert!(codes::connection::meaning(code).is_some() && codes::stream::meaning(code + 1).is_some(), "{code:#x}");
    }
    assert_eq!(alloc::format!("{}", CloseReason::Remote { code: 0 }), "closed by the peer with code 0x0");
    assert_eq!(alloc::format!("{}", ReadError::Reset(77)), "the peer reset the stream with code 0x4d");
}

#[test]
fn a_measurement_fails_to_open_if_the_connection_is_lost_during_negotiation() {
    let mut pair = open_pair();
    let connection = &mut pair.dialer.connection;
    let mut measurement = Measurement::new(connection.open(pair.now, &[perf::PROTOCOL]).unwrap(), 1, 1);
    assert!(measurement.poll(connection, pair.now).is_pending());

    connection.handle_io_error(pair.now);
    let result = measurement.poll(connection, pair.now);
    assert_matches!(result, Poll::Ready(Err(Failure::Open(OpenError::ConnectionLost(_)))));
}
