//! A chat on `mio` that talks with `septa chat` through a relay: `mio_chat RELAY_ADDRESS PEER_ADDRESS`.

#[path = "../../../core/examples/event_loop/mod.rs"]
mod event_loop;

use std::{env, error::Error, sync::Arc, task::Poll};

use event_loop::{EventLoop, system, system::seed};
use septa_core::{Host, Identity, crypto::AwsLc, host::Event, node, noise::Credentials};
use septa_mesh::{gossip::PublishError::QueuesFull, topics, topics::Mesh};

const TOPIC: &str = "septa-chat";

fn main() -> Result<(), Box<dyn Error>> {
    let [_, relay, peer] = &*Vec::from_iter(env::args()) else { Err("usage: mio_chat RELAY_ADDRESS PEER_ADDRESS")? };
    let mut sockets = EventLoop::new(system::Clock::start(), None)?;
    let (now, unix_time, identity) = (sockets.now(), system::unix_time(), Arc::new(Identity::generate(seed()?)));
    let node = node::Node::new(node::Config::default(), identity.peer_id(), now, seed()?)?;
    let credentials = Arc::new(Credentials::new(&identity, Arc::new(AwsLc), seed()?));
    let mut host = Host::new(node, Default::default(), credentials, now, seed()?)?;
    let config = septa_nat::Config { relays: Some(vec![relay.parse()?]), ..Default::default() };
    septa_nat::Nat::new(config, identity.peer_id(), seed()?, now, unix_time)?.run_on(&mut host, now)?;
    let mesh = Mesh::builder().bootstrap([peer.parse()?]).run_on(&mut host, now, unix_time, identity)?;
    host[mesh].subscribe(now, TOPIC)?;
    let mut input = sockets.stdin()?;
    loop {
        match sockets.next_event(&mut host) {
            Some(Event::ShutDown) => return Ok(()),
            Some(Event::Node(node::Event::Failing { component, cause })) => eprintln!("{component} fails: {cause}"),
            Some(_) => {}
            None => sockets.wait(&mut host)?,
        }
        while let Some(event) = host.next_event(mesh) {
            if event == topics::Event::Closed {
                host.shutdown(sockets.now());
            } else if let Ok(Some(message)) = host[mesh].try_next(TOPIC) {
                // The peer chooses this text, so it must not control the terminal.
                let text = String::from_utf8_lossy(&message.data).replace(char::is_control, "?");
                println!("<{}> {text}", message.from);
            }
        }
        // A line waits for a peer, and for room in its queue.
        while let Poll::Ready(line) = input.peek()? {
            let Some(line) = line else {
                host[mesh].close(sockets.now());
                break;
            };
            if !host[mesh].wait_for_peers(TOPIC, 1)? {
                break;
            }
            match host[mesh].publish(sockets.now(), TOPIC, line.as_bytes()) {
                Err(topics::PublishError::Refused(QueuesFull)) => break,
                published => published.map(|_| input.consume())?,
            }
        }
    }
}
