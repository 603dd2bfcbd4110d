//! A Septa node and a stock one get the same RPCs from scripted peers, and must give these peers the same scores.

use std::{collections::BTreeMap, time::Duration};

use futures::StreamExt;
use libp2p::{
    gossipsub::{self, IdentTopic, MessageAcceptance, MessageAuthenticity, MessageId},
    swarm::SwarmEvent,
};
use septa::{
    Identity, Node,
    sim::{Context, Test},
    topics::{Config, IdFunction, Mesh, Scoring, TopicOptions, TopicScoring, Verdict},
};
use septa_core::crypto::RustCrypto;
use septa_driver::{Stream, node::IncomingStreams};
use septa_mesh::gossip::{
    MESHSUB_1_1,
    wire::{self, RpcBuilder},
};
use septa_sim_libp2p::v0_57 as sim;
use tokio::time::{Instant, Interval, interval_at, sleep, sleep_until};

use crate::{gossip::TOPIC, v0_57::peer::new_swarm};

const SECOND: Duration = Duration::from_secs(1);
/// The decay interval. The nodes' heartbeats differ in phase, so peers act early in a round, and scores are read late.
const ROUND: Duration = Duration::from_secs(10);
const ROUNDS: u32 = 16;
/// No peer returns to a mesh, which the nodes would allow at different heartbeats.
const BACKOFF: Duration = Duration::from_secs(3600);
/// The score of 0.2 s in the mesh, by which the nodes' timers and links can differ.
const TOLERANCE: f64 = 0.01;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Role {
    /// Delivers each message first (P1, P2).
    First,
    /// Delivers some messages within the window (P3), and has a score of the application (P5).
    Second,
    /// Delivers each message after the window (P3, P3b).
    Late,
    /// Also sends forged and rejected messages (P4), and is away for two rounds (retention).
    Forger,
    /// Also offers messages that it does not have (P7).
    Liar,
}

/// All are on one address (P6).
const ROLES: [Role; 5] = [Role::First, Role::Second, Role::Late, Role::Forger, Role::Liar];

impl Role {
    fn identity(self) -> Identity {
        Identity::from_ed25519_seed([self as u8; 32])
    }
}

/// By the name of the node, the round and the peer.
type Samples = BTreeMap<(String, u32, Role), f64>;

macro_rules! parameters {
    ($($type:ident)::+) => {
        $($type)::+ {
            topic_score_cap: 12.0,
            ip_colocation_factor_weight: -0.25,
            ip_colocation_factor_threshold: 3.0,
            behaviour_penalty_weight: -2.0,
            behaviour_penalty_threshold: 0.5,
            behaviour_penalty_decay: 0.7,
            decay_interval: ROUND,
            ..Default::default()
        }
    };
}

macro_rules! topic_parameters {
    ($($type:ident)::+, $round:expr) => {
        $($type)::+ {
            time_in_mesh_weight: 0.1,
            time_in_mesh_quantum: SECOND,
            time_in_mesh_cap: 100.0,
            first_message_deliveries_decay: 0.9,
            first_message_deliveries_cap: if $round < 12 { 20.0 } else { 5.0 },
            mesh_message_deliveries_threshold: 5.0,
            mesh_message_deliveries_decay: 0.6,
            mesh_message_deliveries_window: SECOND / 2,
            mesh_message_deliveries_activation: 25 * SECOND,
            mesh_failure_penalty_weight: -1.5,
            invalid_message_deliveries_weight: -2.0,
            ..Default::default()
        }
    };
}

/// Covers the penalty for colocation, so that all peers begin in the mesh.
fn application_score(role: Role, round: u32) -> f64 {
    if role == Role::Second { 0.5 + f64::from(round) / 10.0 } else { 0.2 }
}

fn sampling_times() -> Interval {
    interval_at(Instant::now() + 9 * SECOND, ROUND)
}

fn record(cx: &Context, round: u32, role: Role, score: Option<f64>) {
    let score = score.expect("scoring is on");
    cx.shared(|samples: &mut Samples| samples.insert((cx.name().to_owned(), round, role), score));
}

