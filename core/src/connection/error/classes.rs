//! The codes of a connection's errors.

use super::{CloseReason, DenyReason, OpenError, ProtocolError, ReadError, RefuseReason, WriteError};
use crate::{
    connection::codes::{connection, stream},
    error_codes, noise, tls,
};

error_codes!(DenyReason {
    Self::Banned => ("banned", false),
    Self::Limit => ("limit_reached", true),
    Self::Duplicate => ("duplicate", true),
    Self::SelfDial => ("to_self", false),
    Self::Cooldown => ("cooldown", true),
    Self::RateLimited => ("rate_limited", true),
    Self::ShuttingDown => ("closed", false),
});

error_codes!(CloseReason {
    Self::Denied(reason) => reason.classify(),
    Self::DeniedByRemote | Self::Protocol(ProtocolError::Tls(tls::Error::CertificateRefused(_))) => ("denied", true),
    Self::Remote { code: connection::GATED } => ("denied", true),
    Self::Remote { code: connection::RATE_LIMITED } => ("rate_limited", true),
    Self::Remote { code: connection::RESOURCE_LIMIT } | Self::HeapLimit { .. } => ("overloaded", true),
    Self::UpgradeTimeout | Self::HandshakeTimeout => ("timed_out", true),
    Self::NothingInCommon(_) | Self::NoiseProtocolMismatch { .. } => ("unsupported", false),
    Self::HandshakeRejected { .. } | Self::HandshakeRefused(_) => ("rejected", false),
    Self::Protocol(
        ProtocolError::Noise(noise::Error::WrongPeer { .. }) | ProtocolError::Tls(tls::Error::WrongPeer { .. }),
    ) => ("wrong_peer", false),
    // The network can have damaged the bytes.
    Self::Protocol(ProtocolError::Noise(noise::Error::Decrypt) | ProtocolError::Tls(tls::Error::Decrypt)) => {
        ("lost", true)
    },
    Self::Protocol(ProtocolError::WebSocket(error)) => error.classify(),
    Self::Protocol(ProtocolError::PrivateNetwork(error)) => error.classify(),
    Self::Protocol(_) => ("protocol_violation", false),
    Self::Local
    | Self::DrainTimeout
    | Self::Remote { .. }
    | Self::Eof
    | Self::Truncated
    | Self::Io
    | Self::Failed { .. }
    | Self::KeepAliveTimeout
    | Self::WriteStall => ("lost", true),
});

error_codes!(RefuseReason {
    Self::Unsupported | Self::Reset(stream::NEGOTIATION_FAILED) => ("unsupported", false),
    Self::Reset(stream::RATE_LIMITED) => ("rate_limited", true),
    Self::Reset(stream::RESOURCE_LIMIT) => ("overloaded", true),
    Self::Reset(stream::PROTOCOL_VIOLATION) | Self::Protocol(_) => ("protocol_violation", false),
    Self::Reset(stream::GATED) => ("refused", false),
    Self::Reset(_) => ("reset", true),
    Self::ResourceLimit => ("limit_reached", true),
    Self::TimedOut => ("timed_out", true),
});

error_codes!(OpenError {
    Self::Blocked => ("limit_reached", true),
    Self::NotOpen | Self::NotReady | Self::Closing => ("not_connected", true),
    Self::InvalidProposals(_) => ("invalid_argument", false),
    Self::IdsExhausted => ("limit_reached", false),
    Self::ConnectionLost(reason) => reason.classify(),
    Self::LimitedRelay => ("limited_relay", true),
});

error_codes!(ReadError {
    Self::Blocked => ("blocked", true),
    Self::Reset(code) => RefuseReason::Reset(*code).classify(),
    Self::ResourceLimit => ("limit_reached", true),
    Self::Refused(reason) => reason.classify(),
    Self::Unknown => ("closed", false),
    Self::TooLong(_) => ("too_long", false),
    Self::ConnectionLost(reason) => reason.classify(),
});

error_codes!(WriteError {
    Self::Blocked => ("blocked", true),
    Self::Reset(code) => RefuseReason::Reset(*code).classify(),
    Self::ResourceLimit => ("limit_reached", true),
    Self::Refused(reason) => reason.classify(),
    Self::Finished | Self::Unknown => ("closed", false),
    Self::ConnectionLost(reason) => reason.classify(),
});
