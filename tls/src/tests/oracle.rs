//! A connection against a peer that uses rustls's own records throughout, and can be set up to lie.

use std::{
    assert_matches,
    io::{Read, Write},
    net::Ipv4Addr,
};

use rustls::{
    ClientConfig, ClientConnection, ServerConnection,
    client::ResolvesClientCert,
    server::ServerSessionMemoryCache,
    sign::{CertifiedKey, SingleCertAndKey},
};
use septa_core::Role;

use super::*;
use crate::{config::Setup, crypto::Lent, signer, testing::tls, verifier::Verifier};

const NOW: Instant = Instant::EPOCH;
const NEGOTIATION: &[u8] = b"\x13/multistream/1.0.0\n\x0b/tls/1.0.0\n";
const YAMUX: &[u8] = b"/yamux/1.0.0";

struct Oracle {
    ours: Connection,
    theirs: rustls::Connection,
    lent: Option<Lent>,
    /// Bytes of our negotiation that rustls must not see.
    skipped: usize,
    /// The length of each of our records.
    records: Vec<usize>,
    plaintext: Vec<u8>,
    has_close_notify: bool,
}

impl Oracle {
    /// Our end has `role`. `lie` changes the peer if that is the client.
    fn new(role: Role, records_per_key: u32, has_aes: bool, lie: impl FnOnce(&mut ClientConfig)) -> Self {
        let provider = Arc::new(AwsLc);
        let setup = Setup {
            certificate: tls(2, provider.clone()).certificate().clone(),
            verifier: Arc::new(Verifier::new(provider.clone(), ExpectedPeer::Any, None)),
            secrets: Arc::default(),
            has_aes_instructions: has_aes,
        };
        let (mut lent, seed) = (Some(Lent::new(provider, Seed::from_bytes([8; 32]))), Seed::from_bytes([9; 32]));
        let (link, theirs) = Lent::during(&mut lent, || match role {
            Role::Dialer => {
                let mut config = setup.server(&[YAMUX]).unwrap();
                (config.send_tls13_tickets, config.session_storage) = (2, ServerSessionMemoryCache::new(4));
                (Link::dialer(ExpectedPeer::Any, seed), ServerConnection::new(Arc::new(config)).unwrap().into())
            }
            Role::Listener => {
                let mut config = setup.client(&[YAMUX]).unwrap();
                lie(&mut config);
                (
                    Link::listener(seed),
                    ClientConnection::new(Arc::new(config), Ipv4Addr::LOCALHOST.into()).unwrap().into(),
                )
            }
        });
        let config = Config { tls_records_per_key: records_per_key, ..config(DialSecurity::Tls) };
        let mut ours = Connection::new(link, Arc::new(config), with_aes(1), NOW);
        let (skipped, records, plaintext) = (NEGOTIATION.len(), Vec::new(), Vec::new());
        let mut first = vec![0; 999];
        // A dialer's proposal must be out before the answer comes.
        let len = ours.poll_transmit(NOW, &mut first).unwrap();
        ours.handle_recv(NOW, &mut NEGOTIATION.to_vec()).unwrap();
        let mut oracle = Self { ours, theirs, lent, skipped, records, plaintext, has_close_notify: false };
        oracle.feed(&first[..len]);
        oracle.settle();
        oracle.records.clear();
        oracle
    }

    fn feed(&mut self, bytes: &[u8]) {
        let skipped = self.skipped.min(bytes.len());
        self.skipped -= skipped;
        let mut rest = &bytes[skipped..];
        while let [_, _, _, high, low, ..] = rest {
            let mut record;
            (record, rest) = rest.split_at(5 + usize::from(u16::from_be_bytes([*high, *low])));
            self.records.push(record.len());
            while !record.is_empty() && self.theirs.read_tls(&mut record).unwrap() > 0 {
                let Ok(state) = Lent::during(&mut self.lent, || self.theirs.process_new_packets()) else { return };
                self.has_close_notify = state.peer_has_closed();
                let _ = self.theirs.reader().read_to_end(&mut self.plaintext);
            }
        }
    }

    fn settle(&mut self) {
        while self.ours.wants_transmit() || self.theirs.wants_write() {
            let mut bytes = vec![0; TRANSMIT_BUFFER];
            let len = self.ours.poll_transmit(NOW, &mut bytes).unwrap();
            self.feed(&bytes[..len]);
            bytes.clear();
            self.theirs.write_tls(&mut bytes).unwrap();
            self.ours.handle_recv(NOW, &mut bytes).unwrap();
        }
    }

    /// Sends a Yamux ping, and returns whether its answer came.
    fn ping(&mut self, value: u8) -> bool {
        self.theirs.writer().write_all(&[0, 2, 0, 1, 0, 0, 0, 0, 0, 0, 0, value]).unwrap();
        self.settle();
        self.plaintext.ends_with(&[0, 2, 0, 2, 0, 0, 0, 0, 0, 0, 0, value])
    }

