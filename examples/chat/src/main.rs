//! `chat` waits for a peer, and `chat ADDRESS` joins one.

use std::{env, time::Duration};

use chat::Chat;
use tokio::io::{AsyncBufReadExt, BufReader, stdin};

#[tokio::main]
async fn main() -> septa::Result<()> {
    let node = septa::start().await?;
    let chat = Chat::join(&node)?;

    if let Some(address) = env::args().nth(1) {
        // The node redials a kept peer whenever the connection is lost.
        let peer = node.keep(&address)?;
        node.connect(peer).await?;
    } else {
        let address = node.bind("127.0.0.1:0").await?;
        println!("Join with: cargo run -- {address}");
    }

    let listener = chat.clone();
    tokio::spawn(async move {
        while let Some((peer, line)) = listener.hear().await {
            println!("{peer}: {line}");
        }
    });

    let mut lines = BufReader::new(stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        let heard = chat.say(&line).await;
        println!("({heard} heard it)");
    }

    node.shutdown_gracefully(Duration::from_secs(5)).await?;
    Ok(())
}
