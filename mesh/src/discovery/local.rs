//! Joins mDNS to a node: when interfaces are scanned, what enters the book, and what counts as a failure.

use alloc::{
    collections::{BTreeSet, VecDeque},
    format,
    string::{String, ToString},
    vec::Vec,
};
use core::{mem, net::SocketAddr, time::Duration};

use septa_core::{
    Instant, PeerId,
    machine::Wish,
    node::{Component, Scope},
};

use super::Event;
use crate::mdns::{self, Interface, MAX_INTERFACES, Mdns};

/// How often interfaces and listeners are checked for changes.
const SCAN_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum number of packets that wait for the caller; further ones are lost, as on a network. Stops queries from
/// filling memory while the caller takes no events. An interface sends at most three at once.
const MAX_PACKETS: usize = 3 * MAX_INTERFACES;
const NOT_ANNOUNCED: &str =
    "local peers cannot find this node, as it listens on no network; listen on /ip4/0.0.0.0/tcp/0";

#[derive(Debug)]
pub(super) struct Local {
    pub(super) mdns: Mdns,
    pub(super) connected: BTreeSet<PeerId>,
    now: Instant,
    /// `None` until the caller has answered.
    next_scan: Option<Instant>,
    should_scan: bool,
    /// Why the last scan failed, unless the interfaces of an earlier one remain.
    scan_error: Option<String>,
    has_reported_failure: bool,
    packets: VecDeque<(Interface, Vec<u8>)>,
}

impl Local {
    pub(super) fn new(mdns: Mdns) -> Self {
        Self {
            mdns,
            connected: BTreeSet::new(),
            now: Instant::EPOCH,
            next_scan: None,
            should_scan: true,
            scan_error: None,
            has_reported_failure: false,
            packets: VecDeque::new(),
        }
    }

    pub(super) fn handle_interfaces(
        &mut self,
        now: Instant,
        scan: Result<&[Interface], String>,
        listeners: &[SocketAddr],
    ) {
        let error = match scan {
            Ok(interfaces) => {
                self.mdns.handle_interfaces(now, interfaces, listeners);
                None
            }
            Err(error) => Some(error),
        };
        self.scan_error = error.filter(|_| self.mdns.interfaces().next().is_none());
        self.next_scan = Some(now.saturating_add(SCAN_INTERVAL));
        self.packets.retain(|(interface, _)| self.mdns.interfaces().any(|needed| needed == *interface));
    }

    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.mdns.poll_timeout().into_iter().chain(self.next_scan).min()
    }

    pub(super) fn handle_timeout(&mut self, now: Instant) {
        self.now = now;
        self.should_scan |= self.next_scan.take_if(|at| *at <= now).is_some();
        while let Some((interface, packet)) = self.mdns.poll_packet(now) {
            // The caller reports only errors. The link counts as working only once a packet arrives.
            self.mdns.handle_io(now, interface, Ok(()));
            if self.packets.len() < MAX_PACKETS {
                self.packets.push_back((interface, packet));
            }
        }
    }

    pub(super) fn poll_wish(&mut self) -> Option<Wish> {
        Some(match self.mdns.poll_event(self.now) {
            // If the book is full, the address is still dialed.
            Some(mdns::Event::Found { peer, addr }) => Wish::Learn { peer, addr, source: None },
            Some(mdns::Event::Expired { peer, addr }) => Wish::Withdraw(peer, addr),
            None => {
                let addr = self.mdns.poll_dial(self.now, |peer| self.connected.contains(peer))?;
                Wish::Dial { addr, scope: Scope::Machine }
            }
        })
    }

    pub(super) fn poll_event(&mut self) -> Option<Event> {
        if !self.packets.is_empty() {
            return self.poll_packet();
        }
        let is_failing = self.scan_error.is_some() || self.mdns.problem().is_some();
        if mem::replace(&mut self.has_reported_failure, is_failing) == is_failing {
            return mem::take(&mut self.should_scan).then_some(Event::Scan);
        }
        Some(match self.failure() {
            Some(cause) => Event::Failing { component: Component::Mdns, cause },
            None => Event::Recovered { component: Component::Mdns },
        })
    }

    /// Replaces the queued packets with goodbyes, and expires all addresses.
    pub(super) fn close(&mut self) {
        self.packets = self.mdns.shutdown().into();
    }

    pub(super) fn poll_packet(&mut self) -> Option<Event> {
        self.packets.pop_front().map(|(interface, packet)| Event::Packet { interface, packet })
    }

    /// Why this node finds no local peers, or they do not find it.
    pub(super) fn problem(&self) -> Option<String> {
        let has_scanned = self.mdns.interfaces().next().is_some();
        self.failure().or_else(|| (has_scanned && !self.mdns.is_announcing()).then(|| NOT_ANNOUNCED.into()))
    }

    fn failure(&self) -> Option<String> {
        match &self.scan_error {
            Some(error) => Some(format!("no network for multicast is known: {error}; give a peer's address")),
            None => self.mdns.problem().map(ToString::to_string),
        }
    }
}

#[cfg(test)]
mod tests {
    use core::iter;

    use septa_core::{Seed, testing::identity};

    use super::*;

    #[test]
    fn packets_and_scans_do_not_pile_up_while_no_event_is_taken() {
        let mut local = Local::new(Mdns::new(Default::default(), identity(1).peer_id(), Seed::from_bytes([1; 32])));
        let interface = Interface { index: 1, ip: [10, 0, 0, 1].into(), prefix_len: 24 };
        local.handle_interfaces(Instant::EPOCH, Ok(&[interface]), &[([0, 0, 0, 0], 1).into()]);
        (0..2 * MAX_PACKETS).for_each(|_| local.handle_timeout(local.poll_timeout().unwrap()));
        let events = Vec::from_iter(iter::from_fn(|| local.poll_event()));
        assert_eq!(events.iter().filter(|event| matches!(event, Event::Packet { .. })).count(), MAX_PACKETS);
        assert_eq!(events.iter().filter(|event| **event == Event::Scan).count(), 1);
    }
}
