//! Errors of keys and connections in a private network.

use crate::multistream::Foreign;

/// The text or file holds no swarm key.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("not a swarm key; {}", self.advice())]
#[non_exhaustive]
pub struct InvalidSwarmKey;

crate::error_hints!(InvalidSwarmKey {
    _ => "a swarm.key has three lines: /key/swarm/psk/1.0.0/, /base16/ and 64 hexadecimal digits",
});

crate::error_codes!(InvalidSwarmKey {
    _ => ("invalid_argument", false),
});

/// Why a node with a swarm key has no connection to a peer. The protocol has no refusal, so most causes are inferred.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The peer's first bytes do not decrypt to multistream-select.
    #[error("the peer probably has another swarm key; {}", self.advice())]
    WrongKey,
    /// The peer speaks multistream-select in the clear.
    #[error("the peer has no swarm key; {}", self.advice())]
    NoKey,
    /// The listener ended the connection before its first message.
    #[error(
        "the peer closed without a response: it probably has another swarm key or none, unless it is full or has \
         banned this address; {}", self.advice()
    )]
    Ended,
    /// The listener sent no message within the upgrade timeout.
    #[error("the peer did not respond in time: it may have another swarm key or none; {}", self.advice())]
    TimedOut,
    /// The peer sent this end's nonce back, so both directions would use one keystream.
    #[error("the other end repeats this node's nonce")]
    RepeatedNonce,
    /// The first bytes belong to another protocol.
    #[error("{0}")]
    NotLibp2p(Foreign),
}

crate::error_hints!(Error {
    Self::WrongKey | Self::NoKey | Self::Ended | Self::TimedOut => "both ends need the same swarm.key",
    Self::NotLibp2p(foreign) => foreign.hint()?,
});

crate::error_codes!(Error {
    Self::WrongKey | Self::NoKey => ("rejected", false),
    Self::Ended => ("lost", true),
    Self::TimedOut => ("timed_out", true),
    Self::RepeatedNonce | Self::NotLibp2p(_) => ("protocol_violation", false),
});
