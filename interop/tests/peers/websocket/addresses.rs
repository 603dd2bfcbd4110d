//! How peers get to a `/ws` address: on a shared port, by identify and through the DHT.

use septa_core::{Multiaddr, PeerId, Role};
use septa_driver::Node;

use crate::{
    peer::{Peer, Program::Go},
    transport::{Transport, certificate},
};

fn septa() -> Node {
    let builder = Node::builder(septa_driver::adapter::new_identity().unwrap());
    septa_tokio::build_node(builder.websocket_certificate(certificate(), certificate())).unwrap()
}

async fn listen(node: &Node, transport: Transport, port: u16) -> Multiaddr {
    node.bind(&transport.at(([127, 0, 0, 1], port).into())).await.unwrap()
}

/// Starts a peer that secures its connections with TLS, as Go does by default, and lets it dial and identify `addr`.
async fn dialer(seed: u8, addr: &Multiaddr) -> (Peer, PeerId) {
    let mut go = Peer::start_on(Go, "ed25519", seed, 0, "tls defaults").await;
    go.ask(&format!("dial {addr}")).await;
    go.ask(&format!("identify {}", addr.peer_id().unwrap())).await;
    let id = go.id().parse().unwrap();
    (go, id)
}

async fn shared_port() {
    let (node, mut addrs, mut port) = (septa(), Vec::new(), 0);
    for transport in [Transport::Tcp, Transport::WebSocket, Transport::SecureWebSocket] {
        addrs.push(listen(&node, transport, port).await);
        port = addrs[0].socket().unwrap().1.port();
    }
    for (addr, seed) in addrs.iter().zip(1..) {
        let (_go, id) = dialer(seed, addr).await;
        let (transport, local) = node.connection(&id).unwrap().local_addr().socket().unwrap();
        assert_eq!((Some(transport), local.port()), (addr.transport(), port));
    }
}

/// The two meet over TCP, which then ends. Septa has `role` in the next connection, for which no address is given.
async fn identified(role: Role) {
    let node = septa();
    listen(&node, Transport::WebSocket, 0).await;
    let tcp = listen(&node, Transport::Tcp, 0).await;
    let (mut go, id) = dialer(1, &tcp).await;
    let first = node.connection(&id).unwrap();
    first.identify().await.unwrap();
    assert!(node.stop_listening(&tcp));
    go.ask(&format!("disconnect {}", node.peer_id())).await;
    first.closed().await;

    match role {
        Role::Dialer => _ = node.connect(id).await.unwrap(),
        Role::Listener => _ = go.ask(&format!("ping {}", node.peer_id())).await,
    }
    let second = node.connection(&id).unwrap();
    assert_eq!((second.role(), second.remote_addr().transport()), (role, Some(Transport::WebSocket)));
}

mod go {
    use super::{Go, Role, identified, shared_port};
    use crate::{dht::all_find_what_only_one_knows, peer::Program::Septa, transport::over};

    over! { SecureWebSocket:
        one_port_serves_tcp_and_both_websockets: shared_port(),
    }
    over! { WebSocket:
        septa_dials_what_identify_has_told: identified(Role::Dialer),
        it_dials_what_identify_has_told: identified(Role::Listener),
        it_serves_the_dht: all_find_what_only_one_knows(Go, &[Septa, Go]),
        septa_serves_the_dht: all_find_what_only_one_knows(Septa, &[Septa, Go]),
    }
}
