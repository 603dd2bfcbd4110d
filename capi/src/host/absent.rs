//! Why a kept peer is away. That decides whether a binding queues a message for it, and explains the loss of messages.

use std::collections::BTreeMap;

use septa_core::{
    PeerId,
    machine::Unreached,
    node::{self, FailedAttempt, Intent, UndeliveredCause},
};

use super::{Host, Running};
use crate::{Error, ErrorKind, Result, parse_peer};

#[derive(Default)]
pub(super) struct AbsentPeers {
    /// Why the latest dial of each kept peer has failed.
    failures: BTreeMap<PeerId, Failure>,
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

impl Host {
    /// Whether a kept peer is known to be away, so that a message should be queued without waiting for a dial.
    ///
    /// If so, the next dials also try `address`. A peer is not away if the cause will not pass, such as a wrong key:
    /// the caller dials, and gets that error. This call fails for a peer that keeps denying this node.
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
}

impl AbsentPeers {
    /// Forgets the failure of a peer that is no longer kept.
    pub(super) fn forget_failure(&mut self, peer: &PeerId) {
        self.failures.remove(peer);
    }

    /// Returns why the latest dial of a kept peer has failed.
    pub(super) fn failure_of(&self, peer: &PeerId) -> Option<Error> {
        self.failures.get(peer).map(|failure| cannot_connect(peer, &failure.reason))
    }
}

impl Running {
    /// Follows the dials and connections of kept peers.
    pub(super) fn watch_absent_peers(&mut self, event: &node::Event) {
        match event {
            node::Event::DialFailed { peer, attempts, .. } if self.is_away(peer) => {
                self.handle_failed_dial(*peer, attempts);
            }
            node::Event::Closed { peer: Some(peer), was_open: true, reason, .. } if !reason.is_denial() => {
                self.absent.forget_failure(peer);
            }
            node::Event::Undelivered(report) if report.is_queued && report.cause == UndeliveredCause::Denied => {
                if let Some(peer) = report.peer.filter(|peer| self.is_kept(peer)) {
                    let failure = Failure { kind: FailureKind::Denied, reason: report.cause.to_string() };
                    self.absent.failures.insert(peer, failure);
                }
            }
            _ => {}
        }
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

    fn is_kept(&self, peer: &PeerId) -> bool {
        self.core.node().book().intent(peer) == Some(Intent::Persistent)
    }
}

fn cannot_connect(peer: &PeerId, reason: &str) -> Error {
    ErrorKind::NotConnected.because(format_args!("cannot connect to {peer}: {reason}")).of_dial()
}
