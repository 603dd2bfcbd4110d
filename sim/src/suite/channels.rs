//! Channels with small limits and cancelled sends, between nodes that lose their connections.
//!
//! The ledger in `flows` checks every message. Queues must also keep their limits, and the counters must agree with the
//! ledger.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use septa_core::{
    SeedStream,
    multiaddr::Transport,
    node::{Event, Undelivered},
};
use septa_driver::{
    Channel,
    channel::{ChannelOptions, Config, Received, Watermarks},
};

use super::{
    cluster::{Cluster, Member, Options},
    coverage,
    flows::{FlowId, Flows},
    setup::{self, draw, draw_length, lock},
    waiting::within,
};
use crate::{
    Failed, Menu, Run, Scenario,
    plan::FaultKind::{Crash, Fin, Partition, Reset, Stall},
};

const NAME: &str = "sim";
/// The number of concurrent senders to one peer.
const SENDERS: usize = 3;
/// Longest message.
const MAX_LEN: u64 = 6000;
/// How long a channel may take to open its stream once there is a connection.
const OPENING: Duration = Duration::from_secs(65);

pub(super) struct Channels;

impl Scenario for Channels {
    fn name(&self) -> &str {
        "channels"
    }

    fn nodes(&self) -> u32 {
        3
    }

    fn transports(&self) -> &'static [Transport] {
        setup::TRANSPORTS
    }

    fn menu(&self, nodes: u32) -> Menu {
        setup::menu(nodes, setup::once_each(nodes), &[Stall, Partition, Reset, Fin, Crash], 8, Duration::from_secs(30))
    }

    fn coverage(&self) -> &'static [&'static str] {
        &[coverage::EPOCH, coverage::PRESSURE]
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let nodes = run.nodes as usize;
        let mut options = Options::new(setup::all_pairs(run.nodes).collect());
        options.exchange_every = Duration::from_secs(3);
        // One each way, and old ones that the peer has yet to close.
        options.lasting_streams = 4;
        let workload = Arc::new(Workload {
            endpoints: (0..nodes).map(|_| Mutex::default()).collect(),
            flows: Mutex::new(Flows::new(run.simulation.referee())),
        });
        let begun = workload.clone();
        options.on_start = Arc::new(move |member| begin(&begun, member));
        let reported = workload.clone();
        options.on_event = Arc::new(move |member, event| reported.count_report(member, event));
        let checked = workload.clone();
        run.simulation.add_invariant("a channel keeps within its limits", 200, move |_| {
            checked.endpoints().try_for_each(|endpoint| endpoint.within_limits())
        });
        run.simulation.set_max_steps(100_000_000);
        let cluster = Cluster::start(run, options);
        run.chaos()?;
        cluster.reconnect()?;
        workload.makes_progress(run)?;
        cluster.quiesce()?;
        run.eventually("all channel queues are empty and each message is taken or handed back", OPENING, || {
            workload.is_at_rest()
        })?;
        workload.adds_up()?;
        cluster.shut_down()
    }
}

/// The channels of the latest life of each node, and their messages.
struct Workload {
    endpoints: Vec<Mutex<Option<Endpoint>>>,
    flows: Mutex<Flows>,
}

#[derive(Clone)]
struct Endpoint {
    member: Member,
    channel: Channel,
    options: ChannelOptions,
}

impl Workload {
    fn endpoints(&self) -> impl Iterator<Item = Endpoint> {
        self.endpoints.iter().filter_map(|endpoint| lock(endpoint).clone())
    }

    fn count_report(&self, member: &Member, event: &Event) {
        if let Event::Undelivered(Undelivered { peer: Some(to), messages, is_queued: false, .. }) = event {
            let id = FlowId { place: member.place as u32, life: member.life, to: *to };
            lock(&self.flows).of(id).reported += messages;
        }
    }

    /// The flows between the current nodes.
    fn live_flows(&self) -> Vec<FlowId> {
        let endpoints: Vec<Endpoint> = self.endpoints().collect();
        let flows = endpoints.iter().flat_map(|from| {
            let others = endpoints.iter().filter(|to| to.member.place != from.member.place);
            others.map(|to| from.flow_to(to.member.node.peer_id()))
        });
        flows.collect()
    }

    /// Checks that messages flow between all pairs of nodes, so no queue slot has leaked.
    fn makes_progress(&self, run: &Run<'_>) -> Result<(), Failed> {
        let received = |id: FlowId| lock(&self.flows).of(id).taken();
        let before: Vec<_> = self.live_flows().into_iter().map(|id| (id, received(id))).collect();
        let wanted = setup::all_pairs(run.nodes).count();
        if before.len() != wanted {
            let why = format!("{} of {wanted}", before.len());
            return Err(Failed::Unmet { wish: "all pairs of nodes have a channel".to_owned(), why });
        }
        run.eventually("new messages arrive", OPENING, || {
            match before.iter().find(|(id, count)| received(*id) < count + 5) {
                Some((id, count)) => {
                    let stats = |endpoint: Endpoint| {
                        (endpoint.place() + 1, endpoint.channel.totals(), endpoint.channel.stats(&id.to))
                    };
                    let all: Vec<_> = self.endpoints().map(stats).collect();
                    Err(format!("{} arrived on {id:?}: {all:?}", received(*id) - count))
                }
                None => Ok(()),
            }
        })
    }

