//! The interface to a library that runs the handshake, and the bounds on what it is given.

use alloc::{boxed::Box, vec::Vec};
use core::fmt;

use super::{
    CipherSuite, Error, TrafficSecret,
    record::{APPLICATION_DATA, CHANGE_CIPHER_SPEC, HEADER_LEN, record_len},
};
use crate::{ExpectedPeer, PublicKey, Role, Seed};

/// Most bytes that a peer can send during the handshake. Stops an attacker from making each half-open handshake hold
/// 64 KiB, or prolonging it with records that have no effect. An RSA-8192 identity needs less than 8 KiB.
pub const MAX_HANDSHAKE_LEN: usize = 16 * 1024;

/// Starts TLS 1.3 handshakes for one identity, as libp2p-tls specifies them: both ends present a certificate.
///
/// Implementations draw all randomness from the seed, so that the same inputs give the same bytes.
pub trait Handshaker: Send + Sync + fmt::Debug {
    /// Starts a handshake. The dialer is the client.
    ///
    /// `alpn` lists the application protocols, the preferred one first. A peer that is not `expected` must be refused
    /// before a dialer sends its own certificate.
    fn start(&self, role: Role, expected: ExpectedPeer, alpn: &[&[u8]], seed: Seed) -> Box<dyn Handshake>;
}

/// One end of a handshake in progress.
///
/// Unless it fails, it seals nothing with the application traffic secrets: no session tickets, no early data. The
/// connection starts to count their records at 0.
pub trait Handshake: Send + Sync {
    /// Processes one whole record. Returns the result with the peer's last record, and is not called again.
    ///
    /// # Errors
    /// The handshake has failed, and is not called again. Its output can hold an alert for the peer.
    fn handle_record(&mut self, record: &[u8]) -> Result<Option<Finished>, Error>;

    /// Appends all pending output to `out`.
    fn drain_into(&mut self, out: &mut Vec<u8>);
}

/// The result of a successful handshake.
#[derive(Debug)]
pub struct Finished {
    /// The peer's identity key.
    pub public_key: PublicKey,
    /// Whether the peer presented this end's own certificate. With the same identity and another certificate, it is
    /// another node.
    pub has_own_certificate: bool,
    /// The application protocol, if the peer took part in ALPN.
    pub alpn: Option<Vec<u8>>,
    /// The `tls-exporter` channel binding (RFC 9266): equal at both ends and unique to this handshake.
    pub channel_binding: [u8; 32],
    /// The agreed cipher suite.
    pub suite: CipherSuite,
    /// This end's first application traffic secret.
    pub sending: TrafficSecret,
    /// The peer's first application traffic secret.
    pub receiving: TrafficSecret,
}

/// Cuts the input of a handshake into records, so that it never takes a byte of what follows its end.
pub(crate) struct RecordSplitter {
    handshake: Box<dyn Handshake>,
    /// The partly received record.
    record: Vec<u8>,
    /// What earlier records have left of [`MAX_HANDSHAKE_LEN`].
    budget: usize,
}

impl RecordSplitter {
    pub(crate) fn new(handshake: Box<dyn Handshake>) -> Self {
        Self { handshake, record: Vec::new(), budget: MAX_HANDSHAKE_LEN }
    }

    /// Takes at most one record from `data`. Returns the number of bytes consumed, and the result if it was the last.
    pub(crate) fn handle_recv(&mut self, data: &[u8]) -> Result<(usize, Option<Finished>), Error> {
        let wanted = record_len(&self.record).unwrap_or(HEADER_LEN).saturating_sub(self.record.len());
        let taken = data.get(..wanted).unwrap_or(data);
        self.record.extend_from_slice(taken);
        if self.record.first().is_some_and(|first| !(CHANGE_CIPHER_SPEC..=APPLICATION_DATA).contains(first)) {
            return Err(Error::InvalidRecord);
        }
        let Some(len) = record_len(&self.record) else { return Ok((taken.len(), None)) };
        let left = self.budget.checked_sub(len).ok_or(Error::HandshakeTooLong)?;
        if self.record.len() < len {
            return Ok((taken.len(), None));
        }
        let finished = self.handshake.handle_record(&self.record)?;
        self.budget = left;
        self.record.clear();
        Ok((taken.len(), finished))
    }

    pub(crate) fn drain_into(&mut self, out: &mut Vec<u8>) {
        self.handshake.drain_into(out);
    }
}
