//! A node that keeps a connection to a peer: it dials it, talks to it, and would redial if the connection were lost.
//!
//! `cargo run -p septa-tokio --example node`

use std::{error::Error, time::Duration};

use septa_tokio::TokioStream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const ECHO: &str = "/example/echo/1.0.0";

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let server = septa_tokio::start().await?;
    let address = server.bind("127.0.0.1:0").await?;
    println!("listening on {address}");
    server.serve(ECHO, |_peer, mut stream| async move {
        while let Some(chunk) = stream.read_chunk().await? {
            stream.send(&chunk).await?;
        }
        Ok(())
    })?;

    let client = septa_tokio::start().await?;
    let mut events = client.events();
    client.keep(&address)?;

    // `TokioStream` gives a stream the I/O traits of tokio.
    let mut stream = TokioStream::from(client.open(&address, ECHO).await?);
    stream.write_all(b"hello, septum").await?;
    stream.shutdown().await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    println!("echoed: {response}");

    client.shutdown(Duration::from_secs(5)).await;
    server.shutdown(Duration::from_secs(5)).await;

    // The events end with the node.
    while let Some(event) = events.next().await {
        println!("{event:?}");
    }
    Ok(())
}
