//! Two nodes in one smol program: one echoes, the other sends a message and reads it back.
//!
//! `cargo run -p septa-smol --example smol_echo`

use std::{error::Error, time::Duration};

use septa_smol::{AcceptError, Connection, Endpoint, ProtocolId, Stream, expected_peer};
use smol::io::{AsyncReadExt, AsyncWriteExt};

const ECHO: ProtocolId = ProtocolId::from_static("/example/echo/1.0.0");

fn main() -> Result<(), Box<dyn Error>> {
    smol::block_on(run())
}

async fn run() -> Result<(), Box<dyn Error>> {
    // A real node keeps its identity in a file, with `load_or_create_identity`.
    let server = septa_smol::build(Endpoint::builder(septa_smol::new_identity()?).serve([ECHO]))?;
    let client = septa_smol::build(Endpoint::builder(septa_smol::new_identity()?))?;

    let listener = server.listen(&"/ip4/127.0.0.1/tcp/0".parse()?).await?;
    let addr = listener.local_addr().with_peer(server.peer_id())?;
    println!("listening on {addr}");
    let accepting = smol::spawn(async move {
        loop {
            match listener.accept().await {
                Ok(connection) => {
                    println!("connected: {}", connection.peer_id());
                    smol::spawn(serve(connection)).detach();
                }
                Err(AcceptError::ShutDown) => break,
                // A failed handshake does not affect other connections.
                Err(error) => eprintln!("{error}"),
            }
        }
    });

    // The address contains the peer ID, so no other peer can answer instead.
    let connection = client.connect(&addr, expected_peer(&addr)?).await?;
    println!("round trip: {:?}", connection.ping().await?);

    let mut stream = connection.open_stream(&[ECHO]).await?;
    stream.write_all(b"hello, septum").await?;
    stream.close().await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    println!("echoed: {answer}");

    client.shutdown(Duration::from_secs(5)).await;
    server.shutdown(Duration::from_secs(5)).await;
    accepting.await;
    Ok(())
}

async fn serve(connection: Connection) {
    while let Ok(stream) = connection.accept_stream().await {
        smol::spawn(echo(stream)).detach();
    }
}

async fn echo(mut stream: Stream) {
    while let Ok(Some(mut chunk)) = stream.read_chunk().await {
        if stream.write_chunk(&mut chunk).await.is_err() {
            return;
        }
    }
    let _ = stream.close().await;
}
