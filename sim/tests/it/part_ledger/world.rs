//! Plays a story for each seed, and writes its calls and shutdowns into the ledger.

use std::{
    cell::{Cell, RefCell, RefMut},
    env,
    future::poll_fn,
    net::SocketAddr,
    pin::{Pin, pin},
    sync::{Arc, Mutex},
    task::Poll,
    time::Duration,
};

use septa_core::{Identity, Instant, Multiaddr, ProtocolId, SeedStream, multiaddr::Transport};
use septa_driver::{Node, runtime::Runtime};
use septa_sim::{Crypto, Failed, LinkOptions, Menu, Run, SEED_VARIABLE, Scenario, Simulation, plan_of, play};

use super::ledger::{Ledger, Outcome};

pub(super) const SECOND: Duration = Duration::from_secs(1);
/// Longer than any story.
const ENOUGH: Duration = Duration::from_secs(600);
const SEEDS_IN_GATE: u64 = 24;

pub(super) type Task<'a> = Pin<Box<dyn Future<Output = ()> + 'a>>;

/// The hosts of one run, numbered from 1.
pub(super) struct World<'a> {
    pub(super) simulation: &'a Simulation,
    pub(super) transport: Transport,
    pub(super) is_healthy: bool,
    pub(super) has_network_failed: Cell<bool>,
    runtimes: Vec<Arc<dyn Runtime>>,
    rng: RefCell<SeedStream>,
    ledger: RefCell<Ledger>,
}

impl World<'_> {
    pub(super) fn below(&self, limit: u64) -> u64 {
        self.rng.borrow_mut().next_u64() % limit
    }

    pub(super) fn one_in(&self, count: u64) -> bool {
        self.below(count) == 0
    }

    pub(super) fn time(&self, limit: Duration) -> Duration {
        Duration::from_millis(self.below(limit.as_millis() as u64))
    }

    /// Draws the deadline of a shutdown. A healthy shutdown has to end with its work, and not at its deadline.
    pub(super) fn deadline(&self) -> Duration {
        match self.below(3) {
            _ if self.is_healthy => ENOUGH / 2,
            0 => self.time(20 * SECOND),
            1 => self.time(2 * SECOND),
            _ => self.time(SECOND / 10),
        }
    }

    pub(super) fn ledger(&self) -> RefMut<'_, Ledger> {
        self.ledger.borrow_mut()
    }

    pub(super) fn now(&self) -> Instant {
        self.simulation.now()
    }

    pub(super) async fn sleep(&self, time: Duration) {
        self.simulation.sleep(time).await;
    }

    pub(super) fn runtime(&self, host: u32) -> Arc<dyn Runtime> {
        self.runtimes[host as usize - 1].clone()
    }

    pub(super) fn identity(&self, host: u32) -> Identity {
        Identity::from_ed25519_seed([host as u8; 32])
    }

    pub(super) fn socket_addr(&self, host: u32) -> SocketAddr {
        (self.simulation.ip(host), 4001).into()
    }

    /// The address at which a host listens, with its peer id.
    pub(super) fn addr(&self, host: u32) -> Multiaddr {
        format!("{}/p2p/{}", self.transport.at(self.socket_addr(host)), self.identity(host).peer_id()).parse().unwrap()
    }

    /// Starts the node of a host. It does not listen.
    pub(super) fn client(&self, host: u32) -> Node {
        Node::builder(self.identity(host)).build(self.runtime(host)).unwrap()
    }

    pub(super) async fn server(&self, host: u32) -> Node {
        let node = self.client(host);
        node.bind(&self.transport.at(self.socket_addr(host))).await.unwrap();
        node
    }

    /// Records a call of a host's application, and sometimes drops it.
    pub(super) async fn call(&self, host: u32, protocol: &ProtocolId, name: &str, call: impl Future<Output = Outcome>) {
        let number = self.ledger().begin_call(host, protocol, format!("{name} at {:?}", self.now()));
        let timeout = if self.one_in(6) { self.time(SECOND) } else { ENOUGH };
        let outcome = {
            let mut call = pin!(call);
            match poll_fn(|cx| Poll::Ready(call.as_mut().poll(cx))).await {
                Poll::Ready(Outcome::Closed) => Outcome::Refused,
                Poll::Ready(outcome) => outcome,
                Poll::Pending => until(self.sleep(timeout), call).await.unwrap_or(Outcome::Cancelled),
            }
        };
        self.ledger().end_call(self.now(), number, outcome);
    }

    /// Shuts the node of a host down, and records the result.
    pub(super) async fn shut_down(&self, host: u32, node: &Node) {
        let deadline = self.deadline();
        self.ledger().begin_shutdown(self.now(), host, deadline);
        let result = node.shutdown_gracefully(deadline).await;
        self.ledger().end_shutdown(self.now(), host, result.map_err(|error| error.protocols));
    }

    /// Sometimes cuts the network or resets its connections within `limit`, unless the run is healthy.
    pub(super) async fn disturb(&self, limit: Duration) {
        if self.is_healthy || !self.one_in(3) {
            return;
        }
        self.sleep(self.time(limit)).await;
        self.has_network_failed.set(true);
        if self.one_in(2) { self.simulation.cut_network() } else { self.simulation.reset_connections() }
    }
}

