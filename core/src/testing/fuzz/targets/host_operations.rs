//! Two hosts, the sockets between them, and an event loop that makes every mistake.

use alloc::{sync::Arc, vec, vec::Vec};
use core::time::Duration;

use super::{Input, fast_crypto::FastCrypto};
use crate::{
    ConnectionId, ProtocolId,
    connection::{self, codes},
    crypto::Provider,
    host::{Event, StreamId},
    node::{self, Backoff, DialFailure, Intent},
    protocol::identify::Info,
    testing::hosts::{Net, Trouble, addr, peer},
};

pub(super) const SERVED: ProtocolId = ProtocolId::from_static("/fuzz/1");

/// Input: the failure rates of sockets, then a list of operations on either host: commands, streams, pings, faults of sockets, injected
/// bytes, calls about sockets that do not exist, and time.
///
/// Asserts that:
///
/// * every socket is closed exactly once;
/// * every connection is reported as opened and closed at most once, and in this order;
/// * a shutdown completes, and nothing is held afterwards.
pub fn host_operations(data: &[u8]) {
    let mut input = Input::new(data);
    let mut world = World::new(&mut input);
    while !input.is_empty() {
        world.step(&mut input);
    }
    world.wind_up();
}

pub(super) struct World {
    pub(super) net: Net,
    streams: Vec<(usize, StreamId)>,
    /// Open connections, as the hosts have reported them.
    open: Vec<(usize, ConnectionId)>,
    has_shut_down: [bool; 2],
    /// Whether the hosts are in different networks, so that no connection may open.
    pub(super) are_strangers: bool,
}

impl World {
    pub(super) fn new(input: &mut Input<'_>) -> Self {
        let connection = connection::Config { protocols: [SERVED].into_iter().collect(), ..Default::default() };
        let backoff = Backoff { initial: Duration::from_millis(10), ..Backoff::default() };
        let max = 1 + input.below(8);
        let limits = node::Config { backoff, max_connections: max, max_inbound: max, ..Default::default() };
        let limits = node::Config { max_pending_inbound: max, high_watermark: max, low_watermark: 1, ..limits };
        let provider: Arc<dyn Provider> = Arc::new(FastCrypto);
        let mut net = Net::new(2, input.byte(), &limits, &connection, &provider);
        net.trouble = Trouble { full: input.below(8) as u64, reset: input.below(64) as u64 };
        Self { net, streams: Vec::new(), open: Vec::new(), has_shut_down: [false; 2], are_strangers: false }
    }

    pub(super) fn step(&mut self, input: &mut Input<'_>) {
        let (host, now) = (input.below(2), self.net.now);
        let other = peer(1 - host);
        match input.below(16) {
            0..4 => self.run(Duration::from_millis(u64::from(input.byte()))),
            4 => {
                let intent = [Intent::Persistent, Intent::Transient, Intent::Dormant][input.below(3)];
                let node = self.net.hosts[host].node_mut();
                let _ = node.add_peer(now, other, &[addr(1 - host)], intent);
                let _ = node.connect(now, other);
            }
            5 => self.net.hosts[host].node_mut().disconnect(now, other),
            6 => {
                if let Ok(id) = self.net.hosts[host].open(now, &other, &[SERVED]) {
                    self.streams.push((host, id));
                }
            }
            7 | 8 => self.use_stream(input),
            9 => drop(self.net.hosts[host].ping(now, &other)),
            10 => {
                let agent_version = Some(alloc::format!("{}", input.byte()));
                let _ = self.net.hosts[host].announce(Info { agent_version, ..Info::default() });
            }
            11 => {
                if let Some(end) = self.pick(input) {
                    self.net.cut(end);
                }
            }
            12 => {
                let end = self.pick(input);
                let mut garbage = input.bytes(64).to_vec();
                if let Some((host, id)) = end {
                    self.net.hosts[host].handle_recv(now, id, &mut garbage);
                }
            }
            13 => self.call_late(host, ConnectionId::from_bits(input.u64()), input),
            14 => {
                if let Some((host, id)) = self.pick(input) {
                    self.net.hosts[host].forget(id);
                    if let Some(connection) = self.net.hosts[host].connection(id) {
                        connection.close(now, codes::connection::NO_ERROR);
                    }
                }
            }
            _ => self.net.hosts[host].serve(now, &[SERVED].into_iter().take(input.below(2)).collect()),
        }
        self.hear();
    }

