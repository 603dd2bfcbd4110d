//! The second form: questions and answers.

use core::time::Duration;

use bytes::Bytes;

use super::{Failure, Protocol, Violation};
use crate::{Instant, PeerId};

/// A protocol that asks peers and answers them.
///
/// Each question has a stream of its own, with one message in each direction. The carrier dials the peer if necessary,
/// enforces the timeout and closes the stream.
pub trait Exchange: Protocol {
    /// Returns the next question. Called while fewer than [`max_outbound`](super::Limits::max_outbound) are open.
    fn poll_question(&mut self, now: Instant) -> Option<Question>;

    /// Handles the outcome of the question with this [`id`](Question::id). Called exactly once for each question.
    ///
    /// # Errors
    /// The answer breaks the protocol. Ignored if there was no answer.
    fn handle_answer(&mut self, now: Instant, id: u64, answer: Result<Bytes, Failure>) -> Result<(), Violation>;

    /// Handles a question from a peer.
    ///
    /// # Errors
    /// The question breaks the protocol.
    fn handle_question(
        &mut self,
        now: Instant,
        from: &PeerId,
        inquiry: Inquiry,
        question: Bytes,
    ) -> Result<Reply, Violation>;

    /// Returns the reply to a question that got [`Reply::Later`]. Ignored if the question was abandoned.
    fn poll_reply(&mut self) -> Option<(Inquiry, Reply)> {
        None
    }

    /// Handles a question that got [`Reply::Later`] and can no longer be answered: the peer gave up, or time ran out.
    fn handle_abandoned(&mut self, now: Instant, inquiry: Inquiry) {
        let _ = (now, inquiry);
    }

    /// Handles the end of a [`Reply::Now`]: the answer was sent or lost. Lets a machine bound its answers in memory.
    ///
    /// Do not rely on it with [`reuse_inbound`](super::Limits::reuse_inbound).
    fn handle_sent(&mut self, now: Instant, inquiry: Inquiry) {
        let _ = (now, inquiry);
    }
}

/// A question to a peer.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Question {
    /// A number of the machine's choice, which comes back with the answer.
    pub id: u64,
    /// The peer. Pending [wishes](super::Wish) are carried out before it is dialed, so they can supply its address.
    pub to: PeerId,
    /// The message.
    pub body: Bytes,
    /// Time allowed for the dial, the question and the answer together.
    pub timeout: Duration,
}

/// Identifies a question from a peer. Only questions on [one stream](super::Limits::reuse_inbound) share it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Inquiry(pub(crate) u64);

#[cfg(any(test, feature = "testing"))]
impl Inquiry {
    /// Creates an inquiry, for a unit test of a machine.
    pub fn numbered(number: u64) -> Self {
        Self(number)
    }
}

/// A machine's response to a question.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Reply {
    /// Send this answer.
    Now(Bytes),
    /// Wait for [`poll_reply`](Exchange::poll_reply), until [`inbound_timeout`](super::Limits::inbound_timeout).
    Later,
    /// Close the stream without an answer. The peer sees [`Failure::Closed`].
    Never,
}