async fn septa_node(cx: Context) -> septa::Result<()> {
    let message_id = Some(IdFunction::new(|message| message.data.to_vec()));
    let config = Config { message_id, prune_backoff: BACKOFF, ..Config::default() };
    let mesh = Mesh::builder(cx.node()).gossip(config).scoring(parameters!(Scoring)).build()?;
    let options = TopicOptions::new().async_validator(|message| async move {
        if message.data.starts_with(b"bad") { Verdict::Reject } else { Verdict::Accept }
    });
    let _topic = mesh.subscribe_with(TOPIC, options)?;

    let mut times = sampling_times();
    for round in 0.. {
        mesh.set_topic_scoring(TOPIC, topic_parameters!(TopicScoring, round))?;
        times.tick().await;
        for role in ROLES {
            let peer = role.identity().peer_id();
            record(&cx, round, role, mesh.score(&peer));
            mesh.set_application_score(&peer, application_score(role, round))?;
        }
    }
    Ok(())
}

async fn stock_node(cx: Context) -> septa::Result<()> {
    let config = gossipsub::ConfigBuilder::default()
        .message_id_fn(|message| MessageId::new(&message.data))
        .prune_backoff(BACKOFF)
        .validate_messages()
        .build()?;
    let mut gossip: gossipsub::Behaviour =
        gossipsub::Behaviour::new(MessageAuthenticity::Signed(sim::keypair(&cx)), config)?;
    gossip.with_peer_score(parameters!(gossipsub::PeerScoreParams), Default::default())?;
    gossip.subscribe(&IdentTopic::new(TOPIC))?;
    let mut swarm = new_swarm(&cx, gossip)?;
    swarm.listen_on(sim::address(&cx, cx.name()))?;

    let mut times = sampling_times();
    for round in 0.. {
        let parameters = topic_parameters!(gossipsub::TopicScoreParams, round);
        swarm.behaviour_mut().set_topic_params(IdentTopic::new(TOPIC), parameters)?;
        loop {
            tokio::select! {
                _ = times.tick() => break,
                // Stock gossipsub does not poll its timer after a heartbeat, so an idle swarm would miss the next.
                () = sleep(SECOND / 2) => {}
                event = swarm.select_next_some() => validate(swarm.behaviour_mut(), event),
            }
        }
        for role in ROLES {
            let peer = libp2p::PeerId::from_bytes(role.identity().peer_id().as_bytes())?;
            record(&cx, round, role, swarm.behaviour().peer_score(&peer));
            swarm.behaviour_mut().set_application_score(&peer, application_score(role, round));
        }
    }
    Ok(())
}

fn validate(gossip: &mut gossipsub::Behaviour, event: SwarmEvent<gossipsub::Event>) {
    if let SwarmEvent::Behaviour(gossipsub::Event::Message { propagation_source, message_id, message }) = event {
        let verdict =
            if message.data.starts_with(b"bad") { MessageAcceptance::Reject } else { MessageAcceptance::Accept };
        gossip.report_message_validation_result(&message_id, &propagation_source, verdict);
    }
}

/// A peer that writes each RPC to both nodes.
struct Scripted {
    node: Node,
    streams: Vec<Stream>,
}

impl Scripted {
    async fn connect(cx: &Context, role: Role) -> septa::Result<Self> {
        let node = Node::builder(role.identity()).build(cx.runtime())?;
        tokio::spawn(hold(node.accept(MESHSUB_1_1)?));
        let mut streams = Vec::new();
        for name in ["septa", "stock"] {
            node.connect_to(&cx.address(name)).await?;
            streams.push(node.open_stream(&cx.peer_id(name), &[MESHSUB_1_1]).await?);
        }

        let mut peer = Self { node, streams };
        peer.send(RpcBuilder::new().subscription(b"other", true)).await?;
        Ok(peer)
    }

    async fn send(&mut self, rpc: &RpcBuilder) -> septa::Result<()> {
        let mut frame = Vec::new();
        septa_core::varint::encode_to(rpc.len() as u64, &mut frame);
        frame.extend(rpc.clone().finish());
        for stream in &mut self.streams {
            stream.send(&frame).await?;
        }
        Ok(())
    }

