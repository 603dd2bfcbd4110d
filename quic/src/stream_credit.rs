//! Grants the peer a new stream for each one that this end has given up (RFC 9000, section 4.6).
//!
//! quinn would grant it when a stream ends on the wire, although the application may still hold that.

use quinn_proto::{Connection, Dir, VarInt};

pub(crate) struct StreamCredit {
    limit: u64,
    /// Streams that the peer can still open.
    unused: u64,
    /// Streams that have ended, and were not granted again.
    freed: u64,
}

impl StreamCredit {
    /// Takes over from quinn, which grants the first streams in the handshake.
    pub(crate) fn new(quinn: &mut Connection) -> Self {
        let limit = quinn.max_concurrent_streams(Dir::Bi);
        quinn.set_max_concurrent_streams(Dir::Bi, VarInt::from_u32(0));
        Self { limit, unused: limit, freed: 0 }
    }

    pub(crate) fn handle_accepted(&mut self) {
        self.unused = self.unused.saturating_sub(1);
    }

    pub(crate) fn handle_freed(&mut self) {
        self.freed += 1;
    }

    /// Grants the freed streams. While the peer has plenty, they are collected to save packets.
    pub(crate) fn grant(&mut self, quinn: &mut Connection) {
        if self.unused > self.limit / 2 && self.freed <= self.limit / 8 {
            return;
        }

        // quinn keeps a reset stream until the peer confirms. This bound stops one that never does from filling memory.
        let kept = quinn.max_concurrent_streams(Dir::Bi);
        let count @ 1.. = self.freed.min((2 * self.limit).saturating_sub(kept)) else { return };
        self.freed -= count;
        self.unused += count;

        // Lowering the target revokes nothing, and makes quinn announce the credit at once.
        quinn.set_max_concurrent_streams(Dir::Bi, VarInt::from_u64(kept + count).unwrap_or_default());
        quinn.set_max_concurrent_streams(Dir::Bi, VarInt::from_u32(0));
    }
}
