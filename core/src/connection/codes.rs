//! Advisory codes of stream resets and of GoAway, as go-libp2p defines them.
//!
//! A peer can send any number. Error texts explain the codes in words.

use core::fmt;

/// Codes of a stream reset (a Yamux RST on a window update carries one).
pub mod stream {
    /// No error, or the peer sends no codes.
    pub const NO_ERROR: u32 = 0;
    /// multistream-select found no protocol in common, failed or timed out.
    pub const NEGOTIATION_FAILED: u32 = 0x1001;
    /// A limit was reached. It tells the peer that a request was not handled, so send it only before acting.
    pub const RESOURCE_LIMIT: u32 = 0x1002;
    /// Too many requests in too short a time. This, too, tells the peer that a request was not handled.
    pub const RATE_LIMITED: u32 = 0x1003;
    /// The peer broke the protocol that the stream carries.
    pub const PROTOCOL_VIOLATION: u32 = 0x1004;
    /// A better connection to the same peer exists.
    pub const SUPPLANTED: u32 = 0x1005;
    /// The connection was closed because there were too many, and this one was idle.
    pub const GARBAGE_COLLECTED: u32 = 0x1006;
    /// The node is shutting down.
    pub const SHUTDOWN: u32 = 0x1007;
    /// Refused by policy.
    pub const GATED: u32 = 0x1008;
    /// The peer's code does not fit into the field.
    pub const CODE_OUT_OF_RANGE: u32 = 0x1009;
    /// Septa's own: a typed request cannot be decoded.
    pub(crate) const UNDECODABLE: u32 = 0x5e01;
    /// Septa's own: a typed response is too long or cannot be encoded.
    pub(crate) const UNSENDABLE: u32 = 0x5e02;
    /// The application's handler has failed. This code is Septa's own, from outside the range of libp2p.
    pub const HANDLER_FAILED: u32 = 0x5e03;
    /// Septa's own: the node is ending its service, and its application has not seen the stream.
    ///
    /// The peer sends a request again after this code, so never use it for one that was acted on.
    pub const NOT_HANDLED: u32 = 0x5e04;
    /// Septa's own: the application has dropped the stream without reading its data.
    pub(crate) const UNREAD: u32 = 0x5e05;
    /// Septa's own: a request was handled, and its response was dropped because the peer had not read it.
    pub(crate) const DISCARDED: u32 = 0x5e06;
    /// Septa's own: a request was not handled, because it would probably have expired in the queue.
    pub(crate) const SHED: u32 = 0x5e07;
    /// Septa's own: the stream is read no further. The low 16 bits count the bytes that have arrived.
    pub(crate) const RECEIPT: u32 = 0x5e5e_0000;
    /// Where that count wraps around. It is prime, since a power of two would hide the loss of whole chunks.
    const RECEIPT_MODULUS: u64 = 65_521;

    /// Returns the code of a [`RECEIPT`] for `len` bytes.
    pub(crate) fn receipt(len: u64) -> u32 {
        RECEIPT | (len % RECEIPT_MODULUS) as u32
    }

    pub(crate) fn is_receipt(code: u32) -> bool {
        code & !0xffff == RECEIPT
    }

    /// If `code` is a [`RECEIPT`], returns at least how many of `len` bytes had not arrived.
    pub(crate) fn missing(code: u32, len: u64) -> Option<u32> {
        let arrived = u64::from(code & 0xffff);
        is_receipt(code).then(|| (len.saturating_sub(arrived) % RECEIPT_MODULUS) as u32)
    }

    /// Works like [`missing`], but returns at most how many, unless the receipt fits all of them.
    pub(crate) fn most_missing(code: u32, len: u64) -> Option<u64> {
        missing(code, len).map(|least| if least == 0 { 0 } else { len.saturating_sub((code & 0xffff).into()) })
    }

    /// Returns the code that the application sees. To it, every drop is a reset with code 0.
    pub(crate) fn visible(code: u32) -> u32 {
        if code == UNREAD || is_receipt(code) { NO_ERROR } else { code }
    }

