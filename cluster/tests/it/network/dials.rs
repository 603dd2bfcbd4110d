//! Addresses, dials and the other commands of a machine.

use std::{
    collections::BTreeSet,
    net::{IpAddr, Ipv4Addr},
};

use septa_core::{
    Multiaddr, PeerId,
    connection::{CloseReason, DenyReason},
    machine::{Protocol, Wish},
    node::{DialFailure, Dialed, FailedAttempt},
};

use super::{Due, Life, Network, SECOND};

/// The address of host 0, as in core's `Swarm`.
const FIRST_IP: u32 = 0x0a00_0001;
/// Seconds between the SYNs to a silent host, up to the node's dial timeout.
const RETRIES: [u32; 4] = [1, 2, 4, 3];

/// A name for the hosts of all living processes, like that of a headless service.
pub(super) fn service_name() -> Multiaddr {
    "/dns4/shop.test/tcp/4001".parse().unwrap()
}

/// A load balancer, which passes each connection to a random living process.
pub(crate) fn balancer() -> Multiaddr {
    "/dns4/balancer.test/tcp/4001".parse().unwrap()
}

/// The address of a host, which has the number of its first node.
pub(crate) fn addr_of(host: usize) -> Multiaddr {
    Multiaddr::from_socket_addr((Ipv4Addr::from_bits(FIRST_IP + host as u32), 4001).into())
}

fn host_of(addr: &Multiaddr) -> Option<usize> {
    let IpAddr::V4(ip) = addr.socket_addr()?.ip() else { return None };
    Some((ip.to_bits() - FIRST_IP) as usize)
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Target {
    Peer(PeerId),
    Host(usize),
    Service,
    Balancer,
}

#[derive(Default)]
pub(super) struct Dial {
    pending: BTreeSet<usize>,
    retries: usize,
    reached: Vec<PeerId>,
    failed: Vec<FailedAttempt>,
}

impl Network {
    pub(super) fn grant(&mut self, node: usize, command: Wish) {
        match command {
            Wish::Connect(id) => self.dial(node, Target::Peer(id)),
            Wish::Dial { addr, .. } if addr == balancer() => self.dial(node, Target::Balancer),
            Wish::Dial { addr, .. } => self.dial(node, host_of(&addr).map_or(Target::Service, Target::Host)),
            Wish::Disconnect(id) => self.close(node, id),
            Wish::Reconnect(id) => {
                self.close(node, id);
                self.dial(node, Target::Peer(id));
            }
            Wish::Learn { peer, addr, .. } => self.processes[node].book.entry(peer).or_default().extend(host_of(&addr)),
            Wish::LastHeard(id) => {
                let at = self.processes[node].ends.get(&id).map(|&end| self.last_heard(end));
                self.processes[node].gate.handle_last_heard(self.now, &id, at);
            }
            command => panic!("the network does not model {command:?}"),
        }
    }

    fn dial(&mut self, node: usize, target: Target) {
        if self.processes[node].dials.contains_key(&target) {
            return;
        }
        let living = || self.processes.iter().filter(|other| other.is_alive()).map(|other| other.host);
        let pending = match target {
            Target::Peer(id) => self.processes[node].book.get(&id).cloned().unwrap_or_default(),
            Target::Host(host) => [host].into(),
            Target::Service => living().collect(),
            Target::Balancer => [self.rng.pick(&Vec::from_iter(living()))].into(),
        };
        self.processes[node].dials.insert(target, Dial { pending, ..Dial::default() });
        let handshake = self.max_latency + self.rng.time(4 * self.max_latency);
        self.schedule(handshake, Due::Dial(node, target.into()));
    }

    pub(super) fn continue_dial(&mut self, node: usize, target: Target) {
        match self.processes[node].life {
            Life::Running => {}
            Life::Paused => return self.schedule(SECOND / 10, Due::Dial(node, target.into())),
            Life::Killed | Life::Crashed => return,
        }
        let mut dial = self.processes[node].dials.remove(&target).unwrap();
        dial.pending.retain(|&host| {
            match self.attempt(node, host, target) {
                Err(DialFailure::TimedOut) if dial.retries < RETRIES.len() => return true,
                Err(why) => dial.failed.push(FailedAttempt { addr: addr_of(host), why }),
                Ok(id) => dial.reached.push(id),
            }
            false
        });
        self.touched.push(node);
        let process = &mut self.processes[node];
        let addr = match target {
            Target::Peer(id) if process.ends.contains_key(&id) => return,
            _ if !dial.pending.is_empty() => {
                let after = RETRIES[dial.retries] * SECOND;
                process.dials.insert(target, Dial { retries: dial.retries + 1, ..dial });
                return self.schedule(after, Due::Dial(node, target.into()));
            }
            Target::Peer(id) => return process.gate.handle_dial_failed(self.now, &id, &dial.failed),
            Target::Host(host) => addr_of(host),
            Target::Service => service_name(),
            Target::Balancer => balancer(),
        };
        process.gate.handle_dialed(self.now, &Dialed { addr, reached: dial.reached, failed: dial.failed });
    }

    fn attempt(&mut self, node: usize, host: usize, target: Target) -> Result<PeerId, DialFailure> {
        let other = self.processes.iter().rposition(|process| process.host == host).ok_or(DialFailure::Refused)?;
        let (dialer, listener, id) = (&self.processes[node], &self.processes[other], self.processes[other].id);
        match listener.life {
            _ if node == other => Err(DialFailure::Denied(DenyReason::SelfDial)),
            _ if self.is_cut(node, other) || self.is_cut(other, node) => Err(DialFailure::TimedOut),
            Life::Paused | Life::Crashed => Err(DialFailure::TimedOut),
            Life::Killed => Err(DialFailure::Refused),
            _ if dialer.is_full || matches!(target, Target::Peer(wanted) if wanted != id) => Err(DialFailure::Other),
            _ if dialer.id == id => Err(DialFailure::SharedIdentity),
            _ if dialer.ends.contains_key(&id) => Ok(id),
            _ if listener.is_full => Err(DialFailure::Closed(CloseReason::DeniedByRemote)),
            Life::Running => {
                self.connect(node, other);
                Ok(id)
            }
        }
    }
}
