//! One host per process. `benches/bindings/run` compares the C example with these commands.

use super::{Application, run_host, start};

const USAGE: &str = "the arguments are `listen`, `dial ADDRESS BYTES COUNT`, or none";

/// `listen` echoes until it is killed. `dial` sends COUNT messages of BYTES, and prints how long their echoes took.
pub(super) fn run(arguments: &[String]) -> septa::Result<()> {
    let (mut host, mut sockets) = start()?;
    let mut application = match arguments {
        [command] if command == "listen" => {
            println!("listening on {}", sockets.bind(&mut host, "127.0.0.1:0")?);
            Application::server()
        }
        [command, address, len, count] if command == "dial" => {
            host.keep(sockets.now(), address)?;
            Application::client(len.parse()?, count.parse()?)
        }
        _ => return Err(USAGE.into()),
    };

    run_host(host, sockets, &mut application)?;
    if application.is_waiting() { Err("the echo did not come back".into()) } else { Ok(()) }
}
