//! Sends numbered readings to the collector, on a channel.

use alloc::format;
use core::time::Duration;

use heapless::Deque;
use septa::{
    ChannelOptions, Instant, PeerId,
    host::{Channel, Host, Running},
};
use static_cell::ConstStaticCell;

use crate::board::println;

const INTERVAL: Duration = Duration::from_secs(1);

/// Readings for which the channel has no room yet. They take less memory here than in a longer queue of the channel.
/// With this many, the link can be down for ten minutes without a loss.
type Backlog = Deque<Reading, 600>;

static BACKLOG: ConstStaticCell<Backlog> = ConstStaticCell::new(Deque::new());

struct Reading {
    number: u32,
    /// In thousandths of a degree Celsius.
    temperature: i32,
}

pub struct Sensor {
    channel: Running<Channel>,
    collector: PeerId,
    backlog: &'static mut Backlog,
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

        let channel = host.run(now, channel)?;
        Ok(Self { channel, collector, backlog: BACKLOG.take(), next_number: 0, next_at: now })
    }

    pub fn is_due(&self, now: Instant) -> bool {
        now >= self.next_at
    }

    /// Queues a reading for the collector. If the backlog is full, logs that the reading is lost.
    pub fn record(&mut self, host: &mut Host, temperature: i32) {
        let number = self.next_number;
        self.next_number += 1;
        self.next_at = self.next_at.saturating_add(INTERVAL);

        match self.backlog.push_back(Reading { number, temperature }) {
            Ok(()) => println!("took reading {number}"),
            Err(_) => println!("reading {number} is lost: the backlog is full"),
        }
        self.send_backlog(host);
    }

    /// Continues to send, because an event can mean that the channel has room. Discards any message from a peer.
    pub fn handle_events(&mut self, host: &mut Host) {
        while host.next_event(self.channel).is_some() {}
        while host[self.channel].recv().is_some() {}
        self.send_backlog(host);
    }

    fn send_backlog(&mut self, host: &mut Host) {
        while let Some(Reading { number, temperature }) = self.backlog.front() {
            if host[self.channel].try_send(self.collector, format!("{number} {temperature}")).is_err() {
                return;
            }
            self.backlog.pop_front();
        }
    }
}
