use alloc::vec::Vec;
use core::{assert_matches, iter::from_fn, mem, time::Duration};

use super::{outputs, sockets::connected};
use crate::{
    Instant, ProtocolId, connection,
    host::{Event, Output, Running},
    machine::{AcceptError, Arrival, Limits, Machine, Out, Peer, Protocol, Step, Violation},
    protocol::ping,
    testing::{
        hosts::{Net, peer},
        machines::{Messages, PROBE, Probe, Seen, Steps},
    },
};

const SECOND: Duration = Duration::from_secs(1);
const OTHER: ProtocolId = ProtocolId::from_static("/other/1");

type Probes = [Running<Probe<Messages>>; 2];

/// Runs a machine on both hosts, and waits until they have met.
fn run(net: &mut Net, protocol: &ProtocolId, limits: Limits) -> Probes {
    let probe = || Probe::<Messages> { protocols: Some([protocol.clone()].into()), limits, ..Probe::default() };
    let probes = [0, 1].map(|host| net.hosts[host].run(net.now, probe()).unwrap());
    net.wait(SECOND);
    (0..2).for_each(|host| assert_eq!(take(net, host, probes), [Seen::Peer(peer(1 - host), protocol.clone())]));
    probes
}

/// Takes the events of a machine if they were announced, as an application does.
fn take(net: &mut Net, host: usize, probes: Probes) -> Vec<Seen> {
    let announced = Event::Machine(probes[host].id());
    let count = net.events[host].iter().filter(|event| **event == announced).count();
    assert!(count <= 1, "announced {count} times");
    net.events[host].retain(|event| *event != announced);
    from_fn(|| net.hosts[host].next_event(probes[host]).filter(|_| count == 1)).collect()
}

fn message(text: &'static str) -> Seen {
    Seen::Message(text.into())
}

#[test]
fn machines_get_their_own_streams_and_the_application_the_others() {
    const ECHO: ProtocolId = ProtocolId::from_static("/echo/1");
    let net = &mut connected(&connection::Config::default());
    let (first, second) = (run(net, &PROBE, Limits::default()), run(net, &OTHER, Limits::default()));
    net.hosts[1].serve(net.now, &[ECHO].into_iter().collect());
    net.events[1].clear();
    net.hosts[0][first[0]].form.broadcast("first");
    net.hosts[0][second[0]].form.broadcast("second");
    net.hosts[0].open(net.now, &peer(1), &[ECHO]).unwrap();
    net.wait(SECOND);
    assert_eq!((take(net, 1, first), take(net, 1, second)), ([message("first")].into(), [message("second")].into()));
    assert_matches!(net.events[1][..], [Event::Accepted { ref protocol, .. }] if *protocol == ECHO);
    let told = net.hosts[0].remote_info(net.hosts[0].connection_to(&peer(1)).unwrap()).unwrap();
    assert!([PROBE, OTHER, ECHO].iter().all(|protocol| told.info().protocols.contains(protocol)));
}

#[test]
fn a_machine_goes_on_once_its_events_are_taken() {
    let net = &mut connected(&connection::Config::default());
    let probes = run(net, &PROBE, Limits { max_events: 3, ..Limits::default() });
    (0..10).for_each(|_| net.hosts[0][probes[0]].form.broadcast("hello"));
    let counts = [(); 5].map(|()| {
        net.wait(Duration::from_millis(50));
        take(net, 1, probes).len()
    });
    assert_eq!(counts, [3, 3, 3, 1, 0]);
}

#[test]
fn a_protocol_has_one_server_and_is_free_after_a_stop() {
    let net = &mut connected(&connection::Config::default());
    let probes = run(net, &PROBE, Limits::default());
    for protocol in [PROBE, ping::PROTOCOL] {
        let probe = Probe::<Messages> { protocols: Some([protocol.clone()].into()), ..Probe::default() };
        assert_eq!(net.hosts[0].run(net.now, probe).unwrap_err(), AcceptError::Taken { protocol });
    }
    net.hosts[0][probes[0]].form.broadcast("last");
    let mut stopped = net.hosts[0].stop(net.now, probes[0]);
    assert_eq!(stopped.poll_event(), Some(Seen::Gone(peer(1))));
    net.wait(SECOND / 10);
    assert_eq!(take(net, 1, probes).first(), Some(&message("last")));
    assert!(net.hosts[0].run(net.now, Probe::<Messages>::default()).is_ok());
}

