//! One sender and one receiver with default settings, on both schedulers.

use std::{
    future::poll_fn,
    sync::{Arc, Mutex},
    task::Poll,
    time::Duration,
};

use septa_core::{
    channel::{ChannelOptions, Received},
    connection,
    multiaddr::Transport,
};

use super::{
    kind::Kind,
    scheduler::{Output, Scheduler, Setup},
};
use crate::{
    Boot, FastCrypto, LinkOptions, Simulation,
    plan::{Fault, Restart, Timed},
    suite::setup::{self, PORT, identity, lock},
};

const SECOND: Duration = Duration::from_secs(1);
const COUNT: u32 = 10_000;

/// The sender connects, sends as fast as it can, and shuts down.
#[derive(Clone, Copy, Debug)]
struct Case {
    kind: Kind,
    transport: Transport,
    count: u32,
    length: usize,
    /// The time that the receiver takes for each message.
    work: Duration,
    is_at_least_once: bool,
}

#[derive(Default)]
struct Log {
    taken: Vec<u32>,
    returned: Vec<u32>,
    reported: u64,
    has_shut_down: bool,
}

impl Case {
    fn all() -> impl Iterator<Item = Self> {
        let work = Duration::from_millis(2);
        let case =
            move |kind, transport| Self { kind, transport, count: COUNT, length: 100, work, is_at_least_once: false };
        Kind::ALL.into_iter().flat_map(move |kind| [case(kind, Transport::Tcp), case(kind, Transport::Quic)])
    }

    fn start(self, link: LinkOptions) -> (Simulation, Arc<Mutex<Log>>) {
        let simulation = Simulation::new(1);
        simulation.forbid_panics();
        simulation.set_provider(Arc::new(FastCrypto));
        simulation.set_max_steps(100_000_000);
        simulation.set_link(link);
        let log = Arc::new(Mutex::default());
        let of_sender = log.clone();
        simulation.boot("sender", move |boot| self.send(boot, of_sender.clone()));
        let of_receiver = log.clone();
        simulation.boot("receiver", move |boot| self.receive(boot, of_receiver.clone()));
        (simulation, log)
    }

    /// Runs until the receiver has taken what it can. The sender must shut down `within` this time.
    fn run(self, faults: &[Timed], within: Duration) -> Log {
        let (simulation, log) = self.start(LinkOptions { latency: Duration::from_millis(5), ..LinkOptions::default() });
        simulation.play(faults).unwrap();
        let has_ended = simulation.run_until(within, SECOND, || lock(&log).has_shut_down).unwrap();
        assert!(has_ended, "{self:?}");
        simulation.run_for(self.count * self.work).unwrap();
        std::mem::take(&mut lock(&log))
    }

    async fn node(self, boot: &Boot, place: usize) -> Box<dyn Scheduler> {
        let setup = Setup {
            runtime: boot.runtime.clone(),
            identity: identity(place),
            transport: self.transport,
            addr: (boot.ip, PORT).into(),
            connection: connection::Config::default(),
            options: ChannelOptions::default(),
        };
        self.kind.start(setup).await.unwrap()
    }

    async fn send(self, boot: Boot, log: Arc<Mutex<Log>>) {
        let peer = identity(1).peer_id();
        let mut node = self.node(&boot, 0).await;
        node.set_at_least_once(self.is_at_least_once);
        // Until the receiver listens.
        boot.runtime.sleep(Duration::from_millis(1)).await;
        node.connect(peer, setup::addr(self.transport, 1));
        let mut next = 0;
        poll_fn(|cx| {
            while next < self.count && node.has_room(cx, peer) {
                let mut message = vec![0; self.length];
                message[..4].copy_from_slice(&next.to_be_bytes());
                next += u32::from(node.try_send(peer, message));
                // A shutdown would not wait for a silent peer that had all messages.
                if next == self.count && self.is_at_least_once {
                    node.flush(peer);
                } else if next == self.count {
                    node.shutdown(60 * SECOND);
                }
            }
            while let Poll::Ready(output) = node.poll(cx) {
                match output {
                    Output::Returned(message) => lock(&log).returned.push(number_of(&message.body)),
                    Output::Report(report) => lock(&log).reported += report.messages,
                    Output::Flushed(..) => node.shutdown(60 * SECOND),
                    Output::Closed | Output::ShutDown => return Poll::Ready(()),
                }
            }
            Poll::Pending
        })
        .await;
        lock(&log).has_shut_down = true;
    }

    async fn receive(self, boot: Boot, log: Arc<Mutex<Log>>) {
        let mut node = self.node(&boot, 1).await;
        let mut timer = boot.runtime.timer();
        let mut is_working = false;
        poll_fn(|cx| {
            while !is_working || timer.poll_expired(cx).is_ready() {
                is_working = false;
                let Some(Received::Message { body, .. }) = node.recv(cx) else { break };
                lock(&log).taken.push(number_of(&body));
                if !self.work.is_zero() {
                    is_working = true;
                    timer.reset(Some(boot.runtime.now().saturating_add(self.work)));
                }
            }
            while node.poll(cx).is_ready() {}
            Poll::Pending
        })
        .await
    }
}

