//! Whether requests and `open` wait for a peer that is away.

use alloc::vec::Vec;
use core::{assert_matches, time::Duration};

use super::delivery::SECOND;
use crate::{
    ProtocolId, connection,
    host::{Event, Running},
    node::{self, Intent},
    opener::{OpenId, Opener},
    requests::{self, OutboundId, RequestOptions, Requests},
    testing::hosts::{Net, addr, peer},
};

const JOB: ProtocolId = ProtocolId::from_static("/job/1");
const FEED: ProtocolId = ProtocolId::from_static("/feed/1");
/// That of `open`, and so also of the requests here.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Enough for a refused dial, and too little for the pause before a second.
const AT_ONCE: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    Named,
    Exchange,
    Open,
}

const KINDS: [Kind; 3] = [Kind::Named, Kind::Exchange, Kind::Open];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Call {
    Request(OutboundId),
    Open(OpenId),
}

/// A client, which is host 0, and its server.
struct World {
    net: Net,
    kind: Kind,
    requests: Running<Requests>,
    opener: Running<Opener>,
    server: Option<Running<Requests>>,
    /// The calls that have ended, each with the code of its error.
    ended: Vec<(Call, Result<(), &'static str>)>,
    starts: u8,
}

fn hosts(seed: u8) -> Net {
    let config = connection::Config { protocols: [FEED].into_iter().collect(), ..connection::Config::default() };
    super::net(2, seed, &node::Config::default(), &config)
}

fn requests(kind: Kind, host: usize) -> Requests {
    let options = RequestOptions::default();
    match kind {
        Kind::Exchange => Requests::exchanges(peer(host), JOB, options).unwrap(),
        Kind::Named | Kind::Open => Requests::named(peer(host), "job", options).unwrap(),
    }
}

impl World {
    /// The client knows the address of a server that has not started.
    fn new(kind: Kind, intent: Intent) -> Self {
        let mut net = hosts(1);
        net.hosts.pop();
        net.hosts[0].node_mut().add_peer(net.now, peer(1), &[addr(1)], intent).unwrap();
        let requests = net.hosts[0].run(net.now, requests(kind, 0)).unwrap();
        let opener = net.hosts[0].run(net.now, Opener::default()).unwrap();
        Self { net, kind, requests, opener, server: None, ended: Vec::new(), starts: 1 }
    }

    /// The server has answered a call, and has then stopped.
    fn after_departure(kind: Kind, intent: Intent) -> Self {
        let mut world = Self::new(kind, intent);
        world.start_server();
        assert_eq!(world.call_and_wait(None).0, Ok(()));
        world.stop_server();
        world
    }

    fn start_server(&mut self) {
        self.starts += 1;
        self.net.hosts.extend(hosts(self.starts).hosts.pop());
        self.server = Some(self.net.hosts[1].run(self.net.now, requests(self.kind, 1)).unwrap());
    }

    fn stop_server(&mut self) {
        self.net.events[1].clear();
        self.net.hosts[1].shutdown_gracefully(self.net.now, TIMEOUT);
        assert!(self.net.run(TIMEOUT, |net| net.events[1].contains(&Event::ShutDown)));
        self.net.wait(SECOND);
        self.net.hosts.pop();
        self.server = None;
    }

    fn call(&mut self, wait_for_ready: Option<bool>, timeout: Duration) -> Call {
        let host = &mut self.net.hosts[0];
        if self.kind == Kind::Open {
            let id = host[self.opener].open(peer(1), FEED);
            if let Some(wait_for_ready) = wait_for_ready {
                host[self.opener].set_wait_for_ready(id, wait_for_ready);
            }
            return Call::Open(id);
        }

        let id = host[self.requests].connect_and_request(self.net.now, peer(1), "job", timeout).unwrap();
        if let Some(wait_for_ready) = wait_for_ready {
            host[self.requests].set_wait_for_ready(id, wait_for_ready);
        }
        Call::Request(id)
    }

    fn cancel(&mut self, call: Call) {
        match call {
            Call::Request(id) => self.net.hosts[0][self.requests].cancel(id),
            Call::Open(id) => self.net.hosts[0][self.opener].cancel(id),
        }
    }

    /// Runs until `call` has ended, and returns its outcome. `None` if that takes longer than `limit`.
    fn outcome(&mut self, call: Call, limit: Duration) -> Option<Result<(), &'static str>> {
        let Self { net, requests, opener, server, ended, .. } = self;
        net.run(limit, |net| {
            if let (Some(server), Some(host)) = (*server, net.hosts.last_mut())
                && let Some(request) = host[server].next_request()
            {
                host[server].respond(request.id, "done").unwrap();
            }
            while let Some(event) = net.hosts[0].next_event(*requests) {
                if let requests::Event::Response { id, result } = event {
                    assert!(result.as_ref().err().is_none_or(|error| error.is_unhandled()), "{result:?}");
                    ended.push((Call::Request(id), result.map(drop).map_err(|error| error.code())));
                }
            }
            while let Some(outcome) = net.hosts[0].next_event(*opener) {
                ended.push((Call::Open(outcome.id), outcome.result.map(drop).map_err(|error| error.code())));
            }
            ended.iter().any(|(other, _)| *other == call)
        });
        ended.iter().find(|(other, _)| *other == call).map(|(_, result)| *result)
    }

