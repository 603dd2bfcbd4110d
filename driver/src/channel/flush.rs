//! Flushes one handle of a channel, together with the closed channels of its name that were still delivering.

use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    task::Poll,
};

use septa_core::{
    PeerId, ProtocolId,
    channel::{Channel as Machine, LossCursor},
    node::Undelivered,
};

use super::Interest;
use crate::{
    Node,
    machine::{Handle, WeakHandle},
};

/// The channels of a node that have a handle or a task, oldest first.
#[derive(Default)]
struct Channels(Mutex<Vec<(ProtocolId, WeakHandle<Machine>)>>);

/// The machines whose messages the flush of one handle covers.
pub(super) struct Flusher {
    earlier: Vec<Watched>,
    own: Watched,
}

struct Watched {
    machine: Handle<Machine>,
    /// Locked only while the machine is.
    losses: Mutex<LossCursor>,
}

impl Flusher {
    /// Creates the flusher for the first handle of a channel.
    pub(super) fn new(node: &Node, protocol: &ProtocolId, machine: &Handle<Machine>) -> Self {
        let channels = node.extension::<Channels>();
        let mut channels = channels.0.lock().unwrap_or_else(PoisonError::into_inner);
        channels.retain(|(_, other)| other.is_alive());
        let namesakes = channels.iter().filter(|(other, _)| other == protocol);
        let earlier: Vec<_> = namesakes.filter_map(|(_, other)| other.upgrade()).collect();
        channels.push((protocol.clone(), machine.downgrade()));
        drop(channels);

        Self::watching(earlier.iter(), machine)
    }

    fn watching<'a>(earlier: impl Iterator<Item = &'a Handle<Machine>>, own: &Handle<Machine>) -> Self {
        let delivering = earlier.filter(|machine| !machine.without_events(|channel| channel.is_settled()));
        Self { earlier: delivering.map(Watched::new).collect(), own: Watched::new(own) }
    }

    pub(super) async fn flush(&self, peer: PeerId) -> Result<(), Undelivered> {
        // Begun first, so that it does not cover the messages that are sent while the others wait.
        let own = self.own.flush(peer);
        for closed in &self.earlier {
            closed.flush(peer).await?;
        }
        own.await
    }
}

/// A clone learns only of later losses.
impl Clone for Flusher {
    fn clone(&self) -> Self {
        Self::watching(self.earlier.iter().map(|closed| &closed.machine), &self.own.machine)
    }
}

impl Watched {
    fn new(machine: &Handle<Machine>) -> Self {
        let losses = machine.without_events(|channel| channel.loss_cursor());
        Self { machine: machine.clone(), losses: Mutex::new(losses) }
    }

    fn flush(&self, peer: PeerId) -> impl Future<Output = Result<(), Undelivered>> {
        let flush = self.machine.with(|channel| channel.flush_for(&self.losses(), peer));
        self.machine.wait(move |channel| match channel.poll_flush_for(&mut self.losses(), flush) {
            Poll::Ready(outcome) => Ok(outcome),
            Poll::Pending => Err(Interest::Flushed(peer)),
        })
    }

    fn losses(&self) -> MutexGuard<'_, LossCursor> {
        self.losses.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
