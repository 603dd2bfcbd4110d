//! Scores that sum up a peer's recent misbehaviour.

use core::{fmt, time::Duration};

use crate::{
    Instant, InvalidConfig,
    channel::handshake::{self, Party},
    connection::{CloseReason, HandshakeRefusal, ProtocolError},
    identity, multistream, noise, tls,
    validation::Checker,
    yamux,
};

/// The highest score. Bounds the number of half-lives until a score has decayed.
pub const MAX_SCORE: u32 = 1000;

/// An offence that only a faulty or hostile peer commits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(rename_all = "snake_case"))]
#[non_exhaustive]
pub enum Misbehaviour {
    /// The peer violated the handshake or multiplexer protocol.
    ProtocolViolation,
    /// The peer claimed an identity but could not sign with its key.
    BadSignature,
    /// The peer exceeded a limit on traffic that costs CPU time but makes no progress.
    Flood,
    /// The application rejected the peer's handshake.
    HandshakeRejected,
    /// The peer did not finish a handshake in time. A slow network looks the same, so the penalty is small.
    HandshakeTimeout,
    /// The peer sent a message that the protocol does not allow.
    InvalidMessage,
    /// The peer has repeatedly sent data that does not fit its hash.
    ForgedData,
    /// The peer has exceeded its [rate of requests](crate::machine::InboundLimits) for a second.
    TooManyRequests,
}

impl Misbehaviour {
    /// Returns the number of points that this adds to a score.
    pub const fn penalty(self) -> u32 {
        match self {
            Self::BadSignature | Self::ForgedData => 100,
            Self::ProtocolViolation | Self::Flood => 50,
            Self::InvalidMessage => 25,
            Self::HandshakeRejected => 20,
            Self::TooManyRequests => 10,
            Self::HandshakeTimeout => 5,
        }
    }

    /// The value of a metric's label.
    pub(in crate::node) fn label(self) -> &'static str {
        match self {
            Self::ProtocolViolation => "protocol_violation",
            Self::BadSignature => "bad_signature",
            Self::Flood => "flood",
            Self::HandshakeRejected => "handshake_rejected",
            Self::HandshakeTimeout => "handshake_timeout",
            Self::InvalidMessage => "invalid_message",
            Self::ForgedData => "forged_data",
            Self::TooManyRequests => "too_many_requests",
        }
    }

    /// Returns the misbehaviour that the end of a connection proves, if any.
    ///
    /// Returns `None` if the network may be to blame. That covers a lost or stalled transport, and a record that fails
    /// authentication, which an on-path attacker could inject to get an honest peer banned. Also returns `None` if the
    /// remote merely has different software, keys or policies.
    ///
    /// Misbehaviour before authentication is evidence only against the address. Never charge it to the peer that was
    /// expected there, or an attacker could get that peer banned by spreading false addresses.
    pub fn of(reason: &CloseReason) -> Option<Self> {
        match reason {
            CloseReason::UpgradeTimeout | CloseReason::HandshakeTimeout => Some(Self::HandshakeTimeout),
            CloseReason::HandshakeRejected { by: Party::Local, .. } => Some(Self::HandshakeRejected),
            // The peer disconnected during the handshake.
            CloseReason::HandshakeRefused(HandshakeRefusal::Protocol(handshake::Error::UnexpectedEof)) => None,
            CloseReason::HandshakeRefused(HandshakeRefusal::Protocol(_)) => Some(Self::InvalidMessage),
            CloseReason::Protocol(error) => of_protocol_error(error),
            CloseReason::Local
            | CloseReason::DrainTimeout
            | CloseReason::Remote { .. }
            | CloseReason::Eof
            | CloseReason::Truncated
            | CloseReason::Io
            | CloseReason::Failed { .. }
            | CloseReason::KeepAliveTimeout
            | CloseReason::WriteStall
            | CloseReason::HeapLimit { .. }
            | CloseReason::NothingInCommon(_)
            | CloseReason::NoiseProtocolMismatch { .. }
            | CloseReason::Denied(_)
            | CloseReason::DeniedByRemote
            | CloseReason::HandshakeRejected { by: Party::Remote, .. }
            | CloseReason::HandshakeRefused(HandshakeRefusal::Stream(_)) => None,
        }
    }
}