    pub(super) fn pick(&self, input: &mut Input<'_>) -> Option<(usize, ConnectionId)> {
        self.net.sockets.get(input.below(self.net.sockets.len().min(256))).copied()
    }

    fn use_stream(&mut self, input: &mut Input<'_>) {
        let index = input.below(self.streams.len().min(256));
        let Some((host, id)) = self.streams.get(index).copied() else { return };
        let Some(mut stream) = self.net.hosts[host].stream(id) else {
            self.streams.swap_remove(index);
            return;
        };
        match input.below(5) {
            0 => drop(stream.write(&vec![1; input.size().min(5000)])),
            1 => drop(stream.read(&mut vec![0; input.size().min(5000)])),
            2 => drop(stream.finish()),
            3 => stream.set_tag(input.u64()),
            _ => {
                stream.release();
                self.streams.swap_remove(index);
            }
        }
    }

    /// Calls about a socket that is gone or never was.
    fn call_late(&mut self, host: usize, id: ConnectionId, input: &mut Input<'_>) {
        if self.net.sockets.contains(&(host, id)) {
            return;
        }
        let (now, host) = (self.net.now, &mut self.net.hosts[host]);
        match input.below(7) {
            0 => host.handle_recv(now, id, &mut [1; 9]),
            1 => host.handle_recv_eof(now, id),
            2 => host.handle_reset(now, id),
            3 => host.handle_sent(now, id, &[1; 9]),
            4 => host.handle_flushed(now, id, 9),
            5 => host.handle_dial_failed(now, id, DialFailure::Other),
            _ => host.set_tag(id, 1),
        }
    }

    fn run(&mut self, time: Duration) {
        self.net.wait(time);
        self.hear();
    }

    fn hear(&mut self) {
        for host in 0..2 {
            for event in core::mem::take(&mut self.net.events[host]) {
                assert!(!self.has_shut_down[host], "an event after the last: {event:?}");
                match event {
                    Event::Node(node::Event::Opened { connection, .. }) => {
                        assert!(!self.open.contains(&(host, connection)), "opened twice");
                        assert!(!self.are_strangers, "hosts of different networks have connected");
                        self.open.push((host, connection));
                    }
                    Event::Node(node::Event::Closed { connection, was_open, .. }) => {
                        let place = self.open.iter().position(|open| *open == (host, connection));
                        assert_eq!(place.is_some(), was_open);
                        place.map(|place| self.open.swap_remove(place));
                        self.net.hosts[host].forget(connection);
                    }
                    Event::Accepted { stream, .. } => self.streams.push((host, stream)),
                    Event::ShutDown => self.has_shut_down[host] = true,
                    _ => {}
                }
            }
        }
    }

    pub(super) fn wind_up(&mut self) {
        self.net.trouble = Trouble::default();
        for host in &mut self.net.hosts {
            host.shutdown_gracefully(self.net.now, Duration::from_secs(10));
        }
        // In steps, so that what has closed is forgotten.
        for _ in 0..60 {
            self.run(Duration::from_secs(1));
        }
        assert_eq!((self.has_shut_down, self.net.sockets.as_slice(), self.open.len()), ([true; 2], &[][..], 0));
        for host in &mut self.net.hosts {
            // Only a ban can still be running.
            assert_eq!((host.is_idle(), host.held()), (true, 0));
        }
    }
}
