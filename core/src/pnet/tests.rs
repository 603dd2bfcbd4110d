//! Key files, and connections and hosts with a key.

use std::{collections::BTreeSet, format, sync::Arc, time::Duration, vec, vec::Vec};

use salsa20::{
    XSalsa20,
    cipher::{KeyIvInit, StreamCipher},
};

use super::{Error, SwarmKey};
use crate::{
    Connection, ExpectedPeer, Host, Instant, Link, Seed,
    connection::CloseReason,
    crypto::RustCrypto,
    host::{BuildError, HostBuilder, Output},
    multistream::Foreign,
    node::Endpoints,
    noise::Credentials,
    protocol::identify::Info,
    testing::{
        self, Cuts, End, Pair,
        hosts::{Net, addr, peer},
    },
};

const NOW: Instant = Instant::EPOCH;
/// Line ends, which a reader of `/bin/` must not trim.
const KEY: [u8; 32] = [b'\n'; 32];
const HEADER: &[u8] = b"\x13/multistream/1.0.0\n";

/// Both ends have the same seed, which must not give them the same nonce.
fn connection(end: End, key: [u8; 32]) -> Connection {
    let seed = || Seed::from_bytes([1; 32]);
    let link = if end == End::Dialer { Link::dialer(ExpectedPeer::Any, seed()) } else { Link::listener(seed()) };
    let credentials = Credentials::new(&testing::identity(end as u8), Arc::new(RustCrypto), seed());
    Connection::new(link, Arc::default(), Arc::new(credentials.with_swarm_key(SwarmKey::from_bytes(key))), NOW)
}

fn builder(number: u8) -> HostBuilder {
    Host::builder(testing::identity(number), Seed::from_bytes([number; 32])).swarm_key(SwarmKey::from_bytes(KEY))
}

fn output(connection: &mut Connection) -> Vec<u8> {
    let mut out = vec![0; 1024];
    let len = connection.poll_transmit(NOW, &mut out).unwrap();
    out[..len].to_vec()
}

fn apply_keystream(nonce: &[u8], data: &[u8]) -> Vec<u8> {
    let mut data = data.to_vec();
    XSalsa20::new_from_slices(&KEY, nonce).unwrap().apply_keystream(&mut data);
    data
}

#[track_caller]
fn assert_failed(connection: &Connection, error: Error) {
    assert_eq!(connection.close_reason(), Some(&CloseReason::Protocol(error.into())));
}

#[test]
fn a_key_is_read_as_people_save_it() {
    let hex = "0a".repeat(32);
    let saved = format!("/key/swarm/psk/1.0.0/\n/base16/\n{hex}\n");
    let from_windows = format!("\u{feff}{}", saved.replace('\n', " \r\n"));
    let files: [Vec<u8>; 9] = [
        saved.clone().into(),
        saved.trim().replace("0a", "0A").into(),
        saved.replace('\n', " ").into(),
        from_windows.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        from_windows.into(),
        format!("/key/swarm/psk/1.0.0/\n/base64/\n{}Cgo=\n", "CgoK".repeat(10)).into(),
        [&b"/key/swarm/psk/1.0.0/\n/bin/\n"[..], &KEY].concat(),
        [&b"/key/swarm/psk/1.0.0/\r\n/bin/\r\n"[..], &KEY, b"\r\n"].concat(),
        hex.into(),
    ];
    for file in files {
        let key = SwarmKey::from_saved(&file).unwrap();
        assert_eq!(*key.to_saved(), saved, "{file:?}");
        assert_eq!(format!("{key:#?}"), "SwarmKey(..)");
    }
    assert_eq!(*SwarmKey::from_saved(&[0xa7; 32]).unwrap().to_saved(), saved.replace("0a", "a7"));
}

#[test]
fn data_after_the_key_is_ignored_as_in_kubo() {
    let saved = SwarmKey::from_bytes(KEY).to_saved();
    let base64 = format!("/key/swarm/psk/1.0.0/\n/base64/\n{}Cgo", "CgoK".repeat(10));
    let binary = [&b"/key/swarm/psk/1.0.0/\n/bin/\n"[..], &KEY].concat();
    for start in [saved.trim().as_bytes(), base64.as_bytes(), &binary] {
        assert!(!SwarmKey::has_trailing_data(&[start, b"\r\n"].concat()));
        for rest in [&b"\n# B\xfcro\n"[..], b"$ ", b"12345"] {
            let file = [start, rest].concat();
            assert_eq!(SwarmKey::from_saved(&file).unwrap().to_saved(), saved, "{file:?}");
            assert!(SwarmKey::has_trailing_data(&file), "{file:?}");
        }
    }
}

#[test]
fn a_damaged_file_gives_no_key() {
    let text = SwarmKey::from_bytes(KEY).to_saved();
    let binary = [&b"/key/swarm/psk/1.0.0/\n/bin/\n"[..], &[0xa7; 32]].concat();
    for file in [text.trim().as_bytes(), &binary] {
        for len in 0..file.len() {
            assert!(SwarmKey::from_saved(&file[..len]).is_err(), "cut at {len}");
        }
    }
    for other in [text.replace("1.0.0", "2.0.0"), text.replace("0a\n", "\nadded in May"), "p".repeat(32)] {
        assert!(other.parse::<SwarmKey>().is_err(), "{other}");
    }
}

