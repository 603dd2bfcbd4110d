//! Identify push ("libp2p identify spec, identify/push"): identify with the roles of the stream swapped.
//!
//! A pushed message is always complete, because go-libp2p treats omitted entries as removed. In a received one, absent
//! fields are unchanged.

use super::MIN_PUSH_INTERVAL;
use crate::Instant;

/// Maximum number of retries after one change. Stops a peer that fails every push from causing traffic forever.
const MAX_RETRIES: u8 = 8;

/// Decides when to push changes on one connection.
///
/// Pushes run one at a time and start at least [`MIN_PUSH_INTERVAL`] apart. One always follows the last change.
///
/// The driver reports each [change](Self::changed) and waits until a push is [due](Self::poll_due). It then
/// [starts](Self::start) the push, builds the message, and reports the [outcome](Self::finished). This way no change is
/// lost and the latest state wins.
#[derive(Clone, Debug, Default)]
pub struct PushSchedule {
    state: State,
    last_started: Option<Instant>,
    /// Number of retries since the last change. Each doubles the interval.
    retries: u8,
}

/// How a push ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PushOutcome {
    /// The whole message was written.
    Sent,
    /// The stream or the peer failed. The schedule does not retry until the next change, because a peer that always
    /// fails would otherwise cost one push per second forever.
    Failed,
    /// The peer does not support the protocol. No more pushes are sent on this connection.
    Unsupported,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum State {
    #[default]
    Idle,
    Pending,
    Pushing {
        /// Whether the information changed after the message was built.
        again: bool,
    },
    Unsupported,
}

impl PushSchedule {
    /// Records that the node's identify information has changed.
    ///
    /// Returns true if the schedule was idle. The caller must then start waiting for [`poll_due`](Self::poll_due).
    pub fn changed(&mut self) -> bool {
        let idle = self.state == State::Idle;
        self.retries = 0;
        self.state = match self.state {
            State::Idle | State::Pending => State::Pending,
            State::Pushing { .. } => State::Pushing { again: true },
            State::Unsupported => State::Unsupported,
        };
        idle
    }

    /// Returns when the pending push can start, possibly in the past, or `None` if none is pending.
    pub fn poll_due(&self) -> Option<Instant> {
        if self.state != State::Pending {
            return None;
        }
        let interval = MIN_PUSH_INTERVAL.saturating_mul(2_u32.saturating_pow(self.retries.into()));
        Some(self.last_started.map_or(Instant::EPOCH, |last| last.saturating_add(interval)))
    }

    /// Starts the pending push, or returns false if none is due. Build the message after this call.
    pub fn start(&mut self, now: Instant) -> bool {
        let due = self.poll_due().is_some_and(|due| due <= now);
        if due {
            self.state = State::Pushing { again: false };
            self.last_started = Some(now);
        }
        due
    }

    /// Records the outcome of the push in progress. Does nothing if there is none.
    pub fn finished(&mut self, outcome: PushOutcome) {
        self.state = match (self.state, outcome) {
            (State::Pushing { .. }, PushOutcome::Unsupported) => State::Unsupported,
            (State::Pushing { again: true }, _) => State::Pending,
            (State::Pushing { again: false }, _) => State::Idle,
            (state, _) => state,
        };
    }

    /// Repeats the last push with backoff, unless another one is pending.
    pub(crate) fn retry(&mut self) {
        if self.state == State::Idle && self.retries < MAX_RETRIES {
            self.state = State::Pending;
            self.retries = self.retries.saturating_add(1);
        }
    }

    /// Whether the peer refused the protocol, so that changes no longer trigger pushes.
    pub fn is_unsupported(&self) -> bool {
        self.state == State::Unsupported
    }
}
