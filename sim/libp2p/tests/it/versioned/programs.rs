//! The stock hosts of the tests in `gossip.rs` and `dht.rs`.

use std::future::pending;

use septa::sim::Context;
use tokio::time::sleep;

use super::{
    peer::{Kademlia, Peer, StackEvent},
    sim,
    stock::{
        StreamProtocol,
        gossipsub::{self, IdentTopic, MessageAuthenticity, PeerScoreParams, PeerScoreThresholds},
        kad::{
            self, QueryId, QueryResult, RecordKey,
            store::{MemoryStore, RecordStore},
        },
    },
};
use crate::{dht, gossip, line::RECOVERY};

pub(crate) async fn gossip(cx: Context) -> septa::Result<()> {
    let topic = IdentTopic::new(gossip::TOPIC);
    let signing = MessageAuthenticity::Signed(sim::keypair(&cx));
    let mut behaviour = gossipsub::Behaviour::new(signing, gossipsub::Config::default())?;
    behaviour.with_peer_score(PeerScoreParams::default(), PeerScoreThresholds::default())?;
    behaviour.subscribe(&topic)?;
    let mut peer = Peer::new(&cx, Some(behaviour), None)?;

    let mut ticks = tokio::time::interval(gossip::INTERVAL);
    loop {
        tokio::select! {
            _ = ticks.tick() => {
                if let Err(error) = peer.gossip().publish(topic.clone(), gossip::new_message(&cx)) {
                    cx.note(&format!("not published: {error}"));
                }
            }
            event = peer.next() => {
                if let StackEvent::Gossip(gossipsub::Event::Message { message, .. }) = event {
                    let author = message.source.ok_or("a message has no author")?;
                    gossip::record_delivery(&cx, &author.to_bytes(), &message.data)?;
                }
            }
        }
    }
}

pub(crate) async fn dht(cx: Context) -> septa::Result<()> {
    let id = sim::peer_id(&cx, cx.name());
    let config = kad::Config::new(StreamProtocol::new(dht::PROTOCOL));
    let mut peer = Peer::new(&cx, None, Some(Kademlia::with_config(id, MemoryStore::new(id), config)))?;

    while peer.run_until(cx.chaos_for(dht::INTERVAL)).await {
        peer.kad().start_providing(RecordKey::new(&dht::EARLY_KEY))?;
    }
    peer.run_until(sleep(RECOVERY)).await;

    let late = RecordKey::new(&dht::LATE_KEY);
    peer.kad().start_providing(late.clone())?;
    peer.run_until(sleep(dht::INTERVAL)).await;

    let query = peer.kad().get_closest_peers(late.to_vec());
    let closest = closest_peers(&mut peer, query).await?;
    dht::require_all(&cx, "server", closest.peers.iter().map(|server| server.peer_id))?;
    let records = peer.kad().store_mut().providers(&late);
    dht::require_all(&cx, "provider record", records.iter().map(|record| record.provider))?;

    dht::finish(&cx);
    peer.run_until(pending()).await
}

async fn closest_peers(peer: &mut Peer, query: QueryId) -> kad::GetClosestPeersResult {
    loop {
        if let StackEvent::Kad(kad::Event::OutboundQueryProgressed { id, result, .. }) = peer.next().await
            && id == query
            && let QueryResult::GetClosestPeers(result) = result
        {
            return result;
        }
    }
}
