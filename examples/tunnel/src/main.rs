//! Forwards a local TCP port to a service beside another node, like `ssh -L`.

use std::{env, net::SocketAddr, time::Duration};

use septa::{Node, Stream, ToMultiaddr, TokioStream};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
};

const USAGE: &str = "usage: tunnel id KEY
       tunnel serve KEY LISTEN TARGET CLIENT [RELAY]
       tunnel forward KEY LISTEN SERVER [RELAY]";
const PROTOCOL: &str = "/tunnel/1";
const DEADLINE: Duration = Duration::from_secs(30);

#[tokio::main]
async fn main() -> septa::Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [command, key_file, rest @ ..] = &arguments[..] else { return Err(USAGE.into()) };
    let relay = match (command.as_str(), rest) {
        ("serve", [_, _, _, relay]) | ("forward", [_, _, relay]) => Some(relay.to_multiaddr()?),
        _ => None,
    };

    let mut builder = Node::builder(septa::load_or_create_identity(key_file)?);
    if let Some(relay) = &relay {
        builder = builder.relays([relay.clone()]);
    }
    let node = septa::start_node(builder).await?;
    let stop = stop_signal()?;

    match (command.as_str(), rest) {
        ("id", []) => println!("{}", node.peer_id()),
        ("serve", [listen, target, client] | [listen, target, client, _]) => {
            let mut allowed = vec![client.parse()?];
            allowed.extend(relay.and_then(|relay| relay.peer_id()));
            node.set_allow_list(allowed)?;
            serve(&node, target.parse()?)?;
            println!("{}", node.bind(listen).await?);
            stop.await;
        }
        ("forward", [listen, server] | [listen, server, _]) => tokio::select! {
            result = forward(&node, listen, server) => result?,
            () = stop => {}
        },
        _ => return Err(USAGE.into()),
    }

    Ok(node.shutdown_gracefully(DEADLINE).await?)
}

fn serve(node: &Node, target: SocketAddr) -> septa::Result<()> {
    node.serve(PROTOCOL, move |_peer, stream| async move { copy(TcpStream::connect(target).await?, stream).await })?;
    Ok(())
}

async fn forward(node: &Node, listen: &str, server: &str) -> septa::Result<()> {
    let server = node.keep(server)?;
    let listener = TcpListener::bind(listen).await?;
    println!("{}", listener.local_addr()?);

    loop {
        let (socket, _) = listener.accept().await?;
        let node = node.clone();
        tokio::spawn(async move {
            let result = match node.open(server, PROTOCOL).await {
                Ok(stream) => copy(socket, stream).await,
                Err(error) => Err(error.into()),
            };
            if let Err(error) = result {
                eprintln!("a connection has failed: {error}");
            }
        });
    }
}

async fn copy(mut socket: TcpStream, stream: Stream) -> septa::Result<()> {
    socket.set_nodelay(true)?;
    let result = copy_bidirectional(&mut socket, &mut TokioStream::from(stream)).await;
    if result.is_err() {
        // An ordinary close would pass a part of the data for the whole.
        socket.set_zero_linger()?;
    }
    result?;
    Ok(())
}

/// Listens for SIGTERM from now on, and returns a future that ends at it or at Ctrl-C.
#[cfg(unix)]
fn stop_signal() -> septa::Result<impl Future<Output = ()>> {
    use tokio::signal::unix::{SignalKind, signal};

    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}

#[cfg(windows)]
fn stop_signal() -> septa::Result<impl Future<Output = ()>> {
    let mut interrupt = tokio::signal::windows::ctrl_c()?;
    Ok(async move { _ = interrupt.recv().await })
}
