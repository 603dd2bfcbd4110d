//! Recognises the files of private keys by their structure.

use base64ct::{Base64, Encoding};
use septa_core::Identity;

/// A label of Noise or TLS, and then words in hex.
pub(super) fn is_line_of_key_log(line: &str) -> bool {
    let Some((label, words)) = line.split_once(' ') else { return false };
    (label.starts_with("NOISE_") || label.contains("_SECRET") || label == "CLIENT_RANDOM")
        && words.contains(' ')
        && words.split(' ').all(|word| word.len() >= 64 && word.bytes().all(|byte| byte.is_ascii_hexdigit()))
}

pub(super) fn is_binary_key(head: &[u8]) -> bool {
    match head {
        // The libp2p encodings of Ed25519, secp256k1, RSA and ECDSA.
        [0x08, 1, 0x12, len @ (64 | 96), key @ ..] => key.len() == usize::from(*len),
        [0x08, 2, 0x12, 32, key @ ..] => key.len() == 32,
        [0x08, 0, 0x12, _, _, der @ ..] | [0x08, 3, 0x12, _, der @ ..] | der => is_der_key(der),
    }
}

/// Each format is a sequence that begins with its version or its cipher. Certificates and public keys begin otherwise.
fn is_der_key(der: &[u8]) -> bool {
    /// The start of the object identifiers of PKCS#5, which name the ciphers of encrypted PKCS#8.
    const PKCS5: &[u8] = &[6, 9, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 5];
    match sequence(der) {
        // PKCS#8 in both versions, PKCS#1 and SEC 1.
        Some([2, 1, 0 | 1, 0x30, _, 6, ..] | [2, 1, 0, 2, ..] | [2, 1, 1, 4, ..]) => true,
        // PKCS#12.
        Some([2, 1, 3, content @ ..]) => matches!(sequence(content), Some([6, ..])),
        Some(fields) => sequence(fields).is_some_and(|cipher| cipher.starts_with(PKCS5)),
        None => false,
    }
}

/// Returns the bytes after the header of a DER sequence.
fn sequence(der: &[u8]) -> Option<&[u8]> {
    match der {
        [0x30, 0x82, _, _, fields @ ..] | [0x30, 0x81, _, fields @ ..] | [0x30, 0..=0x7f, fields @ ..] => Some(fields),
        _ => None,
    }
}

/// Whether a binary OpenPGP keyring has a secret key or subkey (RFC 9580, 5.5.1).
pub(super) fn has_pgp_key(mut keyring: &[u8]) -> bool {
    while let Some((tag, body, rest)) = pgp_packet(keyring) {
        // The version, the time and the algorithm. With the next header, they rule out other binary files.
        let is_key = matches!(body, [4..=6, _, _, _, _, 1..=3 | 16..=22 | 25..=36, ..]);
        if matches!(tag, 5 | 7) && is_key && (rest.is_empty() || pgp_packet(rest).is_some()) {
            return true;
        }
        keyring = rest;
    }
    false
}

/// Returns the tag and the body of a packet that keyrings have, and the bytes after it (RFC 9580, 4.2).
fn pgp_packet(bytes: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (&first, rest) = bytes.split_first()?;
    let number = |bytes: &[u8]| bytes.iter().fold(0, |sum, byte| (sum << 8) | usize::from(*byte));
    let (tag, len, rest) = match (first, rest) {
        (0x80..=0xbf, _) if first & 3 < 3 => {
            let (len, rest) = rest.split_at_checked(1 << (first & 3))?;
            ((first >> 2) & 0xf, number(len), rest)
        }
        (0xc0.., &[len @ 0..192, ref rest @ ..]) => (first & 0x3f, len.into(), rest),
        (0xc0.., &[high @ 192..224, low, ref rest @ ..]) => (first & 0x3f, number(&[high - 192, low]) + 192, rest),
        (0xc0.., [255, rest @ ..]) => (first & 0x3f, number(rest.get(..4)?), rest.get(4..)?),
        _ => return None,
    };
    let (body, rest) = rest.split_at_checked(len)?;
    matches!(tag, 2 | 5..=7 | 12..=14 | 17).then_some((tag, body, rest))
}

/// The files in GnuPG's `private-keys-v1.d`, in both formats.
fn has_agent_key(text: &str) -> bool {
    ["(11:private-key(", "(21:protected-private-key("].iter().any(|start| text.starts_with(start))
        || text
            .lines()
            .any(|line| ["Key: (private-key", "Key: (protected-private-key"].iter().any(|it| line.starts_with(it)))
}

/// A PEM file in base64, as in a Kubernetes Secret or a kubeconfig.
pub(super) fn has_wrapped_key(text: &str) -> bool {
    /// `-----BEGI` in base64.
    const START: &str = "LS0tLS1CRUdJ";
    text.split(START).skip(1).any(|rest| {
        let digits = rest.chars().filter(|it| !it.is_ascii_whitespace());
        let digits = digits.take_while(|it| it.is_ascii_alphanumeric() || "+/".contains(*it));
        let mut data = String::from_iter(START.chars().chain(digits));
        data.truncate(data.len() / 4 * 4);
        Base64::decode_vec(&data).is_ok_and(|pem| has_text_key(&String::from_utf8_lossy(&pem)))
    })
}

pub(super) fn has_text_key(text: &str) -> bool {
    // A program or a manual can name a marker. Only a key has its data follow.
    let precedes_data = |marker: &str, within: usize| {
        text.match_indices(marker).any(|(place, _)| {
            let after = &text.as_bytes()[place + marker.len()..];
            let mut runs =
                after[..within.min(after.len())].split(|it| !it.is_ascii_alphanumeric() && !b"+/".contains(it));
            runs.any(|run| run.len() >= 48 && run.iter().any(u8::is_ascii_digit))
        })
    };
    let is_pem = ["", "RSA ", "EC ", "DSA ", "OPENSSH ", "ENCRYPTED ", "PGP ", "SSH2 ENCRYPTED "]
        .iter()
        .any(|kind| precedes_data(&format!("BEGIN {kind}PRIVATE KEY"), 300));
    is_pem
        || precedes_data("AGE-SECRET-KEY-1", 58)
        || has_agent_key(text)
        || text.starts_with("PuTTY-User-Key-File-")
        || text.starts_with("/key/swarm/psk/")
}

/// A keystore of Ethereum, or the array of a private and a public key that Solana writes.
pub(super) fn is_wallet(text: &str) -> bool {
    if text.starts_with('{') {
        return text.contains("\"kdf\"") && text.contains("\"cipher\"");
    }
    let bytes: Vec<u8> = serde_json::from_str(text).unwrap_or_default();
    bytes.split_first_chunk().is_some_and(|(seed, public)| {
        public.len() == 32 && Identity::from_ed25519_seed(*seed).public_key().to_protobuf().ends_with(public)
    })
}
