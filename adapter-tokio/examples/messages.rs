//! Messages and requests between two nodes.
//!
//! `cargo run -p septa-tokio --example messages`

use std::{error::Error, time::Duration};

use septa_tokio::{Channel, Received, RequestOptions, Requests};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let server = septa_tokio::start().await?;
    let address = server.bind("127.0.0.1:0").await?;
    let client = septa_tokio::start().await?;

    // Both ends open the channel, and take messages with `recv`.
    tokio::spawn(greet(server.channel("greetings")?));
    tokio::spawn(count(server.requests("length", RequestOptions::default())?));
    let greetings = client.channel("greetings")?;
    let length = client.requests("length", RequestOptions::default())?;

    // The message waits in the channel until the client has connected.
    let peer = client.keep(&address)?;
    greetings.send(peer, "hello").await?;
    if let Some(Received::Message { body, .. }) = greetings.recv().await {
        println!("{}", String::from_utf8_lossy(&body));
    }

    // The five seconds cover everything, from waiting for room to the response.
    let response = length.request(peer, b"septum", Duration::from_secs(5)).await?;
    println!("septum has {} bytes", String::from_utf8_lossy(&response));

    client.shutdown(Duration::from_secs(5)).await;
    server.shutdown(Duration::from_secs(5)).await;
    Ok(())
}

async fn greet(channel: Channel) {
    while let Some(received) = channel.recv().await {
        let Received::Message { peer, body, .. } = received else { continue };
        let greeting = format!("{} to you, too", String::from_utf8_lossy(&body));

        // `send` would let a peer that does not read hold up all the others.
        if let Err(error) = channel.try_send(peer, greeting) {
            eprintln!("cannot greet {peer}: {error}");
        }
    }
}

async fn count(requests: Requests) {
    while let Some(request) = requests.next().await {
        let count = request.body().len().to_string();
        // The peer may have cancelled the request.
        let _ = request.respond(count.as_bytes());
    }
}
