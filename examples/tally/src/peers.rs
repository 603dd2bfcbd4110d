//! Carries votes between the servers, as Septa's typed requests.

use std::time::Duration;

use septa::{Format, Multiaddr, Node, PeerId, TypedRequests};
use tokio::time::sleep;

use crate::store::{Store, Vote};

const RETRY_DELAY: Duration = Duration::from_secs(3);

/// The other servers. Clones are cheap.
#[derive(Clone)]
pub struct Peers {
    ids: Vec<PeerId>,
    requests: TypedRequests<Vec<Vote>, Result<(), String>>,
    store: Store,
}

impl Peers {
    /// Listens at this node's address among `servers`, connects to the others, and stores the votes that they send.
    pub async fn join(node: &Node, servers: &[Multiaddr], store: Store) -> septa::Result<Self> {
        let id = node.peer_id();
        let own = servers.iter().find(|address| address.peer_id() == Some(id));
        let own = own.ok_or_else(|| format!("no address ends in this server's ID, {id}"))?;

        let requests = node.typed_requests("/tally/1", Format::Cbor)?;
        node.bind(own).await?;
        let mut ids = Vec::new();
        for address in servers.iter().filter(|address| *address != own) {
            ids.push(node.keep(address)?);
        }

        let peers = Self { ids, requests, store };
        let receiver = peers.clone();
        peers.requests.serve(move |peer, votes| receiver.clone().receive(peer, votes));
        Ok(peers)
    }

    pub fn ids(&self) -> &[PeerId] {
        &self.ids
    }

    async fn receive(self, peer: PeerId, votes: Vec<Vote>) -> Result<(), String> {
        if !self.ids.contains(&peer) {
            return Err("only servers can forward votes".to_owned());
        }
        self.store.insert(votes, Vec::new()).await.map_err(|error| error.to_string())
    }

    /// Returns once the votes are on the peer's disk.
    pub async fn send(&self, peer: PeerId, votes: Vec<Vote>) -> septa::Result<()> {
        self.requests.request(peer, &votes).await??;
        Ok(())
    }

    /// Empties the outbox of a peer whenever it has votes.
    pub async fn forward_to(self, peer: PeerId) {
        let mut queued = self.store.watch_outbox();
        loop {
            while let Err(error) = self.empty_outbox(peer).await {
                eprintln!("cannot forward votes to {peer}: {error}");
                sleep(RETRY_DELAY).await;
            }
            queued.changed().await.expect("the store holds the sender");
        }
    }

    async fn empty_outbox(&self, peer: PeerId) -> septa::Result<()> {
        loop {
            let votes = self.store.outbox(peer).await?;
            if votes.is_empty() {
                return Ok(());
            }
            self.send(peer, votes.clone()).await?;
            self.store.mark_delivered(peer, votes).await?;
        }
    }
}
