//! Sends numbered readings to the collector, on a channel.

use alloc::format;
use core::time::Duration;

use septa::{
    ChannelOptions, Instant, PeerId,
    host::{Channel, Host, Running},
};

use crate::board::println;

const INTERVAL: Duration = Duration::from_secs(1);

pub struct Sensor {
    channel: Running<Channel>,
    collector: PeerId,
    next_number: u32,
    next_at: Instant,
}

impl Sensor {
    pub fn new(host: &mut Host, now: Instant, collector: PeerId) -> septa::Result<Self> {
        // The channel keeps each reading until the collector has acknowledged it, however long the link is down.
        let options = ChannelOptions { keep: Duration::MAX, ..ChannelOptions::default() };
        let mut channel = Channel::named(host.peer_id(), "readings", options)?;
        // A collector that has restarted gets the unacknowledged readings again. Their numbers reveal duplicates.
        channel.set_at_least_once(true);

        Ok(Self { channel: host.run(now, channel)?, collector, next_number: 0, next_at: now })
    }

    pub fn is_due(&self, now: Instant) -> bool {
        now >= self.next_at
    }

    /// Queues a reading, in thousandths of a degree. If the queue is full, logs that the reading is lost.
    pub fn send(&mut self, host: &mut Host, temperature: i32) {
        let number = self.next_number;
        self.next_number += 1;
        self.next_at = self.next_at.saturating_add(INTERVAL);

        if let Err(error) = host[self.channel].try_send(self.collector, format!("{number} {temperature}")) {
            println!("reading {number} is lost: {error}");
        }
    }

    /// Discards the channel's events and any message from a peer, because the sensor only sends.
    pub fn handle_events(&self, host: &mut Host) {
        while host.next_event(self.channel).is_some() {}
        while host[self.channel].recv().is_some() {}
    }
}