    /// Returns the outcome of a call with the usual timeout, and the time that it took.
    fn call_and_wait(&mut self, wait_for_ready: Option<bool>) -> (Result<(), &'static str>, Duration) {
        let began = self.net.now;
        let call = self.call(wait_for_ready, TIMEOUT);
        let outcome = self.outcome(call, 2 * TIMEOUT).expect("the call ends");
        (outcome, self.net.now.saturating_duration_since(began))
    }

    #[track_caller]
    fn assert_waits_in_vain(&mut self) {
        let (outcome, took) = self.call_and_wait(None);
        assert!(outcome.is_err() && took >= TIMEOUT, "{:?}: {outcome:?} after {took:?}", self.kind);
    }

    #[track_caller]
    fn assert_fails_at_once(&mut self, wait_for_ready: Option<bool>) {
        let (outcome, took) = self.call_and_wait(wait_for_ready);
        assert!(outcome.is_err() && took <= AT_ONCE, "{:?}: {outcome:?} after {took:?}", self.kind);
    }
}

#[test]
fn a_departed_peer_is_waited_for_once_until_it_connects_again() {
    for kind in KINDS {
        let mut world = World::after_departure(kind, Intent::Dormant);
        for _ in 0..2 {
            world.assert_waits_in_vain();
            for _ in 0..3 {
                world.assert_fails_at_once(None);
            }

            world.start_server();
            assert_eq!(world.call_and_wait(None).0, Ok(()), "{kind:?}");
            world.stop_server();
        }
    }
}

#[test]
fn a_kept_peer_is_waited_for_each_time() {
    for kind in KINDS {
        let mut world = World::after_departure(kind, Intent::Persistent);
        for _ in 0..3 {
            world.assert_waits_in_vain();
        }
    }
}

#[test]
fn a_peer_that_was_never_connected_is_not_waited_for() {
    for kind in KINDS {
        let mut world = World::new(kind, Intent::Dormant);
        world.assert_fails_at_once(None);
    }
}

#[test]
fn a_call_that_is_told_not_to_wait_fails_with_its_own_dial() {
    for kind in KINDS {
        for intent in [Intent::Dormant, Intent::Persistent] {
            let mut world = World::after_departure(kind, intent);
            world.assert_fails_at_once(Some(false));
            // It has not used up the wait of other calls.
            world.assert_waits_in_vain();
        }
    }
}

#[test]
fn a_call_that_is_told_to_wait_does_so_for_any_peer() {
    for kind in KINDS {
        let mut given_up = World::after_departure(kind, Intent::Dormant);
        given_up.assert_waits_in_vain();
        for mut world in [World::new(kind, Intent::Dormant), given_up] {
            let call = world.call(Some(true), Duration::MAX);
            assert_eq!(world.outcome(call, 100 * SECOND), None, "{kind:?}");
            world.start_server();
            assert_eq!(world.outcome(call, 2 * SECOND), Some(Ok(())), "{kind:?}");
        }
    }
}

#[test]
fn a_request_without_a_deadline_waits_for_30_seconds_unless_its_peer_is_kept() {
    for kind in [Kind::Named, Kind::Exchange] {
        let mut world = World::after_departure(kind, Intent::Dormant);
        let call = world.call(None, Duration::MAX);
        assert_eq!(world.outcome(call, 29 * SECOND), None, "{kind:?}");
        assert_eq!(world.outcome(call, 2 * SECOND), Some(Err("not_connected")), "{kind:?}");
        world.assert_fails_at_once(None);

        let mut world = World::after_departure(kind, Intent::Persistent);
        let call = world.call(None, Duration::MAX);
        assert_eq!(world.outcome(call, 100 * SECOND), None, "{kind:?}");
    }
}

#[test]
fn a_request_that_already_waits_keeps_its_time_when_another_gives_up() {
    let mut world = World::after_departure(Kind::Named, Intent::Dormant);
    let long = world.call(None, 6 * TIMEOUT);
    world.assert_waits_in_vain();

    let later = world.call(None, TIMEOUT);
    assert_eq!(world.outcome(later, 2 * SECOND), Some(Err("not_connected")));
    world.start_server();
    assert_eq!(world.outcome(long, 2 * SECOND), Some(Ok(())));
}

