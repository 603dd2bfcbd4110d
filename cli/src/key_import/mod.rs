//! Imports private keys in the formats of other programs.

mod der;
mod pem;
#[cfg(test)]
mod tests;

use std::fmt;

use base64ct::{Base64Unpadded, Encoding};
use septa_core::{Identity, identity};
use septa_driver::text_file::{self, NotText};
use zeroize::Zeroizing;

use crate::args::KeyType;

/// Largest file that is read, in bytes. The configuration of an IPFS node, which contains a key, takes some kilobytes.
pub(crate) const MAX_LEN: usize = 1024 * 1024;

/// Why a file contains no usable identity.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Refusal {
    /// An identity cannot have this type of key.
    KeyType(String),
    /// The key is encrypted with a password. Holds the command that removes it.
    Encrypted(&'static str),
    /// The file holds a public key, which is not secret and proves nothing.
    Public,
    /// The file has another format. Holds the command that converts it.
    Convertible(&'static str),
    /// The format is known, but the key is damaged.
    Damaged(String),
    /// The format is unknown.
    Unknown,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::KeyType(name) => write!(f, "holds a key of type {name}; an identity must be Ed25519 or secp256k1"),
            Self::Encrypted(_) => f.write_str("holds a key that is protected by a password"),
            Self::Public => f.write_str("holds a public key, not the private one"),
            Self::Convertible(_) => f.write_str("holds a key in an unsupported format"),
            Self::Damaged(why) => write!(f, "holds a damaged key: {why}"),
            Self::Unknown => f.write_str("holds no private key in a known format"),
        }
    }
}

impl Refusal {
    /// Returns a hint on what to try. The words `KEY`, `COPY` and `OUT` stand for paths.
    pub(crate) fn hint(&self) -> &'static str {
        match self {
            Self::KeyType(_) => "create an identity with: septa id new --out OUT",
            Self::Encrypted(command) | Self::Convertible(command) => command,
            Self::Public => "choose the file with the private key",
            Self::Damaged(_) => "copy the whole key again",
            Self::Unknown => {
                "septa reads libp2p keys (also in base64 or in an IPFS configuration), PKCS#8, SEC1, OpenSSH, and 32 bytes, raw or in hex"
            }
        }
    }
}

/// Reads a private key in any known format.
pub(crate) fn read(file: &[u8]) -> Result<Identity, Refusal> {
    read_as(file, KeyType::Ed25519)
}

/// Works like [`read`]. A key of 32 bytes has the type `raw`.
pub(crate) fn read_as(file: &[u8], raw: KeyType) -> Result<Identity, Refusal> {
    let is_text = file.iter().all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace());
    if !is_text && let Some(found) = binary(file, raw) {
        return found;
    }
    let text = text_file::decode(file).map_err(|error| match error {
        NotText::UnmarkedUtf16 => Refusal::Convertible("KEY is in UTF-16 without a byte-order mark; save it as UTF-8"),
        NotText::Invalid { .. } => Refusal::Unknown,
    })?;
    let text = Zeroizing::new(text.trim().to_owned());
    if text.contains("-----BEGIN ") {
        pem::read(&text)
    } else if text.starts_with('{') {
        json(&text, raw)
    } else if text.starts_with("PuTTY-User-Key-File") {
        Err(Refusal::Convertible("import a converted copy: puttygen KEY -O private-openssh -o COPY"))
    } else if text.starts_with("ssh-") || text.starts_with("ecdsa-sha2-") {
        Err(Refusal::Public)
    } else {
        encoded(&text, raw)
    }
}

/// Whether the file has further private keys after the one that is read.
pub(crate) fn has_further_keys(file: &[u8]) -> bool {
    text_file::decode(file).is_ok_and(|text| pem::count_keys(&text) > 1)
}