#[test]
fn members_connect_however_the_bytes_are_cut_and_records_stay_attached() {
    for cut in [1, 23, 24, 25, 1000] {
        let [dialer, listener] = End::BOTH.map(|end| connection(end, KEY));
        let mut pair = Pair::join(dialer, listener, NOW, Duration::ZERO, Cuts::Every(cut));
        pair.settle();
        for end in End::BOTH {
            assert!(pair.connection(end).is_open(), "{cut}");
            assert!(pair.connection(end).detach_records().is_none());
        }
    }
}

#[test]
fn both_ends_name_a_wrong_key() {
    for cut in [1, 25, 1000] {
        let dialer = connection(End::Dialer, [1; 32]);
        let mut pair = Pair::join(dialer, connection(End::Listener, KEY), NOW, Duration::ZERO, Cuts::Every(cut));
        pair.settle();
        for end in End::BOTH {
            assert_failed(pair.connection(end), Error::WrongKey);
        }
    }
}

#[test]
fn a_listener_gives_a_stranger_no_keystream() {
    let request = b"GET /health HTTP/1.1\r\nHost: a\r\n\r\n";
    for (input, error) in
        [(&[9; 28][..], Error::WrongKey), (HEADER, Error::NoKey), (request, Error::NotLibp2p(Foreign::Http))]
    {
        let mut listener = connection(End::Listener, KEY);
        assert!(!listener.wants_transmit());
        listener.handle_recv(NOW, &mut input.to_vec()).unwrap();
        assert_failed(&listener, error);

        let sent = output(&mut listener);
        let nonce = &sent[..24];
        assert!(sent.chunks(24).all(|chunk| chunk == nonce));
    }
}

#[test]
fn a_dialer_refuses_its_own_nonce_and_explains_silence() {
    let mut dialer = connection(End::Dialer, KEY);
    let mut sent = output(&mut dialer);
    dialer.handle_recv(NOW, &mut sent).unwrap();
    assert_failed(&dialer, Error::RepeatedNonce);

    let mut dialer = connection(End::Dialer, KEY);
    output(&mut dialer);
    dialer.handle_timeout(dialer.poll_timeout().unwrap());
    assert_failed(&dialer, Error::TimedOut);
}

#[test]
fn a_shared_port_takes_a_nonce_with_any_first_byte_and_repeats_none_of_its_own() {
    let mut host = builder(1).build(NOW).unwrap();
    host.node_mut().enable_websocket(Default::default());
    let listeners = ["", "/ws", "/tls/ws"].map(|suffix| format!("{}{suffix}", addr(0)).parse().unwrap());
    host.node_mut().set_listeners(&listeners);

    let mut nonces = BTreeSet::new();
    for start in [&b"G"[..], b"GET", b"Z", b"\x16\x03\x01", b"\x13/mu", b"\xff"] {
        for cut in [1, 100] {
            let mut nonce = start.to_vec();
            nonce.resize(24, 9);
            let mut input = [&nonce[..], &apply_keystream(&nonce, HEADER)].concat();
            let id = host.handle_accepted(NOW, Endpoints { local: addr(0), remote: addr(1) }).unwrap();
            for piece in input.chunks_mut(cut) {
                host.handle_recv(NOW, id, piece);
            }

            let mut sent = Vec::new();
            let mut out = [0; 256];
            while let Some(output) = host.poll(NOW, &mut out) {
                if let Output::Transmit(transmit) = output {
                    sent.extend_from_slice(&out[..transmit.len]);
                    host.handle_sent(NOW, id, &[]);
                }
            }
            assert_eq!(apply_keystream(&sent[..24], &sent[24..]), HEADER, "{start:?}");
            nonces.insert(sent[..24].to_vec());
        }
    }
    assert_eq!(nonces.len(), 12);
}

#[test]
fn a_websocket_passes_a_shared_port_and_announcing_keeps_the_protocol_version() {
    let mut net = Net::new(2, 1, &Default::default(), &Default::default(), &testing::providers()[0]);
    let websocket = format!("{}/ws", addr(0));
    for (number, host) in (1..).zip(&mut net.hosts) {
        *host = builder(number).protocol_version("test/1").build(NOW).unwrap();
        host.node_mut().enable_websocket(Default::default());
    }
    net.hosts[0].node_mut().set_listeners(&[addr(0), websocket.parse().unwrap()]);
    net.hosts[0].announce(Info { listen_addrs: vec![addr(0)], ..Info::default() }).unwrap();

    net.hosts[1].keep(NOW, format!("{websocket}/p2p/{}", peer(0))).unwrap();
    net.wait(Duration::from_secs(1));
    for (host, other) in net.hosts.iter().zip([1, 0]) {
        let known = host.remote_info(host.connection_to(&peer(other)).unwrap()).unwrap();
        assert_eq!(known.info().protocol_version.as_deref(), Some("test/1"));
    }
}

#[test]
fn impossible_settings_are_refused() {
    let error = builder(1).max_heap(1 << 20).build(NOW).unwrap_err();
    assert_eq!(error, BuildError::UnboundedSetting { setting: "swarm_key" });

    assert!(builder(1).protocol_version(&"v".repeat(256)).build(NOW).is_ok());
    let error = builder(1).protocol_version(&"v".repeat(257)).build(NOW).unwrap_err();
    assert_eq!(error, BuildError::ProtocolVersionTooLong { len: 257 });
}
