//! Requests with deadlines, slow answers and cancellations, between nodes that lose their connections.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};

use septa_core::{PeerId, ProtocolId, SeedStream, multiaddr::Transport};
use septa_driver::{
    Requests,
    requests::{Config, Refusal, Request, RequestError, RequestOptions, RequestsError, Watermarks},
};

use super::{
    cluster::{Cluster, Member, Options},
    exchange::fill,
    label::{self, Label, hash},
    setup::{self, draw, draw_length, lock},
    waiting::within,
};
use crate::{
    Failed, Menu, Run, Scenario,
    plan::FaultKind::{Crash, Fin, Partition, Reset, SpuriousWakes, Stall},
};

const DEADLINE: &str = "a request ends by its deadline";
const BELONGS: &str = "an answer belongs to its request";
const ONCE: &str = "a request arrives at most once, from its sender and at its receiver";
const AT_ONCE: &str = "an application holds at most max_answering requests of a peer";
const HONEST: &str = "an honest peer breaks no rule";

/// Longest request and answer.
const MAX_LEN: u64 = 4000;
/// The maximum length including framing.
const LONGEST: usize = MAX_LEN as usize + 16;
/// The number of concurrent requesters per peer and mode, enough to reach every limit.
const ASKERS: usize = 6;

pub(super) struct RequestTraffic;

impl Scenario for RequestTraffic {
    fn name(&self) -> &str {
        "requests"
    }

    fn nodes(&self) -> u32 {
        3
    }

    fn transports(&self) -> &'static [Transport] {
        setup::TRANSPORTS
    }

    fn menu(&self, nodes: u32) -> Menu {
        setup::menu(
            nodes,
            setup::once_each(nodes),
            &[Stall, Partition, Reset, Fin, Crash, SpuriousWakes],
            8,
            Duration::from_secs(30),
        )
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let nodes = run.nodes as usize;
        let mut options = Options::new(setup::all_pairs(run.nodes).collect());
        options.exchange_every = Duration::from_secs(3);
        // One multiplexed stream each way.
        options.lasting_streams = 2;
        let workload =
            Arc::new(Workload { endpoints: (0..nodes).map(|_| Mutex::default()).collect(), ledger: Mutex::default() });
        let begun = workload.clone();
        options.on_start = Arc::new(move |member| begin(&begun, &member));
        let checked = workload.clone();
        run.simulation.add_invariant("requests keep within their limits", 200, move |_| {
            checked.endpoints().try_for_each(|endpoint| endpoint.within_limits())
        });
        run.simulation.set_max_steps(100_000_000);
        let cluster = Cluster::start(run, options);
        run.chaos()?;
        cluster.reconnect()?;
        workload.answers(run)?;
        cluster.quiesce()?;
        run.eventually("no request is pending", Duration::from_secs(10), || workload.is_at_rest())?;
        cluster.shut_down()
    }
}

/// How requests are mapped to streams.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Mode {
    Multiplexed,
    Exchange,
}

const MODES: [Mode; 2] = [Mode::Multiplexed, Mode::Exchange];

/// The place and life of a node, its peer, and the mode.
type Route = (usize, u32, PeerId, Mode);

/// The endpoints of the latest life of each node, and the history of their requests.
struct Workload {
    endpoints: Vec<Mutex<Vec<Endpoint>>>,
    ledger: Mutex<Ledger>,
}

#[derive(Default)]
struct Ledger {
    /// The sender and the receiver of each request.
    begun: BTreeMap<Label, (PeerId, PeerId)>,
    /// The requests that reached their receiver.
    asked: BTreeSet<Label>,
    answered: BTreeMap<Route, u64>,
    /// The number of requests that an application holds, by its place and life, requester and mode.
    held: BTreeMap<Route, usize>,
    in_flight: BTreeMap<(usize, u32), usize>,
}

#[derive(Clone)]
struct Endpoint {
    member: Member,
    mode: Mode,
    requests: Requests,
    options: RequestOptions,
    /// The number of connections to each peer at the last check.
    connections: Arc<Mutex<BTreeMap<PeerId, usize>>>,
}

impl Workload {
    fn endpoints(&self) -> impl Iterator<Item = Endpoint> {
        self.endpoints.iter().flat_map(|endpoints| lock(endpoints).clone())
    }

