//! Exports connection keys for decrypting packet captures.

use core::{fmt, str::FromStr};

use zeroize::{Zeroize, ZeroizeOnDrop};

use super::{Opener, cipher_state::CipherState};
use crate::{crypto::Provider, sync::Arc};

/// Receives connection keys; see [`Credentials::dangerous_key_log`](super::Credentials::dangerous_key_log).
///
/// Each end calls it once, after completing its handshake and before its first record. The dialer completes first, so
/// the listener may still refuse a logged connection. The core writes no files; the implementation decides where the
/// keys go.
pub trait KeyLog: Send + Sync {
    /// Records the keys of one connection.
    fn log(&self, keys: &TransportKeys);
}

/// The two keys of a connection, which are enough to decrypt both directions.
///
/// The text form, used by [`Display`](fmt::Display) and [`FromStr`], is one line of four fields:
///
/// ```text
/// NOISE_XX_25519_ChaChaPoly_SHA256 HASH KEY KEY
/// ```
///
/// The label is followed by the handshake hash, the initiator's sending key and the responder's sending key, each as 32
/// bytes in hex. The hash identifies the connection. It is a SHA-256 hash of the handshake as seen on the wire, so it
/// can be computed from a capture without any key. `Debug` shows only the hash.
#[derive(Clone, PartialEq, Eq, Zeroize, ZeroizeOnDrop)]
pub struct TransportKeys {
    /// The handshake hash: equal at both ends and unique to this connection.
    pub handshake_hash: [u8; 32],
    /// The ChaCha20-Poly1305 key for data from the initiator (the dialer).
    pub initiator_to_responder: [u8; 32],
    /// The ChaCha20-Poly1305 key for data from the responder.
    pub responder_to_initiator: [u8; 32],
}

impl TransportKeys {
    /// Returns openers for the initiator's and the responder's records, starting at the first record.
    pub fn openers(&self, provider: &Arc<dyn Provider>) -> [Opener; 2] {
        [&self.initiator_to_responder, &self.responder_to_initiator]
            .map(|key| Opener::new(CipherState::new(provider.clone(), key)))
    }
}

impl fmt::Display for TransportKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(LABEL)?;
        for word in [&self.handshake_hash, &self.initiator_to_responder, &self.responder_to_initiator] {
            f.write_str(" ")?;
            write_hex(f, word)?;
        }
        Ok(())
    }
}

/// The text is not a line of a key log.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("not a line of a Noise key log: expected the label {LABEL} and three fields of 64 hex digits")]
pub struct InvalidKeyLogLine;

impl FromStr for TransportKeys {
    type Err = InvalidKeyLogLine;

    /// Parses one line. Ignores surrounding white space and the case of hex digits.
    fn from_str(line: &str) -> Result<Self, InvalidKeyLogLine> {
        let mut words = line.split_ascii_whitespace();
        if words.next() != Some(LABEL) {
            return Err(InvalidKeyLogLine);
        }
        let mut key = || words.next().and_then(read_hex).ok_or(InvalidKeyLogLine);
        let keys = Self { handshake_hash: key()?, initiator_to_responder: key()?, responder_to_initiator: key()? };
        if words.next().is_none() { Ok(keys) } else { Err(InvalidKeyLogLine) }
    }
}

impl fmt::Debug for TransportKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TransportKeys(")?;
        write_hex(f, &self.handshake_hash)?;
        f.write_str(", ..)")
    }
}

fn write_hex(f: &mut fmt::Formatter<'_>, bytes: &[u8]) -> fmt::Result {
    bytes.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
}

fn read_hex(word: &str) -> Option<[u8; 32]> {
    let mut bytes = [0; 32];
    let (pairs, rest) = word.as_bytes().as_chunks::<2>();
    if pairs.len() != bytes.len() || !rest.is_empty() {
        return None;
    }
    for (byte, pair) in bytes.iter_mut().zip(pairs) {
        let [high, low] = pair.map(|digit| char::from(digit).to_digit(16));
        *byte = u8::try_from(high?.checked_mul(16)?.checked_add(low?)?).ok()?;
    }
    Some(bytes)
}

const LABEL: &str = "NOISE_XX_25519_ChaChaPoly_SHA256";
