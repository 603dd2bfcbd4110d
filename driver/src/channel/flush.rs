//! Flushes one handle of a channel, together with the closed channels of its name.

use std::{
    collections::BTreeMap,
    future::poll_fn,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::Poll,
};

use septa_core::{
    PeerId, ProtocolId,
    channel::{Channel as Machine, LossCursor, UntoldLosses},
    node::Undelivered,
};

use super::Interest;
use crate::{Node, machine::Handle};

/// The channels of a node. It is locked before a machine, and an older machine before a newer one.
#[derive(Default)]
struct Registry {
    /// Those with a handle or a task, numbered in the order of their opening.
    machines: BTreeMap<(ProtocolId, u64), Handle<Machine>>,
    last_number: u64,
    /// What remains of all others.
    losses: UntoldLosses,
}

/// The entry of a channel in the [`Registry`]. Its handles and its task share it.
struct Registration {
    registry: Arc<Mutex<Registry>>,
    protocol: ProtocolId,
    number: u64,
    machine: Handle<Machine>,
    /// If not, a flush need not lock the registry.
    has_predecessors: bool,
}

/// The state that one handle needs for its flushes.
pub(super) struct Flusher {
    channel: Arc<Registration>,
    /// Locked only while the machine is.
    losses: Mutex<LossCursor>,
}

impl Registry {
    fn opened_before(&self, protocol: &ProtocolId, number: u64) -> impl Iterator<Item = &Handle<Machine>> {
        self.machines.range((protocol.clone(), 0)..(protocol.clone(), number)).map(|(_, machine)| machine)
    }
}

impl Registration {
    fn new(node: &Node, protocol: &ProtocolId, machine: &Handle<Machine>) -> Self {
        let registry = node.extension::<Mutex<Registry>>();
        let mut channels = lock(&registry);
        channels.last_number += 1;
        let number = channels.last_number;
        let has_predecessors =
            channels.opened_before(protocol, number).next().is_some() || channels.losses.contains(protocol);
        channels.machines.insert((protocol.clone(), number), machine.clone());
        drop(channels);

        Self { registry, protocol: protocol.clone(), number, machine: machine.clone(), has_predecessors }
    }

    /// Waits for the closed channels of this name, and takes over their losses.
    async fn flush_predecessors(&self, peer: PeerId) -> Result<(), Undelivered> {
        let predecessors: Vec<_> = lock(&self.registry).opened_before(&self.protocol, self.number).cloned().collect();
        for predecessor in predecessors {
            let (flush, turn) = predecessor.with(|closed| (closed.flush(peer), predecessor.reserve_turn()));
            let poll = |closed: &mut Machine| self.machine.without_waking(|own| own.poll_predecessor(closed, flush));
            predecessor.wait_in_turn(turn, |closed| once_flushed(poll(closed), peer)).await?;
        }

        let mut registry = lock(&self.registry);
        self.machine.without_waking(|own| registry.losses.pass_to(own, self.number, peer));
        Ok(())
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut registry = lock(&self.registry);
        registry.machines.remove(&(self.protocol.clone(), self.number));
        self.machine.without_waking(|ended| registry.losses.take_from(ended, self.number));
    }
}

impl Flusher {
    /// Creates the flusher for the first handle of a channel.
    pub(super) fn new(node: &Node, protocol: &ProtocolId, machine: &Handle<Machine>) -> Self {
        let channel = Arc::new(Registration::new(node, protocol, machine));
        machine.keep_while_running(channel.clone());
        Self::of(channel)
    }

    fn of(channel: Arc<Registration>) -> Self {
        let losses = channel.machine.without_waking(|channel| channel.loss_cursor());
        Self { channel, losses: Mutex::new(losses) }
    }

    pub(super) async fn flush(&self, peer: PeerId) -> Result<(), Undelivered> {
        let machine = &self.channel.machine;
        // Begun first, so that it does not cover the messages that are sent while it waits for the closed channels.
        // Flushes end in the order in which they begin, so that is their order in the line.
        let (flush, turn) =
            machine.with(|channel| (channel.flush_for(&lock(&self.losses), peer), machine.reserve_turn()));
        if self.channel.has_predecessors {
            self.channel.flush_predecessors(peer).await?;
        }

        poll_fn(|cx| machine.poll_proceed(cx)).await;
        let check = |channel: &mut Machine| once_flushed(channel.poll_flush_for(&mut lock(&self.losses), flush), peer);
        machine.wait_in_turn(turn, check).await
    }
}

/// A clone learns only of later losses.
impl Clone for Flusher {
    fn clone(&self) -> Self {
        Self::of(self.channel.clone())
    }
}

fn once_flushed<T>(poll: Poll<T>, peer: PeerId) -> Result<T, Interest> {
    match poll {
        Poll::Ready(outcome) => Ok(outcome),
        Poll::Pending => Err(Interest::Flushed(peer)),
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