    /// Checks that every node gets answers from every other.
    fn answers(&self, run: &Run<'_>) -> Result<(), Failed> {
        let answered = |route: &Route| lock(&self.ledger).answered.get(route).copied().unwrap_or(0);
        let routes = self.endpoints().flat_map(|endpoint| {
            let partners = endpoint.member.partners().into_iter();
            let peers: Vec<PeerId> = partners.filter_map(|place| endpoint.member.peer_at(place)).collect();
            peers.into_iter().map(move |peer| (endpoint.member.place, endpoint.member.life, peer, endpoint.mode))
        });
        let before: Vec<(Route, u64)> = routes.map(|route| (route, answered(&route))).collect();
        let wanted = MODES.len() * setup::all_pairs(run.nodes).count();
        if before.len() != wanted {
            let why = format!("{} of {wanted}", before.len());
            return Err(Failed::Unmet { wish: "all pairs of nodes can send requests".to_owned(), why });
        }
        // The backoff after a refused stream is at most a minute.
        run.eventually("requests are answered", Duration::from_secs(65), || {
            match before.iter().find(|(route, count)| answered(route) < count + 3) {
                Some((route, count)) => Err(format!("{} were answered on {route:?}", answered(route) - count)),
                None => Ok(()),
            }
        })
    }

    fn is_at_rest(&self) -> Result<(), String> {
        for endpoint in self.endpoints() {
            let name = format!("node {}, {:?}", endpoint.member.place + 1, endpoint.mode);
            let in_flight = lock(&self.ledger).in_flight.get(&(endpoint.member.place, endpoint.member.life)).copied();
            if in_flight.is_some_and(|count| count > 0) || endpoint.requests.answering() > 0 {
                return Err(format!("{name}: asks {in_flight:?}, answers {}", endpoint.requests.answering()));
            }
            for peer in endpoint.member.partners().into_iter().filter_map(|place| endpoint.member.peer_at(place)) {
                if let Some(asks) = endpoint.requests.stats(&peer)
                    && (asks.pending, asks.waiting, asks.queued_messages, asks.queued_bytes) != (0, 0, 0, 0)
                {
                    return Err(format!("{name}: {asks:?}"));
                }
                if let Some(answers) = endpoint.requests.answering_stats(&peer)
                    && (answers.answering, answers.waiting, answers.queued_messages) != (0, 0, 0)
                {
                    return Err(format!("{name}: {answers:?}"));
                }
            }
        }
        Ok(())
    }
}

impl Endpoint {
    fn within_limits(&self) -> Result<(), String> {
        let (options, config) = (&self.options, &self.options.config);
        let (mut waiting, mut all_streams) = (0, 0);
        // Requests from former peers count too.
        for peer in self.member.all_peers() {
            let asks = self.requests.stats(&peer).unwrap_or_default();
            let answers = self.requests.answering_stats(&peer).unwrap_or_default();
            waiting += answers.waiting;
            let streams = self.most_streams(peer);
            all_streams += streams;
            let (high_messages, high_bytes) = (config.watermarks.high_messages, config.watermarks.high_bytes);
            self.within(&[
                ("pending", asks.pending, config.max_pending),
                // A pending request that loses its stream unhandled waits again, even if the queue is full.
                ("pending or waiting", asks.pending + asks.waiting, streams * config.max_pending + config.max_waiting),
                // Cancellations and answers to accepted requests bypass the watermarks.
                ("queued messages", asks.queued_messages, high_messages + config.max_pending),
                ("queued bytes", asks.queued_bytes, high_bytes + LONGEST * config.max_pending),
                ("answering", answers.answering, config.max_answering),
                ("queued answers", answers.queued_messages, streams * (high_messages + config.max_answering)),
                (
                    "bytes of queued answers",
                    answers.queued_bytes,
                    streams * (high_bytes + LONGEST * config.max_answering),
                ),
                ("waiting for the application", answers.waiting, self.most_waiting(streams)),
            ])?;
        }
        let in_all = options.max_received_bytes_in_all.div_ceil(label::LEN);
        let in_all = in_all + if self.mode == Mode::Multiplexed { all_streams * self.most_held() } else { 0 };
        self.within(&[
            ("answering in all", self.requests.answering(), options.max_answering_in_all),
            ("waiting in all", waiting, in_all),
        ])
    }

    /// The maximum number of request streams of a peer: one per connection. A stream may outlive its connection.
    fn most_streams(&self, peer: PeerId) -> usize {
        let now = self.member.node.peer_info(&peer).map_or(0, |info| info.connections.len());
        let before = lock(&self.connections).insert(peer, now).unwrap_or_default();
        now.max(before).max(1)
    }

    /// The maximum number of a peer's requests that wait for the application.
    ///
    /// The request that reaches a byte limit is still accepted, and each is at least as long as a label.
    fn most_waiting(&self, streams: usize) -> usize {
        let (options, config) = (&self.options, &self.options.config);
        let received = config.max_answering.min(options.max_received_bytes.div_ceil(label::LEN));
        match self.mode {
            Mode::Multiplexed => streams * (received + self.most_held()),
            Mode::Exchange => received,
        }
    }

