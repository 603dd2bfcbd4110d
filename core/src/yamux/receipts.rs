//! The frames before a GoAway that tell how much of each stream has arrived. Only Septa sends and reads them.
//!
//! They are pings with neither SYN nor ACK.

use alloc::vec::Vec;

use super::{
    HEADER_LEN, Session,
    header::{Flags, Header},
};

/// Maximum number of receipts in a close. They fit one QUIC packet, and a peer cannot fill memory with them.
pub const MAX_RECEIPTS: usize = 32;

/// How much of an unfinished stream had arrived when its receiver closed the connection.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub struct Receipt {
    /// The stream, numbered as in Yamux.
    pub stream: u32,
    /// The number of bytes, modulo 2^32.
    pub len: u32,
}

/// What the remote has told about its close.
#[derive(Default, Debug)]
pub(crate) struct RemoteClose {
    pub(crate) receipts: Vec<Receipt>,
    /// The code of the GoAway, which follows the receipts.
    pub(super) code: Option<u32>,
    /// Whether the GoAway had the [promise](super::go_away_frame) that unanswered streams were not handled.
    pub(crate) has_answered_all: bool,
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
        let receipts = &mut self.remote_close.get_or_insert_default().receipts;
        if header.flags == Flags::FIN && receipts.len() < MAX_RECEIPTS {
            receipts.push(Receipt { stream: header.length, len: 0 });
        } else if header.flags == Flags::RST
            && let Some(receipt) = receipts.last_mut()
        {
            receipt.len = header.length;
        }
    }
}
