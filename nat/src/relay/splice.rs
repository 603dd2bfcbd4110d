//! A relay's copying between the two streams of a circuit.
//!
//! It has no queue: a direction reads its next chunk only when the other stream has taken the last one.

use core::task::{Poll, ready};

use bytes::Bytes;
use septa_core::{Instant, machine::Failure};

use super::Budget;

/// Reads and writes of one direction before others get their turn.
const STEPS_PER_TURN: usize = 128;

/// The two streams of a circuit, as a scheduler has them. `end` is 0 or 1.
///
/// After a method has returned `Pending`, the scheduler calls [`Splice::drive`] when that may have changed.
pub trait Ends {
    /// Reads a chunk. The end of the stream is [`Failure::Closed`].
    fn poll_read(&mut self, end: usize) -> Poll<Result<Bytes, Failure>>;

    /// Writes at least one byte, and removes the written ones from `chunk`.
    fn poll_write(&mut self, end: usize, chunk: &mut Bytes) -> Poll<Result<(), Failure>>;

    /// Ready once the written bytes have left the stream's buffer.
    fn poll_flushed(&mut self, end: usize) -> Poll<Result<(), Failure>>;

    /// Whether the stream can no longer be written to.
    fn is_lost(&mut self, end: usize) -> bool;

    /// Finishes this end's half. False if the stream has failed.
    fn finish(&mut self, end: usize) -> bool;

    /// Resets both streams.
    fn reset(&mut self);
}

/// Carries out an [`Event::Splice`](crate::Event::Splice).
#[derive(Debug)]
pub struct Splice {
    /// By the end from which each reads.
    directions: [Direction; 2],
    deadline: Instant,
}

/// The state of a [`Splice`] after a turn.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Turn {
    /// It waits for a stream or its deadline.
    Waiting,
    /// It can go on, after others have had their turn.
    Yielded,
    /// Both streams are finished or reset. Release them.
    Ended,
}

#[derive(Debug)]
struct Direction {
    budget: Budget,
    /// What was read and not yet written.
    chunk: Bytes,
    state: State,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    Copying,
    /// The input has ended, in order or not. A reset would discard the bytes that have not left yet.
    Flushing {
        has_finished: bool,
    },
    Ended {
        has_finished: bool,
    },
}

impl Splice {
    /// Creates the splice of a circuit with the event's limits.
    pub fn new(budget: Budget, deadline: Instant) -> Self {
        Self {
            directions: [(); 2].map(|()| Direction { budget, chunk: Bytes::new(), state: State::Copying }),
            deadline,
        }
    }

    /// Copies until both directions have ended, or a limit is reached. Unless both have finished, both streams are reset.
    pub fn drive(&mut self, now: Instant, ends: &mut impl Ends) -> Turn {
        let [there, back] = &mut self.directions;
        let before = (there.state, back.state);
        let has_yielded = there.drive(ends, 0, 1).is_ready() | back.drive(ends, 1, 0).is_ready();
        match (there.state, back.state) {
            (State::Ended { has_finished: true }, State::Ended { has_finished: true }) => return Turn::Ended,
            (State::Ended { .. }, State::Ended { .. }) => {}
            _ if self.deadline <= now => {}
            // A reset by one direction wakes no one.
            after => return if has_yielded || after != before { Turn::Yielded } else { Turn::Waiting },
        }
        ends.reset();
        Turn::Ended
    }
}

impl Direction {
    /// Ready if it has used up its turn.
    fn drive(&mut self, ends: &mut impl Ends, from: usize, to: usize) -> Poll<()> {
        for _ in 0..STEPS_PER_TURN {
            self.state = match self.state {
                State::Ended { .. } => return Poll::Pending,
                state if !self.chunk.is_empty() => match ready!(ends.poll_write(to, &mut self.chunk)) {
                    Ok(()) => state,
                    // The other direction goes on, because it may still have the last bytes of the lost stream.
                    Err(_) => State::Ended { has_finished: false },
                },
                State::Copying => match ends.poll_read(from) {
                    Poll::Ready(Ok(chunk)) => self.admit(chunk),
                    Poll::Ready(Err(failure)) => State::Flushing { has_finished: failure == Failure::Closed },
                    // After the end of its own direction, only writing shows that a stream is lost.
                    Poll::Pending if ends.is_lost(to) => State::Ended { has_finished: false },
                    Poll::Pending => return Poll::Pending,
                },
                State::Flushing { has_finished } => {
                    if ready!(ends.poll_flushed(to)).is_ok() && has_finished {
                        State::Ended { has_finished: ends.finish(to) }
                    } else {
                        ends.reset();
                        State::Ended { has_finished: false }
                    }
                }
            };
        }
        Poll::Ready(())
    }

    fn admit(&mut self, mut chunk: Bytes) -> State {
        let len = chunk.len();
        chunk.truncate(self.budget.take(len));
        self.chunk = chunk;
        if self.chunk.len() < len { State::Flushing { has_finished: false } } else { State::Copying }
    }
}