    /// The maximum number of requests that each stream holds back when the queue is full.
    fn most_held(&self) -> usize {
        let config = &self.options.config;
        config.max_held.min(config.max_held_bytes.div_ceil(label::LEN))
    }

    fn within(&self, counts: &[(&str, usize, usize)]) -> Result<(), String> {
        match counts.iter().find(|(_, count, limit)| count > limit) {
            Some((what, count, limit)) => {
                Err(format!("node {}, {:?}: {count} {what} of {limit}", self.member.place + 1, self.mode))
            }
            None => Ok(()),
        }
    }
}

impl Ledger {
    fn begin(&mut self, member: &Member, number: u64, to: PeerId) {
        self.begun.insert(label(member, number), (member.node.peer_id(), to));
        *self.in_flight.entry((member.place, member.life)).or_default() += 1;
    }

    fn end(&mut self, member: &Member) {
        self.in_flight.entry((member.place, member.life)).and_modify(|count| *count -= 1);
    }

    /// Checks a request that `to` received.
    fn ask(&mut self, from: PeerId, to: PeerId, body: &[u8]) -> Result<(), String> {
        let label = Label::read(body).ok_or_else(|| format!("{} bytes that match no request", body.len()))?;
        match self.begun.get(&label) {
            Some(ends) if *ends == (from, to) => {}
            ends => return Err(format!("{label:?} came from {from} to {to}, and was begun by {ends:?}")),
        }
        if self.asked.insert(label) { Ok(()) } else { Err(format!("{label:?} came twice to {to}")) }
    }
}

/// Draws small limits for one life of a node.
fn tiny(rng: &mut SeedStream) -> RequestOptions {
    let mut up_to = |most: u64| 1 + draw(rng, most) as usize;
    let (high_messages, high_bytes) = (1 + up_to(4), 1 + up_to(8000));
    RequestOptions {
        config: Config {
            max_message_len: MAX_LEN as usize,
            watermarks: Watermarks {
                high_messages,
                low_messages: up_to(high_messages as u64 - 1) - 1,
                high_bytes,
                low_bytes: up_to(high_bytes as u64 - 1) - 1,
            },
            max_pending: up_to(6),
            max_answering: up_to(3),
            max_held: up_to(3),
            max_held_bytes: up_to(4000),
            max_waiting: up_to(ASKERS as u64),
        },
        max_answering_in_all: up_to(4),
        max_received_bytes: up_to(4000),
        max_received_bytes_in_all: up_to(6000),
        max_waiting_streams: up_to(4),
        read_timeout: Duration::from_secs(2),
        ..RequestOptions::default()
    }
}

fn open(member: &Member, mode: Mode, options: RequestOptions) -> Result<Requests, RequestsError> {
    match mode {
        Mode::Multiplexed => member.node.requests("sim", options),
        Mode::Exchange => member.node.exchanges(ProtocolId::from_static("/septa/sim/request/1"), options),
    }
}

fn begin(workload: &Arc<Workload>, member: &Member) {
    lock(&workload.endpoints[member.place]).clear();
    for mode in MODES {
        let options = tiny(&mut member.node.runtime().seed().public_stream());
        let requests = match open(member, mode, options.clone()) {
            Ok(requests) => requests,
            // It was shut down meanwhile.
            Err(_) if member.is_quiet() => return,
            Err(error) => return member.referee().blame("a node can ask and answer", error.to_string()),
        };
        let endpoint = Endpoint { member: member.clone(), mode, requests, options, connections: Arc::default() };
        lock(&workload.endpoints[member.place]).push(endpoint.clone());
        for partner in member.partners() {
            for asker in 0..ASKERS {
                let rng = member.node.runtime().seed().public_stream();
                // Gives each requester of a life its own range of numbers.
                let first = (((mode as usize * 256 + partner) * ASKERS + asker) as u64) << 32;
                member.spawn("asker", ask(workload.clone(), endpoint.clone(), partner, first, rng));
            }
        }
        let rng = member.node.runtime().seed().public_stream();
        member.spawn("answerer", answer(workload.clone(), endpoint, rng));
    }
}

