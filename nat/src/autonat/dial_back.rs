//! The server's side of one test, from the dial to its outcome.

use septa_core::{
    Connection, Instant, Multiaddr,
    connection::{ReadError, RefuseReason, Security, StreamId, Tracking},
    node::{DialFailure, Node},
};

use super::{DIAL_BACK, DIAL_TIMEOUT};
use crate::event::{DialBack, DialBackOutcome};

/// Carries out a [`DialBack`] on a connection that the caller dials.
///
/// Call [`poll`](Self::poll) after any input, after each event of the [stream](Self::stream), and at the
/// [deadline](Self::poll_timeout).
#[derive(Debug)]
pub struct DialBackRun {
    request: DialBack,
    deadline: Instant,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Dialing,
    Reached,
    Sent(StreamId),
    Ended(DialBackOutcome),
}

impl DialBackRun {
    /// Begins a test. Dial its address next.
    ///
    /// # Errors
    /// The node has banned the address, and this is the outcome.
    pub fn begin(now: Instant, request: DialBack, node: &Node) -> Result<Self, DialBackOutcome> {
        if node.is_banned_addr(&Multiaddr::from_socket_addr(request.addr)) {
            return Err(DialBackOutcome::NotDialed);
        }
        Ok(Self { request, deadline: now.saturating_add(DIAL_TIMEOUT), state: State::Dialing })
    }

    /// The test.
    pub fn request(&self) -> &DialBack {
        &self.request
    }

    /// Handles a socket that could not be connected.
    pub fn handle_dial_failed(&mut self, why: &DialFailure) {
        self.end_dial(State::Ended(match why {
            DialFailure::Refused | DialFailure::Unreachable | DialFailure::TimedOut => DialBackOutcome::Unreachable,
            // A fault of this machine says nothing about the client.
            _ => DialBackOutcome::NotDialed,
        }));
    }

    /// Handles the opening of the connection. For AutoNAT v1, that is the answer.
    pub fn handle_open(&mut self) {
        let is_all = self.request.message.is_empty();
        self.end_dial(if is_all { State::Ended(DialBackOutcome::Answered) } else { State::Reached });
    }

    /// Handles the end of the connection. An answer that has arrived before it still counts.
    pub fn handle_closed(&mut self) {
        self.end_dial(State::Ended(DialBackOutcome::Unreachable));
    }

    /// The stream on which the answer is expected.
    pub fn stream(&self) -> Option<StreamId> {
        if let State::Sent(stream) = self.state { Some(stream) } else { None }
    }

    /// When the dial, or the wait for the answer, is given up.
    pub fn poll_timeout(&self) -> Instant {
        self.deadline
    }

    /// Sends the message and reads the answer. Returns the outcome once there is one; close the connection then.
    pub fn poll(&mut self, now: Instant, connection: Option<&mut Connection>) -> Option<DialBackOutcome> {
        let is_late = self.deadline <= now;
        match (self.state, connection) {
            (State::Ended(outcome), _) => Some(outcome),
            (State::Dialing, _) => is_late.then_some(DialBackOutcome::Unreachable),
            (_, None) => Some(DialBackOutcome::Unanswered),
            (State::Reached, Some(connection)) => {
                let Ok(id) = connection.open(now, &[DIAL_BACK]) else { return Some(DialBackOutcome::Unanswered) };
                connection.stream(id).set_tracking(Tracking::Untracked);
                // A new stream has room for the message. If it has failed, reading it returns the error.
                let _ = connection.stream(id).write(&self.request.message).and_then(|_| connection.stream(id).finish());
                self.state = State::Sent(id);
                self.deadline = now.saturating_add(DIAL_TIMEOUT);
                self.poll(now, Some(connection))
            }
            (State::Sent(id), Some(connection)) => {
                match (connection.security(), connection.stream(id).read(&mut [0])) {
                    (_, Err(ReadError::Blocked)) if !is_late => None,
                    // go-libp2p resets the stream after its response, which over QUIC discards that. The client checks the nonce.
                    (_, Ok(1..))
                    | (
                        Some(Security::Quic(_)),
                        Err(ReadError::Reset(_) | ReadError::Refused(RefuseReason::Reset(_))),
                    ) => Some(DialBackOutcome::Answered),
                    _ => Some(DialBackOutcome::Unanswered),
                }
            }
        }
    }

    fn end_dial(&mut self, next: State) {
        if self.state == State::Dialing {
            self.state = next;
        }
    }
}
