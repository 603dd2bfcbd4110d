//! The key of a private network, and the file `swarm.key`.

use alloc::{boxed::Box, string::String, vec::Vec};
use core::{fmt, str::FromStr};

use zeroize::{ZeroizeOnDrop, Zeroizing};

use super::{Cipher, InvalidSwarmKey};
use crate::{Role, Seed, entry_point::EntryPoint, group::Key};

const HEADER: &str = "/key/swarm/psk/1.0.0/";
const BASE16: &str = "/base16/";
const BASE64: &str = "/base64/";
const BINARY: &str = "/bin/";

/// The digits of a key in hex.
const HEX_LEN: usize = 64;
/// The digits of a key in base64, without padding.
const BASE64_LEN: usize = 43;

/// The 32 secret bytes that the nodes of a private network share. Wiped when dropped, and never shown by `Debug`.
///
/// They must be random: anyone who sees a connection can try passwords offline.
#[derive(Clone)]
#[doc(alias("PreSharedKey", "psk", "pnet"))]
pub struct SwarmKey {
    secret: Key,
    start: EntryPoint<Start>,
}

type Start = fn(&Key, Role, &mut Seed, &mut Vec<u8>) -> Box<Cipher>;

impl SwarmKey {
    /// Creates a key from `bytes`, which must be unpredictable.
    pub fn from_bytes(bytes: [u8; 32]) -> Self {
        Self::new(Key::from_bytes(bytes))
    }

    /// Creates a new key.
    pub fn generate(seed: Seed) -> Self {
        Self::new(Key::generate(seed))
    }

    /// Reads the content of a `swarm.key` in `/base16/`, `/base64/` or `/bin/`, or such a key without the header lines.
    ///
    /// Text can be UTF-8 or UTF-16, with a byte order mark and any white space. [`str::parse`] accepts the same text.
    /// In a file with the header lines, anything after the key is ignored, as in Kubo.
    ///
    /// # Errors
    /// The content is anything else, such as a password or a part of a key.
    pub fn from_saved(content: &[u8]) -> Result<Self, InvalidSwarmKey> {
        from_whole_file(content).or_else(|| from_start_of_file(content)).map(Self::new).ok_or(InvalidSwarmKey)
    }

    /// Whether [`from_saved`](Self::from_saved) ignores more than white space after the key.
    #[doc(hidden)]
    pub fn has_trailing_data(content: &[u8]) -> bool {
        from_whole_file(content).is_none() && from_start_of_file(content).is_some()
    }

    /// Returns the content of a `swarm.key` in `/base16/`, which every implementation reads.
    pub fn to_saved(&self) -> Zeroizing<String> {
        // `concat` allocates once. Growing would leave a copy behind.
        Zeroizing::new([HEADER, "\n", BASE16, "\n", &self.secret.to_hex(), "\n"].concat())
    }

    fn new(secret: Key) -> Self {
        Self { secret, start: EntryPoint(Cipher::start) }
    }

    /// Starts the encryption of one connection. A dialer's nonce is appended to `out`.
    pub(crate) fn start(&self, role: Role, seed: &mut Seed, out: &mut Vec<u8>) -> Box<Cipher> {
        (self.start.0)(&self.secret, role, seed, out)
    }
}

impl ZeroizeOnDrop for SwarmKey where Key: ZeroizeOnDrop {}

impl FromStr for SwarmKey {
    type Err = InvalidSwarmKey;

    fn from_str(text: &str) -> Result<Self, InvalidSwarmKey> {
        Self::from_saved(text.as_bytes())
    }
}

impl fmt::Debug for SwarmKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SwarmKey(..)")
    }
}

/// Reads a file that holds nothing but a key.
fn from_whole_file(content: &[u8]) -> Option<Key> {
    if let Some(body) = body(content, BINARY) {
        let (key, rest) = body.split_first_chunk()?;
        return rest.trim_ascii().is_empty().then(|| Key::from_bytes(*key));
    }

    match Key::significant(content).strip_prefix(HEADER.as_bytes()) {
        Some(encoded) => from_text(encoded),
        None => Key::from_saved(content).ok(),
    }
}

/// Reads the first 32 bytes after the header lines, as go-libp2p does.
fn from_start_of_file(content: &[u8]) -> Option<Key> {
    if let Some(body) = body(content, BINARY) {
        return body.first_chunk().copied().map(Key::from_bytes);
    }

    // Only the first word counts, so that a comment cannot complete a key that was cut short.
    let (body, len) = body(content, BASE16).zip(Some(HEX_LEN)).or(body(content, BASE64).zip(Some(BASE64_LEN)))?;
    let word = body.split(u8::is_ascii_whitespace).map(Key::significant).find(|word| !word.is_empty())?;
    str::from_utf8(word.get(..len)?).ok()?.parse().ok()
}

/// Returns the bytes after the header lines, if those name this encoding.
fn body<'c>(content: &'c [u8], encoding: &str) -> Option<&'c [u8]> {
    // A binary key can contain line ends.
    let mut lines = content.splitn(3, |byte| *byte == b'\n');
    for expected in [HEADER, encoding] {
        if Key::significant(lines.next()?).as_slice() != expected.as_bytes() {
            return None;
        }
    }
    lines.next()
}

/// Decodes the text after the first line, without white space.
fn from_text(encoded: &[u8]) -> Option<Key> {
    let encoded = str::from_utf8(encoded).ok()?;
    // A key in hex that was cut to 43 digits would be valid base64.
    let hex = encoded.strip_prefix(BASE16).filter(|digits| digits.len() >= HEX_LEN);
    let base64 = encoded.strip_prefix(BASE64).filter(|digits| digits.len() < HEX_LEN);
    hex.or(base64)?.parse().ok()
}
