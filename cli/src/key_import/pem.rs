//! Reads PEM files: PKCS#8 and OpenSSH. Other formats are recognised and refused.

use pkcs8::{
    ObjectIdentifier, PrivateKeyInfoRef, SecretDocument,
    der::{Decode, asn1::OctetStringRef},
};
use septa_core::Identity;
use ssh_key::PrivateKey;
use zeroize::Zeroizing;

use super::Refusal;

/// RFC 8410, section 3.
const ED25519: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.101.112");
const OTHERS: [(&str, &str); 7] = [
    ("1.2.840.113549.1.1.1", "RSA"),
    ("1.2.840.113549.1.1.10", "RSA"),
    ("1.2.840.10045.2.1", "ECDSA or secp256k1"),
    ("1.2.840.10040.4.1", "DSA"),
    ("1.3.101.110", "X25519, which cannot sign"),
    ("1.3.101.111", "X448, which cannot sign"),
    ("1.3.101.113", "Ed448"),
];

/// Reads the first private key in a PEM file.
pub(super) fn read(text: &str) -> Result<Identity, Refusal> {
    // Other blocks, such as a certificate or the parameters of a curve, can come first, with notes between them.
    let blocks = text.match_indices("-----BEGIN ").filter_map(|(start, _)| text.get(start..));
    let labelled: Vec<(&str, &str)> = blocks.filter_map(|block| Some((label(block)?, block))).collect();
    let Some((label, block)) = labelled.iter().find(|(label, _)| label.ends_with("PRIVATE KEY")) else {
        return Err(match labelled.first() {
            Some((label, _)) if label.ends_with("PUBLIC KEY") || label.ends_with("CERTIFICATE") => Refusal::Public,
            _ => Refusal::Unknown,
        });
    };
    let block = whole(block, label).ok_or_else(|| Refusal::Damaged("its end is missing".to_owned()))?;
    match *label {
        "PRIVATE KEY" => {
            let damaged = |why: String| Refusal::Damaged(why);
            let (_, der) = SecretDocument::from_pem(&block).map_err(|error| damaged(error.to_string()))?;
            pkcs8(der.as_bytes()).unwrap_or_else(|| Err(damaged("it is not PKCS#8".to_owned())))
        }
        "OPENSSH PRIVATE KEY" => openssh(&block),
        "ENCRYPTED PRIVATE KEY" => {
            Err(Refusal::Encrypted("remove the password from a copy, and import that: openssl pkey -in KEY -out COPY"))
        }
        other => Err(Refusal::KeyType(other.trim_end_matches("PRIVATE KEY").trim().replace("EC", "ECDSA"))),
    }
}

fn label(block: &str) -> Option<&str> {
    block.strip_prefix("-----BEGIN ")?.split_once("-----").map(|(label, _)| label)
}

/// Extracts one block, with the whitespace around its lines removed.
fn whole(block: &str, label: &str) -> Option<Zeroizing<String>> {
    let end = format!("-----END {label}-----");
    let (body, _) = block.split_once(&end)?;
    let mut lines = Zeroizing::new(String::with_capacity(block.len() + end.len()));
    for line in body.lines().map(str::trim).filter(|line| !line.is_empty()) {
        lines.push_str(line);
        lines.push('\n');
    }
    lines.push_str(&end);
    lines.push('\n');
    Some(lines)
}

/// Reads PKCS#8 in DER; `None` if the bytes are something else.
pub(super) fn pkcs8(der: &[u8]) -> Option<Result<Identity, Refusal>> {
    let info = PrivateKeyInfoRef::try_from(der).ok()?;
    let oid = info.algorithm.oid;
    if oid != ED25519 {
        let known = OTHERS.iter().find(|(other, _)| ObjectIdentifier::new(other).is_ok_and(|other| other == oid));
        return Some(Err(Refusal::KeyType(known.map_or_else(|| oid.to_string(), |(_, name)| (*name).to_owned()))));
    }
    // RFC 8410, section 7: the key is an octet string within that of PKCS#8.
    let inner = <&OctetStringRef>::from_der(info.private_key.as_bytes()).ok();
    let seed = inner.and_then(|inner| <[u8; 32]>::try_from(inner.as_bytes()).ok());
    Some(seed.map(Identity::from_ed25519_seed).ok_or_else(|| Refusal::Damaged("it is not 32 bytes long".to_owned())))
}

fn openssh(block: &str) -> Result<Identity, Refusal> {
    let key = PrivateKey::from_openssh(block.as_bytes()).map_err(|error| match error {
        ssh_key::Error::AlgorithmUnsupported { algorithm } => Refusal::KeyType(algorithm.to_string()),
        ssh_key::Error::AlgorithmUnknown => Refusal::KeyType("unknown".to_owned()),
        error => Refusal::Damaged(error.to_string()),
    })?;
    if key.is_encrypted() {
        return Err(Refusal::Encrypted(
            "remove the password from a copy, and import that: install -m 600 KEY COPY && ssh-keygen -p -N '' -f COPY",
        ));
    }
    match key.key_data().ed25519() {
        Some(pair) => Ok(Identity::from_ed25519_seed(pair.private.to_bytes())),
        None => Err(Refusal::KeyType(key.algorithm().to_string())),
    }
}
