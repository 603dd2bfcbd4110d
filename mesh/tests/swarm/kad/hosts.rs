//! Kademlia on a `Host`, as an embedder runs it: with real connections, streams and address books.

use std::{iter, time::Duration};

use septa_core::{
    connection,
    host::{Running, StreamId},
    machine::Protocol,
    node,
    protobuf::Writer,
    protocol::identify::Info,
    testing::{
        hosts::{Net, addr, peer},
        providers,
    },
    varint,
};
use septa_mesh::kad::{Config, Contact, Event, Kademlia, Key, Mode, Target, Values};

use super::network::config;
use crate::network::SECOND;

struct Hosts {
    net: Net,
    machines: Vec<Running<Kademlia>>,
}

impl Hosts {
    /// A server, and clients that know only the server.
    fn new(count: usize) -> Self {
        Self::with_values(count, Values::default)
    }

    fn with_values(count: usize, values: fn() -> Values) -> Self {
        let mut net = Net::new(count, 1, &node::Config::default(), &connection::Config::default(), &providers()[0]);
        let machines = Vec::from_iter((0..count).map(|host| {
            let mode = if host == 0 { Mode::Server } else { Mode::Client };
            net.hosts[host].announce(Info { listen_addrs: vec![addr(host)], ..Info::default() }).unwrap();
            Config { mode, ..config() }.run_with_values(&mut net.hosts[host], net.now, values()).unwrap()
        }));
        (1..count).for_each(|host| net.keep(host, 0));
        let mut hosts = Self { net, machines };
        hosts.run(3 * SECOND);
        hosts
    }

    fn run(&mut self, time: Duration) {
        self.net.wait(time);
    }

    fn at(&mut self, host: usize) -> &mut Kademlia {
        &mut self.net.hosts[host][self.machines[host]]
    }

    fn find(&mut self, host: usize, target: Target) -> Vec<Contact> {
        let now = self.net.now;
        let query = self.at(host).find(now, target, 1).unwrap();
        self.run(3 * SECOND);
        let mut events = Vec::from_iter(iter::from_fn(|| self.net.hosts[host].next_event(self.machines[host])));
        assert_eq!(events.pop(), Some(Event::Finished { query, complete: true }));
        let found = |event| if let Event::Found { contact, .. } = event { Some(contact) } else { None };
        events.into_iter().filter_map(found).collect()
    }

    fn open(&mut self) -> StreamId {
        self.net.hosts[1].open(self.net.now, &peer(0), &[config().protocol]).unwrap()
    }

    /// Sends up to 288 KiB of a message that names host 1 as a provider. Returns the number of the server's records.
    fn send(&mut self, stream: StreamId, kind: u64, key: u8, len: usize) -> usize {
        let (mut provider, mut message, mut frame) = (Vec::new(), Vec::new(), Vec::new());
        Writer::new(&mut provider).bytes(1, peer(1).as_bytes());
        Writer::new(&mut message).uint64(1, kind).bytes(2, &[key]).bytes(9, &provider);
        let padding = vec![0; len.saturating_sub(message.len() + 4)];
        Writer::new(&mut message).bytes(15, &padding);
        varint::encode_to(message.len() as u64, &mut frame);
        frame.extend(message);
        for part in frame.chunks(32 * 1024).take(9) {
            // Fails once the server has reset the stream.
            let _ = self.net.hosts[1].stream(stream).map(|mut stream| stream.write(part));
            self.run(SECOND);
        }
        self.at(0).records()
    }
}

const PUT_VALUE: u64 = 0;
const ADD_PROVIDER: u64 = 2;
const FIND_NODE: u64 = 4;

#[test]
fn a_host_finds_a_provider_and_a_peer_unless_it_has_banned_that() {
    let (mut hosts, key) = (Hosts::new(4), Key::sha256(b"printer"));
    hosts.net.hosts[1][hosts.machines[1]].announce(hosts.net.now, &key).unwrap();
    hosts.run(SECOND);
    let expected = [Contact { id: peer(1), addrs: vec![addr(1)] }];
    assert_eq!(hosts.find(2, Target::Providers(key)), expected);
    assert_eq!(hosts.find(2, Target::Peer(peer(1))), expected);

    for _ in 0..100 {
        hosts.net.hosts[3].node_mut().report(hosts.net.now, peer(1), node::Misbehaviour::InvalidMessage);
    }
    assert_eq!(hosts.find(3, Target::Peer(peer(1))), []);
}

#[test]
fn one_stream_carries_many_requests_until_it_is_idle_for_a_minute() {
    let mut hosts = Hosts::new(2);
    let stream = hosts.open();
    assert_eq!(hosts.send(stream, FIND_NODE, 0, 0), 0);
    for (key, pause, records) in [(1, 0, 1), (2, 58, 2), (3, 58, 3), (4, 60, 3)] {
        hosts.run(pause * SECOND);
        assert_eq!(hosts.send(stream, ADD_PROVIDER, key, 0), records);
    }
}

#[test]
fn put_value_ends_its_stream_and_costs_no_penalty() {
    let mut hosts = Hosts::new(2);
    let stream = hosts.open();
    hosts.send(stream, PUT_VALUE, 0, 0);
    assert_eq!(hosts.send(stream, ADD_PROVIDER, 0, 0), 0);
    assert_eq!(hosts.net.hosts[0].node().score(&peer(1)), 0);
}

#[test]
fn a_message_is_read_up_to_256_kib_and_no_length_is_a_violation() {
    let mut hosts = Hosts::new(2);
    for (len, records) in [(256 * 1024 + 1, 0), (4 << 20, 0), (256 * 1024, 1)] {
        let stream = hosts.open();
        assert_eq!(hosts.send(stream, ADD_PROVIDER, 0, len), records);
        assert_eq!(hosts.net.hosts[0].node().score(&peer(1)), 0, "{len}");
    }
    assert_eq!(hosts.at(0).limits().max_answer_len, 256 * 1024);
}

#[test]
fn a_value_can_be_longer_than_other_messages() {
    const LEN: usize = 300 * 1024;
    let mut hosts = Hosts::with_values(2, || Values::any().max_len(LEN));
    let now = hosts.net.now;
    let query = hosts.at(1).put(now, Key::sha256(b"chunk"), vec![7; LEN], 1).unwrap();
    hosts.run(3 * SECOND);
    assert_eq!(hosts.at(1).take_put(query), Some(Ok(1)));
}
