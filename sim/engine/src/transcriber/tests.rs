use std::collections::BTreeMap;

use septa_core::{Format, Instant, protobuf::Writer};

use super::{
    MAX_CONNECTIONS, MAX_LINE_LEN, Transcriber,
    connection::{MAX_STREAMS, MAX_UNREAD, Streams},
    content::{Content, MAX_KEPT, MAX_PARTS},
    protocols::Protocol,
    rows::{FLOOD_MESSAGES, MAX_ROWS, MAX_SHARES, NEAR, Rows},
    stream::Stream,
};
use crate::{
    Crypto,
    event::Event,
    export::Frame,
    report::transcript::{Delivery, Entry, Row},
};

const NOW: Instant = Instant::EPOCH;

fn no_formatter(_: &str, _: &[u8]) -> Option<String> {
    None
}

fn prefixed(bytes: &[u8]) -> Vec<u8> {
    [&[bytes.len() as u8], bytes].concat()
}

fn text(row: &Row) -> &str {
    match &row.entry {
        Entry::Message(message) => &message.text,
        Entry::Line(line) => &line.text,
    }
}

fn write(rows: &mut Rows, protocol: &str, text: &str) {
    rows.add_message(NOW, [0, 1], Protocol::new(protocol).write(text.as_bytes()), None);
}

fn connected(socket: u64) -> Event<'static> {
    Event::Connected { socket, dialer: 1, listener: 2, ports: [1, 1], is_plain: false }
}

/// Returns what a dialer sends with Noise: one record for each of these writes to a stream.
fn dialer(transcriber: &Transcriber, writes: &[&[u8]]) -> Vec<u8> {
    let key = transcriber.sealed.watch(Crypto::Fast.provider()).chacha20_poly1305(&[1; 32]);
    let mut wire = b"\x07/noise\n\0\0\0\0".to_vec();
    for (index, body) in (0..).zip(writes) {
        let header = [u32::from(index == 0), 1, body.len() as u32].map(u32::to_be_bytes);
        let mut record = [header.as_flattened(), body].concat();
        let tag = key.seal_in_place(&[index; 12], b"", &mut record);
        record.extend(tag);
        wire.extend((record.len() as u16).to_be_bytes());
        wire.extend(record);
    }
    wire
}

fn deliveries(transcriber: Transcriber) -> Vec<Delivery> {
    let delivery = |row: Row| match row.entry {
        Entry::Message(message) => Some(message.delivery),
        Entry::Line(_) => None,
    };
    transcriber.finish(NOW, &no_formatter).rows.into_iter().filter_map(delivery).collect()
}

