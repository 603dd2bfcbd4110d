//! The framing alone, and against tungstenite.

use core::assert_matches;
use std::{
    collections::VecDeque,
    format,
    io::{self, Read, Write},
    string::String,
    vec,
    vec::Vec,
};

use proptest::prelude::*;
use tungstenite::{
    HandshakeError, Message, WebSocket,
    protocol::frame::{
        Frame,
        coding::{CloseCode, Data, OpCode},
    },
};

use crate::{
    Instant, Multiaddr, Seed, ToMultiaddr,
    multiaddr::Transport,
    websocket::{
        Config, End, Error, Framing, Setup,
        frame::{Decoder, Stop},
    },
};

/// One end of ours, as the socket of tungstenite. Both directions pass in pieces of `cut` bytes.
struct Ours {
    framing: Framing,
    cut: usize,
    to_send: VecDeque<u8>,
    closes: bool,
    wire: VecDeque<u8>,
    received: Vec<u8>,
    end: Option<End>,
}

impl Ours {
    fn new(dialed: Option<&str>, cut: usize) -> Self {
        let (config, served) = (Config::default(), [Transport::WebSocket].into_iter().collect());
        let setup = match dialed {
            Some(addr) => Setup::Dial(config, addr.parse().unwrap()),
            None => Setup::Accept { config, served, is_proxy: false },
        };
        let (to_send, closes, wire, received, end) = Default::default();
        let framing = Framing::new(setup, &mut Seed::from_bytes([3; 32])).unwrap();
        Self { framing, cut, to_send, closes, wire, received, end }
    }

    fn output(&mut self) -> String {
        let mut bytes = Vec::new();
        self.read_to_end(&mut bytes).unwrap_err();
        String::from_utf8(bytes).unwrap()
    }
}

impl Read for Ours {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut out = vec![0; self.cut.max(64)];
        while let len @ 1.. = self
            .framing
            .poll_transmit(&mut out, |room| (self.to_send.read(room).unwrap(), self.closes && self.to_send.is_empty()))
        {
            self.wire.extend(&out[..len]);
        }
        if self.wire.is_empty() { Err(io::ErrorKind::WouldBlock.into()) } else { self.wire.read(buffer) }
    }
}

impl Write for Ours {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        for piece in data.to_vec().chunks_mut(self.cut) {
            let mut unused = Vec::new();
            let (payload, end) = self.framing.handle_recv(Instant::EPOCH, piece, &mut unused);
            self.received.extend_from_slice(payload);
            self.end = self.end.take().or(end);
            self.framing.admit();
        }
        Ok(data.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn with_tungstenite(we_dial: bool, cut: usize) -> WebSocket<Ours> {
    if we_dial {
        return tungstenite::accept(Ours::new(Some("/dns/example.com/tcp/80/ws"), cut)).unwrap();
    }
    match tungstenite::client("ws://example.com/any/path", Ours::new(None, cut)) {
        Ok((socket, _)) => socket,
        Err(HandshakeError::Failure(error)) => panic!("{error}"),
        Err(HandshakeError::Interrupted(_)) => panic!("no response"),
    }
}

fn length() -> impl Strategy<Value = usize> {
    prop_oneof![0..4_usize, 124..129_usize, 65_534..65_538_usize, 0..200_000_usize]
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..Default::default() })]

    #[test]
    fn fragments_pings_and_the_close_pass_both_ways(
        we_dial: bool,
        cut in length(),
        frames in prop::collection::vec((length(), any::<[bool; 2]>(), 0..=125_usize), 1..6),
    ) {
        let (mut theirs, mut is_fragmented) = (with_tungstenite(we_dial, cut + 1), false);
        for (len, [is_final, is_text], ping) in frames {
            let data = Vec::from_iter((0..=250).cycle().skip(ping).take(len));
            let kind = if is_fragmented { Data::Continue } else if is_text { Data::Text } else { Data::Binary };
            // Three frames in one write, so that their payloads are joined.
            let (front, back) = data.split_at(len / 3);
            theirs.write(Message::Frame(Frame::message(front.to_vec(), OpCode::Data(kind), false))).unwrap();
            theirs.write(Message::Ping(vec![7; ping].into())).unwrap();
            theirs.send(Message::Frame(Frame::message(back.to_vec(), OpCode::Data(Data::Continue), is_final))).unwrap();
            is_fragmented = !is_final;
            prop_assert!(std::mem::take(&mut theirs.get_mut().received) == data);
            theirs.get_mut().to_send = data.clone().into();
            prop_assert_eq!(theirs.read().unwrap(), Message::Pong(vec![7; ping].into()));
            prop_assert!(std::iter::from_fn(|| theirs.read().ok()).flat_map(Message::into_data).eq(data));
        }
        theirs.get_mut().closes = true;
        prop_assert!(matches!(theirs.read(), Ok(Message::Close(Some(close))) if close.code == CloseCode::Normal));
        prop_assert!(!theirs.get_ref().framing.is_finished());
        let _ = theirs.flush();
        prop_assert!(matches!(theirs.get_ref().end, Some(End::Closed)) && theirs.get_ref().framing.is_finished());
    }
}

