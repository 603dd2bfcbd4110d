//! Clusters, their state and their caches.

use std::{
    future::{Ready, pending, ready},
    sync::Arc,
    time::Duration,
};

use futures_util::future::{join, join_all};
use septa_driver::{
    cluster::{
        Cache, CacheOptions, Closed, Cluster, ClusterOptions, Config, Error, Key, LeaveError, LoadError, Status,
    },
    node::Node,
    runtime::Runtime,
};

use super::{
    ends::{Ends, any_addr},
    polled::{at_every_poll, polled},
    spawned::spawn,
    world::{LONG, clean_up, cut_off_calls, identity},
};

/// Works like [`contract!`](crate::contract!), for the cases that need the feature `cluster`.
#[macro_export]
macro_rules! cluster_contract {
    (nodes $ends:expr) => {
        $crate::contract! { @nodes $ends, cluster_nodes,
            cluster {
                members_read_each_others_typed_values
                replacing_every_instance_loses_nothing
                a_wrong_key_keeps_an_instance_out
            }
        }
    };
    ($ends:expr) => {
        $crate::cluster_contract!(nodes $ends);
        $crate::contract! { @cases $ends,
            cluster {
                fifty_tasks_share_one_load
                a_loader_that_fails_hangs_or_panics_frees_its_key
                calls_can_be_dropped_at_any_poll
                a_shutdown_of_the_node_wakes_every_caller
            }
        }
    };
}

struct Service {
    node: Node,
    cluster: Cluster,
    cache: Cache,
}

async fn service(runtime: &Arc<dyn Runtime>, number: u8, seed: Option<&Service>) -> Service {
    let node = Node::builder(identity(number)).build(runtime.clone()).unwrap();
    node.bind(&any_addr()).await.unwrap();
    // A busy machine must not look like a failure.
    let join_timeout = if seed.is_some() { LONG } else { Duration::ZERO };
    let mut config = Config { loss_timeout: LONG, join_timeout, ..Config::default() };
    (config.cache.request_timeout, config.cache.failover_timeout) = (2 * LONG, LONG);
    let options = ClusterOptions::new("shop", Key::from_bytes([7; 32])).config(config).leave_timeout(LONG);
    let seeds = seed.into_iter().flat_map(|seed| seed.node.listen_addrs());
    let cluster = Cluster::join(&node, options.seeds(seeds)).await.unwrap();
    Service { cache: cluster.cache("prices", CacheOptions::default().load_timeout(LONG)).unwrap(), node, cluster }
}

async fn three(ends: &Ends) -> Vec<Service> {
    let mut all = vec![service(&ends.listener, 1, None).await];
    for number in [2, 3] {
        all.push(service(&ends.dialer, number, all.last()).await);
    }
    let active = |one: &Service| one.cluster.members().iter().filter(|member| member.status == Status::Active).count();
    ends.eventually(|| all.iter().all(|one| active(one) == 3)).await;
    all
}

/// Returns the service that has to ask another one for `key`.
fn non_owner<'a>(all: &'a [Service], key: &str) -> &'a Service {
    let owners = all[0].cluster.inspect(|instance| instance.owners("prices", key.as_bytes()));
    all.iter().find(|one| !owners.contains(&one.node.peer_id())).unwrap()
}

async fn end(all: &[Service]) {
    join_all(all.iter().map(|one| clean_up(&one.node))).await;
}

type Loaded = Result<u32, &'static str>;

fn found(value: u32) -> Ready<Loaded> {
    ready(Ok(value))
}

/// Each loader would return another value, and all callers get the same.
pub async fn fifty_tasks_share_one_load(ends: &Ends) {
    let all = three(ends).await;
    let callers = (0..50).map(|number| {
        let (cache, runtime) = (non_owner(&all, "sku").cache.clone(), ends.dialer.clone());
        let load = move || async move {
            runtime.sleep(Duration::from_millis(20)).await;
            found(number).await
        };
        spawn(&*ends.dialer, "caller", async move { cache.get_or_load("sku", load).await.unwrap() })
    });
    let values = join_all(callers).await;
    for one in &all {
        assert_eq!(values, [Some(one.cache.get::<u32>("sku").await.unwrap().unwrap()); 50]);
    }
    end(&all).await;
}

/// Each failure reaches its own caller only.
pub async fn a_loader_that_fails_hangs_or_panics_frees_its_key(ends: &Ends) {
    let all = three(ends).await;
    let Service { cluster, cache, .. } = non_owner(&all, "sku");
    assert_eq!(cache.get_or_load("sku", || ready(Loaded::Err("down"))).await, Err(LoadError::Loader("down")));

    let hasty = cluster.cache("prices", CacheOptions::default().load_timeout(Duration::from_millis(20))).unwrap();
    assert_eq!(hasty.get_or_load("sku", pending::<Loaded>).await, Err(LoadError::TimedOut));

    let (own, panics) = (cache.clone(), async || -> Loaded { panic!("on purpose") });
    assert_eq!(spawn(&*ends.dialer, "caller", async move { own.get_or_load("sku", panics).await }).await, None);

    assert_eq!(cache.get_or_load("sku", || found(1)).await, Ok(1));
    end(&all).await;
}

/// A dropped call blocks no later one, and its outcome reaches no other caller.
pub async fn calls_can_be_dropped_at_any_poll(ends: &Ends) {
    let all = three(ends).await;
    let cache = &non_owner(&all, "sku").cache;
    let load = async || {
        ends.pause().await;
        found(1).await
    };
    at_every_poll(async |polls| {
        polled(polls, cache.put("sku", &2)).await;
        polled(polls, cache.get::<u32>("sku")).await;
        cache.remove("sku").await.unwrap();
        let (first, second) = join(polled(polls, cache.get_or_load("sku", load)), cache.get_or_load("sku", load)).await;
        assert_eq!(second, Ok(1));
        first.is_some()
    })
    .await;
    end(&all).await;
}

/// Waiting calls end and later ones fail, except that loaders still run.
pub async fn a_shutdown_of_the_node_wakes_every_caller(ends: &Ends) {
    let all = [service(&ends.listener, 1, None).await];
    let Service { cluster, cache, .. } = &all[0];
    let mut hanging = Box::pin(cache.get_or_load("sku", pending::<Loaded>));
    let own = cache.clone();
    let mut waiter = Box::pin(async move { own.get_or_load("sku", || found(1)).await });
    assert_eq!(polled(1, join(&mut hanging, &mut waiter)).await, None);
    let (waiter, mut events) = (spawn(&*ends.dialer, "waiter", waiter), cluster.events());
    let reader = spawn(&*ends.dialer, "reader", async move { while events.next().await.is_some() {} });
    ends.pause().await;
    cut_off_calls(&all[0].node).await;
    assert_eq!(join(waiter, reader).await, (Some(Ok(1)), Some(())));
    assert_eq!(cache.put("sku", "late").await, Err(Error::Closed));
    assert_eq!(cluster.state().set("key", "late"), Err(Error::Closed));
    assert_eq!((cluster.is_ready(), cluster.ready().await), (false, Err(Closed)));
    // The deadline may have left the time to leave.
    std::assert_matches!(cluster.leave().await, Ok(()) | Err(LeaveError::Closed));
}
