//! Members of a cluster write their state and shut down, each while a load runs that writes another key at its end.
//!
//! If a shutdown succeeds, its load has ended, and both keys are in the snapshots and on any member that stays.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    sync::{Arc, Mutex},
    time::Duration,
};

use bytes::Bytes;
use septa_cluster::{
    Output,
    cache::{Command, Outcome},
};
use septa_core::Instant;
use septa_driver::{
    cluster::{CacheOptions, Cluster, ClusterOptions, Key, SnapshotStore, StoreFuture},
    runtime::Runtime,
};

use super::{
    member::{Ended, Member},
    world::{SECOND, World, sweep},
};

/// By then the cluster has formed.
const START: Duration = Duration::from_secs(15);
/// The time in which a healthy member leaves after its load. It can ask its seeds for 5 s, if they have just stopped.
const PROMPT: Duration = Duration::from_secs(8);

#[derive(Default, Debug)]
struct Ledger {
    snapshots: BTreeMap<String, Bytes>,
    is_store_failing: bool,
    members: BTreeMap<u8, Record>,
}

#[derive(Default, Debug)]
struct Record {
    written: Vec<String>,
    has_loaded: bool,
    ended: Option<Ended>,
    /// The keys of a member that stays.
    keys: Vec<String>,
}

type Shared = Arc<Mutex<Ledger>>;

#[derive(Clone)]
struct Store(Shared, Arc<dyn Runtime>);

impl std::fmt::Debug for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Store")
    }
}

impl Store {
    fn call<'s, T>(&'s self, call: impl FnOnce(&mut BTreeMap<String, Bytes>) -> T + Send + 's) -> StoreFuture<'s, T> {
        Box::pin(async move {
            self.1.sleep(Duration::from_millis(20)).await;
            let mut ledger = self.0.lock().unwrap();
            if ledger.is_store_failing { Err("the store is down".to_owned()) } else { Ok(call(&mut ledger.snapshots)) }
        })
    }
}

impl SnapshotStore for Store {
    fn list(&self) -> StoreFuture<'_, Vec<String>> {
        self.call(|objects| objects.keys().cloned().collect())
    }

    fn get<'s>(&'s self, name: &'s str) -> StoreFuture<'s, Option<Bytes>> {
        self.call(move |objects| objects.get(name).cloned())
    }

    fn put<'s>(&'s self, name: &'s str, content: Bytes) -> StoreFuture<'s, ()> {
        self.call(move |objects| _ = objects.insert(name.to_owned(), content))
    }

    fn delete<'s>(&'s self, name: &'s str) -> StoreFuture<'s, ()> {
        self.call(move |objects| _ = objects.remove(name))
    }
}

fn options(store: Option<Store>) -> ClusterOptions {
    store.into_iter().fold(ClusterOptions::new("shop", Key::from_bytes([1; 32])), ClusterOptions::snapshots)
}

#[derive(Clone)]
struct Program {
    member: Member,
    number: u8,
    ledger: Shared,
    store: Option<Store>,
    /// `Instant::NEVER` for a member that stays.
    ends_at: Instant,
    load_time: Duration,
    deadline: Duration,
}

impl Program {
    fn options(&self) -> ClusterOptions {
        options(self.store.clone()).seeds([self.member.first.clone()])
    }

    fn record(&self, change: impl FnOnce(&mut Record)) {
        change(self.ledger.lock().unwrap().members.entry(self.number).or_default());
    }

    fn write<E>(&self, when: &str, set: impl FnOnce(&str) -> Result<(), E>) {
        let key = format!("{}/{when}", self.number);
        if set(&key).is_ok() {
            self.record(|record| record.written.push(key));
        }
    }

    async fn on_driver(self) {
        let node = self.member.start_node(true).await;
        let cluster = Cluster::start(&node, self.options()).unwrap();
        if self.ends_at == Instant::NEVER {
            loop {
                self.record(|record| record.keys = cluster.state().keys(""));
                self.member.runtime.sleep(Duration::from_secs(1)).await;
            }
        }

        self.member.sleep_until(self.ends_at).await;
        self.write("before", |key| cluster.state().set(key, "on"));
        let cache = cluster.cache("prices", CacheOptions::default()).unwrap();
        let load = || async {
            self.member.runtime.sleep(self.load_time).await;
            self.write("draining", |key| cluster.state().set(key, "on"));
            self.record(|record| record.has_loaded = true);
            Ok::<_, Infallible>(String::new())
        };

        // The load begins with the first poll, and the shutdown right after it.
        let mut loading = Some(Box::pin(cache.get_or_load([self.number], load)));
        let mut shutdown = std::pin::pin!(self.member.shut_down(&node, self.deadline));
        let ended = std::future::poll_fn(|cx| {
            loading.take_if(|loading| loading.as_mut().poll(cx).is_ready());
            shutdown.as_mut().poll(cx)
        });
        let ended = ended.await;
        self.record(|record| record.ended = Some(ended));
    }

