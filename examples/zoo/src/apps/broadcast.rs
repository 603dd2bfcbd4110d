//! A broadcast that is never repeated.
//!
//! Host 1 numbers events and sends each to two subscribers, which store them. Every 2 s, a subscriber reports the first
//! event that it lacks.
//!
//! * Bug: the publisher sends each event once, because the connection is reliable. It is, but only while it lasts.
//! * Exposed by: a reset, a long partition or a crash while an event is on its way.
//! * Fix: the publisher sends the events again, from the first one that a subscriber lacks.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Mutex,
};

use serde::{Deserialize, Serialize};

use crate::{
    exhibit::App,
    host::{Host, SECOND},
};

const PUBLISHER: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Status {
    subscriber: u32,
    lacks: u64,
}

pub(crate) struct Broadcast {
    is_fixed: bool,
    /// The number of events that each host has stored.
    counts: Mutex<BTreeMap<u32, u64>>,
}

impl App for Broadcast {
    const NAME: &str = "broadcast";
    const HOSTS: u32 = 3;
    const PROMISE: &str = "every subscriber gets every event";

    fn new(is_fixed: bool) -> Self {
        Self { is_fixed, counts: Mutex::new((1..=Self::HOSTS).map(|host| (host, 0)).collect()) }
    }

    async fn run(&self, host: &Host) {
        if host.number == PUBLISHER { self.publish(host).await } else { self.subscribe(host).await }
    }

    fn settled(&self) -> Result<(), String> {
        let counts = self.counts.lock().unwrap();
        match counts.iter().find(|(_, count)| **count != counts[&PUBLISHER]) {
            Some((host, count)) => Err(format!("host {host} has {count} of {}", counts[&PUBLISHER])),
            None => Ok(()),
        }
    }
}

impl Broadcast {
    async fn publish(&self, host: &Host) {
        let mut count: u64 = host.load("count").await;
        loop {
            self.counts.lock().unwrap().insert(host.number, count);
            let tick = host.after(SECOND);
            while let Some(Status { subscriber, lacks }) = host.receive(tick).await {
                if self.is_fixed && lacks < count {
                    host.send(&[subscriber], &Vec::from_iter(lacks..count));
                }
                host.progress();
            }
            if host.has_users() {
                host.save("count", &(count + 1)).await;
                host.send(&host.others(), &[count]);
                count += 1;
            }
        }
    }

    async fn subscribe(&self, host: &Host) {
        let mut events: BTreeSet<u64> = host.load("events").await;
        loop {
            let tick = host.after(2 * SECOND);
            while let Some(mut new) = host.receive::<BTreeSet<u64>>(tick).await {
                if !new.is_subset(&events) {
                    events.append(&mut new);
                    host.save("events", &events).await;
                }
            }
            self.counts.lock().unwrap().insert(host.number, events.len() as u64);
            let lacks = (0..).take_while(|event| events.contains(event)).count() as u64;
            host.send(&[PUBLISHER], &Status { subscriber: host.number, lacks });
        }
    }
}
