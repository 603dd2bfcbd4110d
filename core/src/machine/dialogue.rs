//! The third form: a dialogue on one stream.

use core::time::Duration;

use bytes::Bytes;

use super::{Failure, Protocol, Violation};
use crate::{Instant, PeerId, ProtocolId};

/// A protocol in which two peers take turns on one stream, and can then use the stream for raw bytes.
///
/// A dialogue begins with [`poll_open`](Self::poll_open) or [`handle_inbound`](Self::handle_inbound), follows the
/// machine's [steps](Step), and ends with exactly one [`handle_ended`](Self::handle_ended). It stays on its connection,
/// which can differ from that of the peer's [`Arrival`](super::Arrival) while the peer moves to another.
#[doc(alias = "ConnectionHandler")]
pub trait Dialogue: Protocol {
    /// Returns the next dialogue to begin, which gets the name `id`.
    ///
    /// Called while fewer than [`max_outbound`](super::Limits::max_outbound) are running.
    fn poll_open(&mut self, now: Instant, id: DialogueId) -> Option<Opening>;

    /// The protocols to propose for a dialogue that this end began; by default all of [`Protocol::protocols`].
    fn proposals(&self, id: DialogueId) -> &[ProtocolId] {
        let _ = id;
        self.protocols()
    }

    /// Handles the protocol that the peer has agreed on for a dialogue that this end began.
    ///
    /// If several were proposed, this comes before the first step. Otherwise it comes before the first message.
    fn handle_negotiated(&mut self, now: Instant, id: DialogueId, protocol: &ProtocolId) {
        let _ = (now, id, protocol);
    }

    /// Handles a dialogue that a peer has begun. To refuse it, make [`Step::Reset`] its first step.
    fn handle_inbound(&mut self, now: Instant, id: DialogueId, from: &PeerId, protocol: &ProtocolId);

    /// Returns the next step of a dialogue. Called once the stream has taken all earlier messages.
    fn poll_step(&mut self, now: Instant, id: DialogueId) -> Step;

    /// Handles the message that [`Step::Receive`] asked for.
    ///
    /// # Errors
    /// The message breaks the protocol. The dialogue ends with [`Failure::Violation`].
    fn handle_message(&mut self, now: Instant, id: DialogueId, message: Bytes) -> Result<(), Violation>;

    /// Returns a dialogue that has another step than the [`Wait`](Step::Wait) or [`Receive`](Step::Receive) that it
    /// returned last.
    fn poll_dialogue(&mut self) -> Option<DialogueId> {
        None
    }

    /// Handles the end of a dialogue. `Ok` means that a step of the machine has ended it.
    fn handle_ended(&mut self, now: Instant, id: DialogueId, outcome: Result<(), Failure>);
}

/// Identifies a dialogue. Never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct DialogueId(pub(crate) u64);

#[cfg(feature = "fuzzer")]
impl DialogueId {
    /// Creates an id, for a unit test of a machine.
    pub fn numbered(number: u64) -> Self {
        Self(number)
    }
}

/// A request to begin a dialogue.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Opening {
    /// The peer. Pending [commands](super::Wish) are carried out before it is dialed, so they can supply its address.
    pub to: PeerId,
    /// Time allowed for the dial and the whole dialogue. It does not apply to a stream that was handed over.
    pub timeout: Duration,
}

/// The next step of a dialogue.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Step {
    /// Send a message.
    Send(Bytes),
    /// Read one message. The machine can be asked again before the message has arrived.
    Receive,
    /// Read nothing until [`poll_dialogue`](Dialogue::poll_dialogue) names the dialogue. The machine can be asked again
    /// before that. After `Finish`, a reset by the peer may go unnoticed until the next `Receive`.
    Wait,
    /// Tell the peer that this end sends nothing more. Messages can still be received.
    Finish,
    /// End the dialogue gracefully: its messages are still delivered.
    Close,
    /// End the dialogue at once. Its messages may be lost.
    Reset,
    /// End the dialogue and give the stream to the application as a [`Handover`].
    ///
    /// The stream continues with the first byte after the last message, unless a `Receive` was left unfinished.
    HandOver,
}

/// A stream that a dialogue has handed over. It now belongs to the application.
#[derive(Debug)]
pub struct Handover<S> {
    /// The dialogue that has ended.
    pub dialogue: DialogueId,
    /// The peer.
    pub peer: PeerId,
    /// The stream.
    pub stream: S,
}
