//! One machine, with the test in the place of its carrier and its peers.

mod codec;
mod handover;
mod lookups;
mod properties;
mod providing;
mod routing;
mod serving;
mod storing;
mod values;

use alloc::vec::Vec;
use core::{iter, net::Ipv4Addr, time::Duration};

use bytes::Bytes;
use septa_core::{
    Instant, Multiaddr, PeerId, Role, Seed,
    machine::{Arrival, Exchange, Failure, Inquiry, Protocol, Question, Reply, Violation, Wish},
    node::{DialFailure, Dialed, Scope},
    testing::swarm::{arrival, node_of, peer_id},
};

use super::{
    refresh::Refresh,
    wire::{self, Kind},
    *,
};

const MILLI: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3600);

/// `None` is silence.
type Response = Option<Result<Bytes, Failure>>;

fn key() -> Key {
    Key::sha256(b"key")
}

fn addr(ip: impl Into<Ipv4Addr>) -> Multiaddr {
    Multiaddr::from_socket_addr((ip.into(), 4001).into())
}

fn at(peer: usize, ip: impl Into<Ipv4Addr>) -> Contact {
    Contact { id: peer_id(peer), addrs: [addr(ip)].into() }
}

fn contact(peer: usize) -> Contact {
    at(peer, 0x0a00_0001 + peer as u32)
}

fn with_addr(peer: usize, addr: &str) -> Contact {
    Contact { id: peer_id(peer), addrs: [addr.parse().unwrap()].into() }
}

/// A peer behind a relay at `ip`.
fn relayed(peer: usize, ip: [u8; 4]) -> Contact {
    Contact { id: peer_id(peer), addrs: [addr(ip).with_peer(peer_id(999)).unwrap().to_circuit().unwrap()].into() }
}

fn numbers<'a>(contacts: impl IntoIterator<Item = &'a Contact>) -> Vec<usize> {
    contacts.into_iter().map(|contact| node_of(&contact.id).unwrap()).collect()
}

/// The peers from 1 to `count`, the closest to [`key`] first.
fn by_distance(count: usize) -> Vec<usize> {
    let mut peers = Vec::from_iter(1..=count);
    peers.sort_by_cached_key(|peer| key().distance(&peer_id(*peer)));
    peers
}

fn message(closer: &[Contact], providers: &[Contact]) -> Bytes {
    wire::encode(Kind::GetProviders, &[], &Vec::from_iter(closer), &Vec::from_iter(providers), Scope::Machine)
}

fn naming(closer: &[usize], providers: &[usize]) -> Response {
    let [closer, providers] = [closer, providers].map(|peers| Vec::from_iter(peers.iter().copied().map(contact)));
    Some(Ok(message(&closer, &providers)))
}

fn nothing(_: usize, _: Kind) -> Response {
    naming(&[], &[])
}

/// The machine is peer 0.
struct Scene {
    node: Kademlia,
    now: Instant,
    refreshes: bool,
    asked: Vec<(usize, Kind)>,
    unanswered: Vec<(Instant, Question)>,
    learned: Vec<(PeerId, Multiaddr)>,
    /// Dials of names, which the test has to end.
    dials: Vec<(Multiaddr, Scope)>,
    found: Vec<usize>,
    /// The last end of a query: the time since the start of the scene, and whether it was complete.
    finished: Option<(Duration, bool)>,
}

impl Scene {
    fn knowing(peers: &[usize]) -> Self {
        let node = Kademlia::new(Config::new("test").unwrap(), peer_id(0), Seed::from_bytes([1; 32]));
        let (refreshes, asked, unanswered, learned, dials, found, finished) = Default::default();
        let mut scene =
            Self { node, now: Instant::EPOCH, refreshes, asked, unanswered, learned, dials, found, finished };
        peers.iter().for_each(|peer| scene.connect(contact(*peer)));
        scene.run(Duration::ZERO, nothing);
        scene
    }

    fn connect(&mut self, Contact { id, addrs }: Contact) {
        self.node.handle_connected(self.now, &Arrival::new(id, Role::Dialer, addrs[0].clone(), [0; 32], None));
    }

    fn find(&mut self, target: Target, enough: usize) -> QueryId {
        self.node.find(self.now, target, enough).unwrap()
    }

    /// Lets time pass. Peers answer at once or never. Returns the number of requests.
    fn run(&mut self, time: Duration, mut peers: impl FnMut(usize, Kind) -> Response) -> usize {
        let end = self.now.saturating_add(time);
        self.asked.clear();
        loop {
            while let Some(request) = self.poll() {
                let (peer, kind) =
                    (node_of(&request.to).unwrap(), wire::decode(&request.body, Scope::Machine).unwrap().kind);
                self.asked.push((peer, kind));
                match peers(peer, kind) {
                    Some(response) => self.deliver(&request, response),
                    None => self.unanswered.push((self.now.saturating_add(request.timeout), request)),
                }
            }
            let next = self.unanswered.iter().map(|(at, _)| *at).chain(self.node.poll_timeout()).min();
            let Some(next) = next.filter(|next| *next <= end) else { break };
            self.now = self.now.max(next);
            for (_, request) in Vec::from_iter(self.unanswered.extract_if(.., |(at, _)| *at <= next)) {
                self.deliver(&request, Err(Failure::TimedOut));
            }
            self.node.handle_timeout(self.now);
            assert!(self.node.poll_timeout().is_none_or(|next| next > self.now));
        }
        self.now = end;
        self.asked.len()
    }

    fn deliver(&mut self, request: &Question, response: Result<Bytes, Failure>) {
        if response.is_ok() && !self.node.neighbours.contains_key(&request.to) {
            self.connect(contact(node_of(&request.to).unwrap()));
        }
        let _ = self.node.handle_answer(self.now, request.id, response);
    }

    fn poll(&mut self) -> Option<Question> {
        if !self.refreshes {
            self.node.refresh = Refresh::default();
            self.node.queries.retain(|_, query| query.origin != query::Origin::Refresh);
        }
        let has_room = self.unanswered.len() < self.node.limits().max_outbound;
        let request = has_room.then(|| self.node.poll_question(self.now)).flatten();
        while let Some(wish) = self.node.poll_wish() {
            match wish {
                Wish::Learn { peer, addr, .. } => self.learned.push((peer, addr)),
                Wish::Dial { addr, scope } => self.dials.push((addr, scope)),
                other => panic!("{other:?}"),
            }
        }
        for event in iter::from_fn(|| self.node.poll_event()) {
            match event {
                Event::Found { contact, .. } => self.found.extend(numbers([&contact])),
                Event::Finished { complete, .. } => {
                    self.finished = Some((self.now.saturating_duration_since(Instant::EPOCH), complete));
                }
            }
        }
        request
    }

    fn table(&self) -> Vec<usize> {
        let mut peers = numbers(self.node.peers());
        peers.sort();
        peers
    }

    /// Returns the closer peers and the providers of the response.
    fn ask(&mut self, from: usize, kind: Kind, key: &[u8]) -> (Vec<Contact>, Vec<Contact>) {
        let reply = self.node.answer(self.now, peer_id(from), Inquiry::numbered(0), &wire::encode_bare(kind, key));
        let Ok(Reply::Now(response)) = reply else { panic!("{reply:?}") };
        let response = wire::decode(&response, Scope::Machine).unwrap();
        assert_eq!(response.kind, kind);
        (response.closer, response.providers)
    }
}