#[test]
fn a_call_that_its_caller_gives_up_has_waited_in_vain_for_all_kinds_of_calls() {
    for (first, second) in [(Kind::Named, Kind::Open), (Kind::Open, Kind::Named), (Kind::Named, Kind::Named)] {
        let mut world = World::after_departure(first, Intent::Dormant);
        let call = world.call(None, TIMEOUT);
        assert_eq!(world.outcome(call, SECOND), None);
        world.cancel(call);

        world.net.wait(Duration::ZERO);
        world.kind = second;
        world.assert_fails_at_once(None);
    }
}

#[test]
fn a_new_peer_without_an_address_is_not_waited_for() {
    for kind in KINDS {
        let mut world = World::new(kind, Intent::Dormant);
        world.net.hosts[0].node_mut().remove_peer(world.net.now, peer(1));
        world.assert_fails_at_once(None);
    }
}

#[test]
fn a_call_waits_for_a_client_whose_end_of_the_connection_has_just_opened() {
    for kind in KINDS {
        let mut world = World::new(kind, Intent::Dormant);
        world.net.hosts[0].node_mut().remove_peer(world.net.now, peer(1));
        world.start_server();
        world.net.hosts[1].node_mut().add_peer(world.net.now, peer(0), &[addr(0)], Intent::Persistent).unwrap();
        assert!(world.net.run(SECOND, |net| net.hosts[1].connection_to(&peer(0)).is_some()));
        assert_eq!(world.net.hosts[0].connection_to(&peer(1)), None);
        assert_eq!(world.call_and_wait(None).0, Ok(()), "{kind:?}");
    }
}

#[test]
fn a_client_without_an_address_is_waited_for_once_after_each_connection() {
    for kind in KINDS {
        let mut world = World::new(kind, Intent::Dormant);
        world.net.hosts[0].node_mut().remove_peer(world.net.now, peer(1));
        let dial_in = |world: &mut World| {
            world.start_server();
            world.net.hosts[1].node_mut().add_peer(world.net.now, peer(0), &[addr(0)], Intent::Persistent).unwrap();
        };
        dial_in(&mut world);
        world.net.wait(SECOND);
        world.stop_server();
        assert!(!world.net.hosts[0].node().book().contains(&peer(1)));

        let call = world.call(None, TIMEOUT);
        assert_eq!(world.outcome(call, SECOND), None, "{kind:?}");
        dial_in(&mut world);
        assert_eq!(world.outcome(call, 2 * SECOND), Some(Ok(())), "{kind:?}");

        world.stop_server();
        world.assert_waits_in_vain();
        let (outcome, took) = world.call_and_wait(None);
        assert!(outcome.is_err() && took <= SECOND, "{kind:?}: {outcome:?} after {took:?}");
    }
}

#[test]
fn a_call_that_is_told_not_to_wait_dials_once_for_the_successor_of_a_peer_that_is_shutting_down() {
    for (kind, has_successor) in KINDS.into_iter().flat_map(|kind| [(kind, false), (kind, true)]) {
        let mut world = World::new(kind, Intent::Persistent);
        world.start_server();
        let server = world.server.take().unwrap();
        world.net.hosts[0][world.requests].request(world.net.now, peer(1), "long job", 6 * TIMEOUT).unwrap();
        assert!(world.net.run(TIMEOUT, |net| net.hosts[1][server].next_request().is_some()));
        world.net.hosts[1].shutdown_gracefully(world.net.now, 6 * TIMEOUT);

        if has_successor {
            world.net.hosts.extend(hosts(9).hosts.pop());
            world.net.events.push(Vec::new());
            world.net.hosts[0].node_mut().add_peer(world.net.now, peer(1), &[addr(2)], Intent::Persistent).unwrap();
            world.server = Some(world.net.hosts[2].run(world.net.now, requests(kind, 1)).unwrap());
        }
        let (outcome, took) = world.call_and_wait(Some(false));
        assert!(outcome.is_ok() == has_successor && took < SECOND, "{kind:?}: {outcome:?} after {took:?}");
    }
}

#[test]
fn a_disconnect_ends_the_waiting_calls() {
    for kind in KINDS {
        let mut world = World::after_departure(kind, Intent::Persistent);
        let call = world.call(None, TIMEOUT);
        assert_eq!(world.outcome(call, SECOND), None);
        world.net.hosts[0].node_mut().disconnect(world.net.now, peer(1));
        assert_matches!(world.outcome(call, SECOND), Some(Err(_)), "{kind:?}");
    }
}

#[test]
fn the_first_dial_uses_up_the_timeout() {
    let mut world = World::new(Kind::Named, Intent::Dormant);
    world.start_server();
    // A handshake takes longer than this, and a response does not.
    let call = world.call(None, Duration::from_millis(25));
    assert_eq!(world.outcome(call, SECOND), Some(Err("not_connected")));
}