fn of_protocol_error(error: &ProtocolError) -> Option<Misbehaviour> {
    match error {
        // The remote gave up, or considers itself the dialer after a TCP simultaneous open.
        ProtocolError::Multistream(
            multistream::Error::UnexpectedEof
            | multistream::Error::UnexpectedMessage
            | multistream::Error::NotLibp2p(_),
        ) => None,
        ProtocolError::Multistream(_) | ProtocolError::MuxerMismatch => Some(Misbehaviour::ProtocolViolation),
        ProtocolError::Noise(error) => of_noise_error(error),
        ProtocolError::Tls(error) => of_tls_error(error),
        ProtocolError::Yamux(
            yamux::Violation::PingFlood | yamux::Violation::RapidReset | yamux::Violation::EmptyFrameFlood,
        ) => Some(Misbehaviour::Flood),
        ProtocolError::Yamux(_) => Some(Misbehaviour::ProtocolViolation),
        // The library also reports its own limits this way, and anybody can forge the first packets.
        ProtocolError::Quic(_) => None,
        // Its frames are outside the encryption, so a proxy or the network can be the cause.
        ProtocolError::WebSocket(_) => None,
        // Another key is a mistake in the settings, and these bytes are not authenticated either.
        ProtocolError::PrivateNetwork(_) => None,
    }
}

fn of_noise_error(error: &noise::Error) -> Option<Misbehaviour> {
    match error {
        noise::Error::BadSignature => Some(Misbehaviour::BadSignature),
        noise::Error::MessageTooShort
        | noise::Error::PayloadTooLarge
        | noise::Error::UnexpectedPayload
        | noise::Error::ZeroDh
        | noise::Error::MalformedPayload(_)
        | noise::Error::MissingIdentityKey
        | noise::Error::MissingSignature
        | noise::Error::TooManyMuxers => Some(Misbehaviour::ProtocolViolation),
        noise::Error::IdentityKey(error) => of_key_error(*error),
        noise::Error::Decrypt
        | noise::Error::RecordTooShort
        | noise::Error::WrongPeer { .. }
        | noise::Error::NoMuxerInCommon
        | noise::Error::NonceExhausted
        | noise::Error::RecordIncomplete => None,
    }
}

fn of_tls_error(error: &tls::Error) -> Option<Misbehaviour> {
    use tls::{CertificateError as Certificate, Error};
    match error {
        Error::Certificate(Certificate::BadSignature) => Some(Misbehaviour::BadSignature),
        Error::Certificate(Certificate::IdentityKey(error)) => of_key_error(*error),
        Error::Certificate(Certificate::Malformed | Certificate::Chain | Certificate::NoIdentity)
        | Error::HandshakeTooLong
        | Error::UnexpectedMessage => Some(Misbehaviour::ProtocolViolation),
        Error::Flood => Some(Misbehaviour::Flood),
        // A wrong clock, other preferences, or bytes that anybody on the path could have altered.
        Error::Certificate(
            Certificate::UnsupportedAlgorithm
            | Certificate::CriticalExtension
            | Certificate::NotValidYet
            | Certificate::Expired,
        )
        | Error::WrongPeer { .. }
        | Error::CertificateRefused(_)
        | Error::Alert(_)
        | Error::Handshake(_)
        | Error::InvalidRecord
        | Error::Decrypt => None,
    }
}

fn of_key_error(error: identity::Error) -> Option<Misbehaviour> {
    match error {
        // A key of an unsupported type is not an invalid one.
        identity::Error::UnsupportedType(_) | identity::Error::FeatureDisabled { .. } => None,
        _ => Some(Misbehaviour::ProtocolViolation),
    }
}

