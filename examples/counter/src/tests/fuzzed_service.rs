use std::time::Duration;

use septa_core::testing::fuzz::Fuzzer;
use septa_sim::Simulation;
use septa_tokio::{Identity, Multiaddr, Node, RequestOptions, Requests};

/// The application, as it runs on tokio. The bug: a request can divide by zero.
async fn serve(requests: Requests) {
    while let Some(request) = requests.next().await {
        if let [a, b'/', b] = request.body()[..] {
            let _ = request.respond(vec![a / b]);
        }
    }
}

#[test]
#[should_panic = "divide by zero"]
fn the_fuzzer_finds_the_bug() {
    let start = || {
        let simulation = Simulation::new(0);
        simulation.forbid_panics();
        let [server, client] = [1, 2].map(|key| {
            Node::builder(Identity::from_ed25519_seed([key; 32])).build(simulation.host(&format!("{key}"))).unwrap()
        });
        let address = Multiaddr::from_socket_addr((simulation.ip(1), 4001).into());
        let connect = async { client.connect_to(&server.listen(&address).await.unwrap()).await.unwrap() };
        simulation.block_on(connect).unwrap();
        let open = |node: &Node| node.requests("divide", RequestOptions::default()).unwrap();
        simulation.spawn("server", serve(open(&server)));
        (open(&client), server.peer_id(), simulation)
    };
    Fuzzer::handler(start, |(requests, server, simulation), _peer, message| {
        simulation.block_on(requests.request(*server, message, Duration::from_secs(1))).unwrap().is_ok()
    })
    .samples([b"8/2"])
    .check(0..200);
}
