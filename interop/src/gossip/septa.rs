//! A Septa node with a [`Mesh`].

use std::{collections::HashMap, time::Duration};

use septa_core::Multiaddr;
use septa_driver::{
    Node,
    mesh::{
        Mesh, MeshBuilder, Scoring, Topic, TopicOptions, TopicScoring, bootstrap,
        gossip::{Config, FLOODSUB, IdFunction, MESHSUB_1_1, MESHSUB_1_2, Signing},
    },
    node::Intent,
};
use tokio::io::{AsyncBufReadExt as _, BufReader, stdin};

use super::{
    LONG_BACKOFF,
    text::{describe, expand, list},
};
use crate::commands::{Failure, report};

/// Messages wait in their topic until the command `received`. The longest test sends 6,000.
const CAPACITY: usize = 10_000;

struct Peer {
    node: Node,
    mesh: Mesh,
    topics: HashMap<String, Topic>,
    received: HashMap<String, Vec<String>>,
}

/// Listens on `addr` and executes commands until standard input ends.
///
/// # Errors
/// The node cannot start, or standard input cannot be read.
pub async fn run(node: Node, addr: &Multiaddr, options: &[String]) -> Result<(), Failure> {
    // The tests decide which nodes are connected.
    let no_redials = bootstrap::Config { min_peers: 0, ..Default::default() };
    let mesh = builder(&node, options).exchange(false).bootstrap_config(no_redials).build()?;
    println!("ready {}", node.bind(addr).await?);
    let mut peer = Peer { node, mesh, topics: HashMap::new(), received: HashMap::new() };
    let mut lines = BufReader::new(stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        report(peer.command(&line).await);
    }
    peer.mesh.shutdown().await;
    let _ = peer.node.shutdown_gracefully(Duration::from_secs(1)).await;
    Ok(())
}

fn builder(node: &Node, options: &[String]) -> MeshBuilder {
    options.iter().fold(Mesh::builder(node).gossip(config(options)), |builder, option| match option.as_str() {
        "px" => builder.prune_exchange(true),
        "no-offers" => builder.history_gossip(0),
        "scored" => {
            let topics = [("news".to_owned(), TopicScoring::default())].into();
            builder.scoring(Scoring { topics, decay_interval: Duration::from_secs(3600), ..Scoring::default() })
        }
        _ => builder,
    })
}

fn config(options: &[String]) -> Config {
    options.iter().fold(Config::default(), |config, option| match option.as_str() {
        "v1.1" => Config { protocols: vec![MESHSUB_1_1], ..config },
        "also-floodsub" => Config { protocols: vec![MESHSUB_1_2, MESHSUB_1_1, FLOODSUB], ..config },
        "only-floodsub" => Config { protocols: vec![FLOODSUB], ..config },
        "unsigned" => Config { signing: Signing::Unsigned, ..config },
        "attributed" => {
            Config { signing: Signing::Unsigned, message_id: Some(IdFunction::author_and_seqno()), ..config }
        }
        "meshless" => Config { mesh_size: 0, mesh_low: 0, mesh_high: 0, mesh_outbound: 0, ..config },
        "slow-heartbeat" => Config { heartbeat: Duration::from_secs(5), ..config },
        "long-backoff" => Config { unsubscribe_backoff: LONG_BACKOFF, ..config },
        "long-messages" => Config { max_message_len: 60_000, ..config },
        _ => config,
    })
}

impl Peer {
    async fn command(&mut self, line: &str) -> Result<String, Failure> {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words[..] {
            ["dial", addr] => drop(self.node.connect_to(&addr.parse()?).await?),
            ["subscribe", name] => {
                let topic = self.mesh.subscribe_with(name, TopicOptions::new().capacity(CAPACITY))?;
                self.topics.insert(name.to_owned(), topic);
            }
            ["unsubscribe", name] => drop(self.topics.remove(name)),
            ["publish", name, ref messages @ ..] => {
                for message in messages {
                    self.topic(name)?.publish(expand(message)?).await?;
                }
            }
            ["received", name] => return self.received(name),
            ["subscribers", name] => return Ok(list(self.topic(name)?.peers())),
            ["mesh", name] => return Ok(self.mesh.inspect(|gossip| list(gossip.mesh(name)))),
            ["id-form", peer] => {
                let peer = peer.parse()?;
                return Ok(list(self.mesh.inspect(|gossip| gossip.id_form(&peer)).map(|form| format!("{form:?}"))));
            }
            ["know", addr] => {
                let addr: Multiaddr = addr.parse()?;
                self.node.add_peer(addr.peer_id().ok_or("no peer id")?, &[addr], Intent::Dormant)?;
            }
            ["explicit", addr] => _ = self.mesh.add_explicit_peer(addr)?,
            ["score", peer] => return Ok(list(self.mesh.score(&peer.parse()?))),
            ["promises"] => return Ok(self.mesh.inspect(|gossip| gossip.memory().promises).to_string()),
            ["penalties"] => return Ok(self.mesh.inspect(|gossip| gossip.stats().penalties).to_string()),
            _ => return Err(format!("unknown command: {line}").into()),
        }
        Ok(String::new())
    }

    fn topic(&self, name: &str) -> Result<Topic, Failure> {
        Ok(self.topics.get(name).ok_or("not subscribed")?.clone())
    }

    fn received(&mut self, name: &str) -> Result<String, Failure> {
        let topic = self.topic(name)?;
        let is_signed = self.mesh.inspect(|gossip| gossip.config().signing == Signing::Signed);
        let received = self.received.entry(name.to_owned()).or_default();
        while let Some(message) = topic.try_recv()? {
            received.push(describe(&message.data, is_signed.then_some(message.from)));
        }
        Ok(list(received))
    }
}
