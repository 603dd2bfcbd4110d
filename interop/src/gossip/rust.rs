//! A rust-libp2p node with gossipsub, which scores its peers with the default parameters.

use std::{collections::HashMap, time::Duration};

use futures::StreamExt as _;
use libp2p::{
    Multiaddr, PeerId, Swarm, SwarmBuilder,
    gossipsub::{self, IdentTopic, MessageAuthenticity, MessageId, TopicHash, ValidationMode, Version},
    identify,
    identity::Keypair,
    noise,
    swarm::{NetworkBehaviour, SwarmEvent, behaviour::toggle::Toggle},
    tcp, yamux,
};
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncBufReadExt as _, BufReader, stdin};

use super::{
    LONG_BACKOFF,
    text::{describe, expand, list},
};
use crate::commands::{Failure, report};

/// How many heartbeats a node with the option `archive` offers a message.
const ARCHIVE_HEARTBEATS: usize = 120;

/// A penalty takes three seconds to decay, so none falls between two samples.
const SCORE_INTERVAL: Duration = Duration::from_millis(100);

#[derive(NetworkBehaviour)]
struct Behaviour {
    gossip: gossipsub::Behaviour,
    identify: Toggle<identify::Behaviour>,
}

struct Peer {
    swarm: Swarm<Behaviour>,
    received: HashMap<TopicHash, Vec<String>>,
    lowest_scores: HashMap<PeerId, f64>,
}

/// Listens on `addr` and executes commands until standard input ends.
///
/// # Errors
/// The node cannot start, or standard input cannot be read.
pub async fn run(keypair: Keypair, addr: Multiaddr, options: &[String]) -> Result<(), Failure> {
    let mut swarm = SwarmBuilder::with_existing_identity(keypair)
        .with_tokio()
        .with_tcp(tcp::Config::default(), noise::Config::new, yamux::Config::default)?
        .with_quic()
        .with_behaviour(|keypair| behaviour(keypair, options))?
        // Gossipsub keeps only the connections of mesh peers alive. Others would close after 10 s.
        .with_swarm_config(|config| config.with_idle_connection_timeout(Duration::from_secs(3600)))
        .build();
    swarm.listen_on(addr)?;
    let mut peer = Peer { swarm, received: HashMap::new(), lowest_scores: HashMap::new() };
    let mut lines = BufReader::new(stdin()).lines();
    let mut samples = tokio::time::interval(SCORE_INTERVAL);
    loop {
        tokio::select! {
            event = peer.swarm.select_next_some() => peer.handle(event),
            _ = samples.tick() => peer.sample_scores(),
            line = lines.next_line() => match line? {
                Some(line) => report(peer.command(&line).await),
                None => return Ok(()),
            },
        }
    }
}

fn behaviour(keypair: &Keypair, options: &[String]) -> Result<Behaviour, Failure> {
    let mut config = gossipsub::ConfigBuilder::default();
    let mut authenticity = MessageAuthenticity::Signed(keypair.clone());
    for option in options {
        match option.as_str() {
            "v1.1" => config.protocol_id("/meshsub/1.1.0", Version::V1_1),
            "unsigned" => {
                authenticity = MessageAuthenticity::Anonymous;
                config.validation_mode(ValidationMode::Anonymous);
                config.message_id_fn(|message| MessageId::new(&Sha256::digest(&message.data)))
            }
            "meshless" => config.mesh_n(0).mesh_n_low(0).mesh_n_high(0).mesh_outbound_min(0).retain_scores(0),
            "archive" => config.history_length(ARCHIVE_HEARTBEATS).history_gossip(ARCHIVE_HEARTBEATS),
            "long-backoff" => config.unsubscribe_backoff(LONG_BACKOFF),
            "px" => config.do_px().prune_peers(16),
            "also-floodsub" => config.support_floodsub(),
            // It cannot do without a name for gossipsub.
            "only-floodsub" => config.protocol_id_prefix("/unused").support_floodsub(),
            _ => continue,
        };
    }
    let mut gossip = gossipsub::Behaviour::new(authenticity, config.build()?)?;
    let thresholds = gossipsub::PeerScoreThresholds { accept_px_threshold: 0.0, ..Default::default() };
    gossip.with_peer_score(Default::default(), thresholds)?;
    for peer in options.iter().filter_map(|option| option.strip_prefix("explicit=")) {
        gossip.add_explicit_peer(&peer.parse()?);
    }

    let identify = identify::Behaviour::new(identify::Config::new("/septa-interop/1.0.0".into(), keypair.public()));
    let identifies = !options.iter().any(|option| option == "no-identify");
    Ok(Behaviour { gossip, identify: identifies.then_some(identify).into() })
}

