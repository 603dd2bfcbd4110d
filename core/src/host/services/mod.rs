//! Ping and identify on one connection: answers the peer, and asks it.

mod task;

use alloc::{boxed::Box, collections::BTreeMap};
use core::time::Duration;

use super::PingError;
use crate::{
    Connection, Instant, ProtocolId, Seed,
    connection::{OpenError, RefuseReason, codes},
    protocol::{
        identify::{self, Info, PushOutcome, PushSchedule, Received, RemoteInfo},
        ping,
    },
    room::GiveBack,
    time::earlier,
    yamux::StreamId,
};
use task::{Done, Task};

/// The protocols that a host serves itself.
pub(super) const PROTOCOLS: [ProtocolId; 3] = [ping::PROTOCOL, identify::PROTOCOL, identify::PUSH_PROTOCOL];

/// Maximum number of streams of the peer that are served at the same time on one connection; further ones are reset.
/// Stops a peer that opens many from making this node hold an answer for each.
const MAX_INBOUND: usize = 10;

/// The services of one connection.
#[derive(Debug, Default)]
pub(super) struct Services {
    tasks: BTreeMap<StreamId, Task>,
    inbound: usize,
    remote: Option<Box<RemoteInfo>>,
    push: PushSchedule,
    pub(super) has_identify_failed: bool,
}

/// A result that a service reports to the host.
#[derive(Debug)]
pub(super) enum ServiceEvent {
    /// The peer has sent new identify information.
    Identified(Box<Received>),
    IdentifyFailed,
    Pinged(Result<Duration, PingError>),
}

impl Services {
    pub(super) fn remote(&self) -> Option<&RemoteInfo> {
        self.remote.as_deref().filter(|remote| remote.revision() > 0)
    }

    /// Whether a stream belongs to a service.
    pub(super) fn has(&self, id: StreamId) -> bool {
        self.tasks.contains_key(&id)
    }

    #[inline]
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        // Called for every message, and usually there is no task.
        if self.tasks.is_empty() { self.push.poll_due() } else { self.earliest_deadline() }
    }

    #[inline(never)]
    fn earliest_deadline(&self) -> Option<Instant> {
        self.tasks.values().map(Task::poll_timeout).fold(self.push.poll_due(), earlier)
    }

    /// Serves a stream that the peer has opened. `info` is what identify answers.
    pub(super) fn accept(&mut self, connection: &mut Connection, now: Instant, id: StreamId, info: &Info) {
        let protocol = connection.stream(id).protocol().cloned();
        let task = match protocol {
            _ if self.inbound >= MAX_INBOUND => None,
            Some(protocol) if protocol == ping::PROTOCOL => Some(Task::echo()),
            Some(protocol) if protocol == identify::PROTOCOL => Task::tell(info),
            Some(_) => {
                let ticket = self.remote.get_or_insert_default().ticket();
                connection.remote_public_key().map(|key| Task::hear(key, now, ticket))
            }
            None => None,
        };
        match task {
            Some(task) => {
                self.inbound = self.inbound.saturating_add(1);
                self.tasks.insert(id, task);
            }
            None => connection.stream(id).reset(codes::stream::RESOURCE_LIMIT),
        }
    }

    /// Asks the peer to identify itself. It need not answer.
    pub(super) fn identify(&mut self, connection: &mut Connection, now: Instant) {
        let Some(key) = connection.remote_public_key() else { return };
        // Drawn before the question is sent, so that pushes from here on count as newer than the answer.
        let ticket = self.remote.get_or_insert_default().ticket();
        if let Ok(id) = connection.open(now, &[identify::PROTOCOL]) {
            let _ = connection.stream(id).finish();
            self.tasks.insert(id, Task::ask(key, now, ticket));
        }
    }

    /// Measures a round trip. If a ping is under way, its result counts for this one too.
    pub(super) fn ping(&mut self, connection: &mut Connection, now: Instant, seed: Seed) -> Result<(), OpenError> {
        // rust-libp2p serves one ping stream and resets it when a second one arrives.
        if !self.tasks.values().any(Task::is_ping) {
            let id = connection.open(now, &[ping::PROTOCOL])?;
            self.tasks.insert(id, Task::ping(seed));
        }
        Ok(())
    }

    /// Schedules a push, because the local identify information has changed.
    pub(super) fn info_changed(&mut self) {
        let _ = self.push.changed();
    }

    /// Sends the push that is due, if any.
    pub(super) fn push_if_due(&mut self, connection: &mut Connection, now: Instant, info: &Info) {
        if !self.push.start(now) {
            return;
        }
        let opened = Task::push(info, now).zip(connection.open(now, &[identify::PUSH_PROTOCOL]).ok());
        match opened.map(|(task, id)| (id, task)) {
            Some((id, task)) => {
                self.tasks.insert(id, task);
            }
            None => self.push.finished(PushOutcome::Failed),
        }
    }

    /// The peer has not agreed on the protocol of a service's stream.
    pub(super) fn refused(
        &mut self,
        connection: &mut Connection,
        id: StreamId,
        reason: RefuseReason,
    ) -> Option<ServiceEvent> {
        connection.stream(id).release();
        let done = self.tasks.get(&id)?.refused(reason);
        self.end(connection, id, done)
    }

    /// Continues a stream that became ready, or whose deadline has passed.
    pub(super) fn advance(&mut self, connection: &mut Connection, now: Instant, id: StreamId) -> Option<ServiceEvent> {
        let done = self.tasks.get_mut(&id)?.advance(connection, now, id)?;
        self.end(connection, id, done)
    }

    /// The stream whose deadline has passed first.
    pub(super) fn overdue(&self, now: Instant) -> Option<StreamId> {
        let is_due = |task: &Task| task.poll_timeout().is_some_and(|deadline| deadline <= now);
        self.tasks.iter().find(|(_, task)| is_due(task)).map(|(id, _)| *id)
    }

    /// Ends everything, since the connection has. Returns the result of an unfinished ping.
    pub(super) fn close(&mut self, connection: &mut Connection) -> Option<ServiceEvent> {
        let was_pinging = self.tasks.values().any(Task::is_ping);
        self.tasks.keys().for_each(|id| connection.stream(*id).release());
        (self.tasks, self.push) = Default::default();
        was_pinging.then_some(ServiceEvent::Pinged(Err(PingError::Closed)))
    }

    fn end(&mut self, connection: &Connection, id: StreamId, done: Done) -> Option<ServiceEvent> {
        let task = self.tasks.remove(&id)?;
        self.tasks.give_back_if_empty();
        if task.is_inbound() {
            self.inbound = self.inbound.saturating_sub(1);
        }
        match done {
            // The query also fails when the connection ends, and then the peer must not arrive.
            Done::Nothing if matches!(task, Task::Hear { is_push: false, .. }) && connection.is_open() => {
                self.has_identify_failed = true;
                Some(ServiceEvent::IdentifyFailed)
            }
            Done::Nothing => None,
            Done::Pushed(outcome) => {
                self.push.finished(outcome);
                None
            }
            Done::Pinged(outcome) => Some(ServiceEvent::Pinged(outcome)),
            Done::Heard { ticket, received, is_push } => {
                let remote = self.remote.get_or_insert_default();
                let before = remote.revision();
                if is_push {
                    remote.pushed(ticket, &received)
                } else {
                    remote.identified(ticket, &received)
                }
                (remote.revision() != before).then_some(ServiceEvent::Identified(received))
            }
        }
    }
}