fn number_of(message: &[u8]) -> u32 {
    u32::from_be_bytes(*message.first_chunk().unwrap())
}

fn restart() -> Timed {
    Timed { at: 5 * SECOND, length: SECOND, fault: Fault::Crash { host: setup::number(1), restart: Restart::Same } }
}

#[test]
fn a_shutdown_waits_for_a_slow_reader_and_no_longer() {
    for case in Case::all() {
        let log = case.run(&[], COUNT * case.work + SECOND);
        assert_eq!(log.reported, 0, "{case:?}");
        assert!(log.taken.into_iter().eq(0..COUNT), "{case:?}");
    }
}

#[test]
fn an_outage_of_45_seconds_loses_nothing() {
    let fault = Fault::Partition { one: setup::number(0), other: setup::number(1) };
    for case in Case::all() {
        // At first the rest is queued or in flight. Later it waits in the buffers of the receiver.
        for at in [SECOND / 10, 15 * SECOND] {
            let taken = case.run(&[Timed { at, length: 45 * SECOND, fault }], 80 * SECOND).taken;
            assert!(taken.iter().copied().eq(0..COUNT), "{case:?} at {at:?}: {} were taken", taken.len());
        }
    }
}

#[test]
fn a_restart_of_the_receiver_loses_only_messages_that_are_handed_back() {
    for case in Case::all() {
        let Log { taken, returned, reported, .. } = case.run(&[restart()], 80 * SECOND);
        assert!(taken.is_sorted_by(|earlier, later| earlier < later), "{case:?}");
        assert!(reported > 0 && reported == returned.len() as u64, "{case:?}");
        assert_eq!(distinct([taken, returned].concat()), COUNT, "{case:?}");
    }
}

#[test]
fn a_restart_of_the_receiver_loses_nothing_with_at_least_once() {
    for case in Case::all() {
        let log = Case { is_at_least_once: true, ..case }.run(&[restart()], 80 * SECOND);
        assert_eq!((distinct(log.taken), log.reported), (COUNT, 0), "{case:?}");
    }
}

fn distinct(numbers: Vec<u32>) -> u32 {
    std::collections::BTreeSet::from_iter(numbers).len() as u32
}

#[test]
fn a_disconnect_that_waits_for_a_reader_sends_nothing_meanwhile() {
    for case in Case::all() {
        let simulation = Simulation::new(1);
        simulation.set_link(LinkOptions { latency: Duration::from_millis(50), ..LinkOptions::default() });
        for place in 0..2 {
            simulation.boot("node", move |boot| async move {
                let peer = identity(1 - place).peer_id();
                let mut node = case.node(&boot, place).await;
                node.connect(peer, setup::addr(case.transport, 1 - place));
                node.try_send(peer, vec![0]);
                for _ in 0..2 {
                    let _ = boot.runtime.timeout(5 * SECOND, poll_fn(|cx| node.poll(cx))).await;
                    node.disconnect(peer);
                }
            });
        }
        // Ends that close at once trade ever shorter stateless resets for a while (RFC 9000, section 10.3.3).
        simulation.run_for(Duration::from_millis(6450)).unwrap();
        let before = simulation.stats().bytes;
        simulation.run_for(SECOND / 2).unwrap();
        assert_eq!(simulation.stats().bytes, before, "{case:?}");
    }
}

#[test]
fn one_channel_fills_a_line_of_100_mbit_with_a_round_trip_of_100_ms() {
    const BANDWIDTH: u64 = 100_000_000 / 8;
    let latency = Duration::from_millis(50);
    let link = LinkOptions { latency, bandwidth: Some(BANDWIDTH), capacity: 2 << 20, ..LinkOptions::default() };
    // Simulating each datagram takes long.
    let is_full = std::env::var("SEPTA_SWARM").is_ok_and(|size| size == "full");
    for case in Case::all().filter(|case| is_full || case.transport == Transport::Tcp) {
        for length in [100, 64 * 1024] {
            let case = Case { count: u32::MAX, length, work: Duration::ZERO, ..case };
            let (simulation, log) = case.start(link);
            // The connection opens, and its windows grow.
            simulation.run_for(2 * SECOND).unwrap();
            lock(&log).taken.clear();
            simulation.run_for(2 * SECOND).unwrap();

            let share = (lock(&log).taken.len() * length) as f64 / (2 * BANDWIDTH) as f64;
            println!("{:?} over {:?}, {length} bytes: {share:.2}", case.kind, case.transport);
            assert!(share >= 0.8, "{case:?}: {share:.2}");
        }
    }
}
