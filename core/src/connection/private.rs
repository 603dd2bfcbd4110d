//! A connection in a private network.
//!
//! The cipher is below multistream-select, and inside a WebSocket. The record side is never detached.

use super::{CloseReason, Connection};
use crate::Role;

impl Connection {
    /// Removes the encryption of the private network from input. Returns nothing if the peer is not a member.
    #[inline(never)]
    pub(super) fn decrypt_private<'d>(&mut self, data: &'d mut [u8]) -> &'d mut [u8] {
        // Input after the end is only counted.
        let is_lost = self.is_lost();
        let Some(cipher) = self.pnet.as_mut().filter(|_| !is_lost) else { return data };

        match cipher.decrypt(data, &mut self.clear_output) {
            Ok(plaintext) => return plaintext,
            // The listener's response lets the dialer find the cause, too.
            Err(error) if self.role == Role::Listener => self.linger(CloseReason::Protocol(error.into())),
            Err(error) => self.closed(CloseReason::Protocol(error.into())),
        }
        &mut []
    }
}
