//! The second form: request-response.

use core::time::Duration;

use bytes::Bytes;

use super::{Failure, Protocol, Violation};
use crate::{Instant, PeerId};

/// A request-response protocol: it sends requests to peers, and responds to theirs.
///
/// Each request has a stream of its own, with one message in each direction. The carrier dials the peer if necessary,
/// enforces the timeout and closes the stream.
#[doc(alias("request-response", "request_response"))]
pub trait Exchange: Protocol {
    /// Whether each message follows its length as a varint, as it does by default. Must not change.
    ///
    /// If not, a message ends with its half of the stream, as with rust-libp2p's `cbor` and `json` codecs. An empty
    /// response is then [`Failure::Closed`], a stream carries one request, and nothing is truncated.
    fn has_length_prefix(&self) -> bool {
        true
    }

    /// Length up to which a message above its [limit](super::Limits) is truncated to that limit, and is no violation.
    ///
    /// For protocols whose peers send more than is worth holding. The rest is not read, so the stream carries no
    /// further message. Must not change. By default 0, which truncates nothing.
    fn truncates_up_to(&self) -> usize {
        0
    }

    /// Returns the next request. Called while fewer than [`max_outbound`](super::Limits::max_outbound) are open.
    #[doc(alias = "poll_request")]
    fn poll_question(&mut self, now: Instant) -> Option<Question>;

    /// Handles the outcome of the request with this [`id`](Question::id). Called exactly once for each request.
    ///
    /// # Errors
    /// The response breaks the protocol. Ignored if there was no response.
    #[doc(alias = "handle_response")]
    fn handle_answer(&mut self, now: Instant, id: u64, response: Result<Bytes, Failure>) -> Result<(), Violation>;

    /// Handles a request from a peer.
    ///
    /// # Errors
    /// The request breaks the protocol.
    #[doc(alias = "handle_request")]
    fn handle_question(
        &mut self,
        now: Instant,
        from: &PeerId,
        request_id: Inquiry,
        request: Bytes,
    ) -> Result<Reply, Violation>;

    /// Returns the reply to a request that got [`Reply::Later`]. Ignored if the request was abandoned.
    fn poll_reply(&mut self) -> Option<(Inquiry, Reply)> {
        None
    }

    /// Whether a request that has just got [`Reply::Never`] is refused by a reset of its stream; by default not.
    ///
    /// The peer sees [`Failure::Reset`] at once, even with [`reuse_inbound`](super::Limits::reuse_inbound). Unlike a
    /// [`Violation`], a refusal costs it no penalty.
    fn is_refused(&self, request_id: Inquiry) -> bool {
        let _ = request_id;
        false
    }

    /// Handles a request that got [`Reply::Later`] and can no longer be answered: the peer gave up, or time ran out.
    fn handle_abandoned(&mut self, now: Instant, request_id: Inquiry) {
        let _ = (now, request_id);
    }

    /// Handles the end of a [`Reply::Now`]: the response was sent or lost. Lets a machine bound its responses in
    /// memory.
    ///
    /// Do not rely on it with [`reuse_inbound`](super::Limits::reuse_inbound).
    fn handle_sent(&mut self, now: Instant, request_id: Inquiry) {
        let _ = (now, request_id);
    }
}

/// A request to a peer.
#[derive(Clone, PartialEq, Eq, Debug)]
#[doc(alias("Request", "OutboundRequest"))]
pub struct Question {
    /// A number of the machine's choice, which comes back with the response.
    pub id: u64,
    /// The peer. Pending [commands](super::Wish) are carried out before it is dialed, so they can supply its address.
    pub to: PeerId,
    /// The message.
    pub body: Bytes,
    /// Time allowed for the dial, the request and the response together.
    pub timeout: Duration,
}

/// Identifies a request from a peer. Only requests on [one stream](super::Limits::reuse_inbound) share it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[doc(alias("RequestId", "InboundRequestId"))]
pub struct Inquiry(pub(crate) u64);

#[cfg(feature = "fuzzer")]
impl Inquiry {
    /// Creates a request id, for a unit test of a machine.
    pub fn numbered(number: u64) -> Self {
        Self(number)
    }
}

/// What a machine does about a request from a peer.
#[derive(Clone, PartialEq, Eq, Debug)]
#[doc(alias = "Response")]
pub enum Reply {
    /// Send this response.
    Now(Bytes),
    /// Wait for [`poll_reply`](Exchange::poll_reply), until [`inbound_timeout`](super::Limits::inbound_timeout).
    Later,
    /// Close the stream without a response. The peer sees [`Failure::Closed`], unless the request
    /// [is refused](Exchange::is_refused).
    Never,
}
