//! One deadline for the node and all its connections.

use super::Host;
use crate::{Connection, ConnectionId, Instant, time::earlier};

impl Host {
    /// Returns when to call [`handle_timeout`](Self::handle_timeout) next. It can be early, but never late.
    ///
    /// Until [`poll`](Self::poll) has returned `None`, this is the current time.
    #[must_use]
    #[inline]
    pub fn poll_timeout(&self) -> Option<Instant> {
        if self.has_backlog || !self.queue.is_empty() {
            return Some(self.now);
        }
        if self.machines.is_some() { earlier(self.next_deadline, self.machines_deadline()) } else { self.next_deadline }
    }

    /// Processes everything that is due at `now`. Early, late and repeated calls are harmless.
    #[inline]
    pub fn handle_timeout(&mut self, now: Instant) {
        self.handle_timeout_with(now, |_, _| {});
    }

    /// Works like [`handle_timeout`](Self::handle_timeout), and calls `fired` for each connection whose timer fired.
    #[inline]
    pub fn handle_timeout_with(&mut self, now: Instant, mut fired: impl FnMut(ConnectionId, &Connection)) {
        self.advance(now);
        if self.has_backlog || self.next_deadline.is_some_and(|deadline| deadline <= self.now) {
            self.expire(&mut fired);
        }
    }

    #[inline(never)]
    fn expire(&mut self, fired: &mut dyn FnMut(ConnectionId, &Connection)) {
        let now = self.now;
        let node_deadline = if self.has_backlog { self.node.poll_timeout() } else { self.node_deadline };
        if node_deadline.is_some_and(|deadline| deadline <= now) {
            self.node_mut().handle_timeout(now);
        }
        if self.ending.as_mut().and_then(|ending| ending.cut_at.take_if(|at| *at <= now)).is_some() {
            self.cut_off();
        }
        while let Some((_, index)) = self.deadlines.first().copied().filter(|(deadline, _)| *deadline <= now) {
            self.deadlines.pop_first();
            let Some(entry) = self.slots.at(index) else { continue };
            entry.armed = None;
            entry.enqueue(&mut self.queue);
            if let Some(intake) = &entry.intake {
                intake.excuse_silence(&mut entry.connection, now);
            }
            if entry.connection.poll_timeout().is_some_and(|deadline| deadline <= now) {
                entry.connection.handle_timeout(now);
                fired(entry.id, &entry.connection);
            }
            if entry.services.as_ref().and_then(|services| services.poll_timeout()).is_some_and(|at| at <= now) {
                self.with_services(index, |services, connection| services.handle_timeout(connection, now));
            }
        }
        self.find_next_deadline();
    }

    /// Replaces a connection's deadline in the table with an earlier one.
    #[cold]
    #[inline(never)]
    pub(super) fn arm(&mut self, index: u32, deadline: Instant) {
        if let Some(armed) = self.slots.at(index).and_then(|entry| entry.armed.replace(deadline)) {
            self.deadlines.remove(&(armed, index));
        }
        self.deadlines.insert((deadline, index));
        self.next_deadline = earlier(self.next_deadline, Some(deadline));
    }

    pub(super) fn find_next_deadline(&mut self) {
        self.next_deadline = earlier(self.deadlines.first().map(|(deadline, _)| *deadline), self.node_deadline);
    }
}
