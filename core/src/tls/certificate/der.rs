//! The part of DER (ITU-T X.690) that these certificates need, and their constant elements.

use alloc::vec::Vec;

use crate::tls::CertificateError::{self, Malformed};

pub(super) const BOOLEAN: u8 = 0x01;
pub(super) const INTEGER: u8 = 0x02;
pub(super) const BIT_STRING: u8 = 0x03;
pub(super) const OCTET_STRING: u8 = 0x04;
pub(super) const OID: u8 = 0x06;
pub(super) const UTC_TIME: u8 = 0x17;
pub(super) const GENERALIZED_TIME: u8 = 0x18;
pub(super) const SEQUENCE: u8 = 0x30;
pub(super) const VERSION: u8 = 0xa0;
pub(super) const EXTENSIONS: u8 = 0xa3;

/// The content of the version field for X.509 v3.
pub(super) const V3: &[u8] = &[INTEGER, 1, 2];
/// 1.3.6.1.4.1.53594.1.1, the libp2p public key extension.
pub(super) const LIBP2P_EXTENSION: &[u8] = &[0x2b, 0x06, 0x01, 0x04, 0x01, 0x83, 0xa2, 0x5a, 0x01, 0x01];

// The contents of algorithm identifiers.
/// `id-ecPublicKey` with `prime256v1` (RFC 5480).
pub(super) const P256_KEY: &[u8] =
    &[OID, 7, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01, OID, 8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07];
/// `ecdsa-with-SHA256` (RFC 5758).
pub(super) const ECDSA_SHA256: &[u8] = &[OID, 8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x04, 0x03, 0x02];
/// `id-Ed25519`, for keys and signatures (RFC 8410).
pub(super) const ED25519: &[u8] = &[OID, 3, 0x2b, 0x65, 0x70];

/// Returns the message with which an identity claims a certificate's SubjectPublicKeyInfo.
pub(super) fn signing_input(key_info: &[u8]) -> Vec<u8> {
    [b"libp2p-tls-handshake:", key_info].concat()
}

/// Encodes an element whose content, the concatenation of `parts`, is shorter than 64 KiB.
pub(super) fn element(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    match u16::try_from(content.len()).unwrap_or(u16::MAX).to_be_bytes() {
        [0, len @ 0..=0x7f] => [&[tag, len], &content[..]].concat(),
        [0, len] => [&[tag, 0x81, len], &content[..]].concat(),
        [high, low] => [&[tag, 0x82, high, low], &content[..]].concat(),
    }
}

/// Reads consecutive elements. Accepts only the shortest form of a length, so a certificate has one encoding.
pub(super) struct Reader<'d>(pub(super) &'d [u8]);

impl<'d> Reader<'d> {
    pub(super) fn next_is(&self, tag: u8) -> bool {
        self.0.first() == Some(&tag)
    }

    /// Takes the next element, and returns its encoding and its content.
    pub(super) fn encoded(&mut self, tag: u8) -> Result<(&'d [u8], &'d [u8]), CertificateError> {
        let (len, rest) = match self.0 {
            _ if !self.next_is(tag) => return Err(Malformed),
            [_, len @ 0..=0x7f, rest @ ..] | [_, 0x81, len @ 0x80..=0xff, rest @ ..] => (u16::from(*len), rest),
            [_, 0x82, high @ 1..=0xff, low, rest @ ..] => (u16::from_be_bytes([*high, *low]), rest),
            _ => return Err(Malformed),
        };
        let (content, rest) = rest.split_at_checked(len.into()).ok_or(Malformed)?;
        let encoded = self.0.get(..self.0.len().saturating_sub(rest.len())).ok_or(Malformed)?;
        self.0 = rest;
        Ok((encoded, content))
    }

    /// Takes the next element, and returns its content.
    pub(super) fn content(&mut self, tag: u8) -> Result<&'d [u8], CertificateError> {
        Ok(self.encoded(tag)?.1)
    }

    /// Like [`content`](Self::content), for the last element.
    pub(super) fn last(mut self, tag: u8) -> Result<&'d [u8], CertificateError> {
        let content = self.content(tag)?;
        if self.0.is_empty() { Ok(content) } else { Err(Malformed) }
    }

    /// Returns the last element, a bit string of whole bytes.
    pub(super) fn last_bits(self) -> Result<&'d [u8], CertificateError> {
        self.last(BIT_STRING)?.strip_prefix(&[0]).ok_or(Malformed)
    }
}