    /// Returns what to try after the peer has sent `code`.
    pub(crate) fn hint(code: u32) -> Option<&'static str> {
        match code {
            RESOURCE_LIMIT => Some("open fewer at once"),
            RATE_LIMITED => Some("wait before the next one"),
            DISCARDED => Some("ask for fewer or shorter responses at once"),
            HANDLER_FAILED => Some("look for a panic or the event `HandlerFailed` at the peer"),
            _ => None,
        }
    }

    /// Explains `code` as sent by the peer, if it is known.
    pub(crate) fn meaning(code: u32) -> Option<&'static str> {
        Some(match code {
            NEGOTIATION_FAILED => "the negotiation of the protocol has timed out or failed at its end",
            RESOURCE_LIMIT => "the peer's limit of streams or memory is reached",
            RATE_LIMITED => "too many requests in too short a time",
            PROTOCOL_VIOLATION => "this node broke the rules of the protocol on the stream",
            SUPPLANTED => "it keeps another connection to this node",
            GARBAGE_COLLECTED => "to have fewer connections",
            SHUTDOWN => "it is shutting down",
            GATED => "its policy forbids it",
            HANDLER_FAILED => "its handler has failed",
            DISCARDED => "it has dropped the response, because too many were unread",
            SHED => "it is overloaded, and has not handled the request",
            NOT_HANDLED => "it is shutting down, and has not handled the stream",
            CODE_OUT_OF_RANGE => "for a reason that it cannot express",
            _ => return None,
        })
    }
}

/// Codes of a GoAway, which ends the whole connection.
pub mod connection {
    /// An ordinary close.
    pub const NO_ERROR: u32 = 0;
    /// The peer broke the multiplexing or security protocol (yamux spec, go away).
    pub const PROTOCOL_ERROR: u32 = 1;
    /// An internal error of the node that closes (yamux spec, go away).
    pub const INTERNAL_ERROR: u32 = 2;
    /// A protocol of the connection could not be negotiated.
    pub const NEGOTIATION_FAILED: u32 = 0x1000;
    /// A connection or memory limit was reached.
    pub const RESOURCE_LIMIT: u32 = 0x1001;
    /// Too many connections in too short a time.
    pub const RATE_LIMITED: u32 = 0x1002;
    /// The peer broke a protocol of libp2p.
    pub const PROTOCOL_VIOLATION: u32 = 0x1003;
    /// Another connection to the same peer was kept.
    pub const SUPPLANTED: u32 = 0x1004;
    /// There were too many connections, and this one was idle.
    pub const GARBAGE_COLLECTED: u32 = 0x1005;
    /// The node is shutting down.
    pub const SHUTDOWN: u32 = 0x1006;
    /// Refused by policy.
    pub const GATED: u32 = 0x1007;
    /// The peer's code does not fit into the field.
    pub const CODE_OUT_OF_RANGE: u32 = 0x1008;

    /// Returns what to try after the peer has sent `code`.
    pub(crate) fn hint(code: u32) -> Option<&'static str> {
        match code {
            RESOURCE_LIMIT => Some("try again later"),
            RATE_LIMITED => Some("wait before the next one"),
            _ => None,
        }
    }

    /// Explains `code` as sent by the peer, if it is known and not an ordinary close.
    pub(crate) fn meaning(code: u32) -> Option<&'static str> {
        Some(match code {
            PROTOCOL_ERROR | PROTOCOL_VIOLATION => "it says that this node broke the protocol",
            INTERNAL_ERROR => "it has an internal error",
            NEGOTIATION_FAILED => "no protocol in common",
            RESOURCE_LIMIT => "the peer's limit of connections or memory is reached",
            RATE_LIMITED => "too many connections in too short a time",
            SUPPLANTED => "it keeps another connection to this node",
            GARBAGE_COLLECTED => "to have fewer connections",
            SHUTDOWN => "it is shutting down",
            GATED => "its policy does not let this node in",
            CODE_OUT_OF_RANGE => "for a reason that it cannot express",
            _ => return None,
        })
    }
}

/// Displays a code in hex, and in words if its meaning is known.
pub(super) struct Named {
    code: u32,
    meaning: Option<&'static str>,
    hint: Option<&'static str>,
}

impl Named {
    pub(super) fn of_stream(code: u32) -> Self {
        Self { code, meaning: stream::meaning(code), hint: stream::hint(code) }
    }

    pub(super) fn of_connection(code: u32) -> Self {
        Self { code, meaning: connection::meaning(code), hint: connection::hint(code) }
    }
}

impl fmt::Display for Named {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "code {:#x}", self.code)?;
        if let Some(meaning) = self.meaning {
            write!(f, ": {meaning}")?;
        }
        if let Some(hint) = self.hint {
            write!(f, "; {hint}")?;
        }
        Ok(())
    }
}
