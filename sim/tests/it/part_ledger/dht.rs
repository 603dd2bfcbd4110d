//! A node shuts down during its queries, on the driver or on a `Host`. So does a server whose store is slow.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex},
    task::Poll,
    time::Duration,
};

use septa_core::{Instant, PeerId, ProtocolId};
use septa_driver::dht::Dht;
use septa_mesh::kad::{Config, Key, Mode, QueryError, Record, Store, StoreId, Values};

use super::{
    dht_on_host,
    ledger::Outcome,
    world::{SECOND, Task, World, join, sweep, until},
};

pub(super) const SERVERS: [u32; 3] = [1, 2, 3];
const LEAVING_SERVER: u32 = 4;
pub(super) const CALLER: u32 = 5;

pub(super) const PROTOCOL: ProtocolId = ProtocolId::from_static("/ledger/kad/1.0.0");
pub(super) const VALUE: &[u8] = b"value";
/// The time in which the calls and the shutdowns begin.
pub(super) const BUSY_TIME: Duration = SECOND;

const STORED: &str = "the value of a put that succeeds can be read";

#[derive(Clone, Copy, Debug)]
pub(super) enum Query {
    Put(u8),
    Get,
    Provide(u8),
    Providers,
    Closest,
}

/// The servers have a value and a provider for key 0.
pub(super) fn key(number: u8) -> Key {
    Key::sha256(&[number])
}

pub(super) fn config(mode: Mode) -> Config {
    let mut config = Config::new("ledger").unwrap();
    config.mode = mode;
    config
}

/// `result` tells whether the query has found what the servers have.
pub(super) fn outcome(result: Result<bool, QueryError>) -> Outcome {
    match result {
        Ok(true) => Outcome::Done,
        Ok(false) => Outcome::Failed("nothing was found".to_owned()),
        Err(QueryError::Closed) => Outcome::Closed,
        Err(error) => Outcome::Failed(error.to_string()),
    }
}

/// A store that is empty, and whose writes wait in this queue.
#[derive(Clone, Default)]
struct SlowStore(Arc<Mutex<VecDeque<StoreId>>>);

impl Store for SlowStore {
    fn read(&mut self, _: Instant, _: StoreId, _: &Key) -> Poll<Option<Record>> {
        Poll::Ready(None)
    }

    fn write(&mut self, _: Instant, id: StoreId, _: PeerId, _: Record) -> Poll<bool> {
        self.0.lock().unwrap().push_back(id);
        Poll::Pending
    }
}

impl SlowStore {
    async fn work(&self, world: &World<'_>, dht: &Dht) {
        loop {
            world.sleep(SECOND / 2).await;
            let next = self.0.lock().unwrap().pop_front();
            if let Some(id) = next {
                dht.finish_write(id, true);
            }
        }
    }
}

async fn leaving_server(world: &World<'_>, start: Instant) {
    let node = world.server(LEAVING_SERVER).await;
    let store = SlowStore::default();
    let dht = Dht::with_values(&node, config(Mode::Server), Values::any().store(store.clone())).unwrap();
    node.keep(world.addr(SERVERS[0])).unwrap();

    let life = async {
        world.sleep(start.saturating_duration_since(world.now()) + world.time(2 * BUSY_TIME)).await;
        world.shut_down(LEAVING_SERVER, &node).await;
    };
    until(life, store.work(world, &dht)).await;

    if let count @ 1.. = store.0.lock().unwrap().len() {
        world.ledger().lose(LEAVING_SERVER, &PROTOCOL, format!("{count} writes"));
    }
}

/// Returns the keys whose puts have succeeded.
async fn on_driver(world: &World<'_>, mode: Mode, start: Instant, queries: Vec<Query>) -> Vec<u8> {
    let node = world.server(CALLER).await;
    // Some queries then wait for their turn.
    let mut config = config(mode);
    config.max_queries = 2;
    let dht = Dht::with_values(&node, config, Values::any()).unwrap();
    node.keep(world.addr(SERVERS[0])).unwrap();
    world.sleep(start.saturating_duration_since(world.now())).await;

    let stored = Mutex::new(Vec::new());
    let ask = async |query| match query {
        Query::Put(number) => {
            dht.put(key(number), VALUE).await.map(|_| stored.lock().unwrap().push(number)).map(|()| true)
        }
        Query::Get => dht.get(key(0)).await.map(|record| record.is_some_and(|record| record.value == VALUE)),
        Query::Provide(number) => dht.provide(key(number)).await.map(|_| true),
        Query::Providers => dht.find_holders(key(0), 1).await.map(|found| !found.is_empty()),
        Query::Closest => dht.closest(key(0)).await.map(|found| !found.is_empty()),
    };
    let call = async |query| {
        world.sleep(world.time(BUSY_TIME)).await;
        world.call(CALLER, &PROTOCOL, &format!("{query:?}"), async { outcome(ask(query).await) }).await;
    };

    let mut tasks = Vec::from_iter(queries.into_iter().map(|query| Box::pin(call(query)) as Task<'_>));
    tasks.push(Box::pin(async {
        world.sleep(world.time(BUSY_TIME)).await;
        // A first announcement is background work, like the refreshes of the routing table.
        dht.announce(key(u8::MAX)).unwrap();
        world.shut_down(CALLER, &node).await;
    }));
    join(tasks).await;
    stored.lock().unwrap().clone()
}

async fn story(world: &World<'_>, is_on_host: bool) {
    let mut servers = Vec::new();
    for host in SERVERS {
        let node = world.server(host).await;
        let dht = Dht::with_values(&node, config(Mode::Server), Values::any()).unwrap();
        for earlier in 1..host {
            node.keep(world.addr(earlier)).unwrap();
        }
        servers.push((node, dht));
    }
    let dht = &servers[0].1;
    dht.wait_for_peers(2).await.unwrap();
    dht.put(key(0), VALUE).await.unwrap();
    dht.provide(key(0)).await.unwrap();

    let draw = |number| [Query::Put(number), Query::Get, Query::Provide(number), Query::Providers, Query::Closest];
    let queries = (1..=1 + world.below(6) as u8).map(|number| draw(number)[world.below(7) as usize % 5]).collect();
    let mode = if world.one_in(2) { Mode::Client } else { Mode::Server };
    // Sometimes the caller is still connecting.
    let start = world.now() + world.time(3 * SECOND);

    let mut stored = Vec::new();
    let caller = async {
        stored = match is_on_host {
            true => dht_on_host::run(world, mode, start, queries).await,
            false => on_driver(world, mode, start, queries).await,
        };
    };
    join(vec![Box::pin(caller), Box::pin(leaving_server(world, start)), Box::pin(world.disturb(4 * SECOND))]).await;

    for number in stored.into_iter().filter(|_| !world.has_network_failed.get()) {
        let found = dht.get(key(number)).await;
        if !matches!(&found, Ok(Some(record)) if record.value == VALUE) {
            world.ledger().blame(STORED, format!("key {number}: {found:?}"));
        }
    }
}

#[test]
fn a_shutdown_finishes_or_reports_each_query() {
    sweep("dht-ledger", 5, true, |world| Box::pin(story(world, false)));
}

#[test]
fn the_shutdown_of_a_host_finishes_or_reports_each_query() {
    sweep("dht-ledger-on-host", 5, true, |world| Box::pin(story(world, true)));
}
