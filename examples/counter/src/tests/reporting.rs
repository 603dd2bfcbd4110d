use std::time::Duration;

use septa::protocol::{Arrival, Machine, Out, Peer, Protocol, Violation};
use septa::{Bytes, Instant, ProtocolId};

use crate::Counter;

struct Reporting {
    counter: Counter,
    due: Instant,
    report: Option<u64>,
}

impl Protocol for Reporting {
    type Event = u64;

    fn protocols(&self) -> &[ProtocolId] {
        self.counter.protocols()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        Some(self.due)
    }

    fn handle_timeout(&mut self, now: Instant) {
        if now >= self.due {
            self.due = now + Duration::from_secs(1);
            self.report = Some(self.counter.total());
        }
    }

    fn poll_event(&mut self) -> Option<u64> {
        self.report.take()
    }
}

impl Machine for Reporting {
    fn handle_peer(&mut self, now: Instant, peer: Peer, protocol: &ProtocolId, arrival: &Arrival) {
        self.counter.handle_peer(now, peer, protocol, arrival);
    }

    fn handle_reopened(&mut self, now: Instant, peer: Peer) {
        self.counter.handle_reopened(now, peer);
    }

    fn handle_gone(&mut self, now: Instant, peer: Peer) {
        self.counter.handle_gone(now, peer);
    }

    fn handle_message(&mut self, now: Instant, peer: Peer, message: Bytes) -> Result<(), Violation> {
        self.counter.handle_message(now, peer, message)
    }

    fn poll_peer(&mut self) -> Option<Peer> {
        self.counter.poll_peer()
    }

    fn poll_message(&mut self, now: Instant, peer: Peer, out: &mut Out) {
        self.counter.poll_message(now, peer, out);
    }
}

#[tokio::test]
async fn reports_the_total_again_and_again() -> septa::Result<()> {
    let node = septa::start().await?;
    let handle = node.run(Reporting { counter: Counter::default(), due: Instant::EPOCH, report: None })?;
    assert_eq!(handle.next().await, Some(0));

    handle.with(|machine, _now| machine.counter.increase(node.peer_id()));
    while handle.next().await != Some(1) {}
    assert_eq!(handle.next().await, Some(1));
    Ok(())
}
