//! The application of the nodes: requests, a channel, a topic and the DHT.

use std::time::Duration;

use septa_core::{Multiaddr, PeerId};
use septa_driver::{
    Node,
    channel::{Channel, Received},
    dht::{Config, Dht, Key, Mode, Validator, Values},
    mesh::{Mesh, Topic, bootstrap},
    node::Intent,
    requests::{RequestOptions, Requests},
};

use super::scale::Scale;

const CALL_TIMEOUT: Duration = Duration::from_secs(30);
pub(super) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) type Fallible<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The key of a value that only the restarting servers store, so that it survives only if they hand it over.
pub(super) fn handover_key() -> Key {
    Key::sha256(b"handover")
}

/// The key that every visitor provides.
pub(super) fn popular_key() -> Key {
    Key::sha256(b"popular")
}

/// A node's part in the DHT.
#[derive(Clone, Copy)]
pub(super) enum Role {
    Client,
    /// A server with the limits of the [`Scale`].
    SmallServer,
    /// A server with the default limits.
    RestartingServer,
}

pub(super) struct App {
    pub(super) node: Node,
    pub(super) channel: Channel,
    pub(super) mesh: Mesh,
    pub(super) topic: Topic,
    pub(super) dht: Dht,
    requests: Requests,
    addr: Multiaddr,
}

impl App {
    pub(super) async fn start(node: Node, addr: Multiaddr, role: Role, scale: Scale) -> Fallible<Self> {
        let channel = node.channel_with("messages", scale.channel())?;
        let requests = node.requests("echo", RequestOptions::default())?;
        // Discovery would connect the peers that a job has to dial.
        let bootstrap = bootstrap::Config { min_peers: 0, ..bootstrap::Config::default() };
        let mesh = Mesh::builder(&node).gossip(scale.gossip()).bootstrap_config(bootstrap).exchange(false).build()?;
        let topic = mesh.subscribe("news")?;
        let dht = join_dht(&node, role, scale)?;

        node.runtime().spawn("echo", Box::pin(echo(requests.clone())));
        node.bind(&addr).await?;
        Ok(Self { node, channel, mesh, topic, dht, requests, addr })
    }

    pub(super) fn id(&self) -> PeerId {
        self.node.peer_id()
    }

    /// Adds this node to the address book of another.
    pub(super) fn introduce_to(&self, other: &Node, intent: Intent) -> Fallible {
        Ok(other.add_peer(self.id(), std::slice::from_ref(&self.addr), intent)?)
    }

    pub(super) async fn call(&self, server: &Self, text: &str) -> Fallible {
        let response = self.requests.request(server.id(), text.to_owned(), CALL_TIMEOUT).await?;
        if response != text {
            return Err(format!("the response is {response:?}").into());
        }
        Ok(())
    }

    /// Sends a message, and waits until the receiver has taken and acknowledged it.
    pub(super) async fn send(&self, receiver: &Self, text: &str) -> Fallible {
        receiver.receive_from(&self.channel, text).await
    }

    /// Does the same for a sender that has only a channel.
    pub(super) async fn receive_from(&self, sender: &Channel, text: &str) -> Fallible {
        sender.send(self.id(), text.to_owned()).await?;
        loop {
            let received = self.channel.recv().await.ok_or("the channel has closed")?;
            if matches!(received, Received::Message { body, .. } if body == text) {
                return Ok(sender.flush(self.id()).await?);
            }
        }
    }

    /// Publishes a message, and waits until a connected subscriber has it.
    pub(super) async fn publish(&self, subscriber: &Self, text: &str) -> Fallible {
        while !self.topic.peers().contains(&subscriber.id()) {
            self.node.runtime().sleep(Duration::from_millis(100)).await;
        }
        self.topic.publish(text).await?;
        while subscriber.topic.recv().await?.data != text {}
        Ok(())
    }

    pub(super) async fn expect_value(&self, key: Key, text: &str) -> Fallible {
        let record = self.dht.get(key).await?.ok_or("no server has the value")?;
        if record.value != text {
            return Err(format!("the value is {:?} instead of {text:?}", record.value).into());
        }
        Ok(())
    }

    /// Takes the messages that wait for the application, which would otherwise count as growth of the heap.
    pub(super) fn drain(&self) {
        while self.channel.take_returned().is_some() {}
        while let Ok(Some(_)) = self.topic.try_recv() {}
    }
}

fn join_dht(node: &Node, role: Role, scale: Scale) -> Fallible<Dht> {
    let config = Config::new("ageing")?;
    let dht = match role {
        Role::Client => Dht::with_config(node, Config { mode: Mode::Client, ..config })?,
        Role::SmallServer => {
            let validator = Validator::any().senders(|key, _| *key != handover_key());
            let values = Values::default().fallback(validator).max_bytes(scale.value_bytes());
            Dht::with_values(node, scale.dht(config), values)?
        }
        Role::RestartingServer => Dht::with_values(node, config, Values::any())?,
    };
    Ok(dht)
}

async fn echo(requests: Requests) {
    while let Some(request) = requests.next().await {
        let body = request.body().clone();
        // The caller may have disconnected.
        let _ = request.respond(body);
    }
}
