//! Machines on hosts, with real connections.

use alloc::vec::Vec;
use core::{iter, mem, time::Duration};

use bytes::Bytes;

use crate::{
    connection,
    host::{Event, StreamId},
    machine::{Carrier, Limits, Protocol, Runnable},
    node::{self, Misbehaviour},
    testing::{
        hosts::{Net, peer},
        machines::{Probe, Seen},
    },
};

pub(super) const SECOND: Duration = Duration::from_secs(1);

pub(super) struct World<M: Protocol> {
    pub(super) net: Net,
    /// The carriers of the first hosts. The test itself plays the others.
    pub(super) carriers: Vec<Carrier<M>>,
    /// Streams that were accepted by hosts without a carrier.
    pub(super) accepted: Vec<StreamId>,
    /// The events of all nodes.
    pub(super) node_events: Vec<node::Event>,
}

pub(super) fn probes<F: Default>(count: usize, limits: Limits) -> impl Iterator<Item = Probe<F>> {
    (0..count).map(move |_| Probe { limits, ..Probe::default() })
}

pub(super) fn message(body: impl Into<Bytes>) -> Seen {
    Seen::Message(body.into())
}

impl<M: Protocol> World<M> {
    pub(super) fn new<F>(hosts: usize, machines: impl IntoIterator<Item = M>) -> Self
    where
        M: Runnable<F>,
    {
        let carriers: Vec<_> = machines.into_iter().map(Carrier::new).collect();
        let provider = crate::testing::default_provider();
        let mut net = Net::new(hosts, 1, &node::Config::default(), &connection::Config::default(), &provider);
        for (host, carrier) in net.hosts.iter_mut().zip(carriers.iter().cycle()) {
            host.serve(net.now, &carrier.machine().served().iter().cloned().collect());
        }
        Self { net, carriers, accepted: Vec::new(), node_events: Vec::new() }
    }

    /// Connects all other hosts to the first, and discards the events of that.
    pub(super) fn star(mut self) -> Self {
        (1..self.net.hosts.len()).for_each(|host| self.net.keep(host, 0));
        self.run(SECOND);
        (0..self.carriers.len()).for_each(|host| drop(self.events(host)));
        self
    }

    /// Drives a carrier only at the start, after events and at its deadline, so that a lost wake-up shows.
    pub(super) fn run(&mut self, time: Duration) {
        let Self { net, carriers, accepted, node_events } = self;
        let (end, mut is_first) = (net.now.saturating_add(time), true);
        while net.now < end {
            for (number, host) in net.hosts.iter_mut().enumerate() {
                let events = mem::take(&mut net.events[number]);
                for event in &events {
                    if let Event::Node(event) = event {
                        node_events.push(event.clone());
                    }
                }
                let Some(carrier) = carriers.get_mut(number) else {
                    let stream = |event| if let Event::Accepted { stream, .. } = event { Some(stream) } else { None };
                    accepted.extend(events.into_iter().filter_map(stream));
                    continue;
                };
                let is_due = is_first || !events.is_empty() || carrier.poll_timeout().is_some_and(|at| at <= net.now);
                events.into_iter().for_each(|event| drop(carrier.handle(event)));
                while is_due && carrier.drive(net.now, host) {}
            }
            is_first = false;
            let next = carriers.iter().filter_map(Carrier::poll_timeout).fold(end, Ord::min);
            net.run(next.saturating_duration_since(net.now), |net| net.events.iter().any(|events| !events.is_empty()));
        }
    }

    pub(super) fn machine(&mut self, host: usize) -> &mut M {
        self.carriers[host].machine_mut()
    }

    pub(super) fn events(&mut self, host: usize) -> Vec<M::Event> {
        iter::from_fn(|| self.carriers[host].poll_event()).collect()
    }

    /// Lets a second pass, and takes the events of a host.
    pub(super) fn next_events(&mut self, host: usize) -> Vec<M::Event> {
        self.run(SECOND);
        self.events(host)
    }

    /// Writes raw bytes to the first host, on a new stream.
    pub(super) fn inject(&mut self, from: usize, bytes: &[u8]) -> StreamId {
        let host = &mut self.net.hosts[from];
        let stream = host.open(self.net.now, &peer(0), self.carriers[0].machine().served()).unwrap();
        assert_eq!(host.stream(stream).unwrap().write(bytes), Ok(bytes.len()));
        stream
    }

    /// Whether the first host has one invalid message on record for another.
    pub(super) fn has_reported(&self, host: usize) -> bool {
        self.net.hosts[0].node().score(&peer(host)) == Misbehaviour::InvalidMessage.penalty()
    }
}
