//! Limits and timeouts of a [`Connection`](super::Connection).

use core::time::Duration;

use super::negotiation::BASIC;
use crate::{InvalidConfig, ProtocolId, ProtocolSet, channel::handshake, sync::Arc, tls, validation::Checker, yamux};

/// Longest drain timeout that can be configured. Stops a dead or banned peer from delaying a close.
///
/// Over QUIC, it also bounds the last wait of a close for acknowledgements, so that slow ones cannot keep a connection.
pub const MAX_DRAIN_TIMEOUT: Duration = Duration::from_secs(10);

/// Smallest send quota of a stream, in bytes. The header of multistream-select and the longest proposal are written
/// into it at once and must fit.
pub const MIN_SEND_QUOTA: usize = yamux::STREAM_SEND_RESERVE;

/// Who decides whether an authenticated peer is admitted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Admission {
    /// Every authenticated peer is admitted.
    Automatic,
    /// Admission waits for [`admit`](super::Connection::admit) or [`deny`](super::Connection::deny). Until then Yamux
    /// input is queued unprocessed, so bans and limits apply before a stream exists.
    Manual,
}

/// The security protocols that a dialer proposes. A listener accepts all that its credentials support.
///
/// With credentials that have no [TLS](crate::noise::Credentials::with_tls), every value means Noise.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub enum DialSecurity {
    /// Only Noise. Every libp2p implementation supports it, and its handshake is the cheaper one.
    #[default]
    Noise,
    /// Only TLS, which moves bulk data faster between processors with AES instructions.
    Tls,
    /// TLS, or Noise if the listener refuses that. The handshake waits for the answer, which costs one more round trip,
    /// and two for Noise.
    TlsOrNoise,
}

/// What happens once the connection is open.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum HandshakeMode {
    /// The connection is ready at once: [`Event::Ready`](super::Event::Ready) follows `Open` directly. A peer that
    /// wants an application handshake is told that this node has none.
    Automatic,
    /// The applications exchange messages, then accept each other with [`finalize`](super::Connection::finalize) or
    /// refuse with [`reject`](super::Connection::reject). Until both have accepted, only ping and identify are served.
    /// Other streams of the peer wait, bounded in number by the stream limit and in bytes by their windows.
    Application {
        /// Longest time from [`Event::Open`](super::Event::Open) to [`Event::Ready`](super::Event::Ready). Stops a
        /// peer that holds a connection slot and never decides.
        timeout: Duration,
    },
}

impl HandshakeMode {
    /// The application handshake with its default timeout of 30 s.
    pub const APPLICATION: Self = Self::Application { timeout: Duration::from_secs(30) };

    fn timeout(self) -> Option<Duration> {
        if let Self::Application { timeout } = self { Some(timeout) } else { None }
    }
}

/// A handshake that the application runs itself, on streams of a protocol that it chooses.
///
/// From [`Event::Open`](super::Event::Open) on, both ends can open and accept streams of that protocol, and of ping
/// and identify. For anything else, [`open`](super::Connection::open) fails with
/// [`NotReady`](super::OpenError::NotReady). Other streams of the peer are held, bounded in number by the stream limit
/// and in bytes by their windows.
///
/// This ends when the application calls [`finalize`](super::Connection::finalize) or
/// [`reject`](super::Connection::reject), or at the deadline, which closes the connection. Each end decides for
/// itself. The protocol defines what is exchanged and whether one end waits for the verdict of the other. Its streams
/// can also be opened and accepted later.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct OwnHandshake {
    /// The protocol of the handshake. Required.
    pub protocol: ProtocolId,
    /// Longest time from [`Event::Open`](super::Event::Open) to the verdict. Stops a peer that holds a connection and
    /// never completes the handshake. Default: 30 s.
    pub timeout: Duration,
}

impl OwnHandshake {
    /// Creates a handshake on streams of `protocol`, with the default deadline.
    pub fn new(protocol: ProtocolId) -> Self {
        Self { protocol, timeout: Duration::from_secs(30) }
    }

    /// Sets the [deadline](Self::timeout).
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }
}

