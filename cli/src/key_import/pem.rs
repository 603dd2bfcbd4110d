//! Reads PEM files: PKCS#8, SEC1 and OpenSSH. Other formats are recognised and refused.

use base64ct::{Base64, Encoding};
use septa_core::Identity;
use ssh_key::PrivateKey;
use zeroize::Zeroizing;

use super::{Refusal, der};

const ENCRYPTED: Refusal =
    Refusal::Encrypted("remove the password from a copy, and import that: openssl pkey -in KEY -out COPY");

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
        "ENCRYPTED PRIVATE KEY" => Err(ENCRYPTED),
        "EC PRIVATE KEY" if block.contains("Proc-Type: 4,ENCRYPTED") => Err(ENCRYPTED),
        "PRIVATE KEY" | "EC PRIVATE KEY" | "ED25519 PRIVATE KEY" => openssl(&block),
        "OPENSSH PRIVATE KEY" => openssh(&block),
        other => Err(Refusal::KeyType(other.trim_end_matches("PRIVATE KEY").trim().to_owned())),
    }
}

/// Counts the private keys in a PEM file.
pub(super) fn count_keys(text: &str) -> usize {
    let labels = text.match_indices("-----BEGIN ").filter_map(|(start, _)| label(text.get(start..)?));
    labels.filter(|label| label.ends_with("PRIVATE KEY")).count()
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

/// Reads a block that holds DER. As in OpenSSL, its lines can have any length.
fn openssl(block: &str) -> Result<Identity, Refusal> {
    let body = block.split("-----").nth(2).unwrap_or_default();
    let mut digits = Zeroizing::new(String::with_capacity(body.len()));
    digits.extend(body.split_whitespace());

    let bytes = Base64::decode_vec(&digits).map(Zeroizing::new).map_err(|error| Refusal::Damaged(error.to_string()))?;
    der::read(&bytes).unwrap_or_else(|| Err(Refusal::Damaged("it is neither PKCS#8 nor SEC1".to_owned())))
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