    /// How many of our records had the length of a KeyUpdate.
    fn key_updates(&self) -> usize {
        self.records.iter().filter(|len| **len == 27).count()
    }
}

fn every_setting() -> impl Iterator<Item = (Role, bool)> {
    [Role::Dialer, Role::Listener].into_iter().flat_map(|role| [(role, true), (role, false)])
}

#[test]
fn rustls_opens_our_full_records_and_follows_a_key_update_after_every_third() {
    for (role, has_aes) in every_setting() {
        let (mut oracle, data) = (Oracle::new(role, 3, has_aes, |_| {}), pseudo_random(9 * 16_384));
        assert_eq!(oracle.ours.security(), Some(if has_aes { AES } else { CHACHA }));
        let id = oracle.ours.open(NOW, &[ECHO]).unwrap();
        assert_eq!(oracle.ours.stream(id).write(&data), Ok(data.len()));
        oracle.settle();
        assert!(oracle.plaintext.len() > data.len() && oracle.plaintext.ends_with(&data[data.len() - 64..]));
        assert_eq!((oracle.records.len(), oracle.key_updates()), (13, 3));
        assert_eq!(oracle.records.iter().max(), Some(&(16_384 + 22)));
    }
}

#[test]
fn requests_for_a_key_update_get_one_answer_before_the_next_data() {
    for (role, has_aes) in every_setting() {
        let mut oracle = Oracle::new(role, 1000, has_aes, |_| {});
        for round in 1..4 {
            for _ in 0..round {
                Lent::during(&mut oracle.lent, || oracle.theirs.refresh_traffic_keys()).unwrap();
                oracle.settle();
            }
            assert_eq!(oracle.key_updates(), usize::from(round) - 1);
            assert!(oracle.ping(round));
            assert_eq!(oracle.key_updates(), usize::from(round));
        }
    }
}

#[test]
fn close_notify_follows_our_go_away_and_ends_our_input() {
    for (role, has_aes) in every_setting() {
        let mut closing = Oracle::new(role, 1, has_aes, |_| {});
        closing.ours.close(NOW, 0);
        closing.settle();
        assert!(closing.plaintext.ends_with(&[0, 3, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0]) && closing.has_close_notify);
        assert!(closing.ours.wants_shutdown());

        let mut closed = Oracle::new(role, 9, has_aes, |_| {});
        assert!(closed.ping(1));
        closed.theirs.send_close_notify();
        closed.settle();
        assert_eq!(closed.ours.close_reason(), Some(&CloseReason::Eof));
    }
}

#[test]
fn without_yamux_in_alpn_the_muxer_is_negotiated_and_without_a_common_name_nothing_is() {
    for alpn in [vec![], vec![b"/mplex/6.7.0".to_vec(), b"libp2p".to_vec()]] {
        let mut oracle = Oracle::new(Role::Listener, 9, true, |config| config.alpn_protocols = alpn);
        assert!(oracle.ours.peer().is_some() && !oracle.ours.is_open());
        oracle.theirs.writer().write_all(b"\x13/multistream/1.0.0\n\x0d/yamux/1.0.0\n").unwrap();
        assert!(oracle.ping(1));
    }
    let oracle = Oracle::new(Role::Listener, 9, true, |config| config.alpn_protocols = vec![b"h2".to_vec()]);
    assert_matches!(oracle.ours.close_reason(), Some(CloseReason::Protocol(ProtocolError::Tls(Error::Handshake(_)))));
}

/// Why we refuse a client that presents the certificates of these identities, and signs with the key of identity 2.
fn refusal(chain: &[u8]) -> Option<CloseReason> {
    let certificate = |number| tls(number, Arc::new(AwsLc)).certificate().clone();
    let key = signer::resolver(&certificate(2)).resolve(&[], &[]).unwrap().key.clone();
    let chain = chain.iter().map(|number| certificate(*number).as_der().to_vec().into()).collect();
    let resolver = Arc::new(SingleCertAndKey::from(CertifiedKey::new(chain, key)));
    let oracle = Oracle::new(Role::Listener, 9, true, |config| config.client_auth_cert_resolver = resolver);
    assert_eq!(oracle.ours.peer().is_some(), oracle.ours.close_reason().is_none());
    oracle.ours.close_reason().cloned()
}

#[test]
fn a_copied_certificate_a_chain_and_no_certificate_are_refused() {
    assert_eq!(refusal(&[2]), None);
    assert_eq!(refusal(&[3]), failed(CertificateError::BadSignature));
    assert_eq!(refusal(&[2, 3]), failed(CertificateError::Chain));
    assert_eq!(refusal(&[]), failed(Error::Handshake("peer sent no certificates".into())));
}
