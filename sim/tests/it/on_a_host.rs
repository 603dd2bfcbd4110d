//! Applications that know only `Host`: under the standard faults, and with a bounded heap.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use septa_core::{
    Host, Identity, Instant, Multiaddr, PeerId, ProtocolId,
    host::{Event, Running},
    node::{self, Intent},
    noise::Credentials,
    requests::{self, RequestOptions, Requests},
};
use septa_driver::{EventLoop, Runtime};
use septa_sim::{Boot, Failed, Run, Scenario, Simulation, check};

/// Asks its peer for the length of a word, again and again, and answers such requests.
struct Asker {
    requests: Running<Requests>,
    peer: PeerId,
    answers: u32,
}

impl Asker {
    fn ask(&self, host: &mut Host, now: Instant) {
        let _ = host[self.requests].request(now, self.peer, "septum", Duration::from_secs(1));
    }

    fn handle(&mut self, host: &mut Host, _: Event) {
        while let Some(event) = host.next_event(self.requests) {
            if let requests::Event::Response { result: Ok(body), .. } = event {
                assert_eq!(&body[..], b"6");
                self.answers += 1;
            }
        }
        while let Some(request) = host[self.requests].next_request() {
            let _ = host[self.requests].respond(request.id, request.body.len().to_string());
        }
    }
}

async fn program(Boot { runtime, ip, .. }: Boot, number: u8, answered: Arc<Mutex<[u32; 2]>>) {
    let [identity, other] = [number, 3 - number].map(|number| Identity::from_ed25519_seed([number; 32]));
    let (now, id, peer) = (runtime.now(), identity.peer_id(), other.peer_id());
    let node = node::Node::new(node::Config::default(), id, now, runtime.seed()).unwrap();
    let credentials = Arc::new(Credentials::new(&identity, runtime.provider(), runtime.seed()));
    let mut host = Host::new(node, Default::default(), credentials, now, runtime.seed()).unwrap();
    let addr: Multiaddr = format!("/dns4/host-{}/tcp/4001", 3 - number).parse().unwrap();
    host.node_mut().add_peer(now, peer, &[addr], Intent::Persistent).unwrap();
    let requests = host.run(now, Requests::named(id, "length", RequestOptions::default()).unwrap()).unwrap();
    let (mut asker, mut sockets) = (Asker { requests, peer, answers: 0 }, EventLoop::new(runtime.clone()));
    sockets.listen(SocketAddr::new(ip, 4001)).await.unwrap();
    loop {
        match runtime.timeout(Duration::from_secs(2), sockets.next(&mut host)).await {
            Ok(event) => asker.handle(&mut host, event),
            Err(_) => asker.ask(&mut host, runtime.now()),
        }
        answered.lock().unwrap()[usize::from(number) - 1] += std::mem::take(&mut asker.answers);
    }
}

struct Lengths;

impl Scenario for Lengths {
    fn name(&self) -> &str {
        "lengths"
    }

    fn nodes(&self) -> u32 {
        2
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let answered = Arc::new(Mutex::new([0; 2]));
        for number in [1, 2] {
            let (name, answered) = (format!("host-{number}"), answered.clone());
            run.simulation.add_name(&name, vec![run.simulation.ip(number.into())]);
            run.simulation.boot(&name, move |boot| program(boot, number, answered.clone()));
        }
        run.chaos()?;
        *answered.lock().unwrap() = [0; 2];
        run.eventually("requests are answered", Duration::from_secs(180), || match *answered.lock().unwrap() {
            [0, 0] => Err("none is".to_owned()),
            _ => Ok(()),
        })
    }
}

#[test]
fn an_application_of_a_host_recovers_from_the_standard_faults() {
    check(0..20, &Lengths);
}

/// Accepts streams, and begins to read them after ten seconds. Returns their number and the bytes that were read.
async fn read_late(runtime: Arc<dyn Runtime>, mut host: Host, mut sockets: EventLoop) -> (usize, usize) {
    let mut streams = Vec::new();
    let mut data = Vec::new();
    let start = runtime.now();
    while runtime.now() < start.saturating_add(Duration::from_secs(20)) {
        match runtime.timeout(Duration::from_secs(1), sockets.next(&mut host)).await {
            Ok(Event::Accepted { stream, .. }) => streams.push(stream),
            Ok(Event::Node(closed @ node::Event::Closed { .. })) => panic!("{closed:?}"),
            _ => {}
        }
        if runtime.now() >= start.saturating_add(Duration::from_secs(10)) {
            for stream in &streams {
                host.read_available(*stream, &mut data).unwrap();
            }
        }
    }
    (streams.len(), data.len())
}

/// Opens more streams than a small host takes, and then writes to all of them at once.
async fn write_at_once(runtime: Arc<dyn Runtime>, mut host: Host) {
    let mut sockets = EventLoop::new(runtime.clone());
    let mut streams = Vec::new();
    loop {
        match runtime.timeout(Duration::from_secs(1), sockets.next(&mut host)).await {
            Ok(Event::Identified { peer, .. }) => {
                for _ in 0..40 {
                    host.open(runtime.now(), &peer, &[SINK]).unwrap();
                }
            }
            Ok(Event::Negotiated { stream, .. }) => streams.push(stream),
            Ok(_) => {}
            Err(_) => {
                for stream in streams.drain(..) {
                    host.write(stream, [7; UPLOAD]).unwrap();
                }
            }
        }
    }
}

const SINK: ProtocolId = ProtocolId::from_static("/sink/1");
const UPLOAD: usize = 2000;

#[test]
fn the_loop_leaves_data_in_the_socket_while_a_bounded_host_has_no_room() {
    let simulation = Simulation::new(1);
    let [reader, writer] = ["reader", "writer"].map(|name| simulation.host(name));
    let addr = SocketAddr::new(simulation.ip(1), 4001);

    let outcome = simulation.block_on(async move {
        let builder = Host::builder(Identity::from_ed25519_seed([1; 32]), reader.seed());
        let bounded = builder.serve(SINK).max_heap(64 * 1024).build(reader.now()).unwrap();
        let mut sockets = EventLoop::new(reader.clone());
        sockets.listen(addr).await.unwrap();

        let mut host = Host::builder(Identity::from_ed25519_seed([2; 32]), writer.seed()).build(writer.now()).unwrap();
        host.keep(writer.now(), format!("{addr}/p2p/{}", bounded.peer_id())).unwrap();
        writer.spawn("writer", Box::pin(write_at_once(writer.clone(), host)));
        read_late(reader, bounded, sockets).await
    });
    let (streams, bytes) = outcome.unwrap();
    assert!(streams > 4, "{streams}");
    assert_eq!(bytes, streams * UPLOAD);
}
