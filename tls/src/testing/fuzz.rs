//! The body of the fuzz target for handshake bytes; see [`septa_core::testing::fuzz`].

use std::sync::Arc;

use septa_core::{
    Connection, ExpectedPeer, Instant, Link, Seed,
    connection::{Config, DialSecurity},
    crypto::{AeadKey, OpenFailed, Provider, RustCrypto, TAG_LEN, X25519Key},
    testing::fuzz::{Input, Target},
};
use zeroize::ZeroizeOnDrop;

use super::credentials;

/// The targets of this crate.
pub const TARGETS: &[Target] = &[Target { name: "tls_handshake", run: tls_handshake, max_heap: 512 * 1024 }];

/// Fuzzes a TLS handshake between two connections.
///
/// Input: the ciphers of both ends, then edits for each flight: bytes are replaced, inserted or removed. Records are
/// not encrypted here, so edits reach the certificates and every other message.
///
/// An end is secured only with the other's identity, and two secured ends have the same channel binding. Without an
/// edit both open. No end is left waiting after its input has ended.
pub fn tls_handshake(data: &[u8]) {
    let mut input = Input::new(data);
    let (now, choice) = (Instant::EPOCH, input.byte());
    let ours =
        [1, 2].map(|number| credentials(number, Arc::new(Clear), |tls| tls.aes_instructions(choice & number > 0)));
    let config = Arc::new(Config { dial_security: DialSecurity::Tls, ..Config::default() });
    let seed = |byte| Seed::from_bytes([byte; 32]);
    let mut ends = [
        Connection::new(Link::dialer(ExpectedPeer::Any, seed(3)), config.clone(), ours[0].clone(), now),
        Connection::new(Link::listener(seed(4)), config, ours[1].clone(), now),
    ];
    let (mut buffer, mut is_edited) = (vec![0; 4096], false);
    // One more round trip than usual, for a HelloRetryRequest.
    for sender in [0, 1, 0, 1, 0, 1] {
        let len = ends[sender].poll_transmit(now, &mut buffer).expect("the buffer is long enough");
        let mut flight = buffer[..len].to_vec();
        for _ in 0..input.below(4) {
            let at = usize::from(input.u16()) % (flight.len() + 1);
            let (removed, added) = (usize::from(input.byte()).min(flight.len() - at), input.byte());
            flight.splice(at..at + removed, input.bytes(added.into()).iter().copied());
            is_edited = true;
        }
        ends[1 - sender].handle_recv(now, &mut flight).expect("there is room");
    }
    assert!(is_edited || ends.iter().all(Connection::is_open));
    for (end, other) in ends.iter().zip(ours.iter().rev()) {
        assert!(end.peer().is_none_or(|peer| peer == other.peer_id()));
    }
    if let [Some(dialer), Some(listener)] = ends.each_ref().map(Connection::channel_binding) {
        assert_eq!(dialer, listener);
    }
    for end in &mut ends {
        end.handle_recv_eof(now);
        assert!(end.is_closed() && end.poll_timeout().is_none());
    }
}

/// Real signatures and key agreement, and ciphers that do nothing.
#[derive(Debug)]
pub struct Clear;

impl Provider for Clear {
    fn chacha20_poly1305(&self, _: &[u8; 32]) -> Box<dyn AeadKey> {
        Box::new(Self)
    }

    fn aes_128_gcm(&self, _: &[u8; 16]) -> Box<dyn AeadKey> {
        Box::new(Self)
    }

    fn x25519_key(&self, secret: &[u8; 32]) -> Box<dyn X25519Key> {
        RustCrypto.x25519_key(secret)
    }

    fn sha256(&self, parts: &[&[u8]]) -> [u8; 32] {
        RustCrypto.sha256(parts)
    }

    fn ed25519_sign(&self, seed: &[u8; 32], message: &[u8]) -> [u8; 64] {
        RustCrypto.ed25519_sign(seed, message)
    }
}

impl ZeroizeOnDrop for Clear {}

impl AeadKey for Clear {
    fn seal_in_place(&self, _: &[u8; 12], _: &[u8], _: &mut [u8]) -> [u8; TAG_LEN] {
        [0; TAG_LEN]
    }

    fn open_in_place(&self, _: &[u8; 12], _: &[u8], _: &mut [u8], _: &[u8; TAG_LEN]) -> Result<(), OpenFailed> {
        Ok(())
    }
}
