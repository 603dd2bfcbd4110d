//! The keys that quinn needs: for packets, stateless resets, and the tokens and tags of Retry packets.

use std::{net::SocketAddr, sync::Arc};

use bytes::BytesMut;
use hkdf::Hkdf;
use hmac::{Hmac, KeyInit, Mac};
use quinn_proto::crypto::{self, CryptoError, KeyPair};
use septa_core::{
    Identity,
    crypto::{AeadKey, Provider, TAG_LEN},
};
use septa_tls::quic as tls;
use sha2::Sha256;
use zeroize::Zeroizing;

use crate::stream_windows::Withheld;

/// The fixed key and nonce of a Retry packet's tag (RFC 9001, section 5.8).
const RETRY_KEY: u128 = 0xbe0c_690b_9f66_575a_1d76_6b54_e368_c84e;
const RETRY_NONCE: [u8; 12] = [0x46, 0x15, 0x99, 0xd3, 0x5d, 0x63, 0x2b, 0xf2, 0x23, 0x98, 0x25, 0xbb];

/// The tag of a Retry `packet` that responds to a first packet for the connection id `first`.
pub(crate) fn retry_tag(provider: &dyn Provider, first: &[u8], packet: &[&[u8]]) -> [u8; TAG_LEN] {
    let covered = [&[first.len() as u8][..], first, &packet.concat()].concat();
    provider.aes_128_gcm(&RETRY_KEY.to_be_bytes()).seal_in_place(&RETRY_NONCE, &covered, &mut [])
}

pub(crate) fn of_packets(tls::Keys { local, remote }: tls::Keys, withheld: &Arc<Withheld>) -> crypto::Keys {
    crypto::Keys {
        header: KeyPair { local: Box::new(HeaderKey(local.header)), remote: Box::new(HeaderKey(remote.header)) },
        packet: of_payloads(tls::PacketKeySet { local: local.packet, remote: remote.packet }, withheld),
    }
}

pub(crate) fn of_payloads(keys: tls::PacketKeySet, withheld: &Arc<Withheld>) -> KeyPair<Box<dyn crypto::PacketKey>> {
    let wrap = |key| Box::new(PacketKey { key, withheld: withheld.clone() });
    KeyPair { local: wrap(keys.local), remote: wrap(keys.remote) }
}

struct HeaderKey(Box<dyn tls::HeaderProtectionKey>);

impl HeaderKey {
    /// Returns the sample, the first byte, and the four bytes that the packet number can have.
    fn split<'p>(&self, number_at: usize, packet: &'p mut [u8]) -> Option<(&'p [u8], &'p mut u8, &'p mut [u8])> {
        let (header, rest) = packet.split_at_mut_checked(number_at + 4)?;
        let (first, header) = header.split_first_mut()?;
        Some((rest.get(..self.0.sample_len())?, first, header.last_chunk_mut::<4>()?))
    }
}

// quinn has no way to fail here. A packet that is left as it was fails authentication instead.
impl crypto::HeaderKey for HeaderKey {
    fn decrypt(&self, number_at: usize, packet: &mut [u8]) {
        let _ =
            self.split(number_at, packet).map(|(sample, first, number)| self.0.decrypt_in_place(sample, first, number));
    }

    fn encrypt(&self, number_at: usize, packet: &mut [u8]) {
        let _ =
            self.split(number_at, packet).map(|(sample, first, number)| self.0.encrypt_in_place(sample, first, number));
    }

    fn sample_size(&self) -> usize {
        self.0.sample_len()
    }
}

struct PacketKey {
    key: Box<dyn tls::PacketKey>,
    /// Encryption is the only step at which quinn shows the frames that it sends.
    withheld: Arc<Withheld>,
}

impl crypto::PacketKey for PacketKey {
    fn encrypt(&self, number: u64, packet: &mut [u8], header_len: usize) {
        let (header, rest) = packet.split_at_mut(header_len);
        let Some((payload, room)) = rest.split_last_chunk_mut::<TAG_LEN>() else { return };
        self.withheld.lower(payload);
        match self.key.encrypt_in_place(number, header, payload) {
            Ok(tag) => room.copy_from_slice(tag.as_ref()),
            // Plaintext must never leave.
            Err(_) => payload.fill(0),
        }
    }

    fn decrypt(&self, number: u64, header: &[u8], payload: &mut BytesMut) -> Result<(), CryptoError> {
        let len = self.key.decrypt_in_place(number, header, payload).map_err(|_| CryptoError)?.len();
        payload.truncate(len);
        Ok(())
    }

