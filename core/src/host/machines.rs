//! Runs protocol machines: passes them their events, gives them turns, and includes their deadlines.

use alloc::{boxed::Box, vec::Vec};
use core::{
    any::Any,
    fmt,
    marker::PhantomData,
    mem,
    ops::{Index, IndexMut},
};

use super::{Event, Host, MAX_CLOSED, Output, StreamId, traversal::Companion};
use crate::{
    Connection, ConnectionId, Instant, ProtocolId,
    connection::codes,
    machine::{AcceptError, Carrier, Handover, Protocol, Runnable},
    metrics::Metrics,
    node::{Node, Path, Stage},
    time::earlier,
};

/// Maximum number of rounds of the machines in one call. Each writes one batch to each peer. Stops a machine that always
/// has work from keeping the loop away from its sockets.
const MAX_ROUNDS: usize = 64;

/// Names a machine of a host in [`Event::Machine`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct MachineId(usize);

/// A machine that a host [runs](Host::run). Index the host with it to use the machine.
///
/// It is only for that host. After [`Host::stop`], using it panics. On another host it panics or names another machine.
pub struct Running<M> {
    id: MachineId,
    machine: PhantomData<fn() -> M>,
}

/// The machines of a host, in the order of their ids. Bounded by the application, which adds them.
#[derive(Default)]
pub(super) struct Machines {
    slots: Vec<Slot>,
    next_id: usize,
}

struct Slot {
    id: MachineId,
    carrier: Box<dyn AnyCarried>,
    /// Whether it needs a round before its deadline.
    is_due: bool,
    /// Whether the application may only have read it. The next poll gives it a round, but the loop need not wake for that.
    is_borrowed: bool,
    /// Whether the application has been told of events, and has not taken them all since.
    is_event_reported: bool,
    /// The same for streams that the machine has handed over.
    is_handover_reported: bool,
    /// Whether identify lists its protocols.
    is_announced: bool,
    /// Its part of a bounded heap, in bytes.
    reserved: usize,
}

/// A machine on its carrier.
struct Carried<M: Protocol> {
    carrier: Carrier<M>,
    companion: Option<Box<dyn Companion<M>>>,
}

/// A [`Carried`] of any machine.
trait AnyCarried: Any + Send + Sync {
    fn served(&self) -> &[ProtocolId];
    fn is_announced(&self) -> bool;
    fn handle(&mut self, event: Event) -> Option<Event>;
    fn drive(&mut self, now: Instant, host: &mut Host) -> bool;
    fn drop_banned(&mut self, node: &Node);
    fn drain(&mut self);
    fn work(&self) -> Option<usize>;
    fn calls(&self) -> usize;
    fn backlog(&self) -> usize;
    fn has_undelivered(&self) -> bool;
    fn stop(&mut self, now: Instant, host: &mut Host);
    fn has_event(&self) -> bool;
    fn has_handover(&self) -> bool;
    fn has_new_event(&self) -> Option<bool>;
    fn poll_timeout(&self) -> Option<Instant>;
    fn collect_metrics(&self, now: Instant, metrics: &mut Metrics);
}

impl<M: Protocol<Event: Send + Sync> + Send + Sync + 'static> AnyCarried for Carried<M> {
    fn served(&self) -> &[ProtocolId] {
        self.carrier.machine().served()
    }

    fn is_announced(&self) -> bool {
        self.carrier.machine().is_announced()
    }

    fn handle(&mut self, event: Event) -> Option<Event> {
        let event = match &mut self.companion {
            Some(companion) => companion.handle(self.carrier.machine_mut(), event)?,
            None => event,
        };
        self.carrier.handle(event)
    }

    fn drive(&mut self, now: Instant, host: &mut Host) -> bool {
        let Self { carrier, companion } = self;
        let Some(companion) = companion else { return carrier.drive(now, host) };
        // Also before the round, so that the machine does not act on an outdated view of the host.
        companion.drive(now, carrier, host) | carrier.drive(now, host) | companion.drive(now, carrier, host)
    }

    fn drop_banned(&mut self, node: &Node) {
        self.carrier.drop_banned(node);
    }

    fn drain(&mut self) {
        self.carrier.drain();
    }

    fn work(&self) -> Option<usize> {
        self.carrier.work()
    }

    fn calls(&self) -> usize {
        self.carrier.calls()
    }

    fn backlog(&self) -> usize {
        self.carrier.backlog()
    }

    fn has_undelivered(&self) -> bool {
        self.carrier.has_undelivered()
    }

    fn stop(&mut self, now: Instant, host: &mut Host) {
        self.carrier.stop(now, host);
    }

    fn has_event(&self) -> bool {
        self.carrier.has_event()
    }

    fn has_handover(&self) -> bool {
        self.carrier.has_handover()
    }

    fn has_new_event(&self) -> Option<bool> {
        self.carrier.has_new_event()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        earlier(self.carrier.poll_timeout(), self.companion.as_ref().and_then(|companion| companion.poll_timeout()))
    }

    fn collect_metrics(&self, now: Instant, metrics: &mut Metrics) {
        self.carrier.collect_metrics(now, metrics);
    }
}

