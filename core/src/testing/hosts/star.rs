//! One host with thousands of connections.

use alloc::{collections::VecDeque, sync::Arc, vec, vec::Vec};
use core::{net::Ipv4Addr, time::Duration};

use crate::{
    ConnectionId, Host, Identity, Instant, Multiaddr, PeerId, ProtocolId, Seed,
    connection::{self, TRANSMIT_BUFFER},
    crypto::Provider,
    host::{Action, Event, Output, StreamId},
    node::{self, Endpoints, Intent, Node, Rate, RateLimits},
    noise::Credentials,
};

const ECHO: ProtocolId = ProtocolId::from_static("/star/echo/1");
const HUB: usize = 0;

/// A hub and its peers, each a host, joined by sockets without latency or failures.
///
/// Unlike [`Net`](super::Net), it does constant work for each output, so it shows how a host scales. In every phase, the
/// hub receives the input of all peers before it is polled.
#[derive(Debug)]
pub struct Star {
    /// The hub, followed by its peers.
    pub hosts: Vec<Host>,
    hub: PeerId,
    now: Instant,
    /// The two ids of each peer's socket, on the hub and on the peer. The socket's tag is the peer's number.
    sockets: Vec<Option<[ConnectionId; 2]>>,
    buffer: Vec<u8>,
}

impl Star {
    /// A name and a function for each phase in the life of the connections, in order.
    ///
    /// Each function returns the number of peers for which its phase succeeded.
    #[allow(clippy::type_complexity, reason = "a table")]
    pub const PHASES: [(&str, fn(&mut Self) -> usize); 4] =
        [("connect", Self::connect), ("echo", Self::echo), ("idle minute", Self::idle), ("shut down", Self::shut_down)];

    /// Creates a hub and `peers` other hosts, which are not connected yet.
    pub fn new(peers: usize, provider: &Arc<dyn Provider>) -> Self {
        let host = |number: usize| {
            let (identity, mut seed) = (Identity::from_ed25519_seed(key(number)), Seed::from_bytes(key(number)));
            let node = Node::new(limits(peers), identity.peer_id(), Instant::EPOCH, seed.child("node")).unwrap();
            let credentials = Arc::new(Credentials::new(&identity, provider.clone(), seed.child("credentials")));
            let config = connection::Config { protocols: [ECHO].into_iter().collect(), ..Default::default() };
            Host::new(node, config, credentials, Instant::EPOCH, seed).unwrap()
        };
        Self {
            hosts: (0..=peers).map(host).collect(),
            hub: Identity::from_ed25519_seed(key(HUB)).peer_id(),
            now: Instant::EPOCH,
            sockets: vec![None; peers + 1],
            buffer: vec![0; TRANSMIT_BUFFER],
        }
    }

    fn connect(&mut self) -> usize {
        for peer in &mut self.hosts[1..] {
            peer.node_mut().add_peer(self.now, self.hub, &[addr(HUB)], Intent::Persistent).unwrap();
        }
        self.count(|number, _, event| number == HUB && matches!(event, Event::Identified { .. }))
    }

    fn echo(&mut self) -> usize {
        for (number, peer) in self.hosts.iter_mut().enumerate().skip(1) {
            let id = peer.open(self.now, &self.hub, &[ECHO]).unwrap();
            send(peer, id, &key(number));
        }
        self.count(|number, host, event| {
            let (Event::Accepted { stream, .. } | Event::Readable { stream, .. }) = event else { return false };
            let mut message = [0; 32];
            host.stream(stream).unwrap().read(&mut message).unwrap();
            if number == HUB {
                send(host, stream, &message);
            }
            host.stream(stream).unwrap().release();
            message == key(number)
        })
    }

    fn idle(&mut self) -> usize {
        for _ in 0..12 {
            self.now = self.now.saturating_add(Duration::from_secs(5));
            self.hosts.iter_mut().for_each(|host| host.handle_timeout(self.now));
            assert_eq!(self.count(|_, _, event| matches!(event, Event::Node(node::Event::Closed { .. }))), 0);
        }
        self.hosts[HUB].held()
    }

