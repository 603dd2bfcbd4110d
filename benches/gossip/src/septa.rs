//! Septa on tokio.

use septa_core::{Identity, node::Config};
use septa_driver::{
    Node, Runtime as _,
    mesh::{Mesh, RecvError, Topic, TopicOptions},
};
use septa_race_scenarios::Failure;
use septa_tokio::TokioRuntime;

use crate::implementation::{Census, Implementation, LOOPBACK, topic};

pub(crate) struct Septa {
    node: Node,
    mesh: Option<Mesh>,
    topics: Vec<Topic>,
}

impl Implementation for Septa {
    const NAME: &str = "septa";

    async fn start(topics: usize, on_message: impl Fn() + Send + 'static) -> Result<(Self, String), Failure> {
        // By default a node trims its connections before it has a thousand.
        let config = Config { max_connections: 2048, high_watermark: 2000, ..Config::default() };
        let identity = Identity::generate(TokioRuntime::current()?.seed());
        let node = septa_tokio::build_node(Node::builder(identity).config(config))?;
        let address = node.bind(LOOPBACK).await?.to_string();
        if topics == 0 {
            return Ok((Self { node, mesh: None, topics: Vec::new() }, address));
        }
        // Peer exchange would add links that the other side does not have.
        let mesh = Mesh::builder(&node).exchange(false).build()?;
        // Room for a whole round, in case the reader's thread is held up.
        let subscribe = |number| mesh.subscribe_with(&topic(number), TopicOptions::new().capacity(10_000));
        let topics: Vec<Topic> = (0..topics).map(subscribe).collect::<Result<_, _>>()?;
        let first = topics[0].clone();
        tokio::spawn(async move {
            while !matches!(first.recv().await, Err(RecvError::Closed)) {
                on_message();
            }
        });
        Ok((Self { node, mesh: Some(mesh), topics }, address))
    }

    async fn dial(&self, address: &str) -> Result<(), Failure> {
        self.node.connect_to(&address.parse()?).await?;
        Ok(())
    }

    async fn publish(&self, data: &[u8]) -> Result<(), Failure> {
        self.topics[0].publish(data).await?;
        Ok(())
    }

    async fn census(&self) -> Result<Census, Failure> {
        Ok(Census {
            peers: self.node.connected_peers().len(),
            subscriptions: self.topics.iter().map(|topic| topic.peers().len()).sum(),
            mesh: self.mesh.as_ref().map_or(0, |mesh| mesh.inspect(|gossip| gossip.mesh(&topic(0)).count())),
        })
    }
}
