//! Random use of the cache and the state, and the checks that hold under any fault.

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use septa_core::SeedStream;

use super::fleet::{Deployment, Fleet, Pod, require};
use crate::{
    Coverage, Failed, Referee, Run,
    suite::{
        coverage,
        setup::{draw, lock},
        waiting::within,
    },
};

/// Few, so that instances contend for them.
pub(super) const CACHE_KEYS: [&str; 4] = ["apple", "pear", "plum", "fig"];
/// The key of the state that all instances overwrite. Every other key is set only once.
pub(super) const CONTENDED: &str = "contended";

pub(super) struct Workload {
    is_stopping: AtomicBool,
    /// The final ledger of each client, by place and life.
    stopped: Mutex<BTreeMap<(usize, u32), Ledger>>,
    /// The keys of the state that any client has deleted.
    deleted: Mutex<BTreeSet<String>>,
    referee: Referee,
    coverage: Coverage,
}

/// The keys of the state that one client has seen.
#[derive(Default)]
struct Ledger {
    present: BTreeSet<String>,
    gone: BTreeSet<String>,
}

impl Workload {
    pub(super) fn new(run: &Run<'_>) -> Arc<Self> {
        Arc::new(Self {
            is_stopping: AtomicBool::new(false),
            stopped: Mutex::default(),
            deleted: Mutex::default(),
            referee: run.simulation.referee(),
            coverage: run.coverage.clone(),
        })
    }

    /// Returns a deployment whose pods each run a client.
    pub(super) fn deployment(self: &Arc<Self>) -> Deployment {
        let workload = self.clone();
        Deployment::new(move |pod| pod.spawn("client", workload.clone().client(pod.clone())))
    }

    async fn client(self: Arc<Self>, pod: Pod) {
        let (mut rng, mut ledger) = (pod.node.runtime().seed().public_stream(), Ledger::default());
        for turn in (0_u64..).take_while(|_| !self.is_stopping.load(Ordering::Relaxed)) {
            let unique = format!("{}/{}.{}.{turn}", pod.service, pod.place + 1, pod.life);
            self.use_cache(&pod, &mut rng, &unique).await;
            self.use_state(&pod, &mut rng, &unique, &ledger);
            self.audit(&pod, &mut ledger);
            pod.node.runtime().sleep(Duration::from_millis(draw(&mut rng, 2000))).await;
        }
        lock(&self.stopped).insert((pod.place, pod.life), ledger);
    }

    /// Makes one request. A fault can make it fail.
    async fn use_cache(&self, pod: &Pod, rng: &mut SeedStream, unique: &str) {
        let key = CACHE_KEYS[draw(rng, CACHE_KEYS.len() as u64) as usize];
        let (value, runtime) = (format!("{key} of {unique}"), pod.node.runtime());
        let delay = Duration::from_millis(draw(rng, 500));
        let load = || async {
            runtime.sleep(delay).await;
            Ok::<_, Infallible>(value.clone())
        };
        let read = match draw(rng, 16) {
            0 => pod.cache.clear().await.ok().and(None),
            1..3 => pod.cache.remove(key).await.ok().and(None),
            3..7 => pod.cache.put(key, &value).await.ok().and(None),
            7..9 => pod.cache.get_or_load(key, load).await.ok(),
            9 => within(&**runtime, delay / 2, pod.cache.get_or_load(key, load)).await.and_then(Result::ok),
            _ => pod.cache.get::<String>(key).await.ok().flatten(),
        };
        let Some(read) = read.filter(|read| *read != value) else { return };
        self.coverage.note(coverage::CACHE_HIT);
        if !read.starts_with(&format!("{key} of {}/", pod.service)) {
            self.referee.blame("a value belongs to its key and cluster", format!("{unique}: {key} is {read}"));
        }
    }

    /// Makes at most one change. A wrong clock can make it fail.
    fn use_state(&self, pod: &Pod, rng: &mut SeedStream, unique: &str, ledger: &Ledger) {
        let state = pod.cluster.state();
        let victim = ledger.present.iter().nth(draw(rng, 8) as usize);
        match (draw(rng, 6), victim) {
            (0, _) => _ = state.set(unique, "on"),
            (1, _) => _ = state.set(CONTENDED, unique),
            (2, Some(key)) => lock(&self.deleted).extend(state.remove(key).ok().map(|()| key.clone())),
            _ => {}
        }
    }

    /// Compares the keys of the state with those that the client saw before.
    fn audit(&self, pod: &Pod, ledger: &mut Ledger) {
        let blame = |invariant, key| self.referee.blame(invariant, format!("{key} at node {}", pod.place + 1));
        let present: BTreeSet<_> = pod.cluster.state().keys("").into_iter().filter(|key| key != CONTENDED).collect();
        for key in &present {
            if ledger.gone.contains(key) {
                blame("a deleted key never returns", key);
            } else if !key.starts_with(&pod.service) {
                blame("the state stays in its cluster", key);
            }
        }
        for key in ledger.present.difference(&present) {
            self.coverage.note(coverage::KEY_DELETED);
            ledger.gone.insert(key.clone());
            if !lock(&self.deleted).contains(key) {
                blame("only a deleted key disappears", key);
            }
        }
        ledger.present = present;
    }

    /// Stops the clients, and waits until the instances of each service have the same state.
    pub(super) fn finish(&self, fleet: &Fleet<'_>) -> Result<(), Failed> {
        self.is_stopping.store(true, Ordering::Relaxed);
        let content =
            |pod: &Pod| (pod.cluster.state().keys(""), pod.cluster.state().get::<String>(CONTENDED).ok().flatten());
        fleet.eventually("requests end and the state converges", |pod, service| {
            self.audit(pod, lock(&self.stopped).get_mut(&(pod.place, pod.life)).ok_or("a request hangs")?);
            let (own, first) = (content(pod), content(service[0]));
            require(own == first, || format!("{own:?} is not {first:?}"))
        })
    }
}
