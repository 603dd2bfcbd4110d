//! The settings of a network that turn QUIC off, on real sockets.

use septa_core::{
    Identity, Multiaddr, ProtocolId, SwarmKey, connection::DialSecurity, host::Event, multiaddr::Transport, node,
};
use septa_driver::{Node, NodeBuilder};
use septa_tokio::start_node;

const QUIC: &str = "/ip4/127.0.0.1/udp/9/quic-v1";

fn builder(number: u8) -> NodeBuilder {
    Node::builder(Identity::from_ed25519_seed([number; 32]))
}

fn with_key(number: u8) -> NodeBuilder {
    builder(number).swarm_key(SwarmKey::from_bytes([7; 32]))
}

fn with_name(number: u8) -> NodeBuilder {
    builder(number).noise_protocol(ProtocolId::from_static("/noise/test"))
}

fn transports(addrs: &[Multiaddr]) -> Vec<Transport> {
    addrs.iter().filter_map(Multiaddr::transport).collect()
}

#[tokio::test]
async fn a_node_neither_listens_nor_dials_nor_announces_over_quic() {
    let stranger = start_node(builder(3)).await.unwrap();
    let outside = stranger.bind("quic://127.0.0.1:0").await.unwrap();

    for member in [with_key, with_name] {
        let listener = start_node(member(1)).await.unwrap();
        let address = listener.bind("127.0.0.1:0").await.unwrap();
        assert_eq!(transports(&listener.listen_addrs()), [Transport::Tcp]);
        let error = listener.bind("quic://127.0.0.1:0").await.unwrap_err();
        assert!(error.to_string().contains("a swarm key"), "{error}");
        let error = listener.connect_to(&outside).await.unwrap_err();
        assert!(error.to_string().contains("a swarm key"), "{error}");

        let announced = [QUIC.parse().unwrap(), "/ip4/127.0.0.1/tcp/9".parse().unwrap()];
        let dialer = start_node(member(2).announce(announced)).await.unwrap();
        dialer.reachability().await;
        dialer.connect_to(&address).await.unwrap().ping().await.unwrap();
        let back = listener.connect(dialer.peer_id()).await.unwrap();
        assert_eq!(transports(&back.identify().await.unwrap().info.listen_addrs), [Transport::Tcp]);
    }
}

#[tokio::test]
async fn a_host_neither_listens_nor_dials_nor_announces_over_quic() {
    let stranger = start_node(builder(3)).await.unwrap();
    let outside = stranger.bind("quic://127.0.0.1:0").await.unwrap();
    let identity = Identity::from_ed25519_seed([1; 32]);
    let key = SwarmKey::from_bytes([7; 32]);
    let (mut host, mut sockets) =
        septa_driver::mio::start_with(identity, |builder, now| builder.swarm_key(key).build(now)).unwrap();

    sockets.bind(&mut host, "127.0.0.1:0").unwrap();
    host.announce_also(&[QUIC.parse().unwrap()]);
    assert_eq!(transports(host.listen_addrs()), [Transport::Tcp]);
    let error = sockets.bind(&mut host, "quic://127.0.0.1:0").unwrap_err();
    assert!(error.to_string().contains("a swarm key"), "{error}");

    host.keep(sockets.now(), &outside).unwrap_err();
    host.node_mut().add_peer(sockets.now(), stranger.peer_id(), &[outside], node::Intent::Persistent).unwrap();
    let attempts = loop {
        match sockets.wait(&mut host, None).unwrap() {
            Some(Event::Node(node::Event::DialFailed { attempts, .. })) => break attempts,
            Some(Event::Node(node::Event::Failing { cause, .. })) => panic!("{cause}"),
            _ => {}
        }
    };
    assert!(attempts[0].why.to_string().contains("a swarm key"), "{attempts:?}");
}

#[tokio::test]
async fn tls_is_no_way_around_the_name_of_noise() {
    let member = start_node(with_name(1)).await.unwrap();
    let address = member.bind("127.0.0.1:0").await.unwrap();
    let stranger = start_node(builder(2).dial_security(DialSecurity::TlsOrNoise)).await.unwrap();
    let error = stranger.connect_to(&address).await.unwrap_err();
    assert!(error.to_string().contains("Noise under the same name"), "{error}");

    let invalid = with_name(3).dial_security(DialSecurity::Tls).protocol_version(&"v".repeat(257));
    let errors = start_node(invalid).await.unwrap_err().to_string();
    assert!(errors.contains("noise_protocol") && errors.contains("257 bytes"), "{errors}");
}
