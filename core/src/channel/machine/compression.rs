//! The wire format of channels of the variant `zstd`: compressed messages.
//!
//! Each message is the length of the raw message as a varint, followed by one zstd frame (RFC 8878) that ends with the
//! message. The frame needs no dictionary, and messages share no state.
//!
//! The peer is not trusted. The announced length is checked before anything is allocated. The frame is inflated
//! straight into a buffer of that length and never past its end. This takes one call, for which the library needs no
//! window of its own, whatever window the frame asks for. So a message costs 128 KiB and its own length.

#[cfg(test)]
mod tests;

use alloc::vec::Vec;

use bytes::Bytes;
use zstd_safe::{CCtx, CParameter, DCtx};

use crate::varint;

/// The first bytes of a frame. Skippable frames and those of old versions begin with others.
const MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
/// The library's code for a frame that does not end within its input.
const SRC_SIZE_WRONG: usize = 72_usize.wrapping_neg();

/// How much time to spend on making messages smaller, as a level of zstd.
///
/// The library needs up to 2 MiB at the default level, 3, and up to 12 MiB at the highest, whatever the length of a
/// message.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct CompressionLevel(u8);

/// The level is outside the range that channels use.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[error("there is no compression level {0}: {advice}", advice = self.advice())]
pub struct InvalidCompressionLevel(pub u8);

crate::error_hints!(InvalidCompressionLevel {
    _ => "use 1 to 9",
});

impl CompressionLevel {
    /// The fastest level, 1.
    pub const MIN: Self = Self(1);
    /// The highest level, 9. Higher ones suit data that is compressed once and stored: they take several times the
    /// memory and time for little gain.
    pub const MAX: Self = Self(9);

    /// Creates a level of zstd, 1 to 9.
    ///
    /// # Errors
    /// The level is outside that range.
    pub fn new(level: u8) -> Result<Self, InvalidCompressionLevel> {
        let level = Self(level);
        if (Self::MIN..=Self::MAX).contains(&level) { Ok(level) } else { Err(InvalidCompressionLevel(level.0)) }
    }

    /// The level as a number.
    pub fn get(self) -> u8 {
        self.0
    }
}

/// zstd's own default, 3.
impl Default for CompressionLevel {
    fn default() -> Self {
        Self(3)
    }
}

/// The input is not a compressed message, which violates the protocol.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub(super) enum DecompressError {
    /// The length of the raw message is missing, not in its shortest form, or longer than a varint can be.
    #[error("a compressed message does not begin with the length of the raw one")]
    Length,
    /// The raw message would be longer than the limit. Nothing was allocated for it.
    #[error("a compressed message announces more than {max} bytes")]
    TooLong {
        /// The longest raw message allowed.
        max: usize,
    },
    /// The data after the length is not a regular zstd frame. It may be a skippable one.
    #[error("a compressed message is not a zstd frame")]
    NotAFrame,
    /// The frame needs a dictionary.
    #[error("a compressed message needs a dictionary")]
    Dictionary,
    /// The message ends before the frame does.
    #[error("a compressed message ends inside its frame")]
    Truncated,
    /// The frame is followed by more data, possibly another frame.
    #[error("a compressed message has data after its zstd frame")]
    TrailingBytes,
    /// The frame inflates to more or less than the announced length.
    #[error("a compressed message does not have the announced length of {announced} bytes")]
    WrongLength {
        /// The announced length of the raw message.
        announced: usize,
    },
    /// The frame cannot be inflated.
    #[error("a compressed message is corrupt: {why}")]
    Corrupt {
        /// The library's human-readable description.
        why: &'static str,
    },
}

/// Longest compressed message of a channel whose raw messages have at most `max` bytes.
///
/// Incompressible data grows by the length prefix, and by at most 1 byte in 256 and 64 bytes for the frame.
pub(super) fn max_compressed_len(max: usize) -> usize {
    let prefix = varint::len(u64::try_from(max).unwrap_or(u64::MAX));
    zstd_safe::compress_bound(max).saturating_add(prefix)
}

