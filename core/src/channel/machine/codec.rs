//! The wire form of messages: as the application passes them, or compressed.

use core::fmt;

use bytes::Bytes;

#[cfg(feature = "zstd")]
use super::compression::{self, DecompressError};
use super::options::ChannelOptions;
use crate::channel::{Config, Payload};

/// Converts the messages of a channel to their wire form and back. It is separate from the channel so that a scheduler
/// can compress without holding a lock.
pub struct Codec {
    max_message_len: usize,
    #[cfg(feature = "zstd")]
    zstd: Option<compression::Codec>,
}

/// A message of the application, with its wire form.
#[derive(Debug)]
pub struct Encoded<'m> {
    /// Length in bytes, as passed by the application.
    pub(super) len: usize,
    wire: Wire<'m>,
}

#[derive(Debug)]
enum Wire<'m> {
    Given(Payload<'m>),
    #[cfg(feature = "zstd")]
    Compressed(Bytes),
}

/// The received bytes are not a message in this form: the peer violated the protocol.
#[derive(Debug)]
pub struct Malformed {
    /// The inflated message would exceed the limit.
    pub(super) is_too_long: bool,
}

impl<'m> Encoded<'m> {
    /// A message for a [plain](Codec::is_plain) channel.
    #[inline]
    pub fn plain(message: Payload<'m>) -> Self {
        Self { len: message.as_bytes().len(), wire: Wire::Given(message) }
    }

    #[inline]
    pub(crate) fn payload(&self) -> Payload<'_> {
        match &self.wire {
            Wire::Given(payload) => *payload,
            #[cfg(feature = "zstd")]
            Wire::Compressed(message) => Payload::Shared(message),
        }
    }
}

impl Codec {
    /// Creates a codec. It allocates nothing until it is used.
    pub fn new(options: &ChannelOptions) -> Self {
        Self {
            max_message_len: options.config.max_message_len,
            #[cfg(feature = "zstd")]
            zstd: options.compression.map(compression::Codec::new),
        }
    }

    /// Whether messages are sent as they are.
    #[inline]
    pub fn is_plain(&self) -> bool {
        #[cfg(feature = "zstd")]
        return self.zstd.is_none();
        #[cfg(not(feature = "zstd"))]
        true
    }

    /// Encodes a message. One that is too long is left as it is, since it will not be sent.
    #[inline]
    pub fn encode<'m>(&mut self, message: Payload<'m>) -> Encoded<'m> {
        let plain = Encoded::plain(message);
        #[cfg(feature = "zstd")]
        if let Some(zstd) = self.zstd.as_mut().filter(|_| plain.len <= self.max_message_len) {
            return Encoded { wire: Wire::Compressed(zstd.compress(message.as_bytes()).into()), ..plain };
        }
        plain
    }

    /// Decodes a message.
    ///
    /// # Errors
    /// Pass the error to [`Channel::reject`](super::Channel::reject).
    #[inline]
    pub fn decode(&mut self, message: Bytes) -> Result<Bytes, Malformed> {
        #[cfg(feature = "zstd")]
        if let Some(zstd) = &mut self.zstd {
            let decoded = zstd.decompress(&message, self.max_message_len);
            return decoded
                .map_err(|error| Malformed { is_too_long: matches!(error, DecompressError::TooLong { .. }) });
        }
        Ok(message)
    }

    /// Whether [`decode`](Self::decode) will refuse a message by its announced length.
    #[cfg(feature = "zstd")]
    #[inline]
    pub(super) fn is_too_long(&self, message: &[u8]) -> bool {
        !self.is_plain() && compression::split_length(message, self.max_message_len).is_err()
    }

    /// The limits for messages in their wire form.
    pub(super) fn wire_config(&self, config: &Config) -> Config {
        let max_message_len = self.max_message_len;
        #[cfg(feature = "zstd")]
        let max_message_len =
            if self.is_plain() { max_message_len } else { compression::max_compressed_len(max_message_len) };
        Config { max_message_len, ..config.clone() }
    }
}

impl fmt::Debug for Codec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Codec").field("is_plain", &self.is_plain()).finish_non_exhaustive()
    }
}
