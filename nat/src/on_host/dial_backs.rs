//! The dials of an AutoNAT server, each on a connection outside the node.

use alloc::collections::BTreeMap;

use septa_core::{
    Connection, ConnectionId, Host, Instant, Multiaddr,
    connection::{Event, ReadError, StreamId},
    node::DialFailure,
};

use crate::{
    DialBack, DialBackOutcome, Nat,
    autonat::{DIAL_BACK, DIAL_TIMEOUT},
};

/// Bounded by the server's limit of tests.
#[derive(Default)]
pub(super) struct DialBacks {
    running: BTreeMap<ConnectionId, Test>,
}

struct Test {
    request: DialBack,
    deadline: Instant,
    /// `None` until the connection has opened.
    stream: Option<StreamId>,
    /// Known without an answer: the socket has failed, or the connection is all that was asked for.
    outcome: Option<DialBackOutcome>,
    is_closed: bool,
}

impl DialBacks {
    pub(super) fn begin(&mut self, now: Instant, request: DialBack, nat: &mut Nat, host: &mut Host) {
        let addr = Multiaddr::from_socket_addr(request.addr);
        let is_allowed = !host.node().is_banned_addr(&addr);
        match is_allowed.then(|| host.dial_as_guest(addr, request.peer)).flatten() {
            Some(id) => {
                let deadline = now.saturating_add(DIAL_TIMEOUT);
                self.running.insert(id, Test { request, deadline, stream: None, outcome: None, is_closed: false });
            }
            None => nat.handle_dialed_back(now, request.id, DialBackOutcome::NotDialed),
        }
    }

    pub(super) fn handle_failed(&mut self, id: ConnectionId, why: &DialFailure) {
        if let Some(test) = self.running.get_mut(&id) {
            test.outcome = Some(DialBackOutcome::of_failed_dial(why));
        }
    }

    /// Takes the event of a guest, also of one whose test has ended.
    pub(super) fn handle_event(&mut self, id: ConnectionId, event: &Event) -> bool {
        if let Some(test) = self.running.get_mut(&id) {
            test.is_closed |= *event == Event::Closed;
            if *event == Event::Open && test.request.message.is_empty() {
                test.outcome = Some(DialBackOutcome::Answered);
            }
        }
        true
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.running.values().map(|test| test.deadline).min()
    }

    /// Returns true if a test has ended.
    pub(super) fn drive(&mut self, now: Instant, nat: &mut Nat, host: &mut Host) -> bool {
        let before = self.running.len();
        self.running.retain(|id, test| {
            let outcome = match () {
                () if host.is_shutting_down() => Some(DialBackOutcome::NotDialed),
                () => {
                    test.outcome.or_else(|| host.connection(*id).and_then(|connection| test.advance(now, connection)))
                }
            };
            let silence =
                if test.stream.is_some() { DialBackOutcome::Unanswered } else { DialBackOutcome::Unreachable };
            let Some(outcome) = outcome.or((test.is_closed || test.deadline <= now).then_some(silence)) else {
                return true;
            };
            host.close_guest(*id);
            nat.handle_dialed_back(now, test.request.id, outcome);
            false
        });
        self.running.len() < before
    }
}

impl Test {
    fn advance(&mut self, now: Instant, connection: &mut Connection) -> Option<DialBackOutcome> {
        if self.stream.is_none() && connection.is_open() && !self.request.message.is_empty() {
            let id = connection.open(now, &[DIAL_BACK]).ok()?;
            // A new stream has room for the message. If it has failed, reading it returns the error.
            let _ = connection.stream(id).write(&self.request.message).and_then(|_| connection.stream(id).finish());
            (self.stream, self.deadline) = (Some(id), now.saturating_add(DIAL_TIMEOUT));
        }
        match connection.stream(self.stream?).read(&mut [0]) {
            Err(ReadError::Blocked) => None,
            Ok(1..) => Some(DialBackOutcome::Answered),
            Ok(0) | Err(_) => Some(DialBackOutcome::Unanswered),
        }
    }
}