    async fn relay(&mut self, messages: &[Vec<u8>]) -> septa::Result<()> {
        for message in messages {
            self.send(RpcBuilder::new().message(message)).await?;
        }
        Ok(())
    }
}

/// Keeps the nodes' streams open. All that they write fits into the windows.
async fn hold(mut incoming: IncomingStreams) {
    let mut streams = Vec::new();
    while let Some(stream) = incoming.next().await {
        streams.push(stream);
    }
}

fn signed(text: &str, round: u32, number: u64) -> Vec<u8> {
    let author = Identity::from_ed25519_seed([99; 32]);
    let seqno = u64::from(round) * 100 + number;
    wire::signed(&author, &RustCrypto, seqno, TOPIC.as_bytes(), format!("{text} {seqno}").as_bytes())
}

async fn play(cx: &Context, round: u32, peers: &mut [Scripted]) -> septa::Result<()> {
    let [first, second, late, forger, liar] = peers else { unreachable!("there is one for each role") };
    let messages: Vec<_> = (0..cx.random(4..8)).map(|number| signed("good", round, number)).collect();
    first.relay(&messages).await?;
    sleep(SECOND / 4).await;
    second.relay(&messages[..cx.random(1..5) as usize]).await?;
    liar.relay(&messages).await?;

    match round {
        ..5 => forger.relay(&messages).await?,
        5 | 10 => {
            let mut forged = signed("good", round, 20);
            *forged.last_mut().expect("it ends in its signature") ^= 1;
            forger
                .relay(&[forged, signed("bad", round, 21), signed("bad", round, 22), signed("bad", round, 23)])
                .await?;
            sleep(SECOND / 4).await;
            second.relay(&[signed("bad", round, 21)]).await?;
        }
        8 => *forger = Scripted::connect(cx, Role::Forger).await?,
        _ => {}
    }
    if (3..8).contains(&round) {
        liar.send(RpcBuilder::new().ihave(TOPIC.as_bytes(), [format!("missing {round}")])).await?;
    }

    sleep(SECOND).await;
    late.relay(&messages).await?;
    if round == 5 {
        let _ = forger.node.shutdown_gracefully(SECOND).await;
    }
    Ok(())
}

async fn script(cx: Context) -> septa::Result<()> {
    let start = Instant::now();
    let mut peers = Vec::new();
    for role in ROLES {
        peers.push(Scripted::connect(&cx, role).await?);
    }
    sleep_until(start + ROUND + SECOND).await;
    for peer in &mut peers {
        peer.send(RpcBuilder::new().subscription(TOPIC.as_bytes(), true)).await?;
    }

    for round in 1..ROUNDS {
        sleep_until(start + round * ROUND + 2 * SECOND).await;
        play(&cx, round, &mut peers).await?;
    }
    sleep_until(start + ROUNDS * ROUND).await;
    cx.shared(|samples: &mut Samples| compare(samples));
    Ok(())
}

fn compare(samples: &Samples) {
    for role in ROLES {
        let series = |name: &str| Vec::from_iter((0..ROUNDS).map(|round| samples[&(name.to_owned(), round, role)]));
        let ours = series("septa");
        let stock = series("stock");
        let gap = ours.iter().zip(&stock).map(|(ours, stock)| (ours - stock).abs()).fold(0.0, f64::max);
        assert!(gap < TOLERANCE, "{role:?}\nSepta: {ours:.3?}\nstock: {stock:.3?}");

        let is_honest = matches!(role, Role::First | Role::Second);
        let is_telling = |score: &f64| if is_honest { *score > 10.0 } else { *score < -2.0 };
        assert!(stock.iter().any(is_telling), "the script has not moved the score of {role:?}: {stock:.3?}");
    }
}

#[test]
fn the_scores_follow_those_of_a_stock_node() {
    Test::new().host("septa", septa_node).host("stock", stock_node).client("peers", script).faults([]).check(0..5);
}
