//! Carries out the events of a [`Nat`] on a [`Host`].

mod dial_backs;
mod port_map;
mod splices;

use alloc::{collections::BTreeMap, string::ToString, vec::Vec};
use core::iter::from_fn;

use septa_core::{
    Host, Instant, Multiaddr,
    connection::Tracking,
    host::{
        self, Running, StreamId,
        traversal::{Companion, Request},
    },
    machine::{AcceptError, Carrier, DialogueId, Transport},
    node::{self, Component, Route},
};

use crate::{Event, Nat, RelayError, relay::Splice};
use dial_backs::DialBacks;
use splices::Splices;

impl Nat {
    /// Runs the machine on a host, which then dials and accepts circuits. It must not be [stopped](Host::stop).
    ///
    /// The host's [announced](Host::announce) addresses count as its listeners. Hole punching also needs
    /// [`Host::share_ports`]. The host carries out all [events](Event), and reports relays that fail or recover as
    /// events of the node.
    ///
    /// * Put names and forwarded ports into `announce` of the machine's configuration.
    /// * For `Action::ConnectFrom`, bind the socket to the first of its `ports` that the system allows. Set
    ///   `SO_REUSEPORT` on these sockets and on the listeners. Without that, a punch reaches only open ports.
    /// * A peer is usable once its state is `Established`. On a limited circuit, `Host::open` fails with
    ///   `LimitedRelay`.
    /// * A relay needs the date. If the system corrects its clock, call `set_unix_time` on the machine.
    ///
    /// # Errors
    /// See [`AcceptError`].
    pub fn run_on(self, host: &mut Host, now: Instant) -> Result<Running<Self>, AcceptError> {
        let own = (self.local(), self.spare_port());
        let config = self.config.clone();
        let running = host.run_traversal(now, self, OnHost::default(), own)?;
        config.introduce_to(host.node_mut());
        Ok(running)
    }
}

#[derive(Default)]
struct OnHost {
    listeners: Vec<Multiaddr>,
    /// Streams that were handed over, until an event names them. At most one for each circuit that is being opened.
    streams: BTreeMap<DialogueId, StreamId>,
    splices: Splices,
    dial_backs: DialBacks,
}

impl Companion<Nat> for OnHost {
    fn handle(&mut self, _: &mut Nat, event: host::Event) -> Option<host::Event> {
        let is_taken = match &event {
            host::Event::Readable { stream, .. } | host::Event::Writable { stream, .. } => {
                self.splices.handle_ready(*stream) || self.streams.values().any(|waiting| waiting == stream)
            }
            host::Event::Connection { connection, event } => self.dial_backs.handle_event(*connection, event),
            _ => false,
        };
        (!is_taken).then_some(event)
    }

    fn drive(&mut self, now: Instant, carrier: &mut Carrier<Nat>, host: &mut Host) -> bool {
        let mut has_worked = false;
        if host.listen_addrs() != self.listeners {
            self.listeners = host.listen_addrs().to_vec();
            has_worked = true;
            carrier.machine_mut().set_listen_addrs(now, &self.listeners);
        }

        while let Some(request) = host.poll_request() {
            has_worked = true;
            match request {
                Request::Dial(attempt, addr, Route::Circuit { peer, scope, is_manual }) => {
                    carrier.machine_mut().dial(now, attempt, &addr, peer, scope, is_manual);
                }
                Request::Dial(attempt, ..) | Request::Cancel(attempt) => carrier.machine_mut().cancel(now, attempt),
                Request::GuestFailed(connection, why) => self.dial_backs.handle_failed(connection, &why),
            }
        }

        self.streams.extend(from_fn(|| carrier.poll_handover()).map(|handover| (handover.dialogue, handover.stream)));
        while let Some(event) = carrier.poll_event() {
            has_worked = true;
            self.carry_out(now, event, carrier.machine_mut(), host);
        }
        has_worked
            | self.splices.drive(now, carrier.machine_mut(), host)
            | self.dial_backs.drive(now, carrier.machine_mut(), host)
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.splices.poll_timeout().into_iter().chain(self.dial_backs.poll_timeout()).min()
    }
}

impl OnHost {
    fn carry_out(&mut self, now: Instant, event: Event, nat: &mut Nat, host: &mut Host) {
        match event {
            Event::Dialed { attempt, stream, circuit } => match self.streams.remove(&stream) {
                Some(stream) => host.handle_dialed_circuit(attempt, stream, circuit),
                None => host.node_mut().handle_dial_failed(now, attempt, RelayError::Lost.into()),
            },
            Event::DialFailed { attempt, why } => host.node_mut().handle_dial_failed(now, attempt, why.into()),
            Event::Accepted { source, stream, circuit } => {
                if let Some(stream) = self.streams.remove(&stream) {
                    host.handle_incoming_circuit(source, stream, circuit);
                }
            }
            Event::Splice { id, streams, budget, deadline } => match streams.map(|end| self.streams.remove(&end)) {
                [Some(source), Some(target)] => {
                    host.set_tracking(source, Tracking::Relayed);
                    host.set_tracking(target, Tracking::Relayed);
                    self.splices.insert(id, [source, target], Splice::new(budget, deadline), deadline);
                }
                ends => {
                    for stream in ends.into_iter().flatten() {
                        host.release(stream, None);
                    }
                    nat.handle_spliced(now, id);
                }
            },
            Event::Discard(stream) => {
                if let Some(stream) = self.streams.remove(&stream) {
                    host.release(stream, None);
                }
            }
            Event::DialBack(test) => self.dial_backs.begin(now, test, nat, host),
            Event::Announce(announcement) => host.set_traversal(nat.traversal(announcement)),
            Event::RelayFailing(relay, error) => {
                host.report(node::Event::Failing { component: Component::Relay(relay), cause: error.to_string() });
            }
            Event::RelayRecovered(relay) => host.report(node::Event::Recovered { component: Component::Relay(relay) }),
        }
    }
}
