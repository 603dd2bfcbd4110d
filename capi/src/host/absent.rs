//! Messages for a peer that is away: when a binding queues them, and which losses its close must not hide.

use std::collections::BTreeMap;

use septa_core::{
    PeerId,
    machine::Unreached,
    node::{self, FailedAttempt, Intent, Provenance, Undelivered, UndeliveredCause, WallTime},
};

use super::{Host, Running};
use crate::{Error, ErrorKind, Result, parse_peer};

/// Maximum number of queues whose losses are remembered. Stops a program that never asks for them from filling memory.
const MAX_LOSSES: usize = 4096;
/// Maximum number of losses that one error describes.
const MAX_DESCRIBED: usize = 8;

/// A peer, and the handle of a channel.
type Queue = (PeerId, u64);

#[derive(Default)]
pub(super) struct AbsentPeers {
    /// Why the latest dial of each kept peer has failed.
    failures: BTreeMap<PeerId, Failure>,
    /// The queues that have taken a message while their peer was away, with the reason at that time.
    queues: BTreeMap<Queue, Option<String>>,
    /// The losses of those queues that the program has not handled.
    losses: BTreeMap<Queue, Loss>,
}

struct Failure {
    kind: FailureKind,
    reason: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum FailureKind {
    /// The peer may come back.
    Passing,
    /// Another dial of the same addresses would fail too.
    Final,
    /// The peer keeps denying this node. A dial would not show that, because the denial follows the handshake.
    Denied,
}

struct Loss {
    /// The number of messages that the program has not taken back.
    messages: u64,
    reason: String,
}

impl Host {
    /// Whether a kept peer is known to be away, so that a message should be queued without waiting for a dial.
    ///
    /// If so, the next dials also try `address`. A peer is not away if the cause will not pass, such as a wrong key:
    /// the caller dials, and gets that error. This call fails for a peer that keeps denying this node.
    #[doc(hidden)]
    pub fn is_redialing(&mut self, now: u64, address: &str) -> Result<bool> {
        let (running, _) = self.at(now)?;
        let peer = parse_peer(address)?;
        if !running.is_away(&peer) || running.core.node().peer_info(&peer).is_none_or(|info| info.failures == 0) {
            return Ok(false);
        }

        running.add_peer(address, Intent::Persistent)?;
        match running.absent.failures.get(&peer) {
            Some(Failure { kind: FailureKind::Final, .. }) => Ok(false),
            Some(Failure { kind: FailureKind::Denied, reason }) => Err(cannot_connect(&peer, reason)),
            Some(Failure { kind: FailureKind::Passing, .. }) | None => Ok(true),
        }
    }

    /// Describes the messages that were queued for a peer while it was away, and then given up.
    ///
    /// A binding fails its close with this, because its `send` has hidden the failed dial. Messages do not count once a
    /// [flush](Self::flush) has reported their loss, or the program has [taken them back](Self::take_returned).
    pub fn losses_to_absent_peers(&mut self) -> Result<Option<String>> {
        let losses = &self.running()?.absent.losses;
        let mut parts = Vec::new();
        for Loss { messages, reason } in losses.values().take(MAX_DESCRIBED) {
            parts.push(format!("{reason}; messages that were given up: {messages}"));
        }
        if losses.len() > MAX_DESCRIBED {
            parts.push(format!("and those of {} more queues", losses.len() - MAX_DESCRIBED));
        }
        Ok((!parts.is_empty()).then(|| parts.join("; ")))
    }
}

impl AbsentPeers {
    /// Forgets the failure of a peer that is no longer kept. Its queued messages still count.
    pub(super) fn forget_failure(&mut self, peer: &PeerId) {
        self.failures.remove(peer);
    }

    /// Notes that the program has taken back a message that was given up.
    pub(super) fn handle_returned(&mut self, queue: Queue) {
        let Some(loss) = self.losses.get_mut(&queue) else { return };
        loss.messages = loss.messages.saturating_sub(1);
        if loss.messages == 0 {
            self.losses.remove(&queue);
        }
    }
}

impl Running {
    /// Follows the dials and connections of kept peers.
    pub(super) fn watch_absent_peers(&mut self, event: &node::Event) {
        match event {
            node::Event::DialFailed { peer, attempts, .. } if self.is_away(peer) => {
                self.handle_failed_dial(*peer, attempts);
            }
            node::Event::Closed { peer: Some(peer), was_open: true, reason, .. } => {
                if !reason.is_denial() {
                    self.absent.forget_failure(peer);
                }
                let queues = self.absent.queues.range((*peer, 0)..=(*peer, u64::MAX));
                for queue in Vec::from_iter(queues.map(|(queue, _)| *queue)) {
                    self.forget_if_empty(queue);
                }
            }
            _ => {}
        }
    }