    fn tag_len(&self) -> usize {
        TAG_LEN
    }

    fn confidentiality_limit(&self) -> u64 {
        self.key.confidentiality_limit()
    }

    fn integrity_limit(&self) -> u64 {
        self.key.integrity_limit()
    }
}

/// Derives the key for `purpose` from `secret`, by HKDF-SHA-256 (RFC 5869).
fn derive_key(secret: &[u8], purpose: &[u8]) -> Zeroizing<[u8; 32]> {
    let mut key = Zeroizing::new([0; 32]);
    Hkdf::<Sha256>::new(None, secret).expand(purpose, &mut *key).expect("the key is no longer than a hash");
    key
}

/// Lets an endpoint tell a peer that it does not know a connection.
pub(crate) struct ResetKey(Hmac<Sha256>);

impl ResetKey {
    /// The same after a restart, so that peers learn of it at once. Different for each socket, or one would reveal the
    /// tokens of another's live connections (RFC 9000, section 21.11).
    pub(crate) fn new(identity: &Identity, socket: SocketAddr) -> Self {
        let secret = derive_key(&identity.to_protobuf(), format!("septa-quic-reset-key:{socket}").as_bytes());
        Self(Hmac::new_from_slice(secret.as_ref()).expect("HMAC takes keys of any length"))
    }
}

impl crypto::HmacKey for ResetKey {
    fn sign(&self, data: &[u8], out: &mut [u8]) {
        out.copy_from_slice(&self.0.clone().chain_update(data).finalize().into_bytes());
    }

    fn signature_len(&self) -> usize {
        32
    }

    fn verify(&self, data: &[u8], signature: &[u8]) -> Result<(), CryptoError> {
        self.0.clone().chain_update(data).verify_slice(signature).map_err(|_| CryptoError)
    }
}

/// Seals the tokens with which a peer proves its address.
pub(crate) struct TokenKey {
    pub(crate) provider: Arc<dyn Provider>,
    pub(crate) secret: Zeroizing<[u8; 32]>,
}

impl crypto::HandshakeTokenKey for TokenKey {
    fn aead_from_hkdf(&self, random_bytes: &[u8]) -> Box<dyn crypto::AeadKey> {
        let key = derive_key(&*self.secret, random_bytes);
        Box::new(OneToken(self.provider.chacha20_poly1305(&key)))
    }
}

/// Each token has a key of its own, so the nonce can be fixed.
struct OneToken(Box<dyn AeadKey>);

impl crypto::AeadKey for OneToken {
    fn seal(&self, data: &mut Vec<u8>, associated: &[u8]) -> Result<(), CryptoError> {
        let tag = self.0.seal_in_place(&[0; 12], associated, data);
        data.extend_from_slice(&tag);
        Ok(())
    }

    fn open<'a>(&self, data: &'a mut [u8], associated: &[u8]) -> Result<&'a mut [u8], CryptoError> {
        let (data, tag) = data.split_last_chunk_mut().ok_or(CryptoError)?;
        self.0.open_in_place(&[0; 12], associated, data, tag).map_err(|_| CryptoError)?;
        Ok(data)
    }
}

#[cfg(test)]
mod tests {
    use quinn_proto::crypto::HmacKey;
    use septa_core::testing::identity;

    use super::*;

    fn reset_token(owner: u8, socket: &str) -> String {
        let mut token = [0; 32];
        ResetKey::new(&identity(owner), socket.parse().unwrap()).sign(b"connection id", &mut token);
        hex::encode(token)
    }

    #[test]
    fn a_secp256k1_key_has_the_same_derivation() {
        let identity = Identity::from_secp256k1_bytes([1; 32]).unwrap();
        let mut token = [0; 32];
        ResetKey::new(&identity, "192.0.2.1:4001".parse().unwrap()).sign(b"connection id", &mut token);
        assert_eq!(hex::encode(token), "a6668bfbd4ca4ffe5e340f998f0d8fccecaed31e200d89b52c12224513dd19c5");
    }

    /// With another derivation, peers would not notice the restart into that version. Python's `hmac` gives this value.
    #[test]
    fn the_reset_key_is_the_hkdf_of_the_private_key_and_the_socket() {
        let token = reset_token(1, "192.0.2.1:4001");
        assert_eq!(token, "251249ae52473c3f0e9884ffa09574377a4ab79e3e66dae54ca30bc6401f2dda");
        assert_ne!(token, reset_token(2, "192.0.2.1:4001"));
        assert_ne!(token, reset_token(1, "192.0.2.1:4002"));
    }
}
