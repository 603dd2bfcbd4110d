//! The interface that both sides of a race implement.

use std::time::Duration;

use septa_race_scenarios::Failure;

/// Length of the data of every message.
pub(crate) const MESSAGE_LEN: usize = 100;
pub(crate) const LOOPBACK: &str = "/ip4/127.0.0.1/tcp/0";
/// Far more than any step takes, so that only a hang fails.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) fn topic(number: usize) -> String {
    format!("race/topic/{number:03}")
}

/// A node with TCP, Noise, Yamux and signed gossip. Messages travel on [`topic`] 0.
pub(crate) trait Implementation: Sized {
    const NAME: &str;

    /// Starts a node that joins the first `topics` topics, and returns it with its address. With 0 it runs no gossip.
    async fn start(topics: usize, on_message: impl Fn() + Send + 'static) -> Result<(Self, String), Failure>;

    /// Connects, or begins to.
    async fn dial(&self, address: &str) -> Result<(), Failure>;

    async fn publish(&self, data: &[u8]) -> Result<(), Failure>;

    async fn census(&self) -> Result<Census, Failure>;

    /// Waits until the node has exactly these peers and knows their subscriptions.
    async fn wait_for(&self, peers: usize, subscriptions: usize) -> Result<(), Failure> {
        while self.census().await.map(|census| (census.peers, census.subscriptions))? != (peers, subscriptions) {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Ok(())
    }
}

/// The peers that a node knows.
pub(crate) struct Census {
    pub(crate) peers: usize,
    /// Pairs of a peer and a topic.
    pub(crate) subscriptions: usize,
    /// Peers in the mesh of topic 0.
    pub(crate) mesh: usize,
}
