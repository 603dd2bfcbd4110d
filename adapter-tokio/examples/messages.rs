//! Messages and requests between two nodes.
//!
//! `cargo run -p septa-tokio --example messages`

use std::{error::Error, time::Duration};

use septa_tokio::{Channel, Node, Received, RequestOptions, Requests};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    // A real node keeps its identity in a file, with `load_or_create_identity`.
    let server = septa_tokio::build_node(Node::builder(septa_tokio::new_identity()?))?;
    let client = septa_tokio::build_node(Node::builder(septa_tokio::new_identity()?))?;

    // Both ends open the channel, and take messages with `recv`.
    tokio::spawn(greet(server.channel("greetings")?));
    tokio::spawn(count(server.requests("length", RequestOptions::default())?));
    let greetings = client.channel("greetings")?;
    let length = client.requests("length", RequestOptions::default())?;

    // A message can be sent before the peers are connected: it is queued. The channel itself does not dial.
    let peer = server.peer_id();
    greetings.send(peer, b"hello").await?;
    let addr = server.listen(&"/ip4/127.0.0.1/tcp/0".parse()?).await?;
    client.connect_to(&addr).await?;
    if let Some(Received::Message { epoch, body, .. }) = greetings.recv().await {
        println!("{} (on connection {})", String::from_utf8_lossy(&body), epoch.get());
    }

    // The five seconds cover everything, from waiting for room to the answer.
    let answer = length.request(peer, b"septum", Duration::from_secs(5)).await?;
    println!("septum has {} bytes", String::from_utf8_lossy(&answer));

    client.shutdown(Duration::from_secs(5)).await;
    server.shutdown(Duration::from_secs(5)).await;
    Ok(())
}

async fn greet(channel: Channel) {
    while let Some(received) = channel.recv().await {
        // Waits while the queue for that peer is full. Use a task per peer if others must not wait.
        if let Received::Message { peer, body, .. } = received
            && channel.send(peer, &[&body[..], b" to you, too"].concat()).await.is_err()
        {
            return;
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