    fn is_at_rest(&self) -> Result<(), String> {
        for endpoint in self.endpoints() {
            let (sent, received) = endpoint.channel.totals();
            let held =
                [sent.messages, sent.bytes, sent.waiting, sent.unacknowledged_bytes, received.messages, received.bytes];
            if held != [0; 6] {
                return Err(format!("node {}: {sent:?} {received:?}", endpoint.member.place + 1));
            }
            for (id, flow) in lock(&self.flows).sent_by(endpoint.place(), endpoint.member.life) {
                flow.check_settled().map_err(|(_, why)| format!("{id:?}: {why}"))?;
            }
        }
        Ok(())
    }

    /// Checks the counters of the channels against the ledger.
    fn adds_up(&self) -> Result<(), Failed> {
        let flows = lock(&self.flows);
        for endpoint in self.endpoints() {
            let (stats, _) = endpoint.channel.totals();
            let own = || flows.sent_by(endpoint.place(), endpoint.member.life);
            let accepted: u64 = own().map(|(_, flow)| flow.accepted()).sum();
            let returned: u64 = own().map(|(_, flow)| flow.returned()).sum();
            let dropped = stats.dropped.total();
            let counted = [stats.sent_messages + dropped, stats.in_doubt + dropped, stats.acknowledged];
            if counted != [accepted, returned, accepted - returned] {
                let why =
                    format!("node {}: {accepted} accepted, {returned} handed back, {stats:?}", endpoint.place() + 1);
                return Err(Failed::Unmet { wish: "the counts of a channel add up".to_owned(), why });
            }
        }
        Ok(())
    }
}

impl Endpoint {
    fn place(&self) -> u32 {
        u32::try_from(self.member.place).unwrap_or(u32::MAX)
    }

    fn flow_to(&self, to: septa_core::PeerId) -> FlowId {
        FlowId { place: self.place(), life: self.member.life, to }
    }

    fn within_limits(&self) -> Result<(), String> {
        let Config { watermarks, max_waiting, max_message_len, max_received_bytes, max_received_messages, .. } =
            self.options.config;
        // One whole message can exceed the limit.
        let longest = max_message_len + 3;
        // Data from former peers counts too.
        for peer in self.member.all_peers() {
            let (sent, received) =
                (self.channel.stats(&peer).unwrap_or_default(), self.channel.received(&peer).unwrap_or_default());
            if sent.waiting > 0 {
                self.member.cover(coverage::PRESSURE);
            }
            let counts = [
                // After a break, the unacknowledged messages return to the queue.
                ("messages", sent.messages, watermarks.high_messages + sent.requeued_messages as usize),
                ("bytes", sent.bytes, watermarks.high_bytes + longest + sent.requeued_bytes as usize),
                ("senders", sent.waiting, max_waiting),
                // A peer can have four streams with queued messages.
                ("received messages", received.messages, 4 * max_received_messages),
                ("received bytes", received.bytes, 4 * (max_received_bytes + longest)),
            ];
            if let Some((what, count, limit)) = counts.iter().find(|(_, count, limit)| count > limit) {
                return Err(format!("node {} has {count} {what} of {limit}", self.member.place + 1));
            }
        }
        let (_, received) = self.channel.totals();
        // Each stream can exceed the limit by one message.
        let bytes = self.options.max_received_bytes + 4 * longest * self.options.max_peers;
        if received.bytes > bytes {
            return Err(format!("node {} has received {} bytes of {bytes}", self.member.place + 1, received.bytes));
        }
        Ok(())
    }
}

/// Draws small limits for one life of a node.
fn tiny(rng: &mut SeedStream) -> ChannelOptions {
    let mut up_to = |most: u64| 1 + draw(rng, most) as usize;
    let (high_messages, high_bytes) = (1 + up_to(6), 1 + up_to(20_000));
    let mut options = ChannelOptions {
        max_peers: 6,
        max_received_bytes: up_to(10_000),
        // Forgets the old identities of restarted peers before they fill the table.
        keep: Duration::from_secs(5),
        ..ChannelOptions::default()
    };
    options.config = Config {
        max_message_len: MAX_LEN as usize,
        watermarks: Watermarks {
            high_messages,
            low_messages: up_to(high_messages as u64 - 1) - 1,
            high_bytes,
            low_bytes: up_to(high_bytes as u64 - 1) - 1,
        },
        max_waiting: up_to(SENDERS as u64),
        max_received_messages: up_to(4),
        max_received_bytes: up_to(8000),
        ..Config::default()
    };
    options
}