    /// Notes that a queue has taken a message.
    pub(super) fn handle_queued(&mut self, queue: Queue) {
        let (peer, _) = &queue;
        if self.is_away(peer) {
            let reason = self.absent.failures.get(peer).map(|failure| failure.reason.clone());
            self.absent.queues.insert(queue, reason);
        }
    }

    /// Forgets that a queue's peer was away, once the messages of that time are delivered or given up.
    pub(super) fn forget_if_empty(&mut self, queue: Queue) {
        if !self.absent.queues.contains_key(&queue) {
            return;
        }
        let (peer, handle) = queue;
        let stats = self.channel(handle).ok().and_then(|channel| self.core[channel].stats(&peer));
        if stats.is_none_or(|stats| stats.messages == 0 && stats.unacknowledged == 0) {
            self.absent.queues.remove(&queue);
        }
    }

    /// Notes that a flush has told the program of a queue's losses.
    pub(super) fn handle_failed_flush(&mut self, queue: Queue) {
        self.absent.losses.remove(&queue);
        // The node's report of the same loss can come later.
        self.forget_if_empty(queue);
    }

    /// Learns from a report about the channel with this handle.
    pub(super) fn handle_undelivered(&mut self, handle: u64, report: &Undelivered) {
        let Some(peer) = report.peer else { return };
        let is_denied = report.cause == UndeliveredCause::Denied && self.is_kept(&peer);
        if report.is_queued {
            if is_denied {
                let failure = Failure { kind: FailureKind::Denied, reason: report.cause.to_string() };
                self.absent.failures.insert(peer, failure);
            }
            return;
        }

        let queue = (peer, handle);
        let reason = match (report.cause, self.absent.queues.get(&queue)) {
            (UndeliveredCause::NotConnected, Some(Some(reason))) => Some(reason.clone()),
            // Otherwise the peer has come back, and the messages have left.
            (cause, Some(_)) if is_unreached(cause) || !report.is_in_doubt => Some(cause.to_string()),
            // A peer that denies this node looks connected until the denial arrives.
            (cause, None) if is_denied => Some(cause.to_string()),
            // So does one that has stopped, until this node reads its sockets.
            (cause, None) if is_unreached(cause) && !report.is_in_doubt && self.is_named(&peer) => {
                let failure = self.absent.failures.get(&peer);
                Some(failure.map_or_else(|| cause.to_string(), |failure| failure.reason.clone()))
            }
            _ => None,
        };
        let losses = &mut self.absent.losses;
        if let Some(reason) = reason.filter(|_| losses.len() < MAX_LOSSES || losses.contains_key(&queue)) {
            let earlier = losses.get(&queue).map_or(0, |loss| loss.messages);
            let action = if is_unreached(report.cause) { "connect" } else { "deliver" };
            let reason = format!("cannot {action} to {peer}: {reason}");
            losses.insert(queue, Loss { messages: earlier.saturating_add(report.messages), reason });
        }
        self.forget_if_empty(queue);
    }

    fn handle_failed_dial(&mut self, peer: PeerId, attempts: &[FailedAttempt]) {
        // Over TLS, a denial fails the dial itself.
        let was_denied = self.absent.failures.get(&peer).is_some_and(|failure| failure.kind == FailureKind::Denied);
        if was_denied && attempts.iter().any(|attempt| attempt.why.code() == "denied") {
            return;
        }

        let unreached = Unreached::Failed { attempts: attempts.to_vec(), retry_at: None };
        let kind = if unreached.final_cause().is_some() { FailureKind::Final } else { FailureKind::Passing };
        self.absent.failures.insert(peer, Failure { kind, reason: unreached.to_string() });
    }

    fn is_away(&self, peer: &PeerId) -> bool {
        self.core.node().connection_to(peer).is_none() && self.is_kept(peer)
    }

    /// Whether the program has kept the peer or given its address. A reply to a visitor that has left fails no close.
    fn is_named(&self, peer: &PeerId) -> bool {
        let known = self.core.node().book().get(peer, self.now, WallTime::default());
        self.is_kept(peer)
            || known.is_some_and(|known| known.addrs.iter().any(|it| it.provenance == Provenance::Manual))
    }

    fn is_kept(&self, peer: &PeerId) -> bool {
        self.core.node().book().intent(peer) == Some(Intent::Persistent)
    }
}

fn is_unreached(cause: UndeliveredCause) -> bool {
    use UndeliveredCause::{Denied, Incompatible, NotConnected, WrongPeer};
    matches!(cause, NotConnected | Denied | WrongPeer | Incompatible)
}

fn cannot_connect(peer: &PeerId, reason: &str) -> Error {
    ErrorKind::NotConnected.because(format_args!("cannot connect to {peer}: {reason}")).of_dial()
}
