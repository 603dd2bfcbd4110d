//! Random failures: whatever sockets do, hosts come back together, and hold nothing afterwards.

use alloc::{collections::BTreeMap, vec::Vec};
use core::time::Duration;

use crate::{
    ConnectionId, Host, ProtocolId,
    connection::{self, ReadError},
    host::{Event, StreamId},
    node,
    testing::hosts::{Net, Trouble, peer},
};

const COUNT: ProtocolId = ProtocolId::from_static("/count/1");
const HOSTS: usize = 3;
const SECOND: Duration = Duration::from_secs(1);

/// Sends an endless count on one stream to each peer, and checks what it receives.
#[derive(Default)]
struct Application {
    /// Next byte to write to each stream that this host has opened.
    writing: BTreeMap<StreamId, u8>,
    /// Next byte expected from each stream of a peer.
    reading: BTreeMap<StreamId, u8>,
    /// Open connections, as the node has reported them.
    open: Vec<ConnectionId>,
    received: u64,
}

impl Application {
    fn handle(&mut self, net: &mut Net, host: usize, event: Event) {
        match event {
            Event::Node(node::Event::Opened { connection, .. }) => {
                assert!(!self.open.contains(&connection), "opened once");
                self.open.push(connection);
                let now = net.now;
                if let Ok(stream) = net.hosts[host].open_on(now, connection, &[COUNT]) {
                    self.writing.insert(stream, 0);
                }
            }
            Event::Node(node::Event::Closed { connection, was_open, .. }) => {
                let place = self.open.iter().position(|open| *open == connection);
                assert_eq!(place.is_some(), was_open);
                place.map(|place| self.open.remove(place));
                // It comes after the last event of the streams.
                let is_gone = |stream: &StreamId| stream.connection == connection;
                assert!(!self.reading.keys().any(is_gone), "a stream has not ended");
                self.writing.retain(|stream, _| !is_gone(stream));
                net.hosts[host].forget(connection);
            }
            Event::Accepted { stream, protocol, .. } => {
                assert_eq!(protocol, COUNT);
                self.reading.insert(stream, 0);
                self.read(net, host, stream);
            }
            Event::Readable { stream, .. } => self.read(net, host, stream),
            _ => {}
        }
    }

    fn write(&mut self, host: &mut Host) {
        for (id, next) in &mut self.writing {
            let Some(mut stream) = host.stream(*id) else { continue };
            for _ in 0..100 {
                if stream.write(&[*next]).is_err() {
                    break;
                }
                *next = next.wrapping_add(1);
            }
        }
    }

    fn read(&mut self, net: &mut Net, host: usize, id: StreamId) {
        let Some(next) = self.reading.get_mut(&id) else { return };
        let mut buffer = [0; 64];
        loop {
            let Some(mut stream) = net.hosts[host].stream(id) else { panic!("it was not released") };
            match stream.read(&mut buffer) {
                Ok(0) | Err(ReadError::Reset(_) | ReadError::ConnectionLost(_)) => break,
                Err(ReadError::Blocked) => return,
                Err(error) => panic!("{error}"),
                Ok(count) => {
                    for byte in &buffer[..count] {
                        assert_eq!(byte, next, "in order, without a gap");
                        *next = next.wrapping_add(1);
                    }
                    self.received += count as u64;
                }
            }
        }
        net.hosts[host].stream(id).expect("it was not released").release();
        self.reading.remove(&id);
    }
}

/// Compares a host that has no more output with a model without queues: a loop that asks the node and every connection.
fn assert_nothing_is_overlooked(host: &Host) {
    let is_covered = |deadline| host.poll_timeout().is_some_and(|wake_up| wake_up <= deadline);
    assert!(host.node().poll_timeout().is_none_or(is_covered));
    for id in host.slots.connections() {
        let connection = host.connection_ref(id).unwrap();
        assert!(!connection.may_have_event() && !connection.wants_node());
        assert!(!connection.wants_transmit() || !host.unsent(id).is_empty());
        assert!(connection.poll_timeout().is_none_or(is_covered));
    }
}

/// Each host writes five times a second.
fn run(net: &mut Net, applications: &mut [Application], seconds: u32) {
    for _ in 0..seconds * 5 {
        for (host, application) in net.hosts.iter_mut().zip(&mut *applications) {
            application.write(host);
        }
        net.run(SECOND / 5, |net| {
            for host in &net.hosts {
                assert_nothing_is_overlooked(host);
            }
            for (host, application) in applications.iter_mut().enumerate() {
                for event in core::mem::take(&mut net.events[host]) {
                    application.handle(net, host, event);
                }
            }
            false
        });
    }
}

#[test]
#[cfg_attr(debug_assertions, ignore = "slow")]
fn hosts_come_back_together_and_hold_nothing_after_the_shutdown() {
    let backoff = node::Backoff { max: 5 * SECOND, ..Default::default() };
    for seed in 0..20 {
        let connection = connection::Config { protocols: [COUNT].into_iter().collect(), ..Default::default() };
        let mut net = super::net(HOSTS, seed, &node::Config { backoff, ..Default::default() }, &connection);
        let mut applications: Vec<Application> = (0..HOSTS).map(|_| Application::default()).collect();
        net.trouble = Trouble { full: 5, reset: 40 };
        for (from, to) in (0..HOSTS).flat_map(|from| (0..HOSTS).map(move |to| (from, to))) {
            if from != to {
                net.keep(from, to);
            }
        }
        run(&mut net, &mut applications, 20);
        net.trouble = Trouble::default();
        run(&mut net, &mut applications, 20);
        for (number, host) in net.hosts.iter().enumerate() {
            let mut others = (0..HOSTS).filter(|other| *other != number);
            assert!(others.all(|other| host.connection_to(&peer(other)).is_some()), "seed {seed}");
        }
        assert!(applications.iter().all(|application| application.received > 0), "seed {seed}");
        let now = net.now;
        for host in &mut net.hosts {
            host.shutdown_gracefully(now, 10 * SECOND);
        }
        run(&mut net, &mut applications, 30);
        assert_eq!(net.sockets, [], "seed {seed}");
        for (host, application) in net.hosts.iter_mut().zip(&applications) {
            assert!(host.is_idle() && application.open.is_empty(), "seed {seed}");
            assert_eq!((host.slots.len(), host.closed.len(), host.deadlines.len()), (0, 0, 0), "seed {seed}");
        }
    }
}
