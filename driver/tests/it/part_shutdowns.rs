//! What a node's shutdown waits for in machines, content, offers and registries. The simulator's ledger has the random runs.

use std::{assert_matches, fs, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{
    FutureExt,
    future::{self, join, join3},
};
use septa_contract::registry::Workplace;
use septa_core::{
    Instant, PeerId, ProtocolId, connection,
    host::Event,
    node::{self, UndeliveredCause},
    testing::{hosts::Net, identity},
};
use septa_driver::{
    Node,
    content::{Content, ContentError},
    dht::Dht,
    machine::{Exchange, Failure, Inquiry, Protocol, Question, Reply, Violation},
    node::ShutdownError,
    offer::{Code, Config, OfferError, Receiving, Sending},
    registry::RegistryError,
    runtime::Runtime,
};
use septa_mesh::content::{FetchError, PROTOCOL};
use septa_sim::{LinkOptions, Simulation};
use tempfile::TempDir;

const SECOND: Duration = Duration::from_secs(1);
const ENOUGH: Duration = Duration::from_secs(120);
/// It takes 4 s on the link.
const LEN: usize = 4_000_000;
const JOBS: ProtocolId = ProtocolId::from_static("/jobs/1");

/// Runs a test with two hosts.
fn simulate(test: impl AsyncFnOnce(&Simulation, [Arc<dyn Runtime>; 2])) {
    let simulation = Simulation::new(1);
    let latency = Duration::from_millis(10);
    simulation.set_link(LinkOptions { latency, bandwidth: Some(1_000_000), ..LinkOptions::default() });
    let hosts = ["alice", "bob"].map(|name| simulation.host(name));
    let hangs = simulation.sleep(3 * ENOUGH).map(|()| panic!("the test hangs"));
    simulation.block_on(future::select(Box::pin(test(&simulation, hosts)), Box::pin(hangs))).unwrap().factor_first();
}

fn node(host: &Arc<dyn Runtime>, seed: u8) -> Node {
    Node::builder(identity(seed)).build(host.clone()).unwrap()
}

/// Starts a node on each host. The second is connected to the first.
async fn pair(simulation: &Simulation, hosts: &[Arc<dyn Runtime>; 2]) -> (Node, Node) {
    let alice = node(&hosts[0], 1);
    let bob = node(&hosts[1], 2);
    let addr = alice.bind(format!("{}:4001", simulation.ip(1))).await.unwrap();
    bob.connect_to(&addr).await.unwrap();
    (alice, bob)
}

/// Shuts a node down after a second, and also returns how long that has taken.
async fn shut_down_soon(node: &Node, deadline: Duration) -> (Result<(), ShutdownError>, Duration) {
    node.runtime().sleep(SECOND).await;
    let began = node.runtime().now();
    let result = node.shutdown_gracefully(deadline).await;
    (result, node.runtime().now().saturating_duration_since(began))
}

/// Has a call that ends 3 s after the shutdown has begun, and then takes 3 s to leave.
#[derive(Default)]
struct Leaver {
    call_until: Option<Instant>,
    leaves_at: Option<Instant>,
    seen: Vec<&'static str>,
}

impl Leaver {
    fn calling() -> Self {
        Self { call_until: Some(Instant::NEVER), ..Self::default() }
    }
}

impl Protocol for Leaver {
    type Event = ();

    fn protocols(&self) -> &[ProtocolId] {
        const { &[JOBS] }
    }

    fn handle_draining(&mut self, now: Instant) {
        self.seen.push("draining");
        self.call_until = self.call_until.map(|_| now + 3 * SECOND);
    }

    fn handle_shutdown(&mut self, now: Instant) {
        self.seen.push("shutdown");
        self.call_until = None;
        self.leaves_at = Some(now + 3 * SECOND);
    }

    fn pending_calls(&self) -> usize {
        self.call_until.is_some().into()
    }

    fn pending_work(&self) -> usize {
        self.leaves_at.is_some().into()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        self.call_until.or(self.leaves_at).filter(|at| *at != Instant::NEVER)
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.seen.extend(self.call_until.take_if(|at| *at <= now).map(|_| "result"));
        self.seen.extend(self.leaves_at.take_if(|at| *at <= now).map(|_| "left"));
    }
}

impl Exchange for Leaver {
    fn poll_question(&mut self, _: Instant) -> Option<Question> {
        None
    }

    fn handle_answer(&mut self, _: Instant, _: u64, _: Result<Bytes, Failure>) -> Result<(), Violation> {
        Ok(())
    }

    fn handle_question(&mut self, _: Instant, _: &PeerId, _: Inquiry, _: Bytes) -> Result<Reply, Violation> {
        Ok(Reply::Never)
    }
}

/// For each deadline in seconds, what a [`Leaver`] sees, and the causes that are reported.
const ENDINGS: [(u32, &[&str], &[UndeliveredCause]); 3] = [
    (60, &["draining", "result", "shutdown", "left"], &[]),
    (5, &["draining", "result", "shutdown"], &[UndeliveredCause::Stopped]),
    (2, &["draining", "shutdown"], &[UndeliveredCause::StillCalling, UndeliveredCause::Stopped]),
];

#[test]
fn a_node_waits_for_the_calls_and_the_work_of_a_machine_or_reports_them() {
    for (deadline, seen, causes) in ENDINGS {
        simulate(async |_, hosts| {
            let node = node(&hosts[0], 1);
            let leaver = node.run(Leaver::default()).unwrap();
            // The machine's task has no turn between the call and the shutdown.
            leaver.with(|leaver, _| *leaver = Leaver::calling());

            let reports = node.shutdown_gracefully(deadline * SECOND).await.err().map(|error| error.undelivered);
            let reports = reports.unwrap_or_default();
            assert_eq!(Vec::from_iter(reports.iter().map(|report| report.cause)), causes);
            assert!(reports.iter().all(|report| report.protocol == Some(JOBS)));
            assert_eq!(leaver.with(|leaver, _| leaver.seen.clone()), seen);
        });
    }
}

#[test]
fn a_host_waits_for_the_calls_and_the_work_of_a_machine_or_reports_them() {
    for (deadline, seen, causes) in ENDINGS {
        let mut net = Net::new(
            1,
            1,
            &node::Config::default(),
            &connection::Config::default(),
            &(Arc::new(septa_core::crypto::RustCrypto) as _),
        );
        let leaver = net.hosts[0].run(net.now, Leaver::calling()).unwrap();
        net.hosts[0].shutdown_gracefully(net.now, deadline * SECOND);
        assert!(net.run(ENOUGH, |net| net.events[0].contains(&Event::ShutDown)));

        let reported = net.events[0].iter().filter_map(|event| match event {
            Event::Node(node::Event::Undelivered(report)) if report.protocol == Some(JOBS) => Some(report.cause),
            _ => None,
        });
        assert_eq!(Vec::from_iter(reported), causes);
        assert_eq!(net.hosts[0][leaver].seen, seen);
    }
}

#[test]
fn content_that_is_opened_during_a_shutdown_can_fetch_and_serves_nothing() {
    simulate(async |simulation, hosts| {
        let (alice, bob) = pair(simulation, &hosts).await;
        let at_bob = Content::builder(&bob).open().await.unwrap();
        let of_bob = at_bob.add_bytes(vec![1; LEN]).await.unwrap();
        let _leaver = alice.run(Leaver::calling()).unwrap();
        alice.begin_shutdown(ENOUGH);

        let at_alice = Content::builder(&alice).open().await.unwrap();
        let of_alice = at_alice.add_bytes("late").await.unwrap();
        let refused = at_bob.fetch(of_alice).from(alice.peer_id()).idle_timeout(2 * SECOND).bytes();
        let (fetched, refused) = join(at_alice.fetch(of_bob).bytes(), refused).await;
        assert_eq!(fetched.unwrap().len(), LEN);
        assert_matches!(refused, Err(ContentError::Fetch(FetchError::Unanswered(_, Failure::Reset))));

        alice.shutdown_gracefully(ENOUGH).await.unwrap();
        assert_matches!(at_alice.fetch(of_bob).bytes().await, Err(ContentError::Closed));
    });
}

#[test]
fn a_provider_ends_promptly_or_reports_the_pieces_that_it_cuts_off() {
    for deadline in [ENOUGH, SECOND / 100] {
        simulate(async |simulation, hosts| {
            let (alice, bob) = pair(simulation, &hosts).await;
            let at_alice = Content::builder(&alice).open().await.unwrap();
            let at_bob = Content::builder(&bob).open().await.unwrap();
            let id = at_alice.add_bytes(vec![1; 5 * LEN]).await.unwrap();

            let (fetched, (result, took)) = join(at_bob.fetch(id).bytes(), shut_down_soon(&alice, deadline)).await;
            assert_matches!(fetched, Err(ContentError::Fetch(FetchError::ProviderLeft(_))));
            assert_eq!(result.err().map(|error| error.protocols), (deadline != ENOUGH).then(|| vec![PROTOCOL]));
            assert!(took < 3 * SECOND, "{took:?}");
        });
    }
}

#[test]
fn a_fetch_moves_to_the_next_process_while_the_old_one_drains() {
    simulate(async |simulation, hosts| {
        let (old, bob) = pair(simulation, &hosts).await;
        let at_old = Content::builder(&old).open().await.unwrap();
        let at_bob = Content::builder(&bob).open().await.unwrap();
        let id = at_old.add_bytes(vec![1; LEN]).await.unwrap();
        let leaver = old.run(Leaver::calling()).unwrap();

        let deployment = async {
            simulation.sleep(SECOND).await;
            old.begin_shutdown(ENOUGH);
            simulation.sleep(SECOND).await;
            leaver.with(|leaver, now| leaver.call_until = Some(now + ENOUGH / 2));

            let new = node(&hosts[0], 1);
            let at_new = Content::builder(&new).open().await.unwrap();
            at_new.add_bytes(vec![1; LEN]).await.unwrap();
            new.bind(format!("{}:4001", simulation.ip(1))).await.unwrap();
            (new, at_new)
        };
        let (fetched, (_new, at_new)) = join(at_bob.fetch(id).bytes(), deployment).await;
        assert_eq!(fetched.unwrap().len(), LEN);
        assert!(at_new.served_bytes(id) > 0);
        old.shutdown_gracefully(ENOUGH).await.unwrap();
    });
}

#[test]
fn both_ends_of_an_offer_finish_it_or_report_it() {
    for deadline in [ENOUGH, SECOND] {
        simulate(async |simulation, hosts| {
            let (alice, bob) = pair(simulation, &hosts).await;
            let home = TempDir::new().unwrap();
            fs::write(home.path().join("file"), vec![1; LEN]).unwrap();
            let code = Code::generate(hosts[0].seed());
            let sending = Sending::open(&alice, &code, "file").await.unwrap();
            let receiving = Receiving::open(&bob, &code, None, Config::default()).await.unwrap();

            let transfer = join(sending.send(home.path().join("file")), receiving.save(home.path().join("copy")));
            let ((sent, saved), (of_alice, _), (of_bob, _)) =
                join3(transfer, shut_down_soon(&alice, deadline), shut_down_soon(&bob, deadline)).await;
            for (call, shutdown) in [(sent, of_alice), (saved, of_bob)] {
                if deadline == ENOUGH {
                    assert_eq!(call.unwrap().size, LEN as u64);
                    shutdown.unwrap();
                } else {
                    assert_matches!(call, Err(OfferError::Content(ContentError::Closed)));
                    let error = shutdown.unwrap_err();
                    assert!(error.protocols.iter().any(|protocol| protocol.as_str().contains("offer")), "{error}");
                }
            }
        });
    }
}

#[test]
fn a_publisher_serves_its_mirror_while_it_waits_for_a_copy() {
    for deadline in [ENOUGH, SECOND] {
        simulate(async |_, hosts| {
            let alice = Workplace::new(&hosts[0], 1, |files| files).await;
            let bob = Workplace::new(&hosts[0], 2, |files| files).await;
            let at_alice = alice.follow(false).await;
            let _mirror = bob.follow(true).await;
            bob.meet(&alice.node).await;

            let release = alice.publish(&at_alice, "tool@1.0.0", &"x".repeat(LEN)).await.unwrap();
            let (copied, (result, _)) =
                join(at_alice.wait_for_copies(&release, 1), shut_down_soon(&alice.node, deadline)).await;
            if deadline == ENOUGH {
                copied.unwrap();
                result.unwrap();
                assert!(bob.files.has(release.id));
            } else {
                assert_matches!(copied, Err(RegistryError::Closed | RegistryError::Content(ContentError::Closed)));
                assert!(result.unwrap_err().protocols.contains(&at_alice.protocol()));
            }
        });
    }
}

#[test]
fn background_work_neither_delays_nor_fails_a_shutdown() {
    for deadline in [ENOUGH, Duration::ZERO] {
        simulate(async |_, hosts| {
            let alice = Workplace::new(&hosts[0], 1, |files| files).await;
            let bob = Workplace::new(&hosts[0], 2, |files| files).await;
            // No server responds, so the registry's lookups last for seconds.
            bob.files.use_dht(&Dht::join(&bob.node, "office").unwrap());
            let at_alice = alice.follow(false).await;
            let release = alice.publish(&at_alice, "tool@1.0.0", &"x".repeat(5 * LEN)).await.unwrap();
            let mirror = bob.follow(true).await;
            bob.meet(&alice.node).await;
            mirror.synced().await.unwrap();

            let (result, took) = shut_down_soon(&bob.node, deadline).await;
            result.unwrap();
            assert!(took < 2 * SECOND, "{took:?}");
            assert!(alice.files.served_bytes(release.id) > 0 && !bob.files.has(release.id));
        });
    }
}

#[test]
fn a_publisher_without_followers_shuts_down_at_once() {
    simulate(async |_, hosts| {
        let alice = Workplace::new(&hosts[0], 1, |files| files).await;
        let team = alice.follow(false).await;
        alice.publish(&team, "tool@1.0.0", "tool").await.unwrap();

        let (result, took) = shut_down_soon(&alice.node, ENOUGH).await;
        result.unwrap();
        assert!(took < SECOND, "{took:?}");
    });
}
