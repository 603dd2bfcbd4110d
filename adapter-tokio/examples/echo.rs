//! An echo between two endpoints.
//!
//! An `Endpoint` is the layer below a `Node`: it makes connections, and leaves the rest to the application. Most
//! programs need a node, as in the example `node`.
//!
//! `cargo run -p septa-tokio --example echo`

use std::{error::Error, time::Duration};

use septa_tokio::{AcceptError, Connection, Endpoint, ProtocolId, TokioStream, expected_peer};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy, split};

const ECHO: ProtocolId = ProtocolId::from_static("/example/echo/1.0.0");

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    // A real node keeps its identity in a file, with `load_or_create_identity`.
    let server = septa_tokio::build(Endpoint::builder(septa_tokio::new_identity()?).serve([ECHO]))?;
    let client = septa_tokio::build(Endpoint::builder(septa_tokio::new_identity()?))?;

    let listener = server.listen(&"/ip4/127.0.0.1/tcp/0".parse()?).await?;
    let addr = listener.local_addr().with_peer(server.peer_id())?;
    println!("listening on {addr}");
    tokio::spawn(async move {
        loop {
            match listener.accept().await {
                Ok(connection) => {
                    println!("connected: {}", connection.peer_id());
                    tokio::spawn(serve(connection));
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

    let mut stream = TokioStream::from(connection.open_stream(&[ECHO]).await?);
    stream.write_all(b"hello, septum").await?;
    stream.shutdown().await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    println!("echoed: {response}");

    client.shutdown(Duration::from_secs(5)).await;
    server.shutdown(Duration::from_secs(5)).await;
    Ok(())
}

async fn serve(connection: Connection) {
    while let Ok(stream) = connection.accept_stream().await {
        tokio::spawn(async move {
            let (mut reader, mut writer) = split(TokioStream::from(stream));
            if copy(&mut reader, &mut writer).await.is_ok() {
                let _ = writer.shutdown().await;
            }
        });
    }
}
