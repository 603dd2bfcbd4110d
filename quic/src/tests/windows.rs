//! Streams whose windows grow.

use std::sync::Arc;

use septa_core::{
    connection::{Config, Congestion, StreamId},
    quic::{BASE_WINDOW, STREAM_WINDOW},
    yamux,
};
use septa_tls::testing::fuzz::Clear;

use super::{close_reason, connect, connected, stream};
use crate::testing::Net;

const MIB: usize = 1024 * 1024;
/// A prime, so that misplaced data differs.
const PERIOD: usize = 65_521;

/// A stream from the first host to the second, whose content is checked.
struct Flow {
    id: StreamId,
    pattern: Vec<u8>,
    written: usize,
    read: usize,
}

impl Flow {
    fn open(net: &mut Net) -> Self {
        let pattern = (0..PERIOD).map(|index| (index % 251) as u8).collect();
        Self { id: stream(net), pattern, written: 0, read: 0 }
    }

    fn write(&mut self, net: &mut Net) {
        let mut stream = net.connection(0, 1).unwrap().stream(self.id);
        while let Ok(len) = stream.write(&self.pattern[self.written % PERIOD..]) {
            self.written += len;
        }
    }

    fn read(&mut self, net: &mut Net) {
        let mut stream = net.connection(1, 0).unwrap().stream(self.id);
        let mut buffer = vec![0; PERIOD];
        while let Ok(len @ 1..) = stream.read(&mut buffer[self.read % PERIOD..]) {
            let range = self.read % PERIOD..self.read % PERIOD + len;
            assert!(buffer[range.clone()] == self.pattern[range]);
            self.read += len;
        }
    }

    #[track_caller]
    fn transfer(&mut self, net: &mut Net, len: usize) {
        let goal = self.read + len;
        for _ in 0..2000 {
            self.write(net);
            net.step();
            assert_eq!(close_reason(net, 1), None);
            self.read(net);
            if self.read >= goal {
                return;
            }
        }
        panic!("the stream has stalled at {} of {goal} bytes", self.read);
    }

    /// Writes without reading, until the peer takes no more. Returns the number of unread bytes.
    fn flood(&mut self, net: &mut Net) -> usize {
        loop {
            let before = self.written;
            for _ in 0..10 {
                self.write(net);
                net.step();
            }
            if self.written == before {
                return self.written - self.read;
            }
        }
    }
}

fn connected_with(yamux: &yamux::Config) -> Net {
    connected(&Config { yamux: Arc::new(yamux.clone()), ..Config::default() })
}

#[test]
fn a_window_grows_only_as_far_as_the_line_needs() {
    let config = yamux::Config::default();
    let mut net = connected_with(&config);
    let mut flow = Flow::open(&mut net);
    let unread = flow.flood(&mut net);
    assert!(unread <= STREAM_WINDOW as usize + MIB / 2, "{unread}");

    flow.transfer(&mut net, 3 * MIB);
    let unread = flow.flood(&mut net);
    assert!((2 * MIB..6 * MIB).contains(&unread), "{unread}");

    flow.read(&mut net);
    flow.transfer(&mut net, 16 * MIB);
    assert!(config.memory.lent() <= 8 * MIB, "{:?}", config.memory);
}

#[test]
fn thirty_paused_streams_block_no_other() {
    let mut net = connected_with(&yamux::Config::default());
    for _ in 0..30 {
        let mut flow = Flow::open(&mut net);
        flow.transfer(&mut net, 2 * MIB);
        flow.flood(&mut net);
    }
    Flow::open(&mut net).transfer(&mut net, 16 * MIB);
}

#[test]
fn paused_streams_stay_within_the_budget() {
    let config = yamux::Config { memory_budget: 12 * MIB, ..Default::default() };
    let mut net = connected_with(&config);
    let mut flows = [(); 6].map(|()| Flow::open(&mut net));
    for flow in &mut flows {
        flow.transfer(&mut net, 2 * MIB);
    }

    let mut held = 0;
    for flow in &mut flows {
        held += flow.flood(&mut net) - config.send_quota;
    }
    assert!((8 * MIB..=config.memory_budget).contains(&held), "{held}");
    assert!(held <= BASE_WINDOW + config.memory.lent() + config.memory.used());
}

/// Sends with BBR through a line that loses some datagrams. Returns the number of bytes that were sent in each step.
fn lossy_upload() -> Vec<usize> {
    let mut net = Net::new(2, &Config::default(), &(Arc::new(Clear) as _));
    net.hosts[0].set_congestion(Congestion::Bbr);
    connect(&mut net, 0, 1);
    let mut flow = Flow::open(&mut net);

    let mut sent = Vec::new();
    let mut datagrams = 0;
    while flow.read < 6 * MIB {
        assert!(sent.len() < 2000, "the stream has stalled at {} bytes", flow.read);
        flow.write(&mut net);
        net.step();
        flow.read(&mut net);

        sent.push(net.in_flight.iter().map(|datagram| datagram.data.len()).sum());
        net.in_flight.retain(|_| {
            datagrams += 1;
            datagrams % 100 != 0
        });
    }
    sent
}

/// After its first loss, quinn's BBR draws one of seven values from the system's randomness.
#[test]
fn an_upload_with_bbr_survives_loss_and_repeats() {
    let first = lossy_upload();
    for _ in 0..3 {
        assert_eq!(lossy_upload(), first);
    }
}

#[test]
fn light_traffic_does_not_inflate_the_window_of_bbr() {
    let mut net = Net::new(2, &Config::default(), &(Arc::new(Clear) as _));
    net.hosts[0].set_congestion(Congestion::Bbr);
    connect(&mut net, 0, 1);
    let mut flow = Flow::open(&mut net);

    while flow.read < 2 * MIB {
        let rest = &flow.pattern[flow.written % PERIOD..];
        let message = &rest[..rest.len().min(8192)];
        flow.written += net.connection(0, 1).unwrap().stream(flow.id).write(message).unwrap();
        net.step();
        flow.read(&mut net);
    }

    // Without acknowledgements, the sender stops after one window.
    let mut burst = 0;
    for _ in 0..10 {
        flow.write(&mut net);
        net.step();
        burst += net.in_flight.drain(..).map(|datagram| datagram.data.len()).sum::<usize>();
    }
    assert!((200_000..300_000).contains(&burst), "{burst} bytes, with an initial window of 240,000");
}

#[test]
fn bulk_traffic_widens_the_window_of_bbr() {
    let most = lossy_upload().into_iter().max().unwrap();
    assert!(most > 300_000, "{most} bytes, with an initial window of 240,000");
}