/// Runs tasks side by side, until all have ended.
pub(super) async fn join(mut tasks: Vec<Task<'_>>) {
    poll_fn(|cx| {
        tasks.retain_mut(|task| task.as_mut().poll(cx).is_pending());
        if tasks.is_empty() { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

/// Runs `work` until it ends, or until `end` does.
pub(super) async fn until<T>(end: impl Future<Output = ()>, work: impl Future<Output = T>) -> Option<T> {
    let mut end = pin!(end);
    let mut work = pin!(work);
    poll_fn(|cx| match work.as_mut().poll(cx) {
        Poll::Ready(output) => Poll::Ready(Some(output)),
        Poll::Pending => end.as_mut().poll(cx).map(|()| None),
    })
    .await
}

struct Story {
    name: &'static str,
    hosts: u32,
    tell: for<'a> fn(&'a World<'a>) -> Task<'a>,
    /// The sums of [`Ledger::coverage`].
    coverage: Mutex<(usize, usize)>,
}

impl Scenario for Story {
    fn name(&self) -> &str {
        self.name
    }

    fn nodes(&self) -> u32 {
        self.hosts
    }

    fn transports(&self) -> &'static [Transport] {
        &[Transport::Tcp, Transport::Quic]
    }

    fn menu(&self, _nodes: u32) -> Menu {
        Menu { crypto: Some(Crypto::Fast), ..Menu::calm() }
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let simulation = &run.simulation;
        let mut rng = simulation.draw_seed("story").public_stream();
        let latency = Duration::from_millis(5 + rng.next_u64() % 60);
        let bandwidth = Some(300_000 + rng.next_u64() % 2_000_000);
        simulation.set_link(LinkOptions { latency, bandwidth, ..LinkOptions::default() });

        let world = World {
            simulation,
            transport: run.transport,
            is_healthy: rng.next_u64().is_multiple_of(2),
            has_network_failed: Cell::new(false),
            runtimes: (1..=self.hosts).map(|host| simulation.host(&format!("node {host}"))).collect(),
            rng: RefCell::new(rng),
            ledger: RefCell::default(),
        };
        let ended = simulation.block_on(until(world.sleep(ENOUGH), (self.tell)(&world)))?;

        let ledger = world.ledger();
        let (awaited, cut) = ledger.coverage();
        let mut coverage = self.coverage.lock().unwrap();
        *coverage = (coverage.0 + awaited, coverage.1 + cut);

        let verdict = match ended {
            Some(()) => ledger.check(world.is_healthy),
            None => Err(("every call and shutdown ends", format!("not after {ENOUGH:?}"))),
        };
        verdict.map_err(|(rule, why)| Failed::Unmet { wish: rule.to_owned(), why })
    }
}

/// Plays a story with `hosts` hosts for each seed, and fails if one breaks a rule.
///
/// With `has_calls`, it also fails unless shutdowns have waited for some calls, and in 1,000 seeds have cut off others.
pub(super) fn sweep(name: &'static str, hosts: u32, has_calls: bool, tell: for<'a> fn(&'a World<'a>) -> Task<'a>) {
    let seeds = match env::var(SEED_VARIABLE) {
        Ok(seed) => seed.parse().map(|seed: u64| seed..seed + 1).unwrap(),
        Err(_) if crate::is_full() => 0..1000,
        Err(_) => 0..SEEDS_IN_GATE,
    };
    let story = Story { name, hosts, tell, coverage: Mutex::default() };
    let failure = |seed| play(&story, &plan_of(&story, seed, None)).result.err();
    let failures: Vec<_> = (seeds.clone())
        .filter_map(|seed| failure(seed).map(|failed| format!("{SEED_VARIABLE}={seed}: {failed}")))
        .collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));

    let (awaited, cut) = story.coverage.into_inner().unwrap();
    println!("{name}, seeds {seeds:?}: shutdowns have waited for {awaited} calls, and cut off {cut}");
    assert!(!has_calls || seeds.count() == 1 || (awaited > 0 && (cut > 0 || !crate::is_full())));
}
