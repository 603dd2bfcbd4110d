//! Many tasks wait on one handle. Each is woken when its turn has come, and none is stalled by another.

use std::{
    future::poll_fn,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use futures_util::FutureExt;
use septa_core::Format;
use septa_driver::{
    content::{Config, Content},
    mesh::Mesh,
};

use crate::{node::Nodes, world::calm};

const TASKS: usize = 200;
const PAUSE: Duration = Duration::from_millis(100);

#[derive(Clone, Default)]
struct Tasks {
    polls: Arc<AtomicUsize>,
    ended: Arc<AtomicUsize>,
}

impl Tasks {
    fn spawn(&self, nodes: &Nodes, future: impl Future<Output = ()> + Send + 'static) {
        let Self { polls, ended } = self.clone();
        nodes.simulation.spawn("worker", async move {
            let mut future = pin!(future);
            poll_fn(|cx| {
                polls.fetch_add(1, Relaxed);
                future.as_mut().poll(cx)
            })
            .await;
            ended.fetch_add(1, Relaxed);
        });
    }

    #[track_caller]
    fn assert_ended_within(&self, polls_of_each: usize) {
        assert_eq!(self.ended.load(Relaxed), TASKS);
        assert!(self.polls.load(Relaxed) <= polls_of_each * TASKS, "{:?} polls", self.polls);
    }
}

fn connected() -> Nodes {
    let nodes = Nodes::new(calm(), 2);
    nodes.run(async {
        let address = nodes.nodes[1].bind(nodes.addr(1)).await.unwrap();
        nodes.nodes[0].connect_to(&address).await.unwrap();
    });
    nodes
}

#[test]
fn a_request_wakes_few_of_the_workers() {
    let nodes = connected();
    let [client, server] = [0, 1].map(|it| nodes.nodes[it].typed_requests::<u8, u8>("/job/1", Format::Cbor).unwrap());
    let tasks = Tasks::default();
    for server in vec![server.clone(); TASKS] {
        tasks.spawn(&nodes, async move { assert!(server.next().await.unwrap().1.respond(&1)) });
    }

    for _ in 0..TASKS {
        assert_eq!(nodes.run(client.request(nodes.peer(1), &0)).unwrap(), 1);
    }
    tasks.assert_ended_within(10);
}

#[test]
fn a_message_of_a_channel_or_a_topic_wakes_few_of_the_readers() {
    let nodes = connected();
    let [sender, receiver] = [0, 1].map(|it| nodes.nodes[it].channel("jobs").unwrap());
    let meshes = [0, 1].map(|it| Mesh::builder(&nodes.nodes[it]).build().unwrap());
    let topic = meshes[1].subscribe("jobs").unwrap();
    let [of_channel, of_topic] = [(); 2].map(|()| Tasks::default());
    for (receiver, topic) in vec![(receiver.clone(), topic.clone()); TASKS] {
        of_channel.spawn(&nodes, async move { assert!(receiver.recv().await.is_some()) });
        of_topic.spawn(&nodes, async move { assert!(topic.recv().await.is_ok()) });
    }

    nodes.run(async {
        for _ in 0..TASKS {
            nodes.sleep(PAUSE).await;
            sender.send(nodes.peer(1), b"job").await.unwrap();
            meshes[0].publish("jobs", b"job").await.unwrap();
        }
        nodes.sleep(PAUSE).await;
    });
    of_channel.assert_ended_within(10);
    of_topic.assert_ended_within(10);
}

#[test]
fn an_acknowledgement_wakes_few_of_the_flushes() {
    let nodes = connected();
    let [sender, receiver] = [0, 1].map(|it| nodes.nodes[it].channel("jobs").unwrap());
    let tasks = Tasks::default();
    for (sender, peer) in vec![(sender.clone(), nodes.peer(1)); TASKS] {
        tasks.spawn(&nodes, async move {
            sender.send(peer, b"job").await.unwrap();
            sender.flush(peer).await.unwrap();
        });
    }

    nodes.run(async {
        for _ in 0..TASKS {
            receiver.recv().await.unwrap();
            nodes.sleep(10 * PAUSE).await;
        }
    });
    tasks.assert_ended_within(10);
}

#[test]
fn a_free_place_wakes_few_of_the_fetches() {
    let nodes = connected();
    let config = Config { max_fetches: 1, ..Config::default() };
    let [fetcher, provider] =
        [0, 1].map(|it| nodes.run(Content::builder(&nodes.nodes[it]).config(config.clone()).open()).unwrap());
    let ids = Vec::from_iter((0..TASKS).map(|it| nodes.run(provider.add_bytes(it.to_string())).unwrap()));
    let tasks = Tasks::default();
    for id in ids {
        let fetcher = fetcher.clone();
        let peer = nodes.peer(1);
        tasks.spawn(&nodes, async move { drop(fetcher.fetch(id).from(peer).bytes().await.unwrap()) });
    }

    nodes.run(nodes.sleep(Duration::from_secs(60)));
    tasks.assert_ended_within(20);
}

#[test]
fn readers_that_are_dropped_or_no_longer_polled_stall_no_other() {
    let nodes = connected();
    let [sender, receiver] = [0, 1].map(|it| nodes.nodes[it].channel("jobs").unwrap());
    let mut forgotten = Vec::from_iter((0..TASKS).map(|_| Box::pin(receiver.recv())));
    for reader in &mut forgotten {
        assert!(reader.now_or_never().is_none());
    }

    nodes.run(async {
        let mut last = pin!(receiver.recv());
        assert!(last.as_mut().now_or_never().is_none());
        sender.send(nodes.peer(1), b"job").await.unwrap();
        forgotten.truncate(TASKS / 2);
        assert!(last.await.is_some());
    });
}
