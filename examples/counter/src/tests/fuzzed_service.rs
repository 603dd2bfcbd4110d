use std::time::Duration;

use septa::{Bytes, Identity, Node, PeerId, RequestOptions, Requests, fuzz::Fuzzer, sim::Simulation};

/// The application, as it runs on tokio. The bug: a request can divide by zero.
async fn serve(requests: Requests) {
    while let Some(request) = requests.next().await {
        if let [a, b'/', b] = request.body()[..] {
            let _ = request.respond(vec![a / b]);
        }
    }
}

/// A server and its client in the simulator, which each run of the fuzzer starts anew.
struct Service {
    client: Requests,
    server: PeerId,
    simulation: Simulation,
}

impl Service {
    fn start() -> septa::Result<Self> {
        let simulation = Simulation::new(0);
        simulation.forbid_panics();

        let server = Node::builder(Identity::from_ed25519_seed([1; 32])).build(simulation.host("server"))?;
        let address = simulation.block_on(server.bind((simulation.ip(1), 4001)))??;
        simulation.spawn("server", serve(server.requests("divide", RequestOptions::default())?));

        let node = Node::builder(Identity::from_ed25519_seed([2; 32])).build(simulation.host("client"))?;
        let client = node.requests("divide", RequestOptions::default())?;
        let server = node.keep(&address)?;
        Ok(Self { client, server, simulation })
    }

    /// Returns whether the server has responded.
    fn ask(&mut self, _peer: PeerId, message: Bytes) -> bool {
        let request = self.client.request(self.server, message, Duration::from_secs(1));
        self.simulation.block_on(request).unwrap().is_ok()
    }
}

#[test]
#[should_panic = "divide by zero"]
fn the_fuzzer_finds_the_bug() {
    Fuzzer::handler(|| Service::start().unwrap(), Service::ask).samples([b"8/2"]).check(0..200);
}
