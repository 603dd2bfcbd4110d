//! Tasks dropped by the runtime: callers that wait for them are notified.

use std::{
    assert_matches,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures_util::{
    FutureExt,
    future::{AbortHandle, abortable},
};
use septa_core::Identity;
use septa_driver::{
    Node,
    requests::{RequestError, RequestOptions},
    runtime::{BoxFuture, Runtime},
};
use septa_sim::Simulation;

use super::{ENOUGH, MODES, ask, connect, listen, serve};
use crate::{host::forward, node::Nodes, world::calm};

/// A host that drops tasks of one name.
#[derive(Debug)]
struct Dropping {
    host: Arc<dyn Runtime>,
    victim: &'static str,
    fate: Mutex<Fate>,
}

#[derive(Debug, Default)]
struct Fate {
    live: Vec<AbortHandle>,
    /// No more begin, either.
    is_sealed: bool,
}

impl Dropping {
    fn drop_tasks(&self) {
        let mut fate = self.fate.lock().unwrap();
        fate.live.drain(..).for_each(|task| task.abort());
    }

    fn begin_none(&self, is_sealed: bool) {
        self.fate.lock().unwrap().is_sealed = is_sealed;
    }
}

impl Runtime for Dropping {
    forward!(now unix_time timer spawn_blocking connect listen resolve seed resolve_txt udp);

    fn spawn(&self, name: &str, task: BoxFuture<'static, ()>) {
        if name != self.victim {
            return self.host.spawn(name, task);
        }
        let (task, handle) = abortable(task);
        let is_sealed = {
            let mut fate = self.fate.lock().unwrap();
            fate.live.push(handle);
            fate.is_sealed
        };
        if is_sealed {
            drop(task);
        } else {
            self.host.spawn(name, Box::pin(task.map(drop)));
        }
    }
}

/// Two nodes, of which the first drops tasks of this name.
fn nodes(victim: &'static str) -> (Nodes, Arc<Dropping>) {
    let simulation = Arc::new(Simulation::with_order(1, calm().order));
    let dropping = Arc::new(Dropping { host: simulation.host("host 0"), victim, fate: Mutex::default() });
    let hosts: Vec<Arc<dyn Runtime>> = vec![dropping.clone(), simulation.host("host 1")];
    let nodes = hosts
        .iter()
        .zip(1..)
        .map(|(host, seed)| Node::builder(Identity::from_ed25519_seed([seed; 32])).build(host.clone()).unwrap());
    (Nodes { nodes: nodes.collect(), simulation, hosts }, dropping)
}

#[test]
fn without_the_task_what_a_peer_asked_is_cancelled_and_the_protocol_is_free() {
    for mode in MODES {
        let (nodes, dropping) = nodes("requests");
        nodes.run(async {
            let requests = [0, 1].map(|number| mode.open(&nodes, number, RequestOptions::default()).unwrap());
            let addr = listen(&nodes, 1).await;
            nodes.nodes[0].connect_to(&addr).await.unwrap();
            let near = nodes.peer(0);
            let asking = ask(&nodes, &requests[1], near, b"?", ENOUGH);
            let asked = requests[0].next().await.unwrap();
            dropping.drop_tasks();
            asked.cancelled().await;
            let failed = asking.await;
            assert_matches!(
                failed,
                Err(RequestError::Lost { .. } | RequestError::Refused { .. }),
                "{mode:?} {failed:?}"
            );
            let again = mode.open(&nodes, 0, RequestOptions::default()).unwrap();
            serve(&nodes, &again);
            // The node takes a dropped task for the end of its runtime, and cuts its connections.
            nodes.sleep(Duration::from_secs(1)).await;
            nodes.nodes[0].connect_to(&addr).await.unwrap();
            assert_eq!(requests[1].request(near, b"ab", ENOUGH).await.unwrap(), "ba");
            drop((asked, requests));
        });
        nodes.end();
    }
}

#[test]
fn without_the_task_all_is_closed() {
    for mode in MODES {
        let (nodes, dropping) = nodes("requests");
        nodes.run(async {
            let requests = [0, 1].map(|number| mode.open(&nodes, number, RequestOptions::default()).unwrap());
            connect(&nodes, 1).await;
            let asking = ask(&nodes, &requests[0], nodes.peer(1), b"?", ENOUGH);
            let asked = requests[1].next().await.unwrap();
            let drop_tasks = async { dropping.drop_tasks() };
            let (next, ()) = futures_util::future::join(requests[0].next(), drop_tasks).await;
            assert!(next.is_none(), "{mode:?}");
            assert_matches!(asking.await, Err(RequestError::Closed { .. }));
            asked.cancelled().await;
            drop((asked, requests));
        });
        nodes.end();
        // One that never runs.
        let (nodes, dropping) = nodes_without_listener();
        nodes.run(async {
            let requests = mode.open(&nodes, 0, RequestOptions::default()).unwrap();
            assert!(requests.next().await.is_none());
            drop((requests, dropping));
        });
        nodes.end();
    }
}

fn nodes_without_listener() -> (Nodes, Arc<Dropping>) {
    let (nodes, dropping) = nodes("requests");
    dropping.begin_none(true);
    (nodes, dropping)
}
