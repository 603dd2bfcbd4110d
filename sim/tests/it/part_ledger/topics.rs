//! A client or the hub publishes a burst and shuts down at once. The hub shuts down right after the author.
//!
//! If the author's shutdown succeeds, the hub has every message. If the hub's does, so has each subscriber.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use septa_core::Instant;
use septa_driver::mesh::Mesh;
use septa_mesh::topics::{self, PublishError};

use super::{
    member::{Ended, Member},
    world::{SECOND, World, sweep},
};

const TOPIC: &str = "room";
const HUB: usize = 0;
/// By then all clients have subscribed.
const START: Duration = Duration::from_secs(3);
/// In a run with faults, the hub waits no longer for the author. Its clients are then still its subscribers.
const MAX_WAIT: Duration = Duration::from_secs(4);
/// How often the hub looks whether the author has ended.
const TICK: Duration = Duration::from_millis(10);
const PROMPT: Duration = Duration::from_secs(30);

#[derive(Clone, Default, Debug)]
struct Record {
    /// The messages that the member has published or received.
    messages: usize,
    ended: Option<Ended>,
}

#[derive(Clone)]
struct Program {
    member: Member,
    number: usize,
    ledger: Arc<Mutex<Vec<Record>>>,
    author: usize,
    has_author_joined: bool,
    start: Instant,
    hub_ends_by: Instant,
    count: usize,
    len: usize,
    deadline: Duration,
}

impl Program {
    fn record(&self, change: impl FnOnce(&mut Record)) {
        change(&mut self.ledger.lock().unwrap()[self.number]);
    }

    fn joins(&self) -> bool {
        self.number != self.author || self.has_author_joined
    }

    fn is_hub_done(&self) -> bool {
        self.ledger.lock().unwrap()[self.author].ended.is_some() || self.hub_ends_by <= self.member.runtime.now()
    }

    async fn on_driver(self) {
        let node = self.member.start_node(self.number == HUB).await;
        let mesh = Mesh::builder(&node).exchange(false).build().unwrap();
        if self.joins() {
            let topic = mesh.subscribe(TOPIC).unwrap();
            let program = self.clone();
            let reader = async move {
                while topic.recv().await.is_ok() {
                    program.record(|record| record.messages += 1);
                }
            };
            self.member.runtime.spawn("reader", Box::pin(reader));
        }
        if self.number != HUB {
            node.keep(&self.member.first).unwrap();
        }

        self.member.sleep_until(self.start).await;
        if self.number == self.author {
            for _ in 0..self.count {
                mesh.publish(TOPIC, vec![0; self.len]).await.unwrap();
                self.record(|record| record.messages += 1);
            }
        } else if self.number == HUB {
            while !self.is_hub_done() {
                self.member.runtime.sleep(TICK).await;
            }
        } else {
            return std::future::pending().await;
        }
        let ended = self.member.shut_down(&node, self.deadline).await;
        self.record(|record| record.ended = Some(ended));
    }

    async fn on_host(self) {
        let runtime = self.member.runtime.clone();
        let mut node = self.member.start_host(self.number == HUB).await;
        let builder = topics::Mesh::builder().exchange(false);
        let mesh = builder.run_on(&mut node.host, runtime.now(), runtime.unix_time(), self.member.identity()).unwrap();
        if self.joins() {
            node.host[mesh].subscribe(runtime.now(), TOPIC).unwrap();
        }
        if self.number != HUB {
            node.host.keep(runtime.now(), &self.member.first).unwrap();
        }

        let mut unpublished = if self.number == self.author { self.count } else { 0 };
        let mut is_blocked = false;
        while node.ended.is_none() {
            let is_waiting = node.is_running() && self.number == HUB && self.number != self.author;
            let next = if is_waiting { runtime.now().saturating_add(TICK) } else { Instant::NEVER };
            node.turn(if runtime.now() < self.start { self.start } else { next }).await;

            while let Some(event) = node.host.next_event(mesh) {
                is_blocked &= !matches!(event, topics::Event::Writable(_));
            }
            while node.host.take(mesh, |mesh| mesh.try_next(TOPIC).ok().flatten()).is_some() {
                self.record(|record| record.messages += 1);
            }

            let now = runtime.now();
            while unpublished > 0 && !is_blocked && self.start <= now {
                match node.host[mesh].publish(now, TOPIC, &vec![0; self.len]) {
                    Err(PublishError::Refused(_)) => is_blocked = true,
                    result => {
                        result.unwrap();
                        unpublished -= 1;
                        self.record(|record| record.messages += 1);
                    }
                }
            }
            let is_done = if self.number == self.author { unpublished == 0 } else { is_waiting && self.is_hub_done() };
            if is_done && node.is_running() {
                node.begin_shutdown(self.deadline);
            }
        }
        self.record(|record| record.ended = node.ended);
    }
}

async fn story(world: &World<'_>) {
    let is_healthy = world.is_healthy;
    // A mesh holds 12.
    let members = if world.one_in(3) { 16 } else { 3 + world.below(3) as usize };
    let author = usize::from(!world.one_in(3));
    let start = world.now().saturating_add(START);
    let ledger = Arc::new(Mutex::new(vec![Record::default(); members]));
    let has_author_joined = world.one_in(2);
    let count = 1 + world.below(16) as usize;
    let len = if world.one_in(2) { 50_000 } else { 100 };

    for number in 0..members {
        let program = Program {
            member: Member::new(world, number as u8, world.one_in(2)),
            number,
            ledger: ledger.clone(),
            author,
            has_author_joined,
            start,
            hub_ends_by: if is_healthy { Instant::NEVER } else { start.saturating_add(world.time(MAX_WAIT)) },
            count,
            len,
            deadline: world.deadline(),
        };
        let runtime = program.member.runtime.clone();
        if program.member.is_on_host {
            runtime.spawn("application", Box::pin(program.on_host()));
        } else {
            runtime.spawn("application", Box::pin(program.on_driver()));
        }
    }

    // An author that has to wait would begin its shutdown only after its connections had ended.
    let can_cut = !is_healthy && count * len < 200_000;
    world.sleep(START + world.time(Duration::from_millis(300))).await;
    if can_cut && world.one_in(2) {
        world.simulation.cut_network();
    }
    while [HUB, author].iter().any(|number| ledger.lock().unwrap()[*number].ended.is_none()) {
        world.sleep(SECOND).await;
    }
    world.sleep(Duration::from_secs(2)).await;

    let ledger = ledger.lock().unwrap();
    let [(of_hub, hub_ended_at), (of_author, _)] = [HUB, author].map(|number| ledger[number].ended.clone().unwrap());
    let rule = if is_healthy && (of_hub.is_err() || of_author.is_err()) {
        "a healthy shutdown succeeds"
    } else if is_healthy && start.saturating_add(PROMPT) < hub_ended_at {
        "a healthy shutdown is prompt"
    } else if of_author.is_ok() && of_hub.is_ok() && ledger[HUB].messages < count {
        "the hub has all messages of an author whose shutdown succeeds"
    } else if of_hub.is_ok() && ledger[1 + author..].iter().any(|record| record.messages < ledger[HUB].messages) {
        "each subscriber has all messages of a hub whose shutdown succeeds"
    } else {
        return;
    };
    world.ledger().blame(rule, format!("member {author} has published {count} x {len}: {ledger:?}"));
}

#[test]
fn a_hub_whose_shutdown_succeeds_has_delivered_every_message() {
    sweep("topics-ledger", 16, false, |world| Box::pin(story(world)));
}