/// Reads a binary key. `None` if the bytes are not one.
fn binary(bytes: &[u8], raw: KeyType) -> Option<Result<Identity, Refusal>> {
    match bytes.len() {
        32 => <[u8; 32]>::try_from(bytes).ok().map(|key| match raw {
            KeyType::Ed25519 => Ok(Identity::from_ed25519_seed(key)),
            KeyType::Secp256k1 => Identity::from_secp256k1_bytes(key).map_err(refusal_of),
        }),
        // A secp256k1 key in PKCS#8 has this length too, if it lacks its public key.
        64 => Some(pair(bytes).or_else(|refusal| der::read(bytes).unwrap_or(Err(refusal)))),
        // A libp2p key begins with the field for its type.
        _ if bytes.first() == Some(&0x08) => Some(Identity::from_protobuf(bytes).map_err(refusal_of)),
        _ => der::read(bytes),
    }
}

/// Reads a private key followed by its public key.
fn pair(bytes: &[u8]) -> Result<Identity, Refusal> {
    let (seed, public) = bytes.split_first_chunk::<32>().ok_or(Refusal::Unknown)?;
    let identity = Identity::from_ed25519_seed(*seed);
    // The libp2p encoding of a public key ends in the 32 bytes of the key.
    if identity.public_key().to_protobuf().ends_with(public) {
        Ok(identity)
    } else {
        Err(Refusal::Damaged("the second half of the 64 bytes is not the public key of the first".to_owned()))
    }
}

fn refusal_of(error: identity::Error) -> Refusal {
    match error {
        identity::Error::UnsupportedType(0) => Refusal::KeyType("RSA".to_owned()),
        identity::Error::FeatureDisabled { key_type, .. } => {
            Refusal::KeyType(format!("{key_type}, which this build lacks"))
        }
        identity::Error::UnsupportedType(3) => Refusal::KeyType("ECDSA".to_owned()),
        // A public key has the same form and another length.
        identity::Error::Length { actual: 32 | 33 } => Refusal::Public,
        error => Refusal::Damaged(error.to_string()),
    }
}

/// Reads the key in the configuration of an IPFS node, or in the JSON of js-libp2p or ipfs-cluster.
fn json(text: &str, raw: KeyType) -> Result<Identity, Refusal> {
    let parsed: serde_json::Value = serde_json::from_str(text).map_err(|error| Refusal::Damaged(error.to_string()))?;
    let key = ["/Identity/PrivKey", "/PrivKey", "/privKey", "/private_key"]
        .into_iter()
        .find_map(|path| parsed.pointer(path)?.as_str());
    encoded(key.ok_or(Refusal::Unknown)?, raw)
}

/// Reads a key in hex or base64.
fn encoded(text: &str, raw: KeyType) -> Result<Identity, Refusal> {
    let text: Zeroizing<String> = Zeroizing::new(text.split_whitespace().collect());
    let digits = text.strip_prefix("0x").unwrap_or(&text);
    // A key in hex that was cut to 43 digits would be valid base64.
    let bytes = if digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
        hex(digits)
    } else {
        let standard: Zeroizing<String> =
            Zeroizing::new(text.trim_end_matches('=').replace('-', "+").replace('_', "/"));
        Base64Unpadded::decode_vec(&standard).ok().map(Zeroizing::new)
    };
    bytes.and_then(|bytes| binary(&bytes, raw)).unwrap_or(Err(Refusal::Unknown))
}

fn hex(digits: &str) -> Option<Zeroizing<Vec<u8>>> {
    let (pairs, rest) = digits.as_bytes().as_chunks::<2>();
    let byte = |[high, low]: &[u8; 2]| {
        let [high, low] = [high, low].map(|digit| char::from(*digit).to_digit(16));
        u8::try_from(high? * 16 + low?).ok()
    };
    let bytes: Option<Vec<u8>> = pairs.iter().map(byte).collect();
    bytes.filter(|_| rest.is_empty()).map(Zeroizing::new)
}