#[test]
fn a_flood_of_pings_gets_one_pong() {
    let mut theirs = with_tungstenite(false, 1000);
    (0..=255).for_each(|byte| theirs.send(Message::Ping(vec![byte].into())).unwrap());
    assert_eq!(Vec::from_iter(std::iter::from_fn(|| theirs.read().ok())), [Message::Pong(vec![255].into())]);
}

#[test]
fn every_way_to_cut_the_input_gives_the_same_payload() {
    let frames = b"\x02\x83\x01\x02\x03\x04```\x80\x81\x07\0\0\0c";
    for cuts in 0..1_u32 << frames.len() {
        let (mut decoder, mut payload, mut start) = (Decoder::new(true), Vec::new(), 0);
        for end in (1..=frames.len()).filter(|end| cuts >> end & 1 == 1 || *end == frames.len()) {
            payload.extend_from_slice(decoder.decode(&mut frames[start..end].to_vec()).0);
            start = end;
        }
        assert_eq!(payload, b"abcd", "{cuts:b}");
    }
}

#[test]
fn an_invalid_frame_ends_the_input_after_the_valid_ones() {
    for (frames, rule) in [
        (&b"\xc2\0"[..], "reserved"),
        (b"\x83\0", "reserved"),
        (b"\x8b\0", "reserved"),
        (b"\x82\x80", "masks"),
        (b"\x09\0", "split"),
        (b"\x89\x7e", "overlong"),
        (b"\x80\0", "stray"),
        (b"\x02\0\x82\0", "missing"),
        (b"\x82\x7f\x80\0\0\0\0\0\0\0", "64 bits"),
        (b"\x88\x01\x03", "half"),
    ] {
        let mut data = [b"\x82\x01a", frames].concat();
        let (payload, stop) = Decoder::new(false).decode(&mut data);
        assert!(payload == b"a" && matches!(stop, Some(Stop::Invalid(found)) if found.contains(rule)), "{stop:?}");
    }
    assert_matches!(Decoder::new(true).decode(&mut [0x82, 0]).1, Some(Stop::Invalid(_)));
}

#[test]
fn only_a_normal_close_is_the_end_of_the_input() {
    for (frame, end) in [(&b"\x88\0"[..], "Closed"), (b"\x88\x03\x03\xe8!", "Closed"), (b"\x88\x02\x03\xe9", "Reset")] {
        let mut theirs = with_tungstenite(true, 1);
        theirs.get_mut().write_all(frame).unwrap();
        assert_eq!(format!("{:?}", theirs.get_ref().end), format!("Some({end})"));
    }
}

#[test]
fn a_request_names_host_and_path_and_takes_no_lines_from_them() {
    for (addr, start) in [
        ("/dns4/example.com/tcp/80/ws", "GET / HTTP/1.1\r\nHost: example.com\r\n"),
        ("/ip6/::1/tcp/443/ws/http-path/a%2Fb", "GET /a/b HTTP/1.1\r\nHost: [::1]:443\r\n"),
        ("/ip4/10.0.0.1/tcp/1/ws/http-path/a%20b%0D%0AX:1", "GET /a%20b%0D%0AX:1 HTTP/1.1\r\nHost: 10.0.0.1:1\r\n"),
    ] {
        let request = Ours::new(Some(addr), 64).output();
        assert!(request.starts_with(start), "{request}");
    }
}

