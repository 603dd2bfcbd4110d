//! One host per process. `benches/bindings/run` compares the C example with these commands.

use std::{error::Error, net::TcpListener};

use septa_core::Multiaddr;

use super::{Application, Clock, EventLoop, host};

const USAGE: &str = "the arguments are `listen`, `dial ADDRESS BYTES COUNT`, or none";

/// `listen` echoes until it is killed. `dial` sends COUNT messages of BYTES, and prints how long their echoes took.
pub(super) fn run(event_loop: EventLoop, arguments: &[String]) -> Result<(), Box<dyn Error>> {
    let clock = Clock::start();
    let mut host = host(clock.now())?;
    let socket = TcpListener::bind("127.0.0.1:0")?;

    let mut application = match arguments {
        [command] if command == "listen" => {
            let address = Multiaddr::from_socket_addr(socket.local_addr()?).with_peer(host.peer_id())?;
            println!("listening on {address}");
            Application::server()
        }
        [command, address, len, count] if command == "dial" => {
            host.keep(clock.now(), address)?;
            Application::client(len.parse()?, count.parse()?)
        }
        _ => return Err(USAGE.into()),
    };

    event_loop(clock, host, &mut application, socket)?;
    if application.is_waiting() { Err("the echo did not come back".into()) } else { Ok(()) }
}
