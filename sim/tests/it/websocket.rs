//! How the addresses of WebSockets are served and passed on.

use std::time::Duration;

use septa_core::{
    Identity, Multiaddr,
    multiaddr::Transport::{self, Tcp, WebSocket},
};
use septa_driver::{Node, mesh::Mesh};
use septa_sim::Simulation;

fn start(simulation: &Simulation, number: u8, transports: &[Transport]) -> (Node, Vec<Multiaddr>) {
    let node = Node::builder(Identity::from_ed25519_seed([number; 32])).build(simulation.host("node")).unwrap();
    let listen = |it: &Transport| simulation.block_on(node.bind(&it.at((simulation.ip(number.into()), 80).into())));
    let addrs = transports.iter().map(|transport| listen(transport).unwrap().unwrap()).collect();
    (node, addrs)
}

#[test]
fn each_transport_of_a_port_stops_by_itself() {
    let (simulation, mut numbers) = (Simulation::new(1), 2..);
    let (node, addrs) = start(&simulation, 1, &[Tcp, WebSocket]);
    assert!(simulation.block_on(node.bind(&addrs[1])).unwrap().is_err());
    for stopped in 0..=2 {
        let is_served = |addr: &&Multiaddr| {
            let (dialer, _) = start(&simulation, numbers.next().unwrap(), &[]);
            simulation.block_on(dialer.connect_to(addr)).unwrap().is_ok()
        };
        assert_eq!(Vec::from_iter(addrs.iter().filter(is_served).cloned()), addrs[stopped..]);
        assert_eq!(node.listen_addrs(), addrs[stopped..]);
        assert!(addrs.get(stopped).is_none_or(|addr| node.stop_listening(addr)));
    }
    simulation.block_on(node.bind(&addrs[1])).unwrap().unwrap();
}

#[test]
fn peer_exchange_offers_a_websocket_to_those_that_came_by_one() {
    for (index, transport) in [Tcp, WebSocket].into_iter().enumerate() {
        let simulation = Simulation::new(1);
        let [(hub, addrs), (known, _)] = [1, 2].map(|number| start(&simulation, number, &[Tcp, WebSocket]));
        let (newcomer, _) = start(&simulation, 3, &[]);
        let _meshes = [(&hub, None), (&known, Some(0)), (&newcomer, Some(index))].map(|(node, index)| {
            let mesh = Mesh::builder(node).mdns(false).bootstrap(index.map(|index| addrs[index].clone())).build();
            simulation.run_for(Duration::from_secs(20)).unwrap();
            mesh.unwrap()
        });
        assert_eq!(newcomer.connection(&known.peer_id()).unwrap().remote_addr().transport(), Some(transport));
    }
}
