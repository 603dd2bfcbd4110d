//! Decides whether a call waits for a peer that is away. Requests and `open` share this rule.
//!
//! The caller can choose to wait or not. Without a choice:
//!
//! | the peer | a call |
//! |---|---|
//! | is kept | waits |
//! | has been connected | waits, but not for ever |
//! | was waited for in vain, and has not connected since | fails with its own dial |
//! | is new | fails with its own dial, because that usually fails for a wrong address |
//! | has no address | also waits while an inbound handshake runs, which can be that of the peer |
//! | was disconnected by the application | fails |

use core::time::Duration;

use crate::{Instant, node::Standing, time::earlier};

/// What keeps the calls from their peer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Setback {
    /// The peer is shutting down.
    Leaving,
    /// The application has disconnected the peer, so nothing dials it.
    Dismissed,
    /// No dial could begin.
    NotDialed,
    /// Each address has failed.
    DialFailed,
    /// The peer has no room for a connection.
    Busy,
}

/// One call's part in the rule.
#[derive(Default)]
pub(crate) struct Waiter {
    /// The caller's choice.
    pub(crate) wait_for_ready: Option<bool>,
    away_since: Option<Instant>,
}

/// How a kind of call waits if its caller has not chosen.
#[derive(Clone, Copy)]
pub(crate) struct Defaults {
    /// The longest wait for a kept peer, unless the call's deadline comes first.
    pub(crate) max_wait_if_kept: Duration,
    /// The longest wait for any other peer, unless the call's deadline comes first.
    pub(crate) max_wait: Duration,
}

/// What becomes of a call at a [`Setback`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Decision {
    Wait,
    /// It fails without having waited.
    Fail,
    /// It fails, and the node has to be told that it has waited in vain.
    GiveUp,
}

/// The rule's state for one peer. Calls are named by numbers that rise with each.
#[derive(Default)]
pub(crate) struct Waiting {
    standing: Standing,
    /// The latest call at the last update.
    last_call: u64,
    /// The latest call that was made before any had waited in vain. Those keep their own time.
    last_early_call: u64,
    /// The latest call for which a dial has failed. A later one can bring a new address, or find the peer back.
    last_failed_call: u64,
    /// The latest call for which the successor of a peer that is shutting down was dialed.
    last_successor_call: u64,
    /// Whether a call fails unless such a dial succeeds.
    pub(super) needs_successor: bool,
    /// When the next waiting call has had its time.
    pub(super) gives_up_at: Option<Instant>,
    /// Whether a decision may have changed, for another reason than the time.
    has_news: bool,
}

impl Waiting {
    /// Takes the node's view of the peer, and the latest call. `failure` is a setback of dialing since the last update.
    pub(super) fn update(&mut self, standing: Standing, last_call: u64, failure: Option<Setback>) {
        match failure {
            // Only the calls of the last update have certainly been made before that dial has ended.
            Some(Setback::DialFailed | Setback::Busy) => self.last_failed_call = self.last_call,
            Some(_) => self.last_failed_call = last_call,
            None => {}
        }
        if !standing.is_given_up {
            self.last_early_call = last_call;
        }

        self.has_news |= failure.is_some() || standing != self.standing;
        self.standing = standing;
        self.last_call = last_call;
    }

    /// Notes that the peer's successor is dialed for the current calls.
    pub(super) fn handle_successor_dial(&mut self) {
        self.last_successor_call = self.last_call;
        self.needs_successor = false;
    }

    /// Notes that no dial of the successor is running, and so that the latest has failed.
    pub(super) fn handle_no_successor(&mut self) {
        self.last_failed_call = self.last_failed_call.max(self.last_successor_call);
    }

    /// Asks for new decisions.
    pub(crate) fn note_news(&mut self) {
        self.has_news = true;
    }

    /// Whether each waiting call needs a [decision](Self::decide) now. Saves a look at all calls for each new one.
    pub(crate) fn begin_decisions(&mut self, now: Instant) -> bool {
        let is_due = core::mem::take(&mut self.has_news) || self.gives_up_at.is_some_and(|at| at <= now);
        if is_due {
            self.gives_up_at = None;
        }
        is_due
    }

    /// Decides on the call with the number `call`.
    pub(crate) fn decide(
        &mut self,
        now: Instant,
        setback: Setback,
        call: u64,
        waiter: &mut Waiter,
        defaults: Defaults,
    ) -> Decision {
        let Standing { is_kept, has_connected, may_be_arriving, .. } = self.standing;
        let is_early = call <= self.last_early_call;
        let waits = match (waiter.wait_for_ready, setback) {
            (Some(true), _) => return Decision::Wait,
            (Some(false), _) | (None, Setback::Dismissed) => false,
            // A busy peer shows that its address is right. One that closes without naming a limit is still waited for only
            // once, because a proxy before a stopped server does the same.
            (None, Setback::Busy) => is_kept || is_early,
            (None, Setback::NotDialed) if may_be_arriving => true,
            (None, _) => is_kept || (has_connected && is_early),
        };
        if !waits {
            if setback == Setback::Dismissed || call <= self.last_failed_call {
                return Decision::Fail;
            }
            self.needs_successor |= setback == Setback::Leaving && call > self.last_successor_call;
            return Decision::Wait;
        }

        let max_wait = if self.standing.is_kept { defaults.max_wait_if_kept } else { defaults.max_wait };
        let limit = waiter.away_since.get_or_insert(now).saturating_add(max_wait);
        if limit <= now {
            return Decision::GiveUp;
        }
        self.gives_up_at = earlier(self.gives_up_at, Some(limit).filter(|limit| *limit != Instant::NEVER));
        Decision::Wait
    }
}
