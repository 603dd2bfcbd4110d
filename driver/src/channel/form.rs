//! The wire form of messages: as the application passes them, or compressed.

use bytes::Bytes;
use septa_core::channel::{Config, Payload, Variant};

#[cfg(feature = "zstd")]
use super::compression::{self, Codec, DecompressError};
use super::{ChannelOptions, Mode, error::ChannelError};

/// The form in which a channel sends its messages. It is part of the protocol, so both ends use the same.
pub(super) enum Form {
    Plain,
    #[cfg(feature = "zstd")]
    Compressed(Codec),
}

/// A message of the application, with its wire form.
pub(super) struct Encoded<'m> {
    /// Length in bytes, as passed by the application.
    pub(super) len: usize,
    wire: Wire<'m>,
}

enum Wire<'m> {
    Given(Payload<'m>),
    #[cfg(feature = "zstd")]
    Compressed(Bytes),
}

/// The received bytes are not a message in this form: the peer violated the protocol.
pub(super) struct Malformed {
    /// The inflated message would exceed the limit.
    pub(super) is_too_long: bool,
}

impl Encoded<'_> {
    #[inline]
    pub(super) fn payload(&self) -> Payload<'_> {
        match &self.wire {
            Wire::Given(payload) => *payload,
            #[cfg(feature = "zstd")]
            Wire::Compressed(message) => Payload::Shared(message),
        }
    }
}

impl Form {
    #[cfg(not(feature = "zstd"))]
    pub(super) fn of(_: &ChannelOptions, _: Mode) -> Result<Self, ChannelError> {
        Ok(Self::Plain)
    }

    #[cfg(feature = "zstd")]
    pub(super) fn of(options: &ChannelOptions, mode: Mode) -> Result<Self, ChannelError> {
        match (options.compression, mode) {
            (None, _) => Ok(Self::Plain),
            (Some(level), Mode::Named) => Ok(Self::Compressed(Codec::new(level))),
            (Some(_), Mode::OneWay | Mode::Shared) => Err(ChannelError::ForeignCompression),
        }
    }

    /// Whether messages are sent as they are.
    #[inline]
    pub(super) fn is_plain(&self) -> bool {
        matches!(self, Self::Plain)
    }

    /// The protocol variant of a named channel.
    pub(super) fn variant(&self) -> Variant {
        match self {
            Self::Plain => Variant::Messages,
            #[cfg(feature = "zstd")]
            Self::Compressed(_) => Variant::CompressedMessages,
        }
    }

    /// The limits for messages in their wire form.
    pub(super) fn wire_config(&self, config: &Config) -> Config {
        match self {
            Self::Plain => config.clone(),
            #[cfg(feature = "zstd")]
            Self::Compressed(_) => {
                Config { max_message_len: compression::max_compressed_len(config.max_message_len), ..config.clone() }
            }
        }
    }

    /// Encodes a message. One of more than `max` bytes is left as it is, since it will not be sent.
    #[cfg_attr(not(feature = "zstd"), expect(unused_variables, reason = "only compression uses the limit"))]
    #[inline]
    pub(super) fn encode<'m>(&self, message: Payload<'m>, max: usize) -> Encoded<'m> {
        let len = message.as_bytes().len();
        let wire = match self {
            #[cfg(feature = "zstd")]
            Self::Compressed(codec) if len <= max => Wire::Compressed(codec.compress(message.as_bytes()).into()),
            _ => Wire::Given(message),
        };
        Encoded { len, wire }
    }

    #[cfg_attr(
        not(feature = "zstd"),
        expect(unused_variables, clippy::unnecessary_wraps, reason = "only decompression fails")
    )]
    #[inline]
    pub(super) fn decode(&self, message: Bytes, max: usize) -> Result<Bytes, Malformed> {
        match self {
            Self::Plain => Ok(message),
            #[cfg(feature = "zstd")]
            Self::Compressed(codec) => codec
                .decompress(&message, max)
                .map_err(|error| Malformed { is_too_long: matches!(error, DecompressError::TooLong { .. }) }),
        }
    }
}
