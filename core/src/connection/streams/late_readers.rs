//! Protects the data that another implementation has received, and that its application has not read yet.
//!
//! Septa keeps such data when a connection ends. The others differ:
//!
//! | peer | unread data after a close |
//! |---|---|
//! | js-libp2p | is kept only after a GoAway with code 0, which also makes a cut stream look complete |
//! | go-libp2p over Yamux | is kept, but a read fails if it would grant credit |
//! | go-libp2p over QUIC, py-libp2p, rust-libp2p up to 0.56 | is dropped |
//!
//! The only sign that a peer has read a stream is that it responds or ends its own half.

use alloc::vec::Vec;

use super::Streams;
use crate::{
    connection::{codes::connection, mux::Mux},
    yamux::{self, Purpose, StreamId},
};

/// The codes that blame the peer. It has to learn of them, even if that costs it data.
const BLAMING_CODES: [u32; 3] = [connection::PROTOCOL_ERROR, connection::PROTOCOL_VIOLATION, connection::GATED];

impl Streams {
    /// Whether a close has to give the peer time to end a finished stream. Looks at every stream.
    pub(in crate::connection) fn awaits_reader(&self) -> bool {
        // The window of go-libp2p can have grown, so the credit that is left does not show whether it will grant more.
        let may_grant = || self.session.yamux().is_some_and(yamux::Session::awaits_reader);
        !self.is_septa && (may_grant() || self.endangers_reader())
    }

    /// Whether a close can make the peer drop the application's finished output unread. Looks at every stream.
    pub(in crate::connection) fn endangers_reader(&self) -> bool {
        !self.endangered().is_empty()
    }

    /// The streams with such output.
    pub(super) fn endangered(&self) -> Vec<StreamId> {
        if self.is_septa {
            return Vec::new();
        }

        // The owner of a stream that waits for a response or delays the close learns of the end by itself.
        let unwatched =
            self.entries.iter().filter(|(_, entry)| entry.finished && !entry.awaits_response && !entry.delays_close);
        let held = unwatched.map(|(id, entry)| (*id, entry.current_purpose(*id, &self.session)));
        let released = self.session.released().into_iter().map(|id| (id, self.session.purpose(id)));
        held.chain(released).filter(|(id, purpose)| self.is_endangered(*id, *purpose)).map(|(id, _)| id).collect()
    }

    fn is_endangered(&self, id: StreamId, purpose: Purpose) -> bool {
        if !purpose.is_of_application() || !self.session.is_receiving(id) {
            return false;
        }
        match &self.session {
            Mux::Yamux(session) => !self.keeps_unread || session.is_credit_due(id),
            Mux::Quic(session) => !session.is_stopped(id),
        }
    }

    /// Returns the code for the GoAway of a graceful close with `code`.
    pub(in crate::connection) fn go_away_code(&self, code: u32) -> u32 {
        let is_at_stake = !self.is_septa && self.session.yamux().is_some_and(yamux::Session::has_half_closed);
        if is_at_stake && !BLAMING_CODES.contains(&code) { connection::NO_ERROR } else { code }
    }

    /// Returns the application's streams that need a reset before the GoAway, so that the peer sees them as cut.
    pub(in crate::connection) fn cut_streams(&self) -> Vec<StreamId> {
        let Some(session) = self.session.yamux().filter(|_| !self.is_septa) else { return Vec::new() };
        let purpose = |id: &StreamId| self.entries.get(id).map_or(session.purpose(*id), |entry| entry.purpose);
        session.without_fin().filter(|id| purpose(id).is_of_application()).collect()
    }
}
