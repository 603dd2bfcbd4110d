//! A broadcast that is never repeated.
//!
//! Host 1 numbers events and sends each to two subscribers, which store them. Every 2 s, a subscriber reports the first
//! event that it lacks.
//!
//! * Bug: the publisher sends each event once, because the connection is reliable. It is, but only while it lasts.
//! * Exposed by: a reset, a long partition or a crash while an event is on its way.
//! * Fix: the publisher sends the events again, from the first one that a subscriber lacks.

use std::collections::{BTreeMap, BTreeSet};

use septa::sim::Context;
use serde::{Deserialize, Serialize};

use crate::{
    exhibit::App,
    files,
    host::{Host, SECOND},
};

const PUBLISHER: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Status {
    subscriber: u32,
    lacks: u64,
}

/// The records with which the promise is checked.
#[derive(Default)]
struct Records {
    /// The number of events that each host has stored.
    counts: BTreeMap<u32, u64>,
}

pub(crate) struct Broadcast {
    is_fixed: bool,
}

impl App for Broadcast {
    const NAME: &str = "broadcast";
    const HOSTS: u32 = 3;
    const PROMISE: &str = "every subscriber gets every event";

    fn new(is_fixed: bool) -> Self {
        Self { is_fixed }
    }

    async fn run(&self, host: &Host) {
        if host.number == PUBLISHER { self.publish(host).await } else { self.subscribe(host).await }
    }

    fn settled(cx: &Context) -> Result<(), String> {
        let counts = cx.shared(|records: &mut Records| records.counts.clone());
        let count_of = |host| counts.get(&host).copied().unwrap_or(0);
        let published = count_of(PUBLISHER);
        match (1..=Self::HOSTS).find(|host| count_of(*host) != published) {
            Some(host) => Err(format!("host {host} has {} of {published}", count_of(host))),
            None => Ok(()),
        }
    }
}

impl Broadcast {
    async fn publish(&self, host: &Host) {
        let mut count: u64 = files::load(&host.cx, "count").await;
        loop {
            host.cx.shared(|records: &mut Records| records.counts.insert(host.number, count));
            let tick = host.after(SECOND);
            while let Some(Status { subscriber, lacks }) = host.receive(tick).await {
                if self.is_fixed && lacks < count {
                    host.send(&[subscriber], &Vec::from_iter(lacks..count));
                }
                host.progress();
            }

            if host.has_users() {
                files::save(&host.cx, "count", &(count + 1)).await;
                host.send(&host.others, &[count]);
                count += 1;
            }
        }
    }

    async fn subscribe(&self, host: &Host) {
        let mut events: BTreeSet<u64> = files::load(&host.cx, "events").await;
        loop {
            let tick = host.after(2 * SECOND);
            while let Some(mut new) = host.receive::<BTreeSet<u64>>(tick).await {
                if !new.is_subset(&events) {
                    events.append(&mut new);
                    files::save(&host.cx, "events", &events).await;
                }
            }
            host.cx.shared(|records: &mut Records| records.counts.insert(host.number, events.len() as u64));

            let lacks = (0..).take_while(|event| events.contains(event)).count() as u64;
            host.send(&[PUBLISHER], &Status { subscriber: host.number, lacks });
        }
    }
}
