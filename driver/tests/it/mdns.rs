//! mDNS of whole nodes in the simulator.

use std::{
    io, iter,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    task::{Context, Poll, Waker},
    time::Duration,
};

use septa_contract::Embedded;
use septa_core::testing::identity;
use septa_driver::{
    Node, Runtime,
    mesh::{Mesh, mdns::Config},
    node::{Component, Event, Provenance, Subscription},
    runtime::{BoxFuture, InterfaceAddr, Transmit, UdpBind, UdpSocket},
};
use septa_mesh::{mdns::Interface, topics};
use septa_sim::{LinkOptions, Simulation};

use crate::host::forward;

struct Lan(Simulation);

impl Lan {
    fn new() -> Self {
        let simulation = Simulation::new(1);
        let latency = Duration::from_millis(2);
        simulation.set_link(LinkOptions { latency, jitter: latency, ..LinkOptions::default() });
        Self(simulation)
    }

    fn join(&self, number: u8) -> (Node, Mesh) {
        self.join_on(self.0.host("host"), number, Config::default())
    }

    fn join_on(&self, host: Arc<dyn Runtime>, number: u8, config: Config) -> (Node, Mesh) {
        let node = Node::builder(identity(number)).build(host).unwrap();
        self.0.block_on(node.bind("/ip4/0.0.0.0/tcp/0")).unwrap().unwrap();
        let mesh = Mesh::builder(&node).exchange(false).mdns(true).mdns_config(config).build().unwrap();
        (node, mesh)
    }

    fn run(&self, seconds: u64) {
        self.0.run_for(Duration::from_secs(seconds)).unwrap();
    }

    fn tasks(&self) -> usize {
        self.0.live_tasks().iter().filter(|name| name.ends_with("discovery")).count()
    }
}

fn reports(events: &mut Subscription) -> Vec<String> {
    let report = |event| match event {
        Event::Failing { component: Component::Mdns, cause } => Some(cause),
        Event::Recovered { component: Component::Mdns } => Some("recovered".to_owned()),
        _ => None,
    };
    iter::from_fn(|| events.try_next()).filter_map(report).collect()
}

#[test]
fn eight_nodes_connect_each_pair_once_and_the_run_repeats() {
    let run = || {
        let lan = Lan::new();
        let nodes: Vec<_> = (1..=8).map(|number| lan.join(number)).collect();
        lan.run(3);
        assert!(nodes.iter().all(|(node, _)| node.connected_peers().len() == 7));
        assert_eq!(lan.0.stats().connections, 28);
        lan.0.trace()
    };
    assert_eq!(run(), run());
}

#[test]
fn a_node_that_restarts_on_another_port_is_back_within_a_second() {
    let lan = Lan::new();
    let (host, (stayer, _mesh)) = (lan.0.host("host"), lan.join(1));
    for _ in 0..3 {
        let (node, _mesh) = lan.join_on(host.clone(), 2, Config::default());
        lan.run(1);
        assert_eq!(stayer.connected_peers(), [node.peer_id()]);
        lan.run(45);
        lan.0.block_on(node.shutdown_gracefully(Duration::from_secs(1))).unwrap().unwrap();
        assert_eq!(lan.tasks(), 1);
    }
}

#[test]
fn nodes_meet_after_a_cut() {
    let lan = Lan::new();
    lan.0.cut_network();
    let nodes = [1, 2].map(|number| lan.join(number));
    lan.run(200);
    assert_eq!(nodes[0].0.connected_peers(), []);
    lan.0.heal_network();
    lan.run(31);
    assert_eq!(nodes[0].0.connected_peers().len(), 1);
}

#[test]
fn a_peer_is_in_the_book_until_its_mesh_is_dropped() {
    let lan = Lan::new();
    let (host, config) = (lan.0.host("shared"), Config { max_connected: 0, ..Config::default() });
    let [(one, _mesh), (other, mesh)] = [1, 2].map(|number| lan.join_on(host.clone(), number, config.clone()));
    lan.run(300);
    let addrs = one.known_peer(&other.peer_id()).unwrap().addrs;
    assert_eq!((addrs.len(), addrs[0].provenance, one.connected_peers().len()), (1, Provenance::Local, 0));
    drop(mesh);
    lan.run(1);
    assert_eq!((one.known_peer(&other.peer_id()), other.known_peer(&one.peer_id()), lan.tasks()), (None, None, 1));
}

