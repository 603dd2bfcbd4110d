//! A chat on `mio` that talks with `septa chat` through a relay: `mio_chat RELAY_ADDRESS PEER_ADDRESS`.

#[path = "../../../core/examples/event_loop/mod.rs"]
mod event_loop;

use std::{env, sync::Arc, task::Poll};

use event_loop::{EventLoop, input::Lines, system};
use septa::{
    Event::Failing,
    Identity, Instant, Multiaddr,
    host::{Event, Host, Running},
    nat::{Nat, NatConfig},
    topics::{HostEvent, HostMesh, PublishError, Refusal},
};

const TOPIC: &str = "septa-chat";

fn main() -> septa::Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [relay, peer] = arguments.as_slice() else {
        return Err("usage: mio_chat RELAY_ADDRESS PEER_ADDRESS".into());
    };

    let mut sockets = EventLoop::new(system::Clock::start(), None)?;
    let mut input = sockets.stdin()?;
    let (mut host, mesh) = start(sockets.now(), relay.parse()?, peer.parse()?)?;

    loop {
        match sockets.next_event(&mut host) {
            Some(Event::ShutDown) => return Ok(()),
            Some(Event::Node(Failing { component, cause })) => eprintln!("{component} fails: {cause}"),
            Some(_) => {}
            None => sockets.wait(&mut host)?,
        }

        while let Some(event) = host.next_event(mesh) {
            if event == HostEvent::Closed {
                host.shutdown(sockets.now());
            } else if let Ok(Some(message)) = host[mesh].try_next(TOPIC) {
                // The peer chooses this text, so it must not control the terminal.
                let text = String::from_utf8_lossy(&message.data).replace(char::is_control, "?");
                println!("<{}> {text}", message.from);
            }
        }

        publish_lines(&mut host, mesh, sockets.now(), &mut input)?;
    }
}

/// Creates a host that is reachable through `relay`, and joins the topic through `peer`.
fn start(now: Instant, relay: Multiaddr, peer: Multiaddr) -> septa::Result<(Host, Running<HostMesh>)> {
    let unix_time = system::unix_time();
    let identity = Arc::new(Identity::generate(system::seed()?));
    let mut host = Host::builder(identity.clone(), system::seed()?).build(now)?;

    let config = NatConfig { relays: Some(vec![relay]), ..NatConfig::default() };
    let nat = Nat::new(config, identity.peer_id(), system::seed()?, now, unix_time)?;
    nat.run_on(&mut host, now)?;

    let mesh = HostMesh::builder().bootstrap([peer]).run_on(&mut host, now, unix_time, identity)?;
    host[mesh].subscribe(now, TOPIC)?;
    Ok((host, mesh))
}

/// Publishes the lines that were typed. A line stays in `input` until there is a peer with room for it.
fn publish_lines(host: &mut Host, mesh: Running<HostMesh>, now: Instant, input: &mut Lines) -> septa::Result<()> {
    while let Poll::Ready(line) = input.peek()? {
        let Some(line) = line else {
            host[mesh].close(now);
            break;
        };
        if !host[mesh].wait_for_peers(TOPIC, 1)? {
            break;
        }

        match host[mesh].publish(now, TOPIC, line.as_bytes()) {
            Ok(_) => input.consume(),
            Err(PublishError::Refused(Refusal::QueuesFull)) => break,
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}
