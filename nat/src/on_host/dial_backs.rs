//! The dials of an AutoNAT server, each on a connection outside the node.

use alloc::collections::BTreeMap;

use septa_core::{ConnectionId, Host, Instant, connection::Event, node::DialFailure};

use crate::{DialBack, DialBackOutcome, Nat, autonat::DialBackRun};

/// Bounded by the server's limit of tests.
#[derive(Default)]
pub(super) struct DialBacks {
    running: BTreeMap<ConnectionId, DialBackRun>,
}

impl DialBacks {
    pub(super) fn begin(&mut self, now: Instant, request: DialBack, nat: &mut Nat, host: &mut Host) {
        let DialBack { id, peer, .. } = request.clone();
        let addr = request.transport().at(request.addr);
        let begun = DialBackRun::begin(now, request, host.node())
            .and_then(|run| Ok((host.dial_as_guest(addr, peer).ok_or(DialBackOutcome::NotDialed)?, run)));
        match begun {
            Ok((connection, run)) => _ = self.running.insert(connection, run),
            Err(outcome) => nat.handle_dialed_back(now, id, outcome),
        }
    }

    pub(super) fn handle_failed(&mut self, id: ConnectionId, why: &DialFailure) {
        if let Some(run) = self.running.get_mut(&id) {
            run.handle_dial_failed(why);
        }
    }

    /// Takes the event of a guest, also of one whose test has ended.
    pub(super) fn handle_event(&mut self, id: ConnectionId, event: &Event) -> bool {
        match (self.running.get_mut(&id), event) {
            (Some(run), Event::Open) => run.handle_open(),
            (Some(run), Event::Closed) => run.handle_closed(),
            _ => {}
        }
        true
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.running.values().map(DialBackRun::poll_timeout).min()
    }

    /// Returns true if a test has ended.
    pub(super) fn drive(&mut self, now: Instant, nat: &mut Nat, host: &mut Host) -> bool {
        let before = self.running.len();
        self.running.retain(|id, run| {
            let cancelled = host.is_shutting_down().then_some(DialBackOutcome::NotDialed);
            let Some(outcome) = cancelled.or_else(|| run.poll(now, host.connection(*id))) else { return true };
            host.close_guest(*id);
            nat.handle_dialed_back(now, run.request().id, outcome);
            false
        });
        self.running.len() < before
    }
}
