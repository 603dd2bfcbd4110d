//! The options of a channel.

use core::time::Duration;

#[cfg(feature = "zstd")]
use super::compression::CompressionLevel;
use super::error::ChannelError;
use crate::channel::{Config, TotalLimits};

/// Limits and settings of a channel.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ChannelOptions {
    /// The limits for each peer and each stream. Its field `watermarks` sets the length of a peer's queue, and `when_full`
    /// the [policy for a full one](crate::channel::WhenFull). Default: [`Config::default`].
    pub config: Config,
    /// Maximum number of peers that messages are queued for or that a stream is open to. Stops an application that
    /// sends to every peer it meets from filling memory. Peers that send to this node are limited to the same number,
    /// separately.
    ///
    /// At the limit, the channel gives up the peer that has been away longest, and hands its messages back. That peer
    /// must have been away for 10 seconds, be neither persistent nor protected, and have no call waiting for it.
    /// Default: 4096.
    pub max_peers: usize,
    /// Maximum number of received bytes that wait for the application, of all peers together. Each message counts for
    /// [`MESSAGE_OVERHEAD`](crate::channel::MESSAGE_OVERHEAD) bytes more. Stops many peers at once from filling memory; one
    /// alone is limited by [`max_received_bytes`](Config::max_received_bytes) on each stream.
    ///
    /// The limit is checked before each chunk of up to 64 KiB is read, so the messages of that chunk can exceed it. At
    /// the limit, the peers' windows fill, and the peer with the fewest bytes is read next. A peer with less than 1/4096
    /// of the limit is read at once, up to twice the limit in all. Half-received messages count too, and can take as
    /// much as the limit again to be finished. Default: 64 MiB.
    pub max_received_bytes: usize,
    /// How long messages are kept for a peer that is not connected. Then they are handed back, and waiting senders get
    /// an error. Stops peers that send a request and disconnect from filling the channel. Default: 10 min.
    pub keep: Duration,
    /// Compresses each message on its own with zstd. Both ends must enable it, at any level: compressed channels have a
    /// protocol of their own, and there is no fallback.
    ///
    /// **Do not mix secrets with data that others can choose.** Encryption does not hide the length of a message, and
    /// the length reveals how much of the message repeats itself. An attacker who gets guesses placed beside a secret
    /// learns it byte by byte, as in CRIME and BREACH.
    ///
    /// Queued messages count with their compressed length, for the watermarks, too. [`Config::max_message_len`]
    /// limits the uncompressed length, at both ends. A message is compressed by the call that sends it, once for a
    /// whole broadcast, and inflated by the call that takes it. If a message does not inflate to
    /// the length that the peer announced, or that length exceeds the limit, the stream is reset with code 0x1004.
    /// Default: none.
    #[cfg(feature = "zstd")]
    pub compression: Option<CompressionLevel>,
}

impl ChannelOptions {
    pub(super) fn limits(&self) -> TotalLimits {
        TotalLimits { max_peers: self.max_peers, max_received_bytes: self.max_received_bytes }
    }

    pub(super) fn validate(&self) -> Result<(), ChannelError> {
        self.config.validate()?;
        let counts = [("max_peers", self.max_peers), ("max_received_bytes", self.max_received_bytes)];
        match counts.into_iter().find(|(_, count)| *count == 0) {
            Some((name, _)) => Err(ChannelError::Zero { name }),
            None => Ok(()),
        }
    }
}

impl Default for ChannelOptions {
    fn default() -> Self {
        let TotalLimits { max_peers, max_received_bytes } = TotalLimits::default();
        Self {
            config: Config::default(),
            max_peers,
            max_received_bytes,
            keep: Duration::from_secs(600),
            #[cfg(feature = "zstd")]
            compression: None,
        }
    }
}
