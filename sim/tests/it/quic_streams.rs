//! Nodes on QUIC that get more streams than they have room for.

use std::{
    pin::pin,
    task::{Context, Waker},
    time::Duration,
};

use bytes::Bytes;
use septa_core::{
    Instant, Multiaddr, PeerId, ProtocolId,
    machine::{Exchange, Failure, InboundLimits, Inquiry, Limits, Protocol, Question, Reply, Violation},
    node::Rate,
};
use septa_driver::{Node, Stream, channel::ChannelOptions, node::NodeLimits, requests::RequestOptions};
use septa_sim::Simulation;

use crate::quic_changes::{node, server};

const SECOND: Duration = Duration::from_secs(1);
const ECHO: ProtocolId = ProtocolId::from_static("/echo/1");
/// With its length prefix.
const REQUEST: &[u8] = b"\x02hi";

struct Client {
    streams: Vec<Stream>,
    data: Vec<u8>,
    _node: Node,
}

impl Client {
    /// Sends `data` on each of `count` streams, and lets a second pass.
    fn start(simulation: &Simulation, number: u8, addr: &Multiaddr, count: usize, data: &[u8]) -> Self {
        simulation.make_public(number.into());
        let node = node(simulation, number, |node| node);
        let mut streams = Vec::new();
        let open = async {
            let connection = node.connect_to(addr).await.unwrap();
            for _ in 0..count {
                streams.push(connection.open_stream(&[ECHO]).await.unwrap());
            }
            for stream in &mut streams {
                stream.send(data).await.unwrap();
            }
        };
        simulation.block_on(open).unwrap();
        simulation.run_for(SECOND).unwrap();
        Self { streams, data: data.to_vec(), _node: node }
    }

    fn finish(&mut self) {
        for stream in &mut self.streams {
            stream.finish().unwrap();
        }
    }

    fn assert_echoed(mut self, simulation: &Simulation) {
        self.finish();
        for stream in &mut self.streams {
            let response = simulation.block_on(stream.read_all(1024)).unwrap().unwrap();
            assert_eq!(response, self.data);
        }
    }
}

/// Echoes requests until their stream ends.
struct Echo {
    protocols: [ProtocolId; 1],
    max_inbound: usize,
    rates: InboundLimits,
}

impl Protocol for Echo {
    type Event = ();

    fn protocols(&self) -> &[ProtocolId] {
        &self.protocols
    }

    fn limits(&self) -> Limits {
        Limits { max_inbound: self.max_inbound, reuse_inbound: true, ..Limits::default() }
    }

    fn inbound_limits(&self) -> InboundLimits {
        self.rates
    }
}

impl Exchange for Echo {
    fn poll_question(&mut self, _: Instant) -> Option<Question> {
        None
    }

    fn handle_answer(&mut self, _: Instant, _: u64, _: Result<Bytes, Failure>) -> Result<(), Violation> {
        Ok(())
    }

    fn handle_question(&mut self, _: Instant, _: &PeerId, _: Inquiry, request: Bytes) -> Result<Reply, Violation> {
        Ok(Reply::Now(request))
    }
}

#[test]
fn streams_beyond_the_accept_queue_wait() {
    let limits = NodeLimits { max_waiting_streams_per_connection: 4, ..NodeLimits::default() };
    let (simulation, server, addr) = server(|node| node.limits(limits));
    let mut incoming = server.accept(ECHO).unwrap();
    let client = Client::start(&simulation, 2, &addr, 200, REQUEST);

    simulation.spawn("server", async move {
        while let Some(mut inbound) = incoming.next().await {
            let request = inbound.stream.read_all(9).await.unwrap();
            inbound.stream.send(&request).await.unwrap();
            inbound.stream.finish().unwrap();
        }
    });
    client.assert_echoed(&simulation);
}

#[test]
fn exchanges_beyond_the_limit_or_the_rate_of_a_peer_wait() {
    for rates in [InboundLimits::default(), InboundLimits::default().per_peer(Rate::per_second(50)).waits(true)] {
        let (simulation, server, addr) = server(|node| node);
        let requests = server.exchanges(ECHO, RequestOptions::default()).unwrap();
        requests.set_inbound_limits(rates);
        // Begins to serve, so that the requests wait.
        assert!(pin!(requests.next()).poll(&mut Context::from_waker(Waker::noop())).is_pending());
        let client = Client::start(&simulation, 2, &addr, 200, REQUEST);

        simulation.spawn("server", async move {
            while let Some(request) = requests.next().await {
                request.respond("hi").unwrap();
            }
        });
        client.assert_echoed(&simulation);
    }
}

#[test]
fn new_and_reused_streams_keep_to_a_rate_without_a_reset_or_a_ban() {
    for limit in [InboundLimits::per_peer, InboundLimits::total] {
        let (simulation, server, addr) = server(|node| node);
        let rates = limit(InboundLimits::default(), Rate::per_second(5)).waits(true);
        let _running = server.run(Echo { protocols: [ECHO], max_inbound: 1024, rates }).unwrap();

        let start = simulation.now();
        Client::start(&simulation, 2, &addr, 30, &REQUEST.repeat(3)).assert_echoed(&simulation);
        let took = simulation.now().saturating_duration_since(start);
        assert!((16 * SECOND..20 * SECOND).contains(&took), "{took:?}");
    }
}

#[test]
fn peers_that_want_more_than_all_places_evict_nothing() {
    let (simulation, server, addr) = server(|node| node);
    let _running = server.run(Echo { protocols: [ECHO], max_inbound: 20, rates: InboundLimits::default() }).unwrap();
    let clients = [2, 3, 4].map(|number| Client::start(&simulation, number, &addr, 15, REQUEST));
    for client in clients {
        client.assert_echoed(&simulation);
    }
}

#[test]
fn a_channel_that_is_read_late_gets_the_messages_of_all_streams() {
    const STREAMS: usize = 20;
    let (simulation, server, addr) = server(|node| node);
    let mut options = ChannelOptions::default();
    options.config.max_received_messages = 2;
    let channel = server.one_way_channel(ECHO, options).unwrap();

    let mut client = Client::start(&simulation, 2, &addr, STREAMS, &REQUEST.repeat(2));
    client.finish();
    simulation.run_for(60 * SECOND).unwrap();
    for _ in 0..2 * STREAMS {
        simulation.block_on(channel.recv()).unwrap().unwrap();
    }
}
