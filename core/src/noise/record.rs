//! Transport records: a 2-byte length and one sealed message each (noise-libp2p, wire format).

use alloc::boxed::Box;

use zeroize::ZeroizeOnDrop;

use super::{Error, cipher_state::CipherState};
use crate::crypto::TAG_LEN;

/// Size of a record's length prefix, in bytes.
pub const RECORD_HEADER_LEN: usize = 2;
/// Bytes that a record adds to its plaintext: the length prefix and the tag.
pub const RECORD_OVERHEAD: usize = RECORD_HEADER_LEN + TAG_LEN;
/// Maximum plaintext length of one record, in bytes.
pub const MAX_RECORD_PLAINTEXT: usize = 65_519;
/// Maximum length of one record including its header, in bytes.
pub const MAX_RECORD_LEN: usize = MAX_RECORD_PLAINTEXT + RECORD_OVERHEAD;

/// Encrypts outgoing records. Independent of the [`Opener`], so the two can run on different threads.
#[derive(Debug)]
pub struct Sealer(CipherState);

/// Decrypts incoming records.
///
/// Once a record is rejected, the key is wiped and every call returns the same error, because a stream cannot continue
/// after a gap.
#[derive(Debug)]
pub struct Opener(Result<CipherState, Box<Error>>);

/// Why a record was not sealed. The buffer and the [`Sealer`] are unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SealError {
    /// All 2^64 - 1 nonces of the key are used. The connection must close; nothing can be sent any more.
    #[error("the sending key has no nonce left")]
    NonceExhausted,
    /// The plaintext is longer than [`MAX_RECORD_PLAINTEXT`].
    #[error("{len} bytes do not fit one record, which holds {MAX_RECORD_PLAINTEXT}")]
    PlaintextTooLong {
        /// The length of the plaintext in bytes.
        len: usize,
    },
    /// The buffer is shorter than the plaintext plus [`RECORD_OVERHEAD`].
    #[error("the record needs a buffer of {needed} bytes")]
    BufferTooShort {
        /// The length of the sealed record in bytes.
        needed: usize,
    },
}

impl Sealer {
    pub(super) fn new(cipher: CipherState) -> Self {
        Self(cipher)
    }

    /// Frees the provider's expanded key until the next record.
    ///
    /// Meant for idle connections. With AWS-LC, it saves more than 512 bytes.
    pub fn rest(&mut self) {
        self.0.rest();
    }

    /// Seals `record[2..2 + len]` in place and returns how many bytes of `record` to send.
    ///
    /// Those `len + RECORD_OVERHEAD` bytes hold the length prefix, the ciphertext and the tag. `len` can be 0. A
    /// receiver must not attach meaning to record boundaries.
    pub fn seal_in_place(&mut self, record: &mut [u8], len: usize) -> Result<usize, SealError> {
        if len > MAX_RECORD_PLAINTEXT {
            return Err(SealError::PlaintextTooLong { len });
        }
        let needed = len.saturating_add(RECORD_OVERHEAD);
        let too_short = SealError::BufferTooShort { needed };
        let (header, rest) = record.split_first_chunk_mut::<RECORD_HEADER_LEN>().ok_or(too_short)?;
        let (plaintext, rest) = rest.split_at_mut_checked(len).ok_or(too_short)?;
        let tag_room = rest.first_chunk_mut::<TAG_LEN>().ok_or(too_short)?;

        *tag_room = self.0.encrypt(&[], plaintext).map_err(|_| SealError::NonceExhausted)?;
        *header = body_len_bytes(len.saturating_add(TAG_LEN));
        Ok(needed)
    }

    #[cfg(test)]
    pub(super) fn set_nonce_dangerous(&mut self, nonce: u64) {
        self.0.set_nonce_dangerous(nonce);
    }
}

impl Opener {
    pub(super) fn new(cipher: CipherState) -> Self {
        Self(Ok(cipher))
    }

    /// Frees the provider's expanded key until the next record, like [`Sealer::rest`].
    pub fn rest(&mut self) {
        if let Ok(cipher) = &mut self.0 {
            cipher.rest();
        }
    }

    /// Opens one whole record with its 2-byte length, in place, and returns its plaintext.
    ///
    /// The plaintext may be empty. That does not signal the end of the stream.
    ///
    /// # Errors
    /// [`Error::RecordIncomplete`] means that the caller did not pass exactly one record; the state is unchanged. Any
    /// other error is caused by the remote or an attacker. The nonce does not advance, the key is wiped, and every
    /// later call fails with the same error.
    pub fn open_in_place<'r>(&mut self, record: &'r mut [u8]) -> Result<&'r mut [u8], Error> {
        let cipher = self.0.as_mut().map_err(|error| (**error).clone())?;
        let (header, body) = record.split_first_chunk_mut::<RECORD_HEADER_LEN>().ok_or(Error::RecordIncomplete)?;
        if body.len() != usize::from(u16::from_be_bytes(*header)) {
            return Err(Error::RecordIncomplete);
        }
        let opened = match body.split_last_chunk_mut::<TAG_LEN>() {
            None => Err(Error::RecordTooShort),
            Some((data, tag)) => cipher.decrypt(&[], data, tag).map(|()| data).map_err(Error::from),
        };
        if let Err(error) = &opened {
            self.0 = Err(Box::new(error.clone()));
        }
        opened
    }

    #[cfg(test)]
    pub(super) fn set_nonce_dangerous(&mut self, nonce: u64) {
        self.0.as_mut().unwrap().set_nonce_dangerous(nonce);
    }
}

impl ZeroizeOnDrop for Sealer where CipherState: ZeroizeOnDrop {}
impl ZeroizeOnDrop for Opener where CipherState: ZeroizeOnDrop {}

/// Length of the first record of `data` including its header, if the header is complete.
pub(crate) fn record_len(data: &[u8]) -> Option<usize> {
    let header = data.first_chunk::<RECORD_HEADER_LEN>()?;
    Some(usize::from(u16::from_be_bytes(*header)).saturating_add(RECORD_HEADER_LEN))
}

/// Encodes the length prefix of a record or handshake message.
pub(crate) fn body_len_bytes(len: usize) -> [u8; RECORD_HEADER_LEN] {
    crate::invariant::invariant!(len <= usize::from(u16::MAX), "a message is longer than its length can say");
    u16::try_from(len).unwrap_or(u16::MAX).to_be_bytes()
}