impl Peer {
    fn handle(&mut self, event: SwarmEvent<BehaviourEvent>) {
        match event {
            SwarmEvent::NewListenAddr { address, .. } => println!("ready {address}/p2p/{}", self.swarm.local_peer_id()),
            SwarmEvent::Behaviour(BehaviourEvent::Gossip(gossipsub::Event::Message { message, .. })) => {
                self.received.entry(message.topic).or_default().push(describe(&message.data, message.source));
            }
            _ => {}
        }
    }

    fn sample_scores(&mut self) {
        let gossip = &self.swarm.behaviour().gossip;
        for (peer, score) in gossip.all_peers().filter_map(|(peer, _)| Some((*peer, gossip.peer_score(peer)?))) {
            self.lowest_scores.entry(peer).and_modify(|lowest| *lowest = lowest.min(score)).or_insert(score);
        }
    }

    async fn command(&mut self, line: &str) -> Result<String, Failure> {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [verb, name, ref messages @ ..] = words[..] else { return Err(format!("unknown command: {line}").into()) };
        let gossip = &mut self.swarm.behaviour_mut().gossip;
        let topic = IdentTopic::new(name);
        let hash = topic.hash();
        Ok(match verb {
            "dial" => self.dial(name.parse()?).await?.to_string(),
            "know" => self.visit(name.parse()?).await?.to_string(),
            "subscribe" => gossip.subscribe(&topic)?.to_string(),
            "unsubscribe" => gossip.unsubscribe(&topic).to_string(),
            "publish" => {
                for message in messages {
                    gossip.publish(hash.clone(), expand(message)?)?;
                }
                String::new()
            }
            "received" => list(self.received.entry(hash).or_default()),
            "subscribers" => list(gossip.all_peers().filter(|(_, topics)| topics.contains(&&hash)).map(|(id, _)| id)),
            "mesh" => list(gossip.mesh_peers(&hash)),
            "version" => {
                let kind = gossip.peer_protocol().find(|(peer, _)| peer.to_string() == name);
                // The type of `kind` is not exported, so only its text can be matched.
                list(kind.map(|(_, kind)| kind.to_string().replace("Gossipsub v", "/meshsub/") + ".0"))
            }
            "lowest-score" => list(self.lowest_scores.get(&name.parse()?)),
            _ => return Err(format!("unknown command: {line}").into()),
        })
    }

    /// Connects until identify has stored the peer's addresses. It ignores those of `Swarm::add_peer_address`.
    async fn visit(&mut self, addr: Multiaddr) -> Result<PeerId, Failure> {
        let peer = self.dial(addr).await?;
        loop {
            match self.swarm.select_next_some().await {
                SwarmEvent::NewExternalAddrOfPeer { .. } => _ = self.swarm.disconnect_peer_id(peer),
                SwarmEvent::ConnectionClosed { .. } => return Ok(peer),
                event => self.handle(event),
            }
        }
    }

    async fn dial(&mut self, addr: Multiaddr) -> Result<PeerId, Failure> {
        self.swarm.dial(addr)?;
        loop {
            match self.swarm.select_next_some().await {
                SwarmEvent::ConnectionEstablished { peer_id, .. } => return Ok(peer_id),
                SwarmEvent::OutgoingConnectionError { error, .. } => return Err(error.into()),
                event => self.handle(event),
            }
        }
    }
}