impl Host {
    /// Serves the protocols of a [machine](crate::machine) of any form, and runs it within [`poll`](Self::poll).
    ///
    /// Peers that are already connected arrive, too. `host[running]` is the machine, and [`Event::Machine`] announces
    /// its events. Changing the machine is a command, so poll again afterwards. A machine that is not `Send` and `Sync`
    /// needs a [`Carrier`] that you drive yourself.
    ///
    /// # Errors
    /// See [`AcceptError`]. The machine is dropped.
    #[doc(alias = "with_behaviour")]
    pub fn run<F, M>(&mut self, now: Instant, machine: M) -> Result<Running<M>, AcceptError>
    where
        M: Runnable<F, Event: Send + Sync> + Send + Sync + 'static,
    {
        self.run_with(now, machine, None)
    }

    /// Works like [`run`](Self::run), with a companion.
    #[doc(hidden)]
    pub fn run_with<F, M>(
        &mut self,
        now: Instant,
        machine: M,
        companion: Option<Box<dyn Companion<M>>>,
    ) -> Result<Running<M>, AcceptError>
    where
        M: Runnable<F, Event: Send + Sync> + Send + Sync + 'static,
    {
        self.builtins.as_ref().ok_or(AcceptError::Bare)?;
        if Host::is_shutting_down(self) {
            return Err(AcceptError::ShutDown);
        }
        let others = self.config.protocols.clone();
        if let Some(taken) = machine.served().iter().find(|protocol| others.iter().any(|other| other == *protocol)) {
            return Err(AcceptError::Taken { protocol: taken.clone() });
        }

        let mut carrier = Carrier::new(machine);
        if self.stage() == Stage::Draining {
            carrier.drain();
        }
        let reserved = self.heap.as_ref().map_or(0, |heap| carrier.bound_heap(heap.scale()));
        self.reserve_heap(reserved).map_err(|needed| AcceptError::HeapTooSmall { needed })?;

        let machines = self.machines.get_or_insert_default();
        let id = MachineId(machines.next_id);
        machines.next_id = machines.next_id.saturating_add(1);
        let is_announced = carrier.machine().is_announced();
        let carrier = Box::new(Carried { carrier, companion });
        machines.slots.push(Slot {
            id,
            carrier,
            is_due: true,
            is_borrowed: false,
            is_event_reported: false,
            is_handover_reported: false,
            is_announced,
            reserved,
        });

        self.serve(now, &others);
        Ok(Running { id, machine: PhantomData })
    }

