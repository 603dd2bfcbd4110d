//! Hostile peers that also check what honest nodes send them.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use septa_core::{Instant, machine::Peer};
use septa_mesh::{
    adversary::{Outbox, Sybil, Tactic, forgery},
    gossip::wire::{Control, Message, Origin, RpcBuilder},
};

use super::workload::{MESSAGE_LEN, TOPIC};
use crate::{
    Coverage, Referee,
    suite::{coverage, setup::lock},
};

const BACKOFF: Duration = Duration::from_secs(5);

/// Sends all peers a forgery of the message that will follow `last`, and returns its origin.
pub(super) fn forge_next(last: Origin, outbox: &mut Outbox) -> Origin {
    let next = Origin { seqno: last.seqno + 1, ..last };
    outbox.broadcast(RpcBuilder::new().message(&forgery(&next, TOPIC.as_bytes(), &[0xff; MESSAGE_LEN])));
    next
}

/// Forges the successor of each message that it sees, whatever penalty that brings.
#[derive(Default)]
pub(super) struct Forger {
    last: Option<Origin>,
}

impl Tactic for Forger {
    fn handle_message(&mut self, _: Instant, _: Peer, message: Message<'_>, outbox: &mut Outbox) {
        if let Some(origin) = message.origin().filter(|origin| self.last.replace(*origin) != Some(*origin)) {
            forge_next(origin, outbox);
        }
    }
}

/// Answers each GRAFT with a PRUNE, and checks that the next one waits for the backoff.
pub(super) struct BackoffWatcher {
    pub(super) referee: Referee,
    pub(super) coverage: Coverage,
    pub(super) pruned: BTreeMap<Peer, Instant>,
}

impl Tactic for BackoffWatcher {
    fn handle_subscriber(&mut self, peer: Peer, _: &[u8], _: &mut Outbox) {
        // The peer may have restarted, or lost the PRUNE with its connection.
        self.pruned.remove(&peer);
    }

    fn handle_control(&mut self, now: Instant, peer: Peer, control: Control<'_>, outbox: &mut Outbox) {
        let Control::Graft { topic } = control else { return };
        outbox.send(peer, RpcBuilder::new().prune(topic, BACKOFF.as_secs()));
        match self.pruned.insert(peer, now).map(|at| now.saturating_duration_since(at)) {
            Some(waited) if waited < BACKOFF => {
                self.referee.blame("no GRAFT within a backoff", format!("one came after {waited:?} of {BACKOFF:?}"));
            }
            Some(_) => self.coverage.note(coverage::REGRAFTED),
            None => {}
        }
    }
}

/// A [`Sybil`]. From its place in the mesh, it checks that a forgery makes no node decline the real message.
pub(super) struct WatchfulSybil {
    pub(super) referee: Referee,
    pub(super) coverage: Coverage,
    /// A message that has been forged and not yet published.
    pub(super) unpublished: Arc<Mutex<Option<Origin>>>,
}

impl Tactic for WatchfulSybil {
    fn handle_subscriber(&mut self, peer: Peer, topic: &[u8], outbox: &mut Outbox) {
        Sybil.handle_subscriber(peer, topic, outbox);
    }

    fn handle_message(&mut self, _: Instant, _: Peer, _: Message<'_>, _: &mut Outbox) {
        self.coverage.note(coverage::SYBIL_FED);
    }

    fn handle_control(&mut self, now: Instant, peer: Peer, control: Control<'_>, outbox: &mut Outbox) {
        if let Control::IDontWant { ids } = &control
            && let Some(origin) = *lock(&self.unpublished)
            && ids.clone().any(|id| id == self.id(&origin))
        {
            self.referee.blame("no IDONTWANT for a forgery", format!("{origin:?} was declined before it existed"));
        }
        Sybil.handle_control(now, peer, control, outbox);
    }
}