#[test]
fn the_path_and_query_of_a_url_are_requested_as_typed() {
    let id = crate::testing::hosts::peer(0);
    let typed = ["/", "/ws", "/ws/", "//a//", "/a%2Fb%20/", "/p2p", "/p2p/", "/p2p/v1/", "/p2p/?a=/", "/?to=http://b/"];
    let changed = [("", "/"), ("?a=1", "/?a=1"), ("/ws/#top", "/ws/"), ("/é", "/%C3%A9")];
    for (path, requested) in typed.map(|path| (path, path)).into_iter().chain(changed) {
        for (suffix, peer) in
            [(String::new(), None), (format!("/p2p/{id}"), Some(id)), (format!("/p2p/{id}/"), Some(id))]
        {
            let addr = format!("'ws://a.test{path}{suffix}'\n").to_multiaddr().unwrap();
            let request = Ours::new(Some(&format!("{addr}")), 64).output();
            assert!(request.starts_with(&format!("GET {requested} HTTP/1.1\r\nHost: a.test\r\n")), "{path}: {request}");
            assert_eq!(addr.peer_id(), peer);
        }
    }

    assert_eq!(format!("ws://a/b/p2p/{id}?c").to_multiaddr(), format!("ws://a/b?c/p2p/{id}").to_multiaddr());
    for text in ["ws://a/p2p/12D3Koo", "ws://a/p2p/PEER_ID", "ws://a/?b,ws://c"] {
        assert!(text.to_multiaddr().is_err(), "{text}");
    }
}

#[test]
fn a_dialer_keeps_the_bytes_after_the_response_and_explains_any_other() {
    let (addr, mut listener) = (Some("/dns/example.com/tcp/80/ws"), Ours::new(None, 500));
    listener.write_all(Ours::new(addr, 500).output().as_bytes()).unwrap();
    let good = listener.output().replace("Upgrade: websocket", "UPGRADE: WebSocket");
    for (response, error) in [
        (good.clone(), "None"),
        (good.replace("Accept: ", "Accept: A"), "does not match"),
        (good.replace("\r\n\r\n", "\r\nSec-WebSocket-Extensions: permessage-deflate\r\n\r\n"), "not offered"),
        ("HTTP/1.1 301 Moved\r\nLocation: https://example.org\r\n\r\n".into(), "Status(301)"),
        ("\x13/multistream/1.0.0\n".into(), "plain TCP"),
    ] {
        let mut dialer = Ours::new(addr, 500);
        dialer.write_all(&[response.as_bytes(), b"\x82\x02hi"].concat()).unwrap();
        assert!(format!("{:?}", dialer.end).contains(error), "{:?}", dialer.end);
        assert_eq!(dialer.received == b"hi", dialer.end.is_none());
    }
}

#[test]
fn addresses_keep_their_name_and_path_at_another_socket() {
    for (addr, moved) in [
        ("/dns/a.test/tcp/1/ws/http-path/p", Some("/ws/http-path/p")),
        ("/dns/a.test/tcp/1/wss", Some("/tls/sni/a.test/ws")),
        ("/dns/a.test/tcp/1/tls/sni/b.test/ws", Some("/tls/sni/b.test/ws")),
        ("/ip6/::1/tcp/1/wss", Some("/tls/ws")),
        ("/ip6/::1/tcp/1/tls", None),
        ("/ip6/::1/udp/1/ws", None),
        ("/ip6/::1/tcp/1/ws/ws", None),
        ("/ip6/::1/tcp/1/http-path/p", None),
    ] {
        let addr: Multiaddr = addr.parse().unwrap();
        let expected = moved.map(|rest| format!("/ip4/10.0.0.1/tcp/2{rest}").parse().unwrap());
        assert_eq!((addr.with_socket(([10, 0, 0, 1], 2).into()), addr.socket_addr()), (expected, None));
    }
}

#[test]
fn a_response_that_is_no_text_fails_at_its_first_byte() {
    let mut ours = Ours::new(Some("/ip4/10.0.0.1/tcp/80/ws"), 1);
    ours.write_all(&[0]).unwrap();
    assert_matches!(ours.end, Some(End::Failed(Error::NotHttp(why))) if why.contains("check the port"));
}

#[test]
fn a_secure_listener_without_tls_names_the_setting() {
    let served = [Transport::SecureWebSocket].into_iter().collect();
    let setup = Setup::Accept { config: Config::default(), served, is_proxy: false };
    let mut framing = Framing::new(setup, &mut Seed::from_bytes([3; 32])).unwrap();

    let (_, end) = framing.handle_recv(Instant::EPOCH, &mut [0x16], &mut Vec::new());
    assert_matches!(end, Some(End::Failed(Error::Tls(cause))) if cause.contains("with_tls"));
}
