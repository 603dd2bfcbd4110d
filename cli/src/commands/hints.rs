//! What to try after a failed attempt to connect.

use std::{borrow::Cow, error::Error};

use septa_core::{
    connection::{CloseReason, Layer, ProtocolError},
    multiaddr::Transport,
    node::{DialFailure, FailedAttempt},
};

use crate::{
    args::{DialArgs, Security},
    error_code,
    failure::Failure,
    key_mismatch, shell,
};

/// The hint for an unknown cause.
pub(super) const OTHERWISE: &str = "check the address and that the peer is running";

/// The hint for a dial over QUIC that has had no response.
const NO_QUIC: &str =
    "check that the peer listens on QUIC there and that firewalls let UDP pass, or use its TCP address";

/// The hint for a peer that has denied this node.
const TURNED_DOWN: &str =
    "the peer is running but turned the connection down; try again later, or check its bans and limits";

/// The hint for a dial that has failed at its relay. The cause says which of the two is missing.
pub(super) const RELAYED: &str = "both the relay and the peer must be running";

/// The hint for the first attempt that reached something, or else the general one.
pub(super) fn of_attempts(attempts: &[FailedAttempt], args: &DialArgs) -> Cow<'static, str> {
    let reached = attempts.iter().find_map(|attempt| match &attempt.why {
        DialFailure::Closed(reason) => Some(of_close(reason, args)),
        DialFailure::Relay { .. } => Some(RELAYED.into()),
        DialFailure::TimedOut if args.address.transport() == Some(Transport::Quic) => Some(NO_QUIC.into()),
        _ => None,
    });
    reached.unwrap_or(OTHERWISE.into())
}

/// The hint for a connection that has closed for this reason.
pub(super) fn of_close(reason: &CloseReason, args: &DialArgs) -> Cow<'static, str> {
    if let Some(hint) = key_mismatch::hint(reason) {
        return hint.into();
    }

    let (security, is_quic) = (args.security, args.address.transport() == Some(Transport::Quic));
    // A key log works only with Noise, and cannot be combined with the option.
    let retry = |added| format!("the peer is running; try: {}", shell::rerun(&["--security", "--keylog"], added));
    Cow::Borrowed(match reason {
        CloseReason::DeniedByRemote | CloseReason::Remote { .. } => TURNED_DOWN,
        // A node closes the socket of a banned address before the handshake.
        CloseReason::Eof | CloseReason::Io | CloseReason::Truncated => {
            "check that the peer is running, and that it is not full and has not banned this address"
        }
        CloseReason::NothingInCommon(Layer::Security) => match security {
            Security::TlsOrNoise => "the peer is running; allow Noise or TLS there",
            _ => return retry("--security tls-or-noise").into(),
        },
        CloseReason::NothingInCommon(Layer::Muxer) => "the peer is running; allow Yamux there",
        CloseReason::Failed { .. } | CloseReason::UpgradeTimeout | CloseReason::Protocol(_) if is_quic => NO_QUIC,
        CloseReason::Protocol(ProtocolError::WebSocket(_)) => {
            "the host is running; compare the address with the one that the peer prints, and see its log"
        }
        CloseReason::Protocol(ProtocolError::Tls(_)) => return retry("--security noise").into(),
        CloseReason::Protocol(ProtocolError::Multistream(_)) | CloseReason::UpgradeTimeout => {
            "the host is running; check that a libp2p node listens on that port"
        }
        CloseReason::HandshakeTimeout | CloseReason::HandshakeRejected { .. } | CloseReason::HandshakeRefused(_) => {
            "only programs of the same application can connect to this peer"
        }
        _ => OTHERWISE,
    })
}

/// The failure of the first exchange on a connection, which is where a dialer learns that it is denied.
pub(super) fn of_exchange(what: &str, error: &(impl Error + 'static), hint: &'static str) -> Failure {
    let code = error_code::of_stream(error);
    Failure::new(format_args!("{what} failed: {error}"), if code.0 == "denied" { TURNED_DOWN } else { hint })
        .with_code(code)
}
