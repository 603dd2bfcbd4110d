//! The two halves of a channel, joined without a connection.

use bytes::Bytes;
use septa_core::{
    ConnectionId,
    channel::{
        Config, Epoch, Outbox, TotalLimits,
        inboxes::{InboxKey, Inboxes, Opener, Readers},
    },
    testing::identity,
};

/// A sender and its receiver, with the default limits.
pub struct Channel {
    outbox: Outbox,
    inboxes: Inboxes<()>,
    key: InboxKey,
}

/// An event loop that needs no wake-ups.
struct Polling;

impl Readers<()> for Polling {
    fn is_receiving(&self, (): &()) -> bool {
        true
    }

    fn wake_reader(&mut self, (): &mut ()) {}

    fn wake_receivers(&mut self) {}
}

impl Channel {
    /// Opens a stream between them.
    pub fn new() -> Self {
        let (config, connection) = (Config::default(), ConnectionId::from_bits(0));
        let (mut outbox, mut inboxes) = (Outbox::new(&config), Inboxes::new(&config, TotalLimits::default()));
        outbox.stream_opened(Epoch::of(connection));
        let key = inboxes.add(identity(1).peer_id(), connection, Opener::Remote, (), &Polling).expect("a first stream");
        Self { outbox, inboxes, key }
    }

    /// Queues `message` `count` times, carries the bytes over and takes each message.
    pub fn transfer(&mut self, count: usize, message: &[u8]) {
        for _ in 0..count {
            self.outbox.push(message).expect("room in the queue");
        }
        let mut received = 0;
        while self.outbox.wants_transmit() {
            let mut chunk = Bytes::copy_from_slice(self.outbox.peek_transmit());
            self.outbox.transmitted(chunk.len());
            assert!(self.inboxes.poll_read(&self.key, &mut Polling).expect("an open stream").wants_input);
            self.inboxes.handle_chunk(&self.key, &mut chunk, &mut Polling).expect("valid messages");
            while std::hint::black_box(self.inboxes.recv(&mut Polling)).is_some() {
                received += 1;
            }
        }
        assert_eq!(received, count);
    }
}