#[test]
fn content_is_readable_without_a_formatter() {
    let shown = |bytes: &[u8]| Content::of(bytes).describe("/a", true, &no_formatter);
    let map = BTreeMap::from([("put", ("key", Some(-7)))]);
    assert_eq!(shown(&Format::Cbor.encode(&map).unwrap()), r#"{put: ["key", -7]}"#);
    assert_eq!(shown(&Format::Json.encode(&map).unwrap()), r#"{"put":["key",-7]}"#);
    assert_eq!(shown(&[10]), "10");
    assert_eq!(shown(b"bok"), r#"bok (as CBOR: "ok")"#);
    assert_eq!(shown(b"\x03one\x03two"), "one | two");
    assert_eq!(shown(b"\0\0\0\x03one"), "one");
    assert_eq!(shown(&7_u32.to_be_bytes()), "0x00000007");

    assert!(shown(&b"\x01x".repeat(MAX_PARTS)).starts_with("x | x"));
    assert!(shown(&b"\x01x".repeat(MAX_PARTS + 1)).starts_with("0x0178"));
    assert!(shown(&[0x81; MAX_KEPT]).ends_with("81... (32768 bytes)"), "deep nesting is not decoded");
    assert!(shown(&[b'x'; MAX_KEPT + 1]).starts_with("32769 bytes: xxx"));
}

#[test]
fn messages_are_found_however_a_stream_is_cut() {
    let mut published = Vec::new();
    Writer::new(&mut published).bytes(2, b"hello").string(4, "news");
    let mut rpc = Vec::new();
    Writer::new(&mut rpc).bytes(2, &published);

    type Frames<'f> = &'f [&'f [u8]];
    let cases: [(&str, Frames<'_>, &[&str]); 4] = [
        (
            "/septa/shared/1.0.0/a/1\n",
            &[b"", b"\x05\0he", b"\x01\0llo"],
            &["part of response 0: he", "response 0: llo"],
        ),
        ("/septa/channel/a/2.0.0\n", &[&[0; 8], b"hello", b""], &["hello", "(empty)"]),
        ("/septa/rpc/a/1.0.0\n", &[b"\0\0hello", b"\x03\0"], &["request 0: hello", "cancel 0"]),
        ("/septa/group/1.0.0/meshsub/1.2.0\n", &[&[0; 96], &rpc], &["topic news: hello"]),
    ];
    for (protocol, messages, expected) in cases {
        let mut bytes = prefixed(protocol.as_bytes());
        bytes.extend(messages.iter().copied().flat_map(prefixed));
        for len in [1, 7, bytes.len()] {
            let mut stream = Stream::default();
            stream.take(true, b"\x07/newer\n");
            assert_eq!(stream.take(false, b"\x03na\n")[0].label, "(does not serve this protocol)");

            let mut payloads = Vec::new();
            for chunk in bytes.chunks(len) {
                payloads.extend(stream.take(true, chunk));
            }
            payloads.retain(|payload| !payload.is_housekeeping);
            assert_eq!(Vec::from_iter(payloads.iter().map(|payload| payload.describe(&no_formatter))), expected);
        }
    }
}

#[test]
fn a_message_arrives_only_if_its_whole_record_is_read_intact() {
    for is_tampered in [false, true] {
        let mut transcriber = Transcriber::default();
        let bytes = &dialer(&transcriber, &[b"\x03/a\none", b"two"]);
        let mut changed = bytes.clone();
        *changed.last_mut().unwrap() ^= 1;

        transcriber.handle(NOW, connected(0));
        transcriber.handle(NOW, Event::Sent { socket: 0, bytes, tampered: is_tampered.then_some(&changed) });
        transcriber.handle(NOW, Event::Read { socket: 1, count: bytes.len() - usize::from(!is_tampered) });
        transcriber.handle(NOW, Event::Closed { socket: 1, has_unread: false });
        assert_eq!(deliveries(transcriber), [Delivery::Arrived(NOW), Delivery::Lost]);
    }
}

#[test]
fn the_last_of_very_many_unread_messages_still_arrive() {
    let mut transcriber = Transcriber::default();
    let bytes = &dialer(&transcriber, &[&prefixed(b"/septa/channel/a/1.0.0\n"), &[0; MAX_UNREAD + 1]]);
    transcriber.handle(NOW, connected(0));
    transcriber.handle(NOW, Event::Sent { socket: 0, bytes, tampered: None });
    transcriber.handle(NOW, Event::Read { socket: 1, count: bytes.len() });
    assert_eq!(deliveries(transcriber), [Delivery::Arrived(NOW); MAX_ROWS]);
}

#[test]
fn heartbeats_displace_neither_rare_messages_nor_those_near_a_fault() {
    let mut rows = Rows::default();
    write(&mut rows, "/rare", "rare");
    for number in 0..1_000 {
        if number == 100 {
            rows.mark_fault();
        }
        write(&mut rows, "/heartbeat", &format!("#{number}"));
        write(&mut rows, "/ipfs/ping/1.0.0", "ping");
    }

    let rows = rows.finish(&no_formatter);
    assert_eq!(rows.len(), 1 + 2 * NEAR + 2 * MAX_ROWS);
    assert_eq!(text(&rows[0]), "rare");
    let gaps = Vec::from_iter(rows.iter().filter(|row| row.gap > 0).map(|row| (row.gap, text(row))));
    assert_eq!(gaps, [(80, "#80"), (580, "#700")]);
}

#[test]
fn many_protocols_share_their_rows_and_can_be_a_flood() {
    let mut rows = Rows::default();
    for number in 0..FLOOD_MESSAGES {
        assert!(rows.flood(NOW).is_none());
        write(&mut rows, &format!("/{number}"), "hello");
    }
    assert!(rows.flood(NOW).is_some());
    assert!(rows.flood(Instant::NEVER).is_none());
    assert_eq!(rows.finish(&no_formatter).len(), MAX_SHARES + MAX_ROWS);
}

#[test]
fn connections_streams_and_lines_have_limits() {
    let mut streams = Streams::default();
    for stream in 0..=MAX_STREAMS as u32 {
        assert!(!streams.is_incomplete);
        streams.take(0, &Frame { stream, flags: Frame::SYN, body: Vec::new() });
    }
    assert!(streams.is_incomplete);

    let mut transcriber = Transcriber::default();
    for number in 0..=MAX_CONNECTIONS as u64 {
        assert!(!transcriber.has_opaque_traffic);
        transcriber.handle(NOW, connected(2 * number));
    }
    transcriber.handle(NOW, Event::Note { host: 1, text: &"x".repeat(MAX_LINE_LEN + 1) });
    let transcript = transcriber.finish(NOW, &no_formatter);
    assert!(transcript.has_opaque_traffic);
    assert_eq!(text(transcript.rows.last().unwrap()).len(), MAX_LINE_LEN);
}
