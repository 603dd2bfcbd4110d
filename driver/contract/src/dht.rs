//! Kademlia on nodes.

use std::{
    pin::pin,
    sync::{Arc, mpsc},
    task::Poll,
};

use futures_util::{
    FutureExt,
    future::{join, join_all, join3, select},
};
use septa_core::{Instant, PeerId};
use septa_driver::{
    dht::{Config, Dht, Error, Key, Mode, Record, Store, StoreId, Validator, Values},
    node::Node,
    runtime::Runtime,
};

use super::{
    ends::{Ends, any_addr},
    world::{clean_up, cut_off_calls, identity},
};

async fn member(runtime: &Arc<dyn Runtime>, seed: u8, mode: Mode, known: Option<&Node>) -> (Node, Dht) {
    let node = Node::builder(identity(seed)).build(runtime.clone()).unwrap();
    let dht = Dht::with_config(&node, Config { mode, max_queries: 2, ..Config::new("test").unwrap() }).unwrap();
    node.bind(&any_addr()).await.unwrap();

    if let Some(known) = known {
        node.connect_to(&known.listen_addrs()[0]).await.unwrap();
        dht.wait_for_peers(1).await.unwrap();
    }
    (node, dht)
}

async fn end(nodes: &[Node]) {
    for node in nodes {
        clean_up(node).await;
    }
}

/// Only two queries can run at a time.
pub async fn queries_wait_for_a_place_and_cancelled_ones_free_theirs(ends: &Ends) {
    let (bob, _server) = member(&ends.listener, 1, Mode::Server, None).await;
    let (alice, dht) = member(&ends.dialer, 2, Mode::Client, None).await;
    for _ in 0..2 {
        assert_eq!(dht.find_peer(bob.peer_id()).now_or_never(), None);
    }

    // With a free place, the first poll registers the key.
    let key = Key::sha256(b"printer");
    assert_eq!(dht.provide(key.clone()).now_or_never(), None);
    alice.connect_to(&bob.listen_addrs()[0]).await.unwrap();
    dht.wait_for_peers(1).await.unwrap();

    for closest in join_all((0..50).map(|number| dht.closest(Key::sha256(&[number])))).await {
        assert_eq!(closest.unwrap()[0].id, bob.peer_id());
    }

    let (carol, seeker) = member(&ends.dialer, 3, Mode::Client, Some(&bob)).await;
    while seeker.find_holders(key.clone(), 1).await.unwrap().is_empty() {
        ends.pause().await;
    }
    end(&[alice, bob, carol]).await;
}

/// Running, queued and later calls all end.
pub async fn a_shutdown_ends_every_query(ends: &Ends) {
    let (node, dht) = member(&ends.dialer, 1, Mode::Server, None).await;
    assert!(Dht::join(&node, "test").is_err());

    let queries = join_all((2..6).map(|seed| dht.find_peer(identity(seed).peer_id())));
    let (found, waited, ()) = join3(queries, dht.wait_for_peers(1), dht.shutdown()).await;
    assert_eq!((found, waited), (vec![Err(Error::Closed); 4], Err(Error::Closed)));

    let dht = Dht::join(&node, "test").unwrap();
    assert_eq!(join(dht.provide(Key::sha256(b"a")), cut_off_calls(&node)).await.0, Err(Error::Closed));
    assert_eq!(dht.get(Key::sha256(b"a")).await, Err(Error::Closed));
    assert_eq!(dht.closest(Key::sha256(b"a")).await, Err(Error::Closed));
}

/// The validator and the selector each read past the end of a short value.
pub async fn a_panic_of_a_validator_refuses_only_its_value(ends: &Ends) {
    let validator = Validator::new(|_, value| value[1] > 0).selector(|_, first, second| first[2].cmp(&second[2]));
    let bob = Node::builder(identity(1)).build(ends.listener.clone()).unwrap();
    let _server = Dht::with_values(&bob, Config::new("test").unwrap(), Values::default().fallback(validator)).unwrap();
    bob.bind(&any_addr()).await.unwrap();
    let (alice, dht) = member(&ends.dialer, 2, Mode::Client, Some(&bob)).await;

    let refused = Err(Error::ValueRefused);
    for (value, expected) in [("a", refused), ("abc", Ok(1)), ("ab", refused), ("abd", Ok(1))] {
        assert_eq!(dht.put(Key::sha256(b"printer"), value).await, expected, "{value}");
    }
    end(&[alice, bob]).await;
}

/// Passes each call on, with the record of a write.
struct Forward(mpsc::Sender<(StoreId, Option<Record>)>);

impl Store for Forward {
    fn read(&mut self, _: Instant, id: StoreId, _: &Key) -> Poll<Option<Record>> {
        self.0.send((id, None)).unwrap();
        Poll::Pending
    }

    fn write(&mut self, _: Instant, id: StoreId, _: PeerId, record: Record) -> Poll<bool> {
        self.0.send((id, Some(record))).unwrap();
        Poll::Pending
    }
}

/// The store has room for one write.
pub async fn a_task_of_the_application_can_be_the_store(ends: &Ends) {
    let (sender, calls) = mpsc::channel();
    let bob = Node::builder(identity(1)).build(ends.listener.clone()).unwrap();
    let server = Dht::with_values(&bob, Config::new("test").unwrap(), Values::any().store(Forward(sender))).unwrap();
    bob.bind(&any_addr()).await.unwrap();
    let (alice, dht) = member(&ends.dialer, 2, Mode::Client, Some(&bob)).await;

    let store = async move {
        let mut stored = None;
        loop {
            while let Ok((id, record)) = calls.try_recv() {
                match record {
                    Some(_) => server.finish_write(id, stored.is_none()),
                    None => server.finish_read(id, stored.clone()),
                }
                stored = stored.or(record);
            }
            ends.pause().await;
        }
    };
    let client = async {
        let key = Key::sha256(b"printer");
        assert_eq!(dht.put_to(key.clone(), "idle", &[bob.peer_id()], 1).await, Ok(1));
        assert_eq!(dht.put(key.clone(), "busy").await, Err(Error::ValueRefused));
        for record in join_all((0..5).map(|_| dht.get_quorum(key.clone(), 1))).await {
            assert_eq!(record.unwrap().unwrap().value, "idle");
        }
    };
    select(pin!(store), pin!(client)).await;
    end(&[alice, bob]).await;
}
