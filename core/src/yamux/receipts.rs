//! The frames before a GoAway that tell how much of each stream has arrived. Only Septa sends and reads them.
//!
//! They are pings with neither SYN nor ACK, which older releases ignore.

use super::{
    HEADER_LEN, Session,
    header::{Flags, Header},
};

/// Maximum number of receipts in a close. They fit one QUIC packet, and a peer cannot fill memory with them.
pub const MAX_RECEIPTS: usize = 32;

/// How much of an unfinished stream had arrived when its receiver closed the connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Receipt {
    /// The stream, numbered as in Yamux.
    pub stream: u32,
    /// The number of bytes, modulo 2^32.
    pub len: u32,
}

impl Receipt {
    pub(crate) fn frames(self) -> [[u8; HEADER_LEN]; 2] {
        let stream = Header { flags: Flags::FIN, ..Header::ping(self.stream) };
        let len = Header { flags: Flags::RST, ..Header::ping(self.len) };
        [stream.encode(), len.encode()]
    }
}

impl Session {
    pub(super) fn handle_receipt_frame(&mut self, header: Header) {
        if header.flags == Flags::FIN && self.receipts.len() < MAX_RECEIPTS {
            self.receipts.push(Receipt { stream: header.length, len: 0 });
        } else if header.flags == Flags::RST
            && let Some(receipt) = self.receipts.last_mut()
        {
            receipt.len = header.length;
        }
    }
}
