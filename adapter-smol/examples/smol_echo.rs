//! Two nodes in one smol program: one echoes, the other sends a message and reads it back.
//!
//! `cargo run -p septa-smol --example smol_echo`

use std::{error::Error, time::Duration};

use smol::io::{AsyncReadExt, AsyncWriteExt};

const ECHO: &str = "/example/echo/1.0.0";

fn main() -> Result<(), Box<dyn Error>> {
    smol::block_on(run())
}

async fn run() -> Result<(), Box<dyn Error>> {
    let server = septa_smol::start().await?;
    let address = server.bind("127.0.0.1:0").await?;
    println!("listening on {address}");
    server.serve(ECHO, |peer, mut stream| async move {
        println!("echoing for {peer}");
        while let Some(chunk) = stream.read_chunk().await? {
            stream.send(&chunk).await?;
        }
        Ok(())
    })?;

    // The address contains the peer ID, so no other peer can answer instead.
    let client = septa_smol::start().await?;
    let mut stream = client.open(&address, ECHO).await?;

    // A stream has the I/O traits of smol.
    stream.write_all(b"hello, septum").await?;
    stream.finish()?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    println!("echoed: {response}");

    client.shutdown(Duration::from_secs(5)).await;
    server.shutdown(Duration::from_secs(5)).await;
    Ok(())
}
