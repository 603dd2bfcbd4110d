//! Gives the output of each stream its one outcome, and keeps the losses for the node.

use alloc::vec::Vec;
use core::mem;

use super::{Entry, EntryState, Streams};
use crate::{
    collections::RareList,
    connection::{CloseReason, WriteError, codes, event::Events},
    node::{UndeliveredCause, Unreturned},
    yamux::{self, Loss, Outcome, OutputState, Outstanding, Purpose, StreamId},
};

/// The most protocols whose latest loss a connection keeps for its node. As many as it has streams by default.
const MAX_LOSSES: usize = 256;

/// The latest loss of each protocol, with rising numbers. A message to the node can replace an earlier one, so each has all.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub(crate) struct Losses(RareList<(u32, Loss)>);

impl Losses {
    /// Adds a loss. For a stream that the application has opened, it returns the count that includes that stream.
    fn push(&mut self, mut loss: Loss, is_own: bool) -> Unreturned {
        if is_own {
            let counted = |(_, old): &&(u32, Loss)| old.protocol == loss.protocol && old.unreturned.has_count();
            loss.unreturned =
                self.0.as_slice().iter().find(counted).map(|(_, old)| old.unreturned.clone()).unwrap_or_default();
            loss.unreturned.add(1);
        }

        let unreturned = loss.unreturned.clone();
        self.insert((self.last_number().saturating_add(1), loss));
        unreturned
    }

    /// Returns the losses for a message to the node. Their counts go with it, so that later losses begin new ones.
    pub(in crate::connection) fn for_node(&mut self) -> Self {
        let for_node = self.clone();
        for (number, loss) in self.0.take() {
            self.insert((number, Loss::new(loss.protocol, loss.cause)));
        }
        for_node
    }

    /// A loss with a count is kept apart from the others, because a call that returns it says nothing about those.
    fn insert(&mut self, numbered: (u32, Loss)) {
        self.0.push_latest(numbered, MAX_LOSSES, |(_, new), (_, old)| {
            new.protocol == old.protocol && new.unreturned.has_count() == old.unreturned.has_count()
        });
    }

    fn last_number(&self) -> u32 {
        self.0.as_slice().last().map_or(0, |(number, _)| *number)
    }

    /// The losses that came after those of `earlier`.
    pub(crate) fn since(&self, earlier: Option<&Self>) -> Vec<Loss> {
        let known = earlier.map_or(0, Self::last_number);
        self.0.as_slice().iter().filter(|(number, _)| *number > known).map(|(_, loss)| loss.clone()).collect()
    }
}

impl Entry {
    /// Notes that the owner knows that the stream has failed, from a call or because it has cancelled the stream itself.
    #[cold]
    pub(in crate::connection) fn handle_seen_failure(&mut self) {
        mem::take(&mut self.unreturned).return_one();
    }

    /// Ends the output of a stream that the peer has reset with `code`. A call tells the owner, so nothing is reported.
    #[cold]
    pub(in crate::connection) fn handle_seen_reset(&mut self, code: u32) {
        let is_inbound = self.purpose == Purpose::Expected;
        let outcome =
            if self.is_whole_receipt(code) { Outcome::Confirmed } else { Outcome::of_reset(code, is_inbound) };
        self.output.end(outcome);
        self.handle_seen_failure();
    }

    /// Notes an error that a call returns to the owner.
    #[inline]
    pub(in crate::connection) fn handle_write_error(&mut self, error: yamux::WriteError) -> WriteError {
        match error {
            yamux::WriteError::Blocked => WriteError::Blocked,
            yamux::WriteError::Reset(code) => {
                self.handle_seen_reset(code);
                WriteError::Reset(codes::stream::visible(code))
            }
            yamux::WriteError::ResourceLimit => WriteError::ResourceLimit,
            yamux::WriteError::Finished => WriteError::Finished,
            yamux::WriteError::Unknown => WriteError::Unknown,
        }
    }

    /// Ends the output of a stream whose protocol was refused, once its owner is told.
    #[cold]
    pub(in crate::connection) fn handle_seen_refusal(&mut self) {
        if self.output.outcome().is_none() {
            self.output.end(Outcome::Lost(UndeliveredCause::Broken));
        }
        self.handle_seen_failure();
    }
}

impl Streams {
    /// Ends the output of a stream, and reports it if it is lost.
    pub(in crate::connection) fn end_output(&mut self, id: StreamId, outcome: Outcome) {
        let mut earlier = self.last_released.state_of(id);
        let state = match (self.entries.get_mut(&id), self.session.output_state(id)) {
            (Some(entry), _) => &mut entry.output,
            (None, Some(state)) => state,
            (None, None) => &mut earlier,
        };
        if let Some(cause) = state.end(outcome) {
            let state = state.clone();
            self.report(Some(id), &state, cause);
        }
    }

    /// Reports a loss of output. If the application holds the stream `id`, a call on it can still return that loss.
    pub(super) fn report(&mut self, id: Option<StreamId>, state: &OutputState, cause: UndeliveredCause) {
        // The application knows a shared stream only by the protocol of its requests.
        let protocol = state.protocol.clone().map(|protocol| protocol.listed_form().unwrap_or(protocol));
        let unreturned = self.losses.push(Loss::new(protocol, cause), state.is_own);
        self.has_new_loss = true;
        if let Some(entry) = id.and_then(|id| self.entries.get_mut(&id)) {
            mem::replace(&mut entry.unreturned, unreturned).return_one();
        }
    }

