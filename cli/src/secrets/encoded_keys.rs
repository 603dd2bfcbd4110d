//! Finds private keys in hex or base64 within text of any syntax, such as JSON, YAML or a script.

use base64ct::{Base64Unpadded, Encoding};

use super::key_formats::is_binary_key;

/// Length of the shortest key: 32 bytes in base64.
const MIN_LEN: usize = 43;
/// The endings of the names of fields that hold a key, without case and separators. The last two are CometBFT's types.
const FIELDS: &[&str] = &[
    "nodekey",
    "nodekeyhex",
    "presharedkey",
    "privatekey",
    "privkey",
    "secret",
    "secretkey",
    "privkeyed25519",
    "privkeysecp256k1",
];

/// Whether a word has the structure of a private key, or has a key's length and follows a name such as `private_key`.
pub(super) fn has_key(text: &str) -> bool {
    let is_jwk = text.contains("\"kty\"");
    let words = text.split(|it: char| !it.is_ascii_alphanumeric() && !"+/-_".contains(it));
    let mut field = "";
    // Kubernetes and CometBFT put the word `value` between a name and its value.
    for word in words.filter(|word| !["", "value"].contains(word)) {
        if let Some(bytes) = decode(word)
            && (is_binary_key(&bytes) || is_field_of_key(field) && is_bare_key(word) || is_jwk && field == "d")
        {
            return true;
        }
        field = word;
    }
    false
}

/// Whether a word encodes 32 bytes, or the 64 of a private key with its public key. Placeholders repeat one byte.
pub(super) fn is_bare_key(word: &str) -> bool {
    decode(word).is_some_and(|bytes| matches!(bytes.len(), 32 | 64) && bytes.iter().any(|byte| *byte != bytes[0]))
}

fn is_field_of_key(field: &str) -> bool {
    let field = field.to_ascii_lowercase().replace(['-', '_'], "");
    FIELDS.iter().any(|ending| field.ends_with(ending))
}

fn decode(word: &str) -> Option<Vec<u8>> {
    // A long identifier can be valid base64, but rarely has a digit.
    if word.len() < MIN_LEN || !word.contains(|it: char| it.is_ascii_digit()) {
        return None;
    }
    let digits = word.strip_prefix("0x").or(word.strip_prefix("0X")).unwrap_or(word);
    let pairs = (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(digits.get(at..at + 2)?, 16).ok());
    let base64 = || Base64Unpadded::decode_vec(&word.trim_end_matches('=').replace('-', "+").replace('_', "/")).ok();
    pairs.collect::<Option<_>>().or_else(base64)
}
