use alloc::vec::Vec;

use super::{EncodeError, Info, Omitted, split};

/// The end that accepted the stream: it sends its own information and finishes its half.
///
/// It sends one message, or several if one of [`MAX_SENT_MESSAGE_LEN`](super::MAX_SENT_MESSAGE_LEN) bytes is not
/// enough. The first of several contains the most important fields, since some peers read no other.
///
/// Data received on the stream has no meaning; read and discard it.
#[derive(Debug)]
pub struct Listener {
    message: Vec<u8>,
    sent: usize,
}

impl Listener {
    /// Creates a listener on a new stream that sends all of `info`.
    ///
    /// # Errors
    /// `info` cannot be sent; see [`EncodeError`].
    pub fn new(info: &Info) -> Result<Self, EncodeError> {
        match Self::with_omissions(info)? {
            (listener, omitted) if omitted.is_empty() => Ok(listener),
            (_, omitted) => Err(EncodeError::TooMuch { omitted }),
        }
    }

    /// Creates a listener that sends as much of `info` as peers read, and returns what that leaves out.
    ///
    /// Nothing is left out up to about 60,000 bytes.
    ///
    /// # Errors
    /// `info` has no public key, or its versions alone are too long.
    pub fn with_omissions(info: &Info) -> Result<(Self, Omitted), EncodeError> {
        let (message, omitted) = split::encode(info)?;
        Ok((Self { message, sent: 0 }, omitted))
    }

    /// Writes as much output as fits into `out`, and returns its length.
    #[must_use]
    pub fn poll_transmit(&mut self, out: &mut [u8]) -> usize {
        let rest = self.message.get(self.sent..).unwrap_or_default();
        let count = rest.len().min(out.len());
        for (to, from) in out.iter_mut().zip(rest) {
            *to = *from;
        }
        self.sent = self.sent.saturating_add(count);
        if self.sent == self.message.len() {
            *self = Self { message: Vec::new(), sent: 0 };
        }
        count
    }

    /// Whether [`poll_transmit`](Self::poll_transmit) has output.
    pub fn wants_transmit(&self) -> bool {
        !self.message.is_empty()
    }

    /// Whether all output was written: finish this half of the stream, then drop the listener.
    pub fn is_finished(&self) -> bool {
        self.message.is_empty()
    }
}