    /// Whether the node may have to be told of a loss.
    #[inline]
    pub(in crate::connection) fn has_loss(&self) -> bool {
        self.has_new_loss || self.session.has_dropped()
    }

    /// The cause of the latest loss.
    #[cfg(test)]
    pub(in crate::connection) fn last_loss(&mut self) -> Option<UndeliveredCause> {
        self.end_dropped_outputs();
        self.losses.since(None).pop().map(|loss| loss.cause)
    }

    /// Ends the outputs that the session has dropped.
    #[cold]
    pub(in crate::connection) fn end_dropped_outputs(&mut self) {
        for mut dropped in self.session.dropped().take() {
            self.last_released.remove(dropped.id);
            if dropped.is_resumed && self.draining.is_none() {
                continue;
            }
            let state = self.entries.get_mut(&dropped.id).map_or(&mut dropped.state, |entry| &mut entry.output);
            if let Some(cause) = state.end(dropped.outcome) {
                let state = state.clone();
                self.report(Some(dropped.id), &state, cause);
            }
        }
    }

    /// Ends all outputs, because the connection ends for `reason`. Those in doubt are lost for `cause`.
    pub(in crate::connection) fn end_outputs(&mut self, reason: &CloseReason, cause: UndeliveredCause) {
        self.end_dropped_outputs();
        self.confirm_read_uploads();

        let has_peer_closed = matches!(reason, CloseReason::Remote { .. } | CloseReason::Eof);
        let is_orderly = has_peer_closed || *reason == CloseReason::Local;
        // Peers usually close right after the last data that they expect, before a ping could confirm it.
        let mut lost = self.in_doubt(if is_orderly { Outstanding::Unanswered } else { Outstanding::Gossip });
        lost.extend(self.unseen_rejections());
        if is_orderly {
            lost.extend(self.overtaken());
        }
        if !is_orderly || *reason == CloseReason::Eof {
            lost.extend(self.watched_in_doubt());
        }
        if self.draining.is_some() && !has_peer_closed {
            lost.extend(self.endangered());
        }
        for id in lost {
            self.end_output(id, Outcome::Lost(cause));
        }

        if !is_orderly && let Some(session) = self.session.yamux_mut() {
            for mut state in session.take_unconfirmed() {
                if let Some(cause) = state.end(Outcome::Lost(cause)) {
                    self.report(None, &state, cause);
                }
            }
        }
        if self.draining == Some(codes::connection::SHUTDOWN) {
            self.cut_uploads();
        } else {
            self.report_uploads(cause);
        }

        for (id, entry) in &mut self.entries {
            if entry.is_agreed() && self.session.arrival(*id).is_ok() {
                entry.output.end(Outcome::Confirmed);
            }
        }
    }

    /// Succeeds if the peer's node has all that was written. After `Blocked`, `Writable` follows when that is decided.
    pub(in crate::connection) fn confirm(&mut self, id: StreamId) -> Result<(), WriteError> {
        let result = self.check_arrival(id);
        if result == Err(WriteError::Blocked)
            && let Some(entry) = self.entries.get_mut(&id)
        {
            entry.is_watched = true;
            if !self.confirming.as_slice().contains(&id) {
                self.confirming.push(id);
            }
        }
        result
    }

    /// Wakes the owners whose wait for a confirmation is over.
    #[cold]
    pub(super) fn check_confirmations(&mut self, events: &mut Events) {
        for id in self.confirming.take() {
            // The owner may no longer wait, so a failure counts as seen only at its next call.
            let Some((session, entry)) = self.held(id) else { continue };
            session.ask_for_arrival(id);
            if entry.is_negotiating() || session.arrival(id) == Err(yamux::WriteError::Blocked) {
                self.confirming.push(id);
                continue;
            }

            if entry.finished && session.arrival(id).is_ok() {
                entry.output.end(Outcome::Confirmed);
            }
            entry.wake_watcher(id, events);
        }
    }

    fn check_arrival(&mut self, id: StreamId) -> Result<(), WriteError> {
        let is_lost = self.lost;
        let (session, entry) = self.held(id).ok_or(WriteError::Unknown)?;
        match &entry.state {
            _ if entry.discarded > Some(0) => return Err(WriteError::Reset(codes::stream::NO_ERROR)),
            _ if entry.output.outcome() == Some(Outcome::Confirmed) => return Ok(()),
            EntryState::Refused(reason) => {
                let error = WriteError::Refused(reason.clone());
                entry.handle_seen_refusal();
                return Err(error);
            }
            _ if is_lost => return Err(WriteError::Unknown),
            EntryState::Negotiating(_) | EntryState::Agreed(_) => {}
        }

        session.ask_for_arrival(id);
        match session.arrival(id) {
            _ if entry.is_negotiating() => return Err(WriteError::Blocked),
            Err(yamux::WriteError::Reset(code)) if entry.is_whole_receipt(code) => {}
            Err(error) => return Err(entry.handle_write_error(error)),
            // QUIC acknowledges data that the peer's application has turned down.
            Ok(()) if entry.output.is_given_up() => {
                let code = session.reset_code(id).unwrap_or(codes::stream::NO_ERROR);
                return Err(WriteError::Reset(codes::stream::visible(code)));
            }
            Ok(()) => {}
        }
        if entry.finished {
            entry.output.end(Outcome::Confirmed);
        }
        Ok(())
    }
}