    fn shut_down(&mut self) -> usize {
        self.hosts[HUB].shutdown_gracefully(self.now, Duration::from_secs(10));
        self.count(|number, _, event| number == HUB && matches!(event, Event::Node(node::Event::Closed { .. })))
    }

    /// Polls the hosts until none has output, and counts the events for which `handle` returns true.
    fn count(&mut self, mut handle: impl FnMut(usize, &mut Host, Event) -> bool) -> usize {
        let (mut count, mut woken) = (0, (0..self.hosts.len()).collect::<VecDeque<_>>());
        while let Some(number) = woken.pop_front() {
            while let Some(output) = self.hosts[number].poll(self.now, &mut self.buffer) {
                match output {
                    Output::Event(event) => count += usize::from(handle(number, &mut self.hosts[number], event)),
                    Output::Transmit(transmit) => {
                        let (other, id) = self.other_end(number, transmit.tag);
                        self.hosts[other].handle_recv(self.now, id, &mut self.buffer[..transmit.len]);
                        self.hosts[number].handle_sent(self.now, transmit.id, &[]);
                        woken.push_back(other);
                    }
                    Output::Action(Action::Shutdown { tag, .. } | Action::Close { tag, .. }) => {
                        let (other, id) = self.other_end(number, tag);
                        self.hosts[other].handle_recv_eof(self.now, id);
                        woken.push_back(other);
                    }
                    Output::Action(Action::Connect { id, .. } | Action::ConnectFrom { id, .. }) => {
                        self.join(number, id)
                    }
                    Output::Action(Action::Resolve { .. } | Action::SendDatagrams(_)) => {
                        panic!("all addresses are numeric TCP")
                    }
                }
            }
        }
        count
    }

    fn join(&mut self, peer: usize, dialed: ConnectionId) {
        let endpoints = |local, remote| Endpoints { local: addr(local), remote: addr(remote) };
        let accepted = self.hosts[HUB].handle_accepted(self.now, endpoints(HUB, peer)).unwrap();
        self.hosts[HUB].set_tag(accepted, peer as u64);
        self.hosts[peer].set_tag(dialed, peer as u64);
        self.hosts[peer].handle_connected(self.now, dialed, endpoints(peer, HUB));
        self.sockets[peer] = Some([accepted, dialed]);
    }

    fn other_end(&self, number: usize, tag: u64) -> super::End {
        let [accepted, dialed] = self.sockets[tag as usize].unwrap();
        if number == HUB { (tag as usize, dialed) } else { (HUB, accepted) }
    }
}

fn send(host: &mut Host, id: StreamId, message: &[u8]) {
    let mut stream = host.stream(id).unwrap();
    assert_eq!((stream.write(message), stream.finish()), (Ok(message.len()), Ok(())));
}

/// Bytes that differ for each host.
fn key(number: usize) -> [u8; 32] {
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&(number as u64).to_le_bytes());
    bytes
}

/// Each host is in a network of its own.
fn addr(number: usize) -> Multiaddr {
    Multiaddr::from_socket_addr((Ipv4Addr::from_bits(0x0a00_0001 + ((number as u32) << 8)), 4001).into())
}

/// Limits that admit all peers at the same instant.
fn limits(peers: usize) -> node::Config {
    let (mut config, max) = (node::Config::default(), 2 * peers.max(1000));
    (config.max_connections, config.max_inbound, config.max_pending_inbound) = (max, max, max);
    (config.max_prefixes, config.high_watermark, config.low_watermark) = (max, max, max);
    for rates in [&mut config.connect_rates, &mut config.handshake_rates] {
        *rates = RateLimits { overall: Rate { burst: max as u32, ..rates.overall }, max_prefixes: max, ..*rates };
    }
    config
}
