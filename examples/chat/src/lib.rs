//! A chat among connected peers. It uses no runtime directly, so it also runs in the simulator.

use std::time::Duration;

use septa_tokio::{Channel, ChannelError, Node, PeerId, Received};

/// How long a line can wait for a peer that reads slowly.
const SEND_TIMEOUT: Duration = Duration::from_secs(5);

/// One node's part in the chat.
#[derive(Clone, Debug)]
pub struct Chat {
    node: Node,
    channel: Channel,
}

impl Chat {
    /// Joins the chat with a node.
    ///
    /// # Errors
    /// The node has joined already, or was shut down.
    pub fn join(node: Node) -> Result<Self, ChannelError> {
        let channel = node.channel("chat")?;
        Ok(Self { node, channel })
    }

    /// Sends a line to all connected peers, and returns for how many it was queued.
    pub async fn say(&self, line: &str) -> usize {
        let results = self.channel.broadcast(self.node.connected_peers(), line, SEND_TIMEOUT, 16).await;
        results.values().filter(|result| result.is_ok()).count()
    }

    /// Waits for the next line of a peer. `None` once the node was shut down.
    pub async fn hear(&self) -> Option<(PeerId, String)> {
        loop {
            if let Received::Message { peer, body, .. } = self.channel.recv().await? {
                // A peer can send anything. Control characters would let it draw on our terminal.
                let line = String::from_utf8_lossy(&body).replace(char::is_control, "?");
                return Some((peer, line));
            }
        }
    }
}