    /// Returns the next event of a machine. After `None`, [`Event::Machine`] announces the next one.
    ///
    /// While [`max_events`](crate::machine::Limits::max_events) wait, the machine receives no messages.
    pub fn next_event<M: Protocol + 'static>(&mut self, running: Running<M>) -> Option<M::Event> {
        self.take_output(running, Carrier::poll_event)
    }

    /// Takes something from a machine, without asking for another [`poll`](Self::poll) if there is nothing.
    ///
    /// `host[running]` counts as a command, so a loop that reads in that way after its last poll never sleeps. Channels
    /// and requests do not need this call, because they know whether they were changed.
    pub fn take<M: Protocol + 'static, T>(
        &mut self,
        running: Running<M>,
        take: impl FnOnce(&mut M) -> Option<T>,
    ) -> Option<T> {
        let (is_due, carrier) = self.borrow(running);
        let taken = take(carrier.machine_mut());
        *is_due |= taken.is_some();
        taken
    }

    /// Returns the next stream that a [`Dialogue`](crate::machine::Dialogue) has handed over. It is announced like an
    /// event. Read it at once: data may already be waiting.
    pub fn next_stream<M: Protocol + 'static>(&mut self, running: Running<M>) -> Option<Handover<StreamId>> {
        self.take_output(running, Carrier::poll_handover)
    }

    /// [Stops](Carrier::stop) a machine and no longer serves its protocols. Returns it with the events that are left.
    pub fn stop<M: Protocol + 'static>(&mut self, now: Instant, running: Running<M>) -> Carrier<M> {
        self.advance(now);
        let place = self.place_of(running.id);
        let (machines, place) = known(self.machines.as_mut().zip(place));
        let slot = machines.slots.remove(place);
        if let Some(heap) = &mut self.heap {
            heap.release(slot.reserved);
        }
        let carried = (slot.carrier as Box<dyn Any>).downcast::<Carried<M>>().ok();
        let Carried { mut carrier, companion } = *known(carried);

        self.traversing.take_if(|traversing| traversing.machine == running.id);
        if let Some(mut companion) = companion {
            companion.stop(self.now, carrier.machine_mut(), self);
        }
        carrier.stop(self.now, self);

        let others = self.config.protocols.iter().filter(|protocol| !carrier.machine().served().contains(protocol));
        self.serve(now, &others.cloned().collect());
        carrier
    }

    /// Returns the first running machine of this type, for an event loop that does its I/O.
    #[doc(hidden)]
    pub fn find<M: Protocol + 'static>(&self) -> Option<Running<M>> {
        let slot = self.slots_of_machines().find(|slot| (&*slot.carrier as &dyn Any).is::<Carried<M>>())?;
        Some(Running { id: slot.id, machine: PhantomData })
    }

    /// The protocols that the machines serve.
    pub(super) fn machine_protocols(&self) -> impl Iterator<Item = &ProtocolId> {
        self.slots_of_machines().flat_map(|slot| slot.carrier.served())
    }

    /// Whether a machine keeps a protocol out of identify.
    pub(super) fn is_unannounced(&self, protocol: &ProtocolId) -> bool {
        self.slots_of_machines().any(|slot| !slot.is_announced && slot.carrier.served().contains(protocol))
    }

    /// Tells peers if the application has changed whether a machine is announced.
    fn update_announced(&mut self) {
        let mut has_changed = false;
        for slot in self.machines.iter_mut().flat_map(|machines| &mut machines.slots) {
            if slot.is_borrowed && slot.is_announced != slot.carrier.is_announced() {
                slot.is_announced = !slot.is_announced;
                has_changed = true;
            }
        }
        if let Some(builtins) = self.builtins.as_ref().filter(|_| has_changed) {
            // The versions were accepted before.
            let _ = self.announce(builtins.info.clone());
        }
    }

    pub(super) fn collect_machine_metrics(&self, metrics: &mut Metrics) {
        for slot in self.slots_of_machines() {
            slot.carrier.collect_metrics(self.now, metrics);
        }
    }

    pub(super) fn machines_deadline(&self) -> Option<Instant> {
        let is_due = |slot: &Slot| slot.is_due || (slot.is_borrowed && slot.carrier.has_new_event() == Some(true));
        let deadline = |slot: &Slot| if is_due(slot) { Some(self.now) } else { slot.carrier.poll_timeout() };
        self.slots_of_machines().filter_map(deadline).min().filter(|_| self.stage() != Stage::Stopping)
    }

    /// Works like [`poll`](Self::poll), for a host with machines.
    #[inline(never)]
    pub(super) fn poll_with_machines(&mut self, now: Instant, out: &mut [u8]) -> Option<Output> {
        self.update_announced();
        let mut rounds = 0..MAX_ROUNDS;
        loop {
            let Some(output) = self.poll_parts(now, out) else {
                if rounds.next().is_some() && self.drive_machines() {
                    continue;
                }
                if self.ending.is_some() && self.advance_shutdown() {
                    continue;
                }
                return self.machines.as_mut()?.report().map(Output::Event).or_else(|| self.poll_idle());
            };

            match self.take_for_circuit(output, out) {
                Some(Output::Event(event)) => {
                    let is_of_guest = matches!(event, Event::Connection { .. });
                    let is_crowded = self.closed.len() > MAX_CLOSED / 2 && matches!(event, Event::Node(_));
                    let rest = self.machines.as_mut()?.offer(event);
                    // A guest's connection is dropped with its unread data after its last event, and so is the oldest
                    // closed one when many close at once.
                    if (is_of_guest && rest.is_none()) || is_crowded {
                        self.drive_machines();
                    }
                    if let Some(event) = rest {
                        return Some(Output::Event(event));
                    }
                }
                Some(output) => return Some(output),
                None => {}
            }
        }
    }

    /// Gives every machine a round.
    pub(super) fn wake_machines(&mut self) {
        for slot in self.machines.iter_mut().flat_map(|machines| &mut machines.slots) {
            slot.is_due = true;
        }
    }

    /// Lets the machines write what the streams take at once.
    pub(super) fn flush_machines(&mut self) {
        for _ in 0..MAX_ROUNDS {
            if !self.drive_machines() {
                break;
            }
        }
    }

    /// Gives the machines a last round on a connection that the node has given up. Otherwise a message that was queued
    /// just before a disconnect would find no connection to open its stream on.
    pub(super) fn flush_before_close(&mut self, id: ConnectionId, code: u32) {
        let is_restricted = matches!(self.node.path(id), Some(Path::Relayed(circuit)) if circuit.is_restricted);
        if code == codes::connection::NO_ERROR && !is_restricted {
            let connection = self.connection_ref(id).filter(|connection| connection.is_ready());
            self.parting = connection.and_then(Connection::peer).map(|peer| Box::new((peer, id)));
        }
        self.flush_machines();
        self.parting = None;
    }

    /// Makes the machines refuse new work for the application.
    pub(super) fn drain_machines(&mut self) {
        for slot in self.machines.iter_mut().flat_map(|machines| &mut machines.slots) {
            slot.carrier.drain();
            slot.is_due = true;
        }
    }

    pub(super) fn work_of_machines(&self) -> usize {
        self.slots_of_machines().filter_map(|slot| slot.carrier.work()).fold(0, usize::saturating_add)
    }

    pub(super) fn calls_of_machines(&self) -> usize {
        self.slots_of_machines().map(|slot| slot.carrier.calls()).fold(0, usize::saturating_add)
    }

    /// Whether a peer's stream would be new work for the application: a request, or a stream that no machine serves.
    pub(super) fn brings_work(&self, protocol: &ProtocolId) -> bool {
        let server = self.slots_of_machines().find(|slot| slot.carrier.served().contains(protocol));
        server.is_none_or(|slot| slot.carrier.work().is_some())
    }

    pub(super) fn backlog_of_machines(&self) -> usize {
        self.slots_of_machines().map(|slot| slot.carrier.backlog()).fold(0, usize::saturating_add)
    }

    pub(super) fn have_machines_undelivered(&self) -> bool {
        self.slots_of_machines().any(|slot| slot.carrier.has_undelivered())
    }

    /// Stops the machines that have a backlog, which makes them report it. False if none has.
    pub(super) fn stop_undelivered_machines(&mut self) -> bool {
        let Some(mut machines) = self.machines.take() else { return false };

        let mut has_stopped = false;
        for slot in machines.slots.iter_mut().filter(|slot| slot.carrier.backlog() > 0) {
            slot.carrier.stop(self.now, self);
            slot.is_due = true;
            has_stopped = true;
        }

        self.machines = Some(machines);
        has_stopped
    }

    /// Gives each machine that is due one round. False if none was.
    fn drive_machines(&mut self) -> bool {
        let has_stopped = self.stage() == Stage::Stopping;
        let Some(mut machines) = self.machines.take_if(|_| !has_stopped) else { return false };

        let now = self.now;
        let mut has_driven = false;
        for slot in &mut machines.slots {
            slot.carrier.drop_banned(&self.node);
            slot.is_due |= mem::take(&mut slot.is_borrowed);
            if slot.is_due || slot.carrier.poll_timeout().is_some_and(|deadline| deadline <= now) {
                slot.is_due = slot.carrier.drive(now, self);
                // A round that does nothing can still have touched a connection.
                has_driven |= slot.is_due || self.has_backlog || !self.queue.is_empty();
            }
        }

        self.machines = Some(machines);
        has_driven
    }

    /// Lends a machine to the application. Also returns its [`Slot::is_due`].
    fn borrow<M: Protocol + 'static>(&mut self, running: Running<M>) -> (&mut bool, &mut Carrier<M>) {
        let slot = known(self.machines.as_mut().and_then(|machines| machines.slot_mut(running.id)));
        slot.is_borrowed = true;
        let carrier = &mut known((&mut *slot.carrier as &mut dyn Any).downcast_mut::<Carried<M>>()).carrier;
        // A program that has just banned a sender reads on without a poll.
        carrier.drop_banned(&self.node);
        (&mut slot.is_due, carrier)
    }

    fn take_output<M: Protocol + 'static, T>(
        &mut self,
        running: Running<M>,
        take: fn(&mut Carrier<M>) -> Option<T>,
    ) -> Option<T> {
        let slot = known(self.machines.as_mut().and_then(|machines| machines.slot_mut(running.id)));
        let carrier = &mut known((&mut *slot.carrier as &mut dyn Any).downcast_mut::<Carried<M>>()).carrier;
        slot.is_due |= carrier.is_full();

        let output = take(carrier);
        slot.is_event_reported &= carrier.has_event();
        slot.is_handover_reported &= carrier.has_handover();
        output
    }

    fn slots_of_machines(&self) -> impl Iterator<Item = &Slot> {
        self.machines.iter().flat_map(|machines| &machines.slots)
    }

    fn place_of(&self, id: MachineId) -> Option<usize> {
        self.slots_of_machines().position(|slot| slot.id == id)
    }
}

