//! Routes the carrier's calls to the parts.

use bytes::Bytes;
use septa_core::{
    Instant, PeerId, ProtocolId,
    connection::Tracking,
    machine::{Arrival, Limits, Machine, Out, Peer, Protocol, Violation, Wish},
    metrics::Metrics,
    node::{Dialed, FailedAttempt, Node},
    protocol::identify::RemoteInfo,
};

use super::{Event, Instance};
use crate::wire::{CACHE, MAX_MESSAGE_LEN, MEMBERS, STATE, TOPICS};

/// The protocol of an [`Instance`]. On the wire, it follows the gate's [prefix](septa_core::group::PROTOCOL_PREFIX).
pub const PROTOCOL: ProtocolId = ProtocolId::from_static("/septa/cluster/1.0.0");

impl Protocol for Instance {
    type Event = Event;

    fn protocols(&self) -> &[ProtocolId] {
        const { &[PROTOCOL] }
    }

    fn is_best_effort(&self) -> bool {
        true
    }

    fn tracking(&self) -> Tracking {
        Tracking::Untracked
    }

    fn limits(&self) -> Limits {
        Limits { max_message_len: MAX_MESSAGE_LEN, ..Limits::default() }
    }

    fn collect_metrics(&self, _: Instant, metrics: &mut Metrics) {
        self.add_metrics(metrics);
    }

    fn drop_banned(&mut self, node: &Node) {
        self.topics.drop_banned(node);
    }

    fn handle_identified(&mut self, _: Instant, peer: &PeerId, info: &RemoteInfo) {
        self.members.handle_identified(peer, info.addrs());
    }

    fn handle_dial_failed(&mut self, now: Instant, peer: &PeerId, attempts: &[FailedAttempt]) {
        self.members.handle_dial_failed(now, peer, attempts);
    }

    fn handle_dialed(&mut self, now: Instant, outcome: &Dialed) {
        self.wake(now);
        self.members.handle_dialed(outcome);
        self.settle(now);
    }

    fn handle_last_heard(&mut self, _: Instant, peer: &PeerId, at: Option<Instant>) {
        if let Some(at) = at {
            self.members.handle_last_heard(peer, at);
        }
    }

    fn poll_wish(&mut self) -> Option<Wish> {
        let failure = self.failure.take().map(|cause| Wish::ReportLoss { peer: None, messages: 0, cause });
        failure.or_else(|| self.members.poll_wish())
    }

    /// Only now, because the application's handlers can write while the node drains.
    fn handle_shutdown(&mut self, now: Instant) {
        self.leave_unattended(now);
    }

    fn pending_calls(&self) -> usize {
        if self.has_left { 0 } else { self.cache.running_requests() }
    }

    fn pending_work(&self) -> usize {
        (self.is_unattended && (!self.has_left || self.failure.is_some())).into()
    }

    fn poll_event(&mut self) -> Option<Event> {
        self.events.pop_front().or_else(|| self.state.poll_changed().map(Event::State))
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let of_saver = self.saver.as_ref().filter(|_| !self.has_left).map(|saver| saver.poll_timeout());
        let of_parts = self.cache.poll_timeout().into_iter().chain(of_saver).min();
        let Some(heartbeat) = self.members.poll_timeout() else { return of_parts };
        Some(heartbeat.min(self.state.poll_timeout()).min(of_parts.unwrap_or(Instant::NEVER)))
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.wake(now);
        let was_heartbeat_due = self.members.handle_timeout(now);
        self.apply_changes(now);
        self.state.handle_timeout(now);
        self.cache.handle_timeout(now, &mut self.clock);

        let saver = self.saver.as_mut().filter(|saver| saver.poll_timeout() <= now && !self.has_left);
        let was_saver_due = saver.is_some();
        if let Some(saver) = saver {
            saver.handle_timeout(now);
        }

        if was_heartbeat_due {
            self.choose_links(now);
            self.topics.handle_heartbeat(self.members.runs());
            if let Some(saver) = &mut self.saver {
                saver.handle_heartbeat(now, self.state.digest(), self.members.view().members().len());
            }
        }

        if was_heartbeat_due || was_saver_due {
            self.review_problems(now);
        }
        self.settle(now);
    }
}

impl Machine for Instance {
    fn handle_peer(&mut self, now: Instant, peer: Peer, _: &ProtocolId, connection_info: &Arrival) {
        self.wake(now);
        self.members.handle_peer(now, peer, connection_info);
    }

    fn handle_reopened(&mut self, now: Instant, peer: Peer) {
        self.wake(now);
        self.members.handle_reopened(now, peer);
        self.settle(now);
    }

    fn handle_gone(&mut self, now: Instant, peer: Peer) {
        self.wake(now);
        self.members.handle_gone(now, peer);
        self.settle(now);
    }

    fn handle_message(&mut self, now: Instant, peer: Peer, message: Bytes) -> Result<(), Violation> {
        self.wake(now);
        let is_linked = self.members.hear(now, peer);
        match message.split_first().ok_or(Violation)? {
            (&MEMBERS, body) => self.members.handle_message(now, peer, body)?,
            (&STATE, _) if is_linked => {
                self.state.handle_message(now, &mut self.clock, peer, &message)?;
            }
            (&CACHE, _) if is_linked => self.cache.handle_message(now, &mut self.clock, peer, message)?,
            (&TOPICS, _) if is_linked => self.topics.handle_message(peer, &message)?,
            _ => {}
        }
        self.settle(now);
        Ok(())
    }

    fn poll_peer(&mut self) -> Option<Peer> {
        self.cache
            .poll_peer()
            .or_else(|| self.members.poll_peer())
            .or_else(|| self.state.poll_peer())
            .or_else(|| self.topics.poll_peer())
    }

    /// Heartbeats go first, so that a full pipe is no death. Copies go last, so that a hand-off delays no request.
    fn poll_message(&mut self, now: Instant, peer: Peer, out: &mut Out) {
        if self.members.poll_message(now, peer, out) {
            self.finish_leaving();
        } else if !self.cache.poll_message(now, peer, out)
            && !self.state.poll_message(now, &self.clock, peer, out)
            && !self.topics.poll_message(peer, out)
        {
            self.cache.poll_copies(now, peer, out);
        }
    }
}
