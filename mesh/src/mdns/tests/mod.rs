//! One machine, whose network is played by the test.

mod links;
mod packets;
mod peers;

use alloc::{
    collections::BTreeSet,
    string::{String, ToString},
    vec::Vec,
};
use core::{net::SocketAddr, time::Duration};

use septa_core::{Instant, Multiaddr, PeerId, Seed};

use super::{Config, Event, Interface, Mdns, Service, TTL, packet};

const LOCAL: u16 = 1;
const NEIGHBOUR: &str = "10.1.0.2";

fn peer(number: u16) -> PeerId {
    PeerId::from_bytes(&[&[0x12, 32][..], &number.to_be_bytes(), &[0; 30]].concat()).unwrap()
}

fn interface(index: u32, subnet: &str) -> Interface {
    let (ip, prefix_len) = subnet.split_once('/').unwrap();
    Interface { index, ip: ip.parse().unwrap(), prefix_len: prefix_len.parse().unwrap() }
}

fn addrs(list: &str) -> Vec<SocketAddr> {
    list.split_whitespace().map(|addr| addr.parse().unwrap()).collect()
}

fn tcp(list: &str) -> Vec<(septa_core::multiaddr::Transport, core::net::SocketAddr)> {
    addrs(list).into_iter().map(|addr| (septa_core::multiaddr::Transport::Tcp, addr)).collect()
}

fn answer(number: u16, list: &str) -> Vec<u8> {
    packet::answer(&Service::default(), 0, peer(number), &tcp(list), TTL).unwrap()
}

struct Rig {
    mdns: Mdns,
    service: Service,
    now: Instant,
    /// With the time in milliseconds.
    sent: Vec<(u64, Interface, packet::Contents)>,
    dials: Vec<(u64, Multiaddr)>,
    book: BTreeSet<(PeerId, SocketAddr)>,
    connected: BTreeSet<PeerId>,
    dials_hang: bool,
}

impl Rig {
    fn new() -> Self {
        Self::on(&[interface(1, "10.1.0.1/24")], "0.0.0.0:7")
    }

    fn on(interfaces: &[Interface], listeners: &str) -> Self {
        let mut mdns = Mdns::new(Config::default(), peer(LOCAL), Seed::from_bytes([1; 32]));
        mdns.handle_interfaces(Instant::EPOCH, interfaces, &addrs(listeners));
        let (service, sent, dials, book, connected) = Default::default();
        Self { mdns, service, now: Instant::EPOCH, sent, dials, book, connected, dials_hang: false }
    }

    fn first(&self) -> Interface {
        self.mdns.interfaces().next().unwrap()
    }

    fn hear(&mut self, from: &str, packet: &[u8]) {
        self.mdns.handle_packet(self.now, self.first(), from.parse().unwrap(), packet);
        self.drain();
    }

    fn run(&mut self, millis: u64) {
        let end = self.now.saturating_add(Duration::from_millis(millis));
        while let Some(deadline) = self.mdns.poll_timeout().filter(|deadline| *deadline <= end) {
            self.now = self.now.max(deadline);
            self.drain();
        }
        self.now = end;
    }

    fn drain(&mut self) {
        let millis = self.now.as_nanos() / 1_000_000;
        while let Some((interface, bytes)) = self.mdns.poll_packet(self.now) {
            self.sent.push((millis, interface, packet::decode(&self.service, &bytes).unwrap()));
        }
        while let Some(event) = self.mdns.poll_event(self.now) {
            assert!(match event {
                Event::Found { peer, addr } => self.book.insert((peer, addr.socket_addr().unwrap())),
                Event::Expired { peer, addr } => self.book.remove(&(peer, addr.socket_addr().unwrap())),
            });
        }
        while let Some(addr) = self.mdns.poll_dial(self.now, |peer| self.connected.contains(peer)) {
            if !self.dials_hang {
                self.mdns.handle_dialed(self.now, &addr);
            }
            self.dials.push((millis, addr));
        }
        assert!(self.mdns.poll_timeout().is_none_or(|deadline| deadline > self.now));
    }

    fn found(&self) -> String {
        self.book.iter().map(|(_, addr)| addr.to_string()).collect::<Vec<_>>().join(" ")
    }

    fn times(&self, which: impl Fn(&packet::Contents) -> bool) -> Vec<u64> {
        self.sent.iter().filter(|(.., contents)| which(contents)).map(|(at, ..)| *at).collect()
    }
}