impl Machines {
    fn slot_mut(&mut self, id: MachineId) -> Option<&mut Slot> {
        self.slots.iter_mut().find(|slot| slot.id == id)
    }

    /// Passes an event to the machines. Returns it unless it is about a stream of theirs.
    fn offer(&mut self, mut event: Event) -> Option<Event> {
        let is_for_all = matches!(
            event,
            Event::Node(_) | Event::OpenUnblocked { .. } | Event::Identified { .. } | Event::IdentifyFailed { .. }
        );

        for slot in &mut self.slots {
            let rest = slot.carrier.handle(event);
            slot.is_due |= is_for_all || rest.is_none();
            event = rest?;
        }
        Some(event)
    }

    fn report(&mut self) -> Option<Event> {
        for slot in &mut self.slots {
            let had_event = mem::replace(&mut slot.is_event_reported, slot.carrier.has_event());
            let had_handover = mem::replace(&mut slot.is_handover_reported, slot.carrier.has_handover());
            if (slot.is_event_reported && !had_event) || (slot.is_handover_reported && !had_handover) {
                return Some(Event::Machine(slot.id));
            }
        }
        None
    }
}

impl<M: Protocol + 'static> Index<Running<M>> for Host {
    type Output = M;

    fn index(&self, running: Running<M>) -> &M {
        let slot = known(self.slots_of_machines().find(|slot| slot.id == running.id));
        known((&*slot.carrier as &dyn Any).downcast_ref::<Carried<M>>()).carrier.machine()
    }
}

/// The next [`poll`](Host::poll) sends what has resulted.
impl<M: Protocol + 'static> IndexMut<Running<M>> for Host {
    fn index_mut(&mut self, running: Running<M>) -> &mut M {
        let (is_due, carrier) = self.borrow(running);
        *is_due |= carrier.has_new_event().is_none();
        carrier.machine_mut()
    }
}

#[allow(clippy::expect_used, reason = "a mistake of the program, which no input can cause")]
#[track_caller]
fn known<T>(found: Option<T>) -> T {
    found.expect("the machine was stopped, or belongs to another host")
}

impl<M> Running<M> {
    /// The id in the machine's [`Event::Machine`].
    pub fn id(self) -> MachineId {
        self.id
    }
}

impl<M> Clone for Running<M> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<M> Copy for Running<M> {}

impl<M> fmt::Debug for Running<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Running").field(&self.id).finish()
    }
}

impl fmt::Debug for Machines {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.slots.iter().map(|slot| slot.carrier.served())).finish()
    }
}
