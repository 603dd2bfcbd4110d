//! Identify data that exceeds one message, as other implementations read it.

use core::assert_matches;
use std::{format, vec, vec::Vec};

use prost::Message as _;

use super::identify::{Oracle, addr, example, protocol, receive};
use crate::{Multiaddr, protocol::identify::*, varint};

fn written(info: &Info) -> (Vec<u8>, Omitted) {
    let (mut listener, omitted) = Listener::with_omissions(info).unwrap();
    let mut stream = vec![0; 200_000];
    let length = listener.poll_transmit(&mut stream);
    assert!(listener.is_finished());
    stream.truncate(length);
    (stream, omitted)
}

/// The messages on a stream.
fn messages(mut stream: &[u8]) -> Vec<&[u8]> {
    let mut messages = Vec::new();
    while !stream.is_empty() {
        let (length, start) = varint::decode(stream, u64::MAX >> 1).unwrap().unwrap();
        let (message, rest) = stream[start..].split_at(length as usize);
        messages.push(message);
        stream = rest;
    }
    messages
}

/// go-libp2p: at most ten reads, of which the last one must find the end, each of at most 8192 bytes; all are merged.
fn as_go_reads(stream: &[u8]) -> Oracle {
    let messages = messages(stream);
    assert!(messages.len() < 10, "too many parts");
    let mut merged = Oracle::default();
    for message in messages {
        assert!(message.len() <= 8192);
        merged.merge(message).unwrap();
    }
    merged
}

/// rust-libp2p: the first message, of at most 4096 bytes, which must have the key.
fn as_rust_reads(stream: &[u8]) -> Oracle {
    let first = messages(stream)[0];
    assert!(first.len() <= 4096, "{} bytes", first.len());
    let first = Oracle::decode(first).unwrap();
    assert!(first.public_key.is_some());
    first
}

fn addrs(count: u16) -> Vec<Multiaddr> {
    (0..count).map(|port| addr(&format!("/ip4/192.0.2.1/tcp/{port}"))).collect()
}

fn big(protocols: usize, addrs_count: u16, record: usize) -> Info {
    Info {
        protocols: (0..protocols).map(|number| protocol(&format!("/application/protocol/{number}"))).collect(),
        listen_addrs: addrs(addrs_count),
        signed_peer_record: (record > 0).then(|| vec![7; record]),
        ..example()
    }
}

#[test]
fn everything_arrives_at_peers_that_join_messages_and_what_matters_at_those_that_do_not() {
    for (protocols, addrs, record) in
        [(1, 1, 3973), (1, 1, 3974), (1, 1, 8188), (200, 1, 100), (1000, 500, 6000), (10, 500, 6000), (1000, 0, 0)]
    {
        let info = big(protocols, addrs, record);
        let (stream, omitted) = written(&info);
        assert!(omitted.is_empty(), "{omitted:?}");
        let merged = as_go_reads(&stream);
        assert_eq!((merged.protocols.len(), merged.listen_addrs.len()), (protocols, addrs.into()));
        assert_eq!(merged.signed_peer_record, info.signed_peer_record);
        assert_eq!(merged.agent_version.as_deref(), Some("example/0.1.0"));

        let first = as_rust_reads(&stream);
        assert_eq!(first.observed_addr, merged.observed_addr);
        assert!(first.protocols.len() >= protocols.min(50), "{} protocols", first.protocols.len());
        assert!(first.listen_addrs.len() >= usize::from(addrs).min(150), "{} addresses", first.listen_addrs.len());

        let received = receive(&stream).unwrap();
        assert_eq!((received.info.protocols, received.info.listen_addrs), (info.protocols, info.listen_addrs));
        assert_eq!((received.dropped, received.peer_record == ClaimedRecord::Absent), (0, record == 0));
    }
}

#[test]
fn what_fits_into_one_message_is_one_message() {
    let longest = big(1, 1, 0);
    let free = MAX_SENT_MESSAGE_LEN - longest.encode().unwrap().len() + 1 - 3;
    for (record, count) in [(free, 1), (free + 1, 2)] {
        let (stream, _) = written(&big(1, 1, record));
        assert_eq!(messages(&stream).len(), count, "a record of {record} bytes");
    }
}

#[test]
fn what_peers_would_not_read_is_counted_and_an_error_where_all_is_to_be_said() {
    let long = |count: usize| Info {
        protocols: (0..count).map(|number| protocol(&format!("/{number:0>200}"))).collect(),
        signed_peer_record: Some(vec![7; 5000]),
        ..example()
    };
    // 204 bytes each: 19 in the first message, 15 beside the record in the second, 40 in each of the others.
    let most = 19 + 15 + 7 * 40;
    assert!(written(&long(most)).1.is_empty());
    let (stream, omitted) = written(&long(most + 3));
    assert_eq!((omitted.protocols, omitted.listen_addrs, omitted.signed_peer_record), (3, 0, false));
    assert_eq!(as_go_reads(&stream).protocols.len(), most);
    assert_eq!(Listener::new(&long(most + 3)).err(), Some(EncodeError::TooMuch { omitted }));
    assert!(Listener::new(&long(most)).is_ok());

    let (stream, omitted) = written(&big(1, 1, MAX_MESSAGE_LEN - 2));
    assert!(omitted.signed_peer_record && omitted.protocols == 0);
    assert_eq!(as_go_reads(&stream).protocols.len(), 1);
    let endless = Info { agent_version: Some("x".repeat(5000)), ..example() };
    assert_matches!(Listener::new(&endless), Err(EncodeError::TooLong { .. }));
}

#[test]
fn a_missing_key_is_an_error_and_no_omission() {
    assert_eq!(Listener::with_omissions(&Info::default()).err(), Some(EncodeError::NoPublicKey));
}