/// Sends requests, and cancels them at random.
async fn ask(workload: Arc<Workload>, endpoint: Endpoint, partner: usize, first: u64, mut rng: SeedStream) {
    let Endpoint { member, mode, requests, .. } = &endpoint;
    let (runtime, referee) = (&**member.node.runtime(), member.referee());
    let mut number = first;
    while !member.is_quiet() {
        member.sleep(Duration::from_millis(1 + draw(&mut rng, 500))).await;
        let Some(peer) = member.peer_at(partner) else { continue };
        let timeout = Duration::from_millis(5000 >> draw(&mut rng, 8));
        let max_wait = if draw(&mut rng, 4) == 0 { timeout / 4 } else { 2 * timeout };
        let body = label(member, number).write(draw_length(&mut rng, MAX_LEN) as usize);
        let begin = runtime.now();
        lock(&workload.ledger).begin(member, number, peer);
        let outcome = within(runtime, max_wait, requests.request(peer, &body, timeout)).await;
        lock(&workload.ledger).end(member);
        let took = runtime.now().saturating_duration_since(begin);
        if took > timeout {
            referee.blame(DEADLINE, format!("{took:?} of {timeout:?}, with {outcome:?}"));
        }
        match outcome {
            Some(Ok(found)) if found != answer_to(&body, peer) => {
                referee.blame(BELONGS, format!("{} bytes came from {peer} for number {number:x}", found.len()));
            }
            Some(Ok(_)) => {
                let route = (member.place, member.life, peer, *mode);
                *lock(&workload.ledger).answered.entry(route).or_default() += 1;
            }
            // The node's own refusals, after a shutdown or a dropped request, have another prefix.
            Some(Err(RequestError::Refused { why: Refusal::Reason(reason), .. }))
                if *reason != *no(number) && reason.starts_with(NO) =>
            {
                referee.blame(BELONGS, format!("{peer} refuses number {number:x} with {reason:?}"));
            }
            Some(Err(error @ (RequestError::Violation { .. } | RequestError::TooLong { .. }))) => {
                referee.blame(HONEST, error.to_string());
            }
            _ => {}
        }
        number += 1;
    }
}

/// Takes requests, and answers, delays, refuses or drops them.
async fn answer(workload: Arc<Workload>, endpoint: Endpoint, mut rng: SeedStream) {
    let Endpoint { member, requests, .. } = &endpoint;
    let own = member.node.peer_id();
    while let Some(request) = requests.next().await {
        if let Err(why) = lock(&workload.ledger).ask(request.peer(), own, request.body()) {
            return member.referee().blame(ONCE, why);
        }
        let (reply, held) = (answer_to(request.body(), own), Held::new(&workload, &endpoint, request.peer()));
        let slowness = match draw(&mut rng, 16) {
            _ if member.is_healed() => 0,
            0 => 8000,
            1..=4 => 300,
            _ => 0,
        };
        match draw(&mut rng, 8) {
            0 => drop(request),
            1 => refuse(request),
            _ if slowness == 0 => drop(request.respond(&reply)),
            _ => {
                let pause = Duration::from_millis(draw(&mut rng, slowness));
                let member = member.clone();
                let respond = async move {
                    member.sleep(pause).await;
                    let _ = request.respond(&reply);
                    drop(held);
                };
                endpoint.member.spawn("slow answer", respond);
            }
        }
        if draw(&mut rng, 40) == 0 && !member.is_healed() {
            member.sleep(Duration::from_millis(draw(&mut rng, 3000))).await;
        }
    }
}

/// Counts a request as held by the application until it is dropped.
struct Held {
    workload: Arc<Workload>,
    route: Route,
}

impl Held {
    fn new(workload: &Arc<Workload>, endpoint: &Endpoint, peer: PeerId) -> Self {
        let (member, max) = (&endpoint.member, endpoint.options.config.max_answering);
        let route = (member.place, member.life, peer, endpoint.mode);
        let mut ledger = lock(&workload.ledger);
        let count = ledger.held.entry(route).or_default();
        *count += 1;
        if *count > max {
            member.referee().blame(AT_ONCE, format!("{count} of at most {max} on {route:?}"));
        }
        Self { workload: workload.clone(), route }
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        lock(&self.workload.ledger).held.entry(self.route).and_modify(|count| *count -= 1);
    }
}

fn refuse(request: Request) {
    let Some(label) = Label::read(request.body()) else { return };
    let _ = request.refuse(&no(label.number));
}

const NO: &str = "not number ";

fn no(number: u64) -> String {
    format!("{NO}{number:x}")
}

fn label(member: &Member, number: u64) -> Label {
    Label { place: u32::try_from(member.place).unwrap_or(u32::MAX), life: member.life, number }
}

/// Derives an answer that is unique to the request and the answering peer.
fn answer_to(body: &[u8], answerer: PeerId) -> Vec<u8> {
    let key = hash(body) ^ hash(answerer.as_bytes());
    let mut answer = vec![0; usize::try_from(key % (MAX_LEN >> (key >> 32 & 7))).unwrap_or(0).max(8)];
    fill(key, 0, &mut answer);
    answer
}
