//! One host per process. `benches/bindings/run` compares the C example with these commands.

use std::{error::Error, net::TcpListener};

use septa_core::{Multiaddr, node::Intent};

use super::{Application, Clock, EventLoop, host};

const USAGE: &str = "the arguments are `listen`, `dial ADDRESS BYTES COUNT`, or none";

/// `listen` echoes until it is killed. `dial` sends COUNT messages of BYTES, and prints how long their echoes took.
pub(super) fn run(event_loop: EventLoop, arguments: &[String]) -> Result<(), Box<dyn Error>> {
    let clock = Clock::start();
    let (mut host, local) = host(clock.now())?;
    let socket = TcpListener::bind("127.0.0.1:0")?;
    let mut application = match arguments {
        [command] if command == "listen" => {
            println!("listening on {}/p2p/{local}", Multiaddr::from_socket_addr(socket.local_addr()?));
            Application::server()
        }
        [command, addr, len, count] if command == "dial" => {
            let addr: Multiaddr = addr.parse()?;
            let peer = addr.peer_id().ok_or("the address must end in /p2p/PEER_ID")?;
            host.node_mut().add_peer(clock.now(), peer, &[addr], Intent::Persistent)?;
            Application::client(len.parse()?, count.parse()?)
        }
        _ => return Err(USAGE.into()),
    };
    event_loop(clock, host, &mut application, socket)?;
    if application.is_waiting() { Err("the echo did not come back".into()) } else { Ok(()) }
}
