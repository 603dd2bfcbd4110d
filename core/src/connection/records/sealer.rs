//! Encrypts the records that a connection has framed.

use alloc::boxed::Box;
use core::fmt;

use crate::{
    noise::{self, SealError},
    tls,
};

/// Encrypts the output of a connection without access to the connection.
#[derive(Debug)]
pub struct RecordSealer(Sealer);

#[derive(Debug)]
enum Sealer {
    Noise(noise::Sealer),
    /// Boxed, so that connections with Noise do not pay for its size.
    Tls(Box<tls::Sealer>),
}

/// Records in their final layout whose bodies are still plaintext.
///
/// While this value lives, only a [`RecordSealer`] can access the bytes, so plaintext cannot be sent by mistake.
#[derive(Default)]
pub struct Framed<'o>(pub(in crate::connection) &'o mut [u8]);

impl Framed<'_> {
    /// Returns the number of bytes to send, which can be 0.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there is nothing to send.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Omits the content, which is plaintext.
impl fmt::Debug for Framed<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Framed").field("len", &self.len()).finish()
    }
}

impl RecordSealer {
    pub(super) fn of_noise(sealer: noise::Sealer) -> Self {
        Self(Sealer::Noise(sealer))
    }

    pub(super) fn of_tls(sealer: tls::Sealer) -> Self {
        Self(Sealer::Tls(Box::new(sealer)))
    }

    /// Frees state that can be recreated, for an idle connection; see [`noise::Sealer::rest`].
    pub fn rest(&mut self) {
        match &mut self.0 {
            Sealer::Noise(sealer) => sealer.rest(),
            Sealer::Tls(sealer) => sealer.rest(),
        }
    }

    /// Seals all records of `framed` in place and returns the bytes to send.
    ///
    /// Records must be sealed in the order in which the connection framed them.
    ///
    /// # Errors
    /// After [`SealError::NonceExhausted`], send nothing of `framed` and treat the transport as failed. Other errors
    /// cannot occur for the output of a connection.
    pub fn seal<'o>(&mut self, framed: Framed<'o>) -> Result<&'o [u8], SealError> {
        let mut rest = &mut *framed.0;
        while !rest.is_empty() {
            let too_short = SealError::BufferTooShort { needed: rest.len().saturating_add(1) };
            let sealed = match &mut self.0 {
                Sealer::Noise(sealer) => {
                    let len = noise::record_len(rest).ok_or(too_short)?;
                    sealer.seal_in_place(rest, len.saturating_sub(noise::RECORD_OVERHEAD))?
                }
                Sealer::Tls(sealer) => {
                    let record = tls::record_len(rest).and_then(|len| rest.get_mut(..len)).ok_or(too_short)?;
                    sealer.seal(record).ok_or(SealError::NonceExhausted)?;
                    record.len()
                }
            };
            rest = rest.get_mut(sealed..).unwrap_or_default();
        }
        Ok(framed.0)
    }
}