/// Limits and timeouts of a connection, shared by all connections of a node.
#[derive(Clone, Debug)]
pub struct Config {
    /// Who decides whether an authenticated peer is admitted. Default: [`Admission::Automatic`].
    pub admission: Admission,
    /// The security protocols that this end proposes when it dials. Default: [`DialSecurity::Noise`].
    pub dial_security: DialSecurity,
    /// How many TLS records of up to 16 KiB are sent before the key is renewed. At most [`tls::MAX_RECORDS_PER_KEY`].
    /// Default: 8388608.
    pub tls_records_per_key: u32,
    /// Whether the applications exchange a handshake once the connection is open.
    /// Default: [`HandshakeMode::Automatic`].
    pub handshake: HandshakeMode,
    /// A handshake in a protocol of the application, which replaces `handshake`. Default: none.
    pub own_handshake: Option<OwnHandshake>,
    /// Protocols that inbound streams can negotiate at first; see [`serve`](super::Connection::serve). Default: none.
    pub protocols: ProtocolSet,
    /// Longest time from creation to [`Event::Open`](super::Event::Open), including admission. Stops a peer that holds
    /// a connection slot by sending its handshake slowly or never. Default: 10 s.
    pub upgrade_timeout: Duration,
    /// Longest time for multistream-select on one stream. Stops a peer that holds a stream slot without using it.
    /// A request of this node waits for its own timeout instead. Default: 10 s.
    pub negotiation_timeout: Duration,
    /// How long the streams of a [retiring](super::Connection::retire) connection can carry no data before it closes.
    /// Stops an endless stream from keeping a connection that another one has replaced. Detected at most a quarter of
    /// this time late. Six times as long while data is queued for a slow line or reader.
    /// 180 times as long while a request is unanswered, or a stream of the application or a relay's circuit is open, if
    /// the peer is alive.
    /// A lower value cuts off calls whose answer takes longer than that. The async driver does not apply it to
    /// a circuit that the application can use. Default: 10 s.
    pub retire_timeout: Duration,
    /// How long [`close`](super::Connection::close) takes further writes and waits for built-in services, and then again
    /// for the peer to close. Data of the application gets more time, unless the peer is banned or evicted. At most
    /// [`MAX_DRAIN_TIMEOUT`]. Default: 1 s.
    pub drain_timeout: Duration,
    /// How long the transport can refuse bytes before the connection closes. Stops a peer that never reads.
    /// Default: 30 s.
    pub write_stall_timeout: Duration,
    /// Limits of the stream multiplexer. Shared by all connections; [`Arc::make_mut`] changes one.
    /// Default: [`yamux::Config::default`].
    pub yamux: Arc<yamux::Config>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            admission: Admission::Automatic,
            dial_security: DialSecurity::Noise,
            tls_records_per_key: tls::MAX_RECORDS_PER_KEY / 2,
            handshake: HandshakeMode::Automatic,
            own_handshake: None,
            protocols: ProtocolSet::default(),
            upgrade_timeout: Duration::from_secs(10),
            negotiation_timeout: Duration::from_secs(10),
            retire_timeout: Duration::from_secs(10),
            drain_timeout: Duration::from_secs(1),
            write_stall_timeout: Duration::from_secs(30),
            yamux: Arc::default(),
        }
    }
}

impl Config {
    /// Timeout of the application handshake, if there is one.
    pub(super) fn handshake_timeout(&self) -> Option<Duration> {
        self.own_handshake.as_ref().map(|own| own.timeout).or(self.handshake.timeout())
    }

    /// Checks every value and reports all errors at once.
    pub fn validate(&self) -> Result<(), InvalidConfig> {
        let timeouts = [
            ("upgrade_timeout", self.upgrade_timeout),
            ("negotiation_timeout", self.negotiation_timeout),
            ("retire_timeout", self.retire_timeout),
            ("drain_timeout", self.drain_timeout),
            ("write_stall_timeout", self.write_stall_timeout),
            ("handshake.timeout", self.handshake.timeout().unwrap_or(Duration::MAX)),
            ("own_handshake.timeout", self.own_handshake.as_ref().map_or(Duration::MAX, |own| own.timeout)),
        ];
        let mut check = Checker::default();
        check.nonzero(timeouts);
        check.require(self.yamux.send_quota >= MIN_SEND_QUOTA, "yamux.send_quota must be at least 1024 bytes");
        if let Some(OwnHandshake { protocol, .. }) = &self.own_handshake {
            let is_free = !BASIC.contains(protocol) && *protocol != handshake::PROTOCOL;
            check.require(
                is_free,
                format_args!("own_handshake.protocol cannot be {protocol}, which is reserved; choose another name"),
            );
        }
        check.require(self.drain_timeout <= MAX_DRAIN_TIMEOUT, "drain_timeout must be at most 10 s");
        check.require(
            (1..=tls::MAX_RECORDS_PER_KEY).contains(&self.tls_records_per_key),
            format_args!("tls_records_per_key must be between 1 and {}", tls::MAX_RECORDS_PER_KEY),
        );
        check.include(self.yamux.validate());
        check.finish()
    }
}