#[test]
fn a_host_and_a_node_meet_talk_and_say_goodbye() {
    // The lower peer id dials.
    for (of_node, of_host) in [(1, 2), (2, 1)] {
        let (lan, peer) = (Lan::new(), identity(of_host).peer_id());
        let (runtime, (node, mesh)): (Arc<dyn Runtime>, _) = (lan.0.host("embedded"), lan.join(of_node));
        let topic = mesh.subscribe("news").unwrap();
        let embedded = lan.0.block_on(Embedded::start(runtime.clone(), identity(of_host), 4001)).unwrap();
        let pure = embedded.with(|host, now, _| {
            let builder = topics::Mesh::builder().mdns(true);
            let mesh = builder.run_on(host, now, runtime.unix_time(), Arc::new(identity(of_host))).unwrap();
            host[mesh].subscribe(now, "news").unwrap();
            host[mesh].publish(now, "news", b"from the host").unwrap();
            mesh
        });
        let addr =
            lan.0.block_on(runtime.interfaces()).unwrap().unwrap().into_iter().find(|addr| !addr.ip.is_loopback());
        let addr = addr.unwrap();
        let interface = Interface { index: addr.index, ip: addr.ip, prefix_len: addr.prefix_len };
        let socket = lan.0.block_on(runtime.bind_udp(UdpBind::multicast(interface.group(), addr))).unwrap().unwrap();
        let run = || {
            for _ in 0..300 {
                embedded.with(|host, now, _| {
                    let (cx, buffer) = (&mut Context::from_waker(Waker::noop()), &mut [0; 1500]);
                    while let Poll::Ready(Ok(meta)) = socket.poll_recv(cx, buffer) {
                        host[pure].handle_packet(now, interface, meta.from.ip(), &buffer[..meta.len]);
                    }
                    while let Some(event) = host.next_event(pure) {
                        match event {
                            topics::Event::Scan => host[pure].handle_interfaces(now, Ok(&[interface])),
                            topics::Event::Packet { interface, packet } => {
                                socket.try_send(&Transmit::new(interface.group(), &packet)).unwrap();
                            }
                            _ => {}
                        }
                    }
                });
                lan.0.run_for(Duration::from_millis(10)).unwrap();
            }
        };
        lan.0.block_on(topic.publish("from the node")).unwrap().unwrap();
        run();
        let message = topic.try_recv().unwrap().unwrap();
        assert_eq!((message.from, message.data), (peer, "from the host".into()));
        let message = embedded.with(|host, _, _| host[pure].try_next("news")).unwrap().unwrap();
        assert_eq!((message.from, message.data), (node.peer_id(), "from the node".into()));

        // A node that dials no one knows the host only by mDNS.
        let silent = Node::builder(identity(3)).build(lan.0.host("silent")).unwrap();
        let config = Config { max_connected: 0, ..Config::default() };
        let _mesh = Mesh::builder(&silent).mdns(true).mdns_config(config).build().unwrap();
        run();
        assert!(silent.known_peer(&peer).is_some());
        embedded.with(|host, now, _| host[pure].close(now));
        run();
        assert_eq!(silent.known_peer(&peer), None);
    }
}

/// A host on which another program can hold the port.
#[derive(Debug)]
struct Occupied {
    host: Arc<dyn Runtime>,
    is_free: AtomicBool,
}

impl Runtime for Occupied {
    forward!(now unix_time timer spawn spawn_blocking connect listen resolve seed);

    fn bind_udp(&self, bind: UdpBind) -> BoxFuture<'static, io::Result<Box<dyn UdpSocket>>> {
        if self.is_free.load(Relaxed) {
            return self.host.bind_udp(bind);
        }
        Box::pin(async { Err(io::ErrorKind::AddrInUse.into()) })
    }

    fn interfaces(&self) -> BoxFuture<'static, io::Result<Vec<InterfaceAddr>>> {
        self.host.interfaces()
    }
}

#[test]
fn a_failure_and_its_end_are_each_reported_once() {
    let lan = Lan::new();
    let (host, _other) = (Arc::new(Occupied { host: lan.0.host("host"), is_free: false.into() }), lan.join(2));
    let (node, _mesh) = lan.join_on(host.clone(), 1, Config::default());
    let mut events = node.events();
    lan.run(100);
    let cause = "multicast fails on 10.0.0.1: address in use; allow UDP port 5353, or give a peer's address";
    assert_eq!(reports(&mut events), [cause]);
    host.is_free.store(true, Relaxed);
    lan.run(4);
    assert_eq!(node.connected_peers().len(), 1);
    lan.run(100);
    assert_eq!(reports(&mut events), ["recovered"]);
}

/// A runtime that has only the required methods.
#[derive(Debug)]
struct TcpOnly {
    host: Arc<dyn Runtime>,
}

impl Runtime for TcpOnly {
    forward!(now unix_time timer spawn spawn_blocking connect listen resolve seed);
}

#[test]
fn a_runtime_without_udp_is_named_as_the_cause() {
    let lan = Lan::new();
    let (node, mesh) = lan.join_on(Arc::new(TcpOnly { host: lan.0.host("host") }), 1, Config::default());
    let mut events = node.events();
    lan.run(100);
    assert_eq!(reports(&mut events).len(), 1);
    let diagnosis = mesh.subscribe("news").unwrap().diagnose().to_string();
    assert!(diagnosis.contains("this runtime cannot list network interfaces"), "{diagnosis}");
}