    async fn on_host(self) {
        let runtime = self.member.runtime.clone();
        let mut node = self.member.start_host(true).await;
        let cluster = self.options().run_on(&mut node.host, runtime.now(), runtime.unix_time()).unwrap();
        let cache = CacheOptions::default().into_bucket("prices").unwrap();
        let mut load = None;

        while node.ended.is_none() {
            let next = if node.is_running() { self.ends_at } else { load.map_or(Instant::NEVER, |(_, end)| end) };
            node.turn(next).await;

            let now = runtime.now();
            if node.is_running() && self.ends_at <= now {
                self.write("before", |key| node.host[cluster].set_state(now, key, "on"));
                node.host[cluster].request(now, &cache, Command::GetOrLoad { key: &[self.number], tag: 0 }).unwrap();
                node.begin_shutdown(self.deadline);
            }
            if let Some((load, _)) = load.take_if(|(_, end)| *end <= now && node.ended.is_none()) {
                self.write("draining", |key| node.host[cluster].set_state(now, key, "on"));
                self.record(|record| record.has_loaded = true);
                let _ = node.host[cluster].request(now, &cache, Command::Fill { load, value: b"" });
            }

            while let Some(output) = node.host.next_event(cluster) {
                match (output, &self.store) {
                    (Output::Outcome(id, Outcome::Load { .. }), _) => {
                        load = Some((id, now.saturating_add(self.load_time)))
                    }
                    (Output::Store(call), Some(store)) => {
                        let reply = call.run(store).await;
                        node.host[cluster].instance_mut().handle_store(runtime.now(), reply);
                    }
                    _ => {}
                }
            }
            let state = (&node.host)[cluster].instance().state();
            self.record(|record| record.keys = state.iter().map(|(key, _)| key.to_owned()).collect());
        }
        self.record(|record| record.ended = node.ended);
    }
}

async fn story(world: &World<'_>) {
    let ledger = Shared::default();
    let is_healthy = world.is_healthy;
    let has_store = !world.one_in(3);
    let leaving = 1 + world.below(3) as u8;
    let staying = u8::from(world.one_in(3));
    let spread = Duration::from_millis(if world.one_in(2) { 1 } else { 2000 });
    let start = world.now().saturating_add(START);

    let mut programs = Vec::new();
    for number in 0..leaving + staying {
        let member = Member::new(world, number, world.one_in(2));
        let program = Program {
            store: has_store.then(|| Store(ledger.clone(), member.runtime.clone())),
            member,
            number,
            ledger: ledger.clone(),
            ends_at: if number < leaving { start.saturating_add(world.time(spread)) } else { Instant::NEVER },
            load_time: world.time(spread),
            deadline: world.deadline(),
        };
        programs.push(program.clone());
        let runtime = program.member.runtime.clone();
        if program.member.is_on_host {
            runtime.spawn("application", Box::pin(program.on_host()));
        } else {
            runtime.spawn("application", Box::pin(program.on_driver()));
        }
    }

    world.sleep(START - Duration::from_millis(500) + world.time(Duration::from_secs(2))).await;
    match world.below(4) {
        _ if is_healthy => {}
        0 => world.simulation.cut_network(),
        1 => world.simulation.reset_connections(),
        2 => ledger.lock().unwrap().is_store_failing = true,
        _ => {}
    }
    while ledger.lock().unwrap().members.values().filter(|record| record.ended.is_some()).count() < leaving.into() {
        world.sleep(SECOND).await;
    }
    world.sleep(Duration::from_secs(2)).await;

    ledger.lock().unwrap().is_store_failing = false;
    let saved = if has_store { Some(saved_keys(world, leaving + staying, &ledger).await) } else { None };
    let ledger = ledger.lock().unwrap();
    let kept = ledger.members.get(&leaving).map(|record| &record.keys);
    for program in &programs[..leaving.into()] {
        let record = &ledger.members[&program.number];
        let (result, ended_at) = record.ended.as_ref().unwrap();
        let is_late = program.ends_at.saturating_add(program.load_time + PROMPT) < *ended_at;
        let lacks_key = |keys: &Vec<String>| record.written.iter().any(|key| !keys.contains(key));
        let rule = match result {
            Err(_) if is_healthy => "a healthy shutdown succeeds",
            Err(_) => continue,
            Ok(()) if is_healthy && is_late => "a healthy shutdown is prompt",
            Ok(()) if is_healthy && record.written.len() < 2 => "a handler can write while the node drains",
            Ok(()) if !record.has_loaded => "a shutdown that succeeds has waited for the load",
            Ok(()) if saved.as_ref().is_some_and(lacks_key) => "a shutdown that succeeds has saved all writes",
            Ok(()) if kept.is_some_and(lacks_key) => "a shutdown that succeeds has handed all writes over",
            Ok(()) => continue,
        };
        let why = format!("member {} of {:?}; saved: {saved:?}", program.number, ledger.members);
        world.ledger().blame(rule, why);
    }
}

/// Returns the keys with which a new cluster starts from the snapshots.
async fn saved_keys(world: &World<'_>, number: u8, ledger: &Shared) -> Vec<String> {
    let member = Member::new(world, number, false);
    let node = member.start_node(true).await;
    let cluster = Cluster::join(&node, options(Some(Store(ledger.clone(), member.runtime.clone())))).await;
    cluster.unwrap().state().keys("")
}

#[test]
fn a_shutdown_that_succeeds_has_saved_and_handed_over_every_write() {
    sweep("cluster-ledger", 5, false, |world| Box::pin(story(world)));
}
