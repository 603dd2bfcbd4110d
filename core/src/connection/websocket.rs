//! A connection whose bytes pass through a WebSocket.
//!
//! The phases run as they do over TCP, and their output waits until the WebSocket is open. The record side is never
//! detached.

use alloc::vec::Vec;

use super::{CloseReason, Connection, DenyReason, MIN_TRANSMIT, phase::Phase};
use crate::{
    multiaddr::Transport,
    tls,
    websocket::{End, Framing, Remote, frame::MAX_SENT_HEADER},
    yamux,
};

/// The least room for the payload of a frame.
const MIN_PAYLOAD: usize = MIN_TRANSMIT - MAX_SENT_HEADER;
const _: () = assert!(MIN_PAYLOAD >= tls::OVERHEAD + yamux::MIN_TRANSMIT_LEN);

impl Connection {
    /// What the WebSocket has shown about the other end so far. `None` if there is none, and can be none.
    #[doc(hidden)]
    pub fn websocket(&self) -> Option<Remote> {
        Some(self.websocket.as_ref()?.remote)
    }

    #[inline(never)]
    pub(super) fn recv_websocket(&mut self, data: &mut [u8]) {
        let Some(framing) = &mut self.websocket else { return };
        let mut plaintext = Vec::new();
        let (payload, end) = framing.handle_recv(self.now, data, &mut plaintext);
        if !self.has_node() {
            self.decide_on_client(Ok(()));
        }
        self.recv_bytes(payload);

        match (end, &self.phase) {
            (None, _) | (_, Phase::Closed(_)) | (Some(End::Closed), Phase::Lingering(_)) => {}
            (Some(End::Closed), _) => self.handle_recv_eof(self.now),
            (Some(End::Reset), _) => {
                let reason = self.reason_of_reset();
                self.end_after_reply(reason);
            }
            (Some(End::Failed(error)), _) => self.end_websocket(CloseReason::Protocol(error.into())),
        }
    }

    /// Closes the connection, but first answers the Close of a WebSocket. Otherwise a browser reports a failure.
    pub(super) fn end_after_reply(&mut self, reason: CloseReason) {
        if !self.websocket.as_ref().is_some_and(|framing| framing.owes_close()) {
            self.closed(reason);
        } else if !matches!(self.phase, Phase::Lingering(_)) {
            self.linger(reason);
        }
    }

    /// Responds to the request of a WebSocket. Returns false if none waits for a verdict.
    pub(super) fn decide_on_client(&mut self, verdict: Result<(), DenyReason>) -> bool {
        let Some(framing) = self.websocket.as_mut().filter(|framing| framing.awaits_admission()) else { return false };
        match verdict {
            Ok(()) if framing.remote.transport == Transport::Tcp => self.websocket = None,
            Ok(()) => framing.admit(),
            Err(reason) => {
                framing.refuse(match reason {
                    DenyReason::Banned => "403 Forbidden",
                    DenyReason::RateLimited => "429 Too Many Requests",
                    _ => "503 Service Unavailable",
                });
                self.end_websocket(CloseReason::Denied(reason));
            }
        }
        true
    }

    /// Lingers if a refusal or an alert tells the peer why.
    fn end_websocket(&mut self, reason: CloseReason) {
        if self.wants_transmit() { self.linger(reason) } else { self.closed(reason) }
    }

    #[inline(never)]
    pub(super) fn has_websocket_output(&self, framing: &Framing) -> bool {
        let is_closing = matches!(self.phase, Phase::Lingering(_));
        framing.wants_transmit() || (framing.is_open() && (is_closing || self.has_output()))
    }

    #[inline(never)]
    pub(super) fn transmit_websocket(&mut self, out: &mut [u8]) -> usize {
        let Some(mut framing) = self.websocket.take() else { return 0 };
        let len = framing.poll_transmit(out, |room| {
            let len = if room.len() < MIN_PAYLOAD { 0 } else { self.transmit_bytes(room) };
            // A WebSocket has no half-close: its Close takes that place.
            (len, self.wants_shutdown())
        });
        self.websocket = Some(framing);
        len
    }
}
