//! Two nodes in one async-std program: one echoes, the other sends a message and reads it back.
//!
//! `cargo run -p septa-async-std --example async_std_echo`

use std::{error::Error, time::Duration};

use async_std::io::{ReadExt, WriteExt};

const ECHO: &str = "/example/echo/1.0.0";

fn main() -> Result<(), Box<dyn Error>> {
    async_std::task::block_on(run())
}

async fn run() -> Result<(), Box<dyn Error>> {
    let server = septa_async_std::start().await?;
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
    let client = septa_async_std::start().await?;
    let mut stream = client.open(&address, ECHO).await?;

    // A stream has the I/O traits of async-std.
    stream.write_all(b"hello, septum").await?;
    stream.finish()?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    println!("echoed: {response}");

    client.shutdown(Duration::from_secs(5)).await;
    server.shutdown(Duration::from_secs(5)).await;
    Ok(())
}
