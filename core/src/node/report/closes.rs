//! Counts closed connections by their reason.

use super::stats::increase;
use crate::{
    connection::{CloseReason, ProtocolError},
    metrics::Metrics,
    noise, pnet, tls,
};

/// The value of the label `reason`. It holds nothing that a peer chooses, such as a code.
#[derive(Clone, Copy)]
enum Kind {
    Local,
    Remote,
    Cut,
    TimedOut,
    Stalled,
    Denied,
    DeniedByPeer,
    Rejected,
    Unsupported,
    WrongPeer,
    DecryptionFailed,
    ProtocolViolation,
}

const KINDS: [(Kind, &str); 12] = [
    (Kind::Local, "local"),
    (Kind::Remote, "remote"),
    (Kind::Cut, "cut"),
    (Kind::TimedOut, "timed_out"),
    (Kind::Stalled, "stalled"),
    (Kind::Denied, "denied"),
    (Kind::DeniedByPeer, "denied_by_peer"),
    (Kind::Rejected, "rejected"),
    (Kind::Unsupported, "unsupported"),
    (Kind::WrongPeer, "wrong_peer"),
    (Kind::DecryptionFailed, "decryption_failed"),
    (Kind::ProtocolViolation, "protocol_violation"),
];

impl Kind {
    fn of(reason: &CloseReason) -> Self {
        match reason {
            CloseReason::Local => Self::Local,
            CloseReason::Remote { .. } | CloseReason::Eof => Self::Remote,
            CloseReason::Truncated | CloseReason::Io | CloseReason::Failed { .. } => Self::Cut,
            CloseReason::UpgradeTimeout | CloseReason::HandshakeTimeout | CloseReason::KeepAliveTimeout => {
                Self::TimedOut
            }
            CloseReason::WriteStall | CloseReason::DrainTimeout => Self::Stalled,
            CloseReason::Denied(_) | CloseReason::HeapLimit { .. } => Self::Denied,
            CloseReason::DeniedByRemote => Self::DeniedByPeer,
            CloseReason::HandshakeRejected { .. } | CloseReason::HandshakeRefused(_) => Self::Rejected,
            CloseReason::NothingInCommon(_) | CloseReason::NoiseProtocolMismatch { .. } => Self::Unsupported,
            CloseReason::Protocol(error) => Self::of_protocol_error(error),
        }
    }

    fn of_protocol_error(error: &ProtocolError) -> Self {
        match error {
            ProtocolError::Tls(tls::Error::CertificateRefused(_)) => Self::DeniedByPeer,
            ProtocolError::Noise(noise::Error::WrongPeer { .. }) | ProtocolError::Tls(tls::Error::WrongPeer { .. }) => {
                Self::WrongPeer
            }
            // The header of a record is not encrypted, so damage to it is found before the tag is checked.
            ProtocolError::Noise(noise::Error::Decrypt | noise::Error::RecordTooShort)
            | ProtocolError::Tls(tls::Error::Decrypt | tls::Error::InvalidRecord) => Self::DecryptionFailed,
            ProtocolError::PrivateNetwork(pnet::Error::WrongKey | pnet::Error::NoKey) => Self::Rejected,
            ProtocolError::PrivateNetwork(pnet::Error::Ended) => Self::Remote,
            ProtocolError::PrivateNetwork(pnet::Error::TimedOut) => Self::TimedOut,
            _ => Self::ProtocolViolation,
        }
    }
}

/// For each [`Kind`], the connections that closed before they had opened, and after.
#[derive(Default, Debug)]
pub(crate) struct Closes([[u64; 2]; KINDS.len()]);

impl Closes {
    pub(crate) fn count(&mut self, reason: &CloseReason, was_open: bool) {
        if let Some([before, after]) = self.0.get_mut(Kind::of(reason) as usize) {
            increase(if was_open { after } else { before });
        }
    }

    pub(crate) fn collect_metrics(&self, metrics: &mut Metrics) {
        let help = "Connections that closed, in their handshake or after opening.";
        for ((_, reason), counts) in KINDS.into_iter().zip(self.0) {
            for (phase, count) in ["handshake", "open"].into_iter().zip(counts) {
                metrics.add("septa_connections_ended_total", help, &[("phase", phase), ("reason", reason)], count);
            }
        }
    }
}
