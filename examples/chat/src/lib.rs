//! A chat among connected peers.

use std::time::Duration;

use septa::{Channel, Node, PeerId, Received};

const TIMEOUT: Duration = Duration::from_secs(5);

/// One node's part in the chat.
#[derive(Clone)]
pub struct Chat {
    node: Node,
    channel: Channel,
}

impl Chat {
    /// Opens the chat on a node.
    pub fn join(node: &Node) -> septa::Result<Self> {
        let channel = node.channel("chat")?;
        Ok(Self { node: node.clone(), channel })
    }

    /// Sends a line to all connected peers, and returns how many have confirmed it in time.
    pub async fn say(&self, line: &str) -> usize {
        let mut recipients = Vec::new();
        for peer in self.node.connected_peers() {
            if self.channel.try_send(peer, line).is_ok() {
                recipients.push(peer);
            }
        }

        let mut heard = 0;
        for peer in recipients {
            let flushed = tokio::time::timeout(TIMEOUT, self.channel.flush(peer)).await;
            if let Ok(Ok(())) = flushed {
                heard += 1;
            }
        }
        heard
    }

    /// Waits for the next line. Returns `None` after a shutdown.
    pub async fn hear(&self) -> Option<(PeerId, String)> {
        loop {
            if let Received::Message { peer, body, .. } = self.channel.recv().await? {
                // Control characters would let a peer draw on our terminal.
                let line = String::from_utf8_lossy(&body).replace(char::is_control, "?");
                return Some((peer, line));
            }
        }
    }
}
