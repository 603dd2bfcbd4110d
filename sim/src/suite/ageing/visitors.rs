//! Short-lived nodes with new keys, which fill the tables of the old nodes.

use std::time::Duration;

use septa_core::PeerId;
use septa_driver::{Node, dht::Key, node::Intent};

use super::{
    app::{App, Fallible, Role, handover_key, popular_key},
    network::{IDLE_CLIENTS, Network, VISITORS},
};
use crate::{
    Failed,
    suite::{coverage, setup::PORT},
};

/// The shortest time in which visitors fill a channel. A queue gives way only after its peer has been away for 10 s.
const FILL_TIME: Duration = Duration::from_secs(16);
/// Keeps the clients of one host within its rate of handshakes.
pub(super) const DIAL_PAUSE: Duration = Duration::from_millis(500);

/// Plays the visits of one day, and returns the visitors.
pub(super) fn come_and_go(network: &Network<'_>) -> Result<Vec<PeerId>, Failed> {
    let mut departed = Vec::new();
    for index in 0..network.scale.visitors() {
        // Servers also leave an entry in the routing tables.
        let role = if index % 8 == 1 { Role::SmallServer } else { Role::Client };
        let visitor = network.join(VISITORS, network.new_identity(), PORT + index as u16, role)?;
        network.expect("a visitor is served", visit(network, &visitor, index))?;
        leave(network, &visitor.node)?;
        departed.push(visitor.id());
    }

    // From now on, each redial holds its slot until it times out.
    network.isolate(VISITORS, network.scale.backlog_time)?;
    Ok(departed)
}

/// Plays the clients that only send a message, and so cost far less than a visitor.
pub(super) fn play_crowd(network: &Network<'_>) -> Result<(), Failed> {
    for _ in 0..network.scale.crowd {
        let client = network.expect("a client is served", async {
            let client = network.bare_node(VISITORS, network.new_identity())?;
            let channel = client.channel_with("messages", network.scale.channel())?;
            for old in &network.old {
                old.introduce_to(&client, Intent::Dormant)?;
                client.connect(old.id()).await?;
                old.receive_from(&channel, "hello").await?;
            }
            Ok(client)
        })?;
        leave(network, &client)?;
    }
    Ok(())
}

/// Ends a visit before the old nodes reply.
fn leave(network: &Network<'_>, visitor: &Node) -> Result<(), Failed> {
    network.shut_down(visitor)?;
    network.expect("a reply to a departed visitor is queued", async {
        for old in &network.old {
            old.channel.send(visitor.peer_id(), "a late reply".to_owned()).await?;
        }
        Ok(())
    })?;
    network.run.coverage.note(coverage::VISITED);
    Ok(network.run.simulation.run_for(FILL_TIME / network.scale.entries as u32)?)
}

async fn visit(network: &Network<'_>, visitor: &App, index: usize) -> Fallible {
    let text = visitor.id().to_string();
    for old in &network.old {
        old.introduce_to(&visitor.node, Intent::Dormant)?;
        visitor.call(old, &text).await?;
        visitor.send(old, &text).await?;
        visitor.publish(old, &text).await?;
    }

    visitor.dht.provide(popular_key()).await?;
    // The keys repeat each day, because the restarting servers have room for far more values than a run can put.
    let key = if index == 0 { handover_key() } else { Key::sha256(index.to_string().as_bytes()) };
    visitor.dht.put(key, network.day.to_string()).await?;
    Ok(())
}

/// Takes all free inbound places of a node, with clients that never open a stream.
pub(super) async fn fill_inbound(network: &Network<'_>, app: &App) -> Fallible<Vec<Node>> {
    let mut clients = Vec::new();
    while app.node.stats().inbound < network.scale.max_inbound {
        let client = network.bare_node(IDLE_CLIENTS, network.new_identity())?;
        app.introduce_to(&client, Intent::Dormant)?;
        client.connect(app.id()).await?;
        client.runtime().sleep(DIAL_PAUSE).await;
        clients.push(client);
    }
    Ok(clients)
}