impl fmt::Display for Misbehaviour {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ProtocolViolation => "broke the protocol",
            Self::BadSignature => "sent an invalid signature",
            Self::Flood => "flooded the connection with useless frames",
            Self::HandshakeRejected => "failed the application handshake",
            Self::HandshakeTimeout => "did not finish a handshake in time",
            Self::InvalidMessage => "sent an invalid message",
            Self::ForgedData => "sent data that does not fit its hash",
            Self::TooManyRequests => "kept sending more requests than its rate allows",
        })
    }
}

/// Decay and thresholds of scores.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ScoreConfig {
    /// Time in which a score halves. A higher value lets occasional offences add up to a ban. Default: 10 min.
    pub half_life: Duration,
    /// Score at which a peer's connections are closed before those of other peers when the node needs room. A lower
    /// value makes minor offences count. Default: 50.
    pub graylist: u32,
    /// Score at which a peer is banned, at most [`MAX_SCORE`]. A higher value tolerates more offences. Default: 100.
    pub ban: u32,
}

impl Default for ScoreConfig {
    fn default() -> Self {
        Self { half_life: Duration::from_secs(10 * 60), graylist: 50, ban: 100 }
    }
}

impl ScoreConfig {
    /// Checks every value and reports all errors at once.
    pub fn validate(&self) -> Result<(), InvalidConfig> {
        let mut check = Checker::default();
        check.nonzero([("score.half_life", self.half_life)]);
        check.nonzero([("score.graylist", self.graylist)]);
        check.ordered("score.graylist", "score.ban", self.graylist <= self.ban);
        check.ordered("score.ban", "MAX_SCORE", self.ban <= MAX_SCORE);
        check.finish()
    }

    fn threshold(&self, value: u32) -> Option<Threshold> {
        match value {
            value if value >= self.ban => Some(Threshold::Ban),
            value if value >= self.graylist => Some(Threshold::Graylist),
            _ => None,
        }
    }
}

/// A score level at which the node treats a peer differently.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Threshold {
    /// See [`ScoreConfig::graylist`].
    Graylist,
    /// See [`ScoreConfig::ban`].
    Ban,
}

/// The score of one peer: from 0 to [`MAX_SCORE`], halved each half-life.
///
/// Half-lives count from the penalty that raised the score from zero. They are applied when the score is read, so no
/// timer is needed and reading changes nothing.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Score {
    value: u32,
    halved_at: Instant,
}

impl Default for Score {
    fn default() -> Self {
        Self { value: 0, halved_at: Instant::EPOCH }
    }
}

impl Score {
    /// Adds the penalty and returns the highest threshold that the score has crossed with it.
    ///
    /// A score above a threshold does not cross it again: start with a new one after a ban.
    pub(crate) fn penalise(
        &mut self,
        config: &ScoreConfig,
        now: Instant,
        misbehaviour: Misbehaviour,
    ) -> Option<Threshold> {
        *self = self.decayed(config, now);
        let before = config.threshold(self.value);
        self.value = self.value.saturating_add(misbehaviour.penalty()).min(MAX_SCORE);
        config.threshold(self.value).filter(|after| Some(*after) > before)
    }

    /// The current score.
    pub(crate) fn value(&self, config: &ScoreConfig, now: Instant) -> u32 {
        self.decayed(config, now).value
    }

    /// The highest threshold that the current score has reached.
    pub(crate) fn threshold(&self, config: &ScoreConfig, now: Instant) -> Option<Threshold> {
        config.threshold(self.value(config, now))
    }

    fn decayed(self, config: &ScoreConfig, now: Instant) -> Self {
        let elapsed = now.saturating_duration_since(self.halved_at);
        // A half-life of zero leaves no score; `validate` refuses it.
        let halvings = elapsed.as_nanos().checked_div(config.half_life.as_nanos()).unwrap_or(u128::MAX);
        let halvings = u32::try_from(halvings).unwrap_or(u32::MAX);
        match self.value.checked_shr(halvings).unwrap_or(0) {
            0 => Self { value: 0, halved_at: self.halved_at.max(now) },
            value => {
                let halved_at = self.halved_at.saturating_add(config.half_life.saturating_mul(halvings));
                Self { value, halved_at }
            }
        }
    }
}
