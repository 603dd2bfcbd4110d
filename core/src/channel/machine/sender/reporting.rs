//! Tells the application of the messages for one peer that wait, are in doubt, or were given up.

use alloc::vec::Vec;
use core::task::Poll;

use bytes::Bytes;

use super::{Attempt, Sender, State, Turn};
use crate::{
    channel::{
        DropReason, Epoch,
        machine::{reports::Reports, setup::Setup},
    },
    machine::Failure,
    node::{Undelivered, UndeliveredCause},
};

impl Sender {
    /// The number of messages that are queued or unacknowledged.
    pub(in crate::channel::machine) fn backlog(&self) -> u64 {
        self.outbox.unacknowledged().saturating_add(self.outbox.stats().messages as u64)
    }

    /// Ready once `target` messages are acknowledged or none is left, or if waiting for that would not help.
    pub(in crate::channel::machine) fn poll_flushed(
        &self,
        setup: &Setup,
        target: u64,
    ) -> Poll<Result<(), Undelivered>> {
        if let State::Sending(attempt) = &self.state
            && self.session.is_none()
        {
            let unconfirmed = self.report(setup, self.sent_on(attempt), UndeliveredCause::Unconfirmed);
            return if self.backlog() == 0 { Poll::Ready(Err(unconfirmed)) } else { Poll::Pending };
        }
        if self.backlog() == 0 || self.outbox.stats().acknowledged >= target {
            return Poll::Ready(Ok(()));
        }
        match self.obstacle {
            Some(cause) if self.is_obstacle_current => Poll::Ready(Err(self.report_of_backlog(setup, cause))),
            _ => Poll::Pending,
        }
    }

    /// Hands back and reports all that is left.
    pub(in crate::channel::machine) fn give_up(
        &mut self,
        setup: &Setup,
        reports: &mut Reports,
        reason: DropReason,
        cause: UndeliveredCause,
    ) {
        if self.backlog() > 0 {
            let report = self.report(setup, self.backlog(), cause);
            let in_doubt = self.outbox.end_session();
            let unsent = self.outbox.take_queued(u64::MAX, reason);
            self.hand_back(reports, report, in_doubt, unsent);
        }
        self.outbox.close(reason);
    }

    /// Reports and hands back the messages of a session that has ended, and those taken from the front of the queue.
    pub(super) fn hand_back(
        &self,
        reports: &mut Reports,
        report: Undelivered,
        mut in_doubt: Vec<Bytes>,
        mut queued: Vec<Bytes>,
    ) {
        let repeats = self.repeats_until.saturating_sub(self.outbox.stats().sent_messages);
        in_doubt.extend(queued.drain(..usize::try_from(repeats).unwrap_or(usize::MAX).min(queued.len())));

        let is_in_doubt = !in_doubt.is_empty();
        reports.lose(self.peer, Undelivered { is_in_doubt, ..report });
        reports.hand_back(self.peer, in_doubt, queued);
    }

    /// Why the backlog was not delivered, if the channel is stopped now.
    pub(in crate::channel::machine) fn cause_of_stop(&self) -> UndeliveredCause {
        match self.state {
            State::Connecting { .. } => UndeliveredCause::NotConnected,
            _ => self.obstacle.unwrap_or(UndeliveredCause::Stopped),
        }
    }

    /// Notes why the backlog cannot be delivered, and reports that once.
    pub(super) fn obstruct(&mut self, turn: &mut Turn<'_, '_>, cause: UndeliveredCause) {
        self.is_obstacle_current = true;
        // A peer that has closed its channel refuses it from then on, although the name is right.
        let is_explained = cause == UndeliveredCause::Refused && self.obstacle == Some(UndeliveredCause::PeerClosed);
        if self.backlog() == 0 || self.obstacle == Some(cause) || is_explained {
            return;
        }
        self.obstacle = Some(cause);
        // A closed channel reports the backlog when it gives it up.
        if !turn.streams.inboxes.is_closed() {
            turn.reports.pending.push(self.report_of_backlog(turn.setup, cause));
        }
    }

    /// Reports the end of a stream without acknowledgements. If it has failed without a receipt, any of its messages may
    /// be lost.
    pub(super) fn report_unacknowledged(
        &mut self,
        turn: &mut Turn<'_, '_>,
        attempt: &Attempt,
        failure: Option<Failure>,
    ) {
        let was_begun = self.outbox.stream_lost().is_some();
        let sent = self.sent_on(attempt);
        let count = sent.saturating_add(u64::from(was_begun));
        if count == 0 {
            return;
        }
        let transport = &mut *turn.io.transport;
        let mut has_receipt =
            || transport.poll_lost(attempt.stream).is_ready() && transport.confirm_arrival(attempt.stream);
        let Some(failure) = failure.filter(|_| was_begun || !has_receipt()) else {
            return turn.reports.remember(self.peer, self.report(turn.setup, count, UndeliveredCause::Unconfirmed));
        };

        self.outbox.count_in_doubt(sent);
        turn.reports.lose(self.peer, self.report(turn.setup, count, UndeliveredCause::Broken));
        if was_begun || failure == Failure::Disconnected {
            turn.streams.inboxes.report_lost(
                self.peer,
                Epoch::of(attempt.stream.connection),
                &mut turn.streams.readers,
            );
        }
    }

    pub(super) fn report(&self, setup: &Setup, messages: u64, cause: UndeliveredCause) -> Undelivered {
        Undelivered::new(Some(self.peer), Some(setup.protocol.clone()), messages, cause)
    }

    fn report_of_backlog(&self, setup: &Setup, cause: UndeliveredCause) -> Undelivered {
        Undelivered { is_queued: true, ..self.report(setup, self.backlog(), cause) }
    }
}