#[test]
fn a_shutdown_sends_what_machines_have_queued_and_is_the_last_event() {
    let net = &mut connected(&connection::Config::default());
    let probes = run(net, &PROBE, Limits::default());
    net.hosts[0][probes[0]].form.broadcast("bye");
    net.hosts[0].shutdown_gracefully(net.now, 60 * SECOND);
    net.wait(SECOND);
    assert_eq!(take(net, 1, probes), [message("bye"), Seen::Gone(peer(0))]);
    assert_eq!(net.events[0].last(), Some(&Event::ShutDown));
    assert_eq!(take(net, 0, probes), [Seen::Gone(peer(1))]);
}

#[test]
fn events_are_announced_although_a_handed_over_stream_waits() {
    let net = &mut connected(&connection::Config::default());
    let form = Steps { script: [Step::HandOver].into(), ..Steps::default() };
    let probe = net.hosts[0].run(net.now, Probe { form, ..Probe::default() }).unwrap();
    for _ in 0..2 {
        net.events[0].clear();
        net.hosts[1].open(net.now, &peer(0), &[PROBE]).unwrap();
        net.wait(SECOND);
        assert!(net.events[0].contains(&Event::Machine(probe.id())));
        assert_eq!(Vec::from_iter(from_fn(|| net.hosts[0].next_event(probe))), [Seen::Ended(Ok(()))]);
    }
    assert_eq!(from_fn(|| net.hosts[0].next_stream(probe)).count(), 2);
}

/// Has a deadline after each `period`.
struct Ticker {
    next: Instant,
    period: Duration,
    ticks: Vec<Instant>,
}

impl Protocol for Ticker {
    type Event = ();

    fn protocols(&self) -> &[ProtocolId] {
        const { &[OTHER] }
    }

    fn poll_event(&mut self) -> Option<()> {
        None
    }

    fn poll_timeout(&self) -> Option<Instant> {
        Some(self.next)
    }

    fn handle_timeout(&mut self, now: Instant) {
        self.ticks.push(now);
        self.next = now.saturating_add(self.period);
    }
}

impl Machine for Ticker {
    fn handle_peer(&mut self, _: Instant, _: Peer, _: &ProtocolId, _: &Arrival) {}

    fn handle_reopened(&mut self, _: Instant, _: Peer) {}

    fn handle_gone(&mut self, _: Instant, _: Peer) {}

    fn handle_message(&mut self, _: Instant, _: Peer, _: bytes::Bytes) -> Result<(), Violation> {
        Ok(())
    }

    fn poll_peer(&mut self) -> Option<Peer> {
        None
    }

    fn poll_message(&mut self, _: Instant, _: Peer, _: &mut Out) {}
}

#[test]
fn the_deadline_of_a_machine_is_that_of_its_host_and_cannot_hold_the_loop() {
    let mut net = super::net(1, 1, &Default::default(), &Default::default());
    let (start, host) = (net.now, &mut net.hosts[0]);
    let ticker = host.run(start, Ticker { next: start, period: SECOND, ticks: Vec::new() }).unwrap();
    net.wait(2 * SECOND);
    let (now, host) = (net.now, &mut net.hosts[0]);
    assert_eq!(mem::take(&mut host[ticker].ticks), [0, 1, 2].map(|count| start.saturating_add(count * SECOND)));

    (host[ticker].next, host[ticker].period) = (now, Duration::ZERO);
    assert_eq!(outputs(host, now), []);
    assert_eq!((host[ticker].ticks.len(), host.poll_timeout()), (64, Some(now)));

    host.shutdown_gracefully(now, 60 * SECOND);
    assert_eq!(outputs(host, now), [Output::Event(Event::ShutDown)]);
    assert_eq!(host.poll_timeout(), None);
}