/// Compresses and inflates the messages of one channel.
///
/// Keeps one context of the library each way, from its first use. That takes the memory that [`CompressionLevel`]
/// states, and 128 KiB to inflate.
pub(super) struct Codec {
    level: CompressionLevel,
    compressor: Option<CCtx<'static>>,
    decompressor: Option<DCtx<'static>>,
}

impl Codec {
    pub(super) fn new(level: CompressionLevel) -> Self {
        Self { level, compressor: None, decompressor: None }
    }

    /// Compresses a message. The result has no spare capacity.
    ///
    /// # Panics
    /// Panics if the library cannot allocate memory.
    pub(super) fn compress(&mut self, raw: &[u8]) -> Vec<u8> {
        let context = self.compressor.get_or_insert_with(|| new_compressor(self.level));
        let mut frame = Vec::with_capacity(zstd_safe::compress_bound(raw.len()));
        // The buffer is long enough for any input.
        let outcome = context.compress2(&mut frame, raw);
        assert!(outcome.is_ok(), "zstd has no memory to compress {} bytes", raw.len());
        let len = u64::try_from(raw.len()).unwrap_or(u64::MAX);
        let mut message = Vec::with_capacity(varint::len(len).saturating_add(frame.len()));
        varint::encode_to(len, &mut message);
        message.extend_from_slice(&frame);
        message
    }

    /// Inflates a message of at most `max` bytes. Time is linear in the length of `message` and the announced length.
    ///
    /// # Errors
    /// See [`DecompressError`].
    pub(super) fn decompress(&mut self, message: &[u8], max: usize) -> Result<Bytes, DecompressError> {
        let (announced, frame) = split_length(message, max)?;
        check_frame(frame, announced)?;
        let mut raw = Vec::with_capacity(announced);
        match self.decompressor.get_or_insert_default().decompress(&mut raw, frame) {
            Ok(len) if len == announced => Ok(raw.into()),
            Ok(_) => Err(DecompressError::WrongLength { announced }),
            Err(code) => Err(DecompressError::Corrupt { why: zstd_safe::get_error_name(code) }),
        }
    }
}

fn new_compressor(level: CompressionLevel) -> CCtx<'static> {
    let mut context = CCtx::create();
    let is_known = context.set_parameter(CParameter::CompressionLevel(level.0.into())).is_ok();
    assert!(is_known, "zstd knows level {}", level.0);
    context
}

/// Returns the announced length, which is at most `max`, and the bytes after it.
pub(super) fn split_length(message: &[u8], max: usize) -> Result<(usize, &[u8]), DecompressError> {
    let (announced, len) = match varint::decode(message, varint::MAX_VALUE) {
        Ok(Some(length)) => length,
        Ok(None) | Err(_) => return Err(DecompressError::Length),
    };
    match usize::try_from(announced) {
        Ok(announced) if announced <= max => Ok((announced, message.get(len..).unwrap_or_default())),
        _ => Err(DecompressError::TooLong { max }),
    }
}

/// Checks the frame without inflating it: there is exactly one.
///
/// Its own length, if it states one, is the announced one.
fn check_frame(frame: &[u8], announced: usize) -> Result<(), DecompressError> {
    let magic = frame.get(..MAGIC.len()).ok_or(DecompressError::Truncated)?;
    if magic != MAGIC {
        return Err(DecompressError::NotAFrame);
    }
    if zstd_safe::get_dict_id_from_frame(frame).is_some() {
        return Err(DecompressError::Dictionary);
    }
    match zstd_safe::find_frame_compressed_size(frame) {
        Ok(len) if len == frame.len() => {}
        Ok(_) => return Err(DecompressError::TrailingBytes),
        Err(SRC_SIZE_WRONG) => return Err(DecompressError::Truncated),
        Err(code) => return Err(DecompressError::Corrupt { why: zstd_safe::get_error_name(code) }),
    }
    match zstd_safe::get_frame_content_size(frame) {
        // The length in the header is optional.
        Ok(None) => Ok(()),
        Ok(Some(len)) if usize::try_from(len) == Ok(announced) => Ok(()),
        Ok(Some(_)) => Err(DecompressError::WrongLength { announced }),
        Err(_) => Err(DecompressError::Corrupt { why: "the length in its header cannot be read" }),
    }
}