fn begin(workload: &Arc<Workload>, member: Member) {
    let mut rng = member.node.runtime().seed().public_stream();
    let options = tiny(&mut rng);
    let channel = match member.node.channel_with(NAME, options.clone()) {
        Ok(channel) => channel,
        // It was shut down meanwhile.
        Err(_) if member.is_quiet() => return,
        Err(error) => return member.referee().blame("a node can have a channel", error.to_string()),
    };
    let endpoint = Endpoint { member: member.clone(), channel, options };
    *lock(&workload.endpoints[member.place]) = Some(endpoint.clone());
    for partner in member.partners() {
        for _ in 0..SENDERS {
            let rng = member.node.runtime().seed().public_stream();
            member.spawn("sender", send(workload.clone(), endpoint.clone(), partner, rng));
        }
        member.spawn("flusher", flush(workload.clone(), endpoint.clone(), partner));
    }
    member.spawn("returned messages", take_back(workload.clone(), endpoint.clone()));
    member.spawn("receiver", receive(workload.clone(), endpoint, rng));
}

/// Sends messages, and cancels sends at random.
async fn send(workload: Arc<Workload>, endpoint: Endpoint, partner: usize, mut rng: SeedStream) {
    let member = &endpoint.member;
    while !member.is_quiet() {
        member.sleep(Duration::from_millis(1 + draw(&mut rng, 400))).await;
        let Some(peer) = member.peer_at(partner) else { continue };
        let max_wait = Duration::from_millis(if draw(&mut rng, 3) == 0 { draw(&mut rng, 30) } else { 10_000 });
        let runtime = &**member.node.runtime();
        let (length, id) = (draw_length(&mut rng, MAX_LEN), endpoint.flow_to(peer));
        let is_ready = match draw(&mut rng, 8) {
            0 => within(runtime, max_wait, endpoint.channel.ready(peer)).await.is_some(),
            way => way == 1,
        };
        // The first poll fixes the position in the queue, and follows immediately.
        let (number, message) = lock(&workload.flows).begin(id, member.node.peer_id(), length as usize);
        let is_sent = if is_ready {
            endpoint.channel.try_send(peer, &message).is_ok()
        } else {
            matches!(within(runtime, max_wait, endpoint.channel.send(peer, &message)).await, Some(Ok(_)))
        };
        lock(&workload.flows).of(id).end(number, is_sent);
    }
}

/// Flushes again and again.
async fn flush(workload: Arc<Workload>, endpoint: Endpoint, partner: usize) {
    let Endpoint { member, channel, .. } = &endpoint;
    while !member.is_quiet() {
        member.sleep(Duration::from_secs(2)).await;
        let Some(peer) = member.peer_at(partner) else { continue };
        let id = endpoint.flow_to(peer);
        let mark = lock(&workload.flows).of(id).mark();
        let is_ok = channel.flush(peer).await.is_ok();

        let mut flows = lock(&workload.flows);
        while !is_ok && let Some(message) = channel.take_returned() {
            flows.hand_back(member.node.peer_id(), &message);
        }
        flows.record(id, |flow| flow.end_flush(mark, is_ok));
    }
}

async fn take_back(workload: Arc<Workload>, endpoint: Endpoint) {
    while let Some(message) = endpoint.channel.returned().await {
        lock(&workload.flows).hand_back(endpoint.member.node.peer_id(), &message);
    }
}

/// Receives messages, sometimes slowly.
async fn receive(workload: Arc<Workload>, endpoint: Endpoint, mut rng: SeedStream) {
    let Endpoint { member, channel, .. } = &endpoint;
    let own = (member.node.peer_id(), member.life);
    let mut epochs = BTreeMap::new();
    loop {
        let max_wait = Duration::from_millis(1 + draw(&mut rng, 500));
        match within(&**member.node.runtime(), max_wait, channel.recv()).await {
            Some(Some(Received::Message { peer, epoch, body })) => {
                lock(&workload.flows).take(own, peer, &body);
                if epochs.insert(peer, epoch).is_some_and(|last| last != epoch) {
                    member.cover(coverage::EPOCH);
                }
            }
            Some(None) => return,
            // A cancelled receive loses nothing, and the node reports the losses, too.
            _ => {}
        }
        if !member.is_healed() {
            let pause = match draw(&mut rng, 60) {
                0 => 4000,
                1..=20 => 100,
                _ => 0,
            };
            member.sleep(Duration::from_millis(draw(&mut rng, pause + 1))).await;
        }
    }
}
