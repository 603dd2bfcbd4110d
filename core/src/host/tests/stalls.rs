//! Requests while the client or the server does not run.

use alloc::vec;
use core::time::Duration;

use super::sockets::connected;
use crate::{
    connection,
    host::Running,
    requests::{Event, RequestOptions, Requests},
    testing::hosts::{LATENCY, Net, peer},
};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);
/// Longer than `negotiation_timeout` and `read_timeout`.
const STALL: Duration = Duration::from_secs(12);
const CLIENT: usize = 0;
const SERVER: usize = 1;

struct Pair {
    net: Net,
    client: Running<Requests>,
    server: Running<Requests>,
}

impl Pair {
    fn new(requests: fn(usize) -> Requests) -> Self {
        let mut net = connected(&connection::Config::default());
        let [client, server] = [CLIENT, SERVER].map(|host| net.hosts[host].run(net.now, requests(host)).unwrap());
        net.wait(SECOND);
        Self { net, client, server }
    }

    fn typed() -> Self {
        Self::new(|host| Requests::typed(peer(host), "/map/1").unwrap())
    }

    fn named() -> Self {
        Self::new(|host| Requests::named(peer(host), "map", RequestOptions::default()).unwrap())
    }

    fn request(&mut self, len: usize, timeout: Duration) {
        self.net.hosts[CLIENT][self.client].request(self.net.now, peer(SERVER), vec![1; len], timeout).unwrap();
    }

    fn respond(&mut self, len: usize) {
        let has_responded = self.net.run(SECOND, |net| {
            let server = &mut net.hosts[SERVER][self.server];
            let Some(request) = server.next_request() else { return false };
            server.respond(request.id, vec![2; len]).unwrap();
            true
        });
        assert!(has_responded, "no request has arrived");
    }

    /// Waits a second for the length of the response, or the code of the error.
    fn outcome(&mut self) -> Option<Result<usize, &'static str>> {
        let mut outcome = None;
        self.net.run(SECOND, |net| {
            if let Some(Event::Response { result, .. }) = net.hosts[CLIENT].next_event(self.client) {
                outcome = Some(result.map(|body| body.len()).map_err(|error| error.code()));
            }
            outcome.is_some()
        });
        outcome
    }
}

#[test]
fn a_request_waits_for_a_stalled_server_until_its_own_deadline() {
    for mut pair in [Pair::typed(), Pair::named()] {
        pair.request(1, STALL - SECOND);
        pair.net.stall(SERVER, STALL);
        assert_eq!(pair.outcome(), Some(Err("timed_out")));
    }
    for mut pair in [Pair::typed(), Pair::named()] {
        pair.request(1, MINUTE);
        pair.net.stall(SERVER, STALL);
        pair.respond(5);
        assert_eq!(pair.outcome(), Some(Ok(5)));
    }
}

#[test]
fn a_stalled_client_gets_the_response_that_has_arrived() {
    for mut pair in [Pair::typed(), Pair::named()] {
        pair.request(1, SECOND);
        pair.respond(5);
        pair.net.stall(CLIENT, STALL);
        assert_eq!(pair.outcome(), Some(Ok(5)));

        pair.request(1, SECOND);
        pair.net.stall(CLIENT, STALL);
        assert_eq!(pair.outcome(), Some(Err("timed_out")));
    }
}

#[test]
fn a_request_is_not_sent_after_its_deadline() {
    for mut pair in [Pair::typed(), Pair::named()] {
        let before_stall = pair.net.now;
        pair.net.stall(CLIENT, STALL);
        pair.net.hosts[CLIENT][pair.client].request(before_stall, peer(SERVER), "late", SECOND).unwrap();

        pair.net.wait(10 * LATENCY);
        assert!(pair.net.hosts[SERVER][pair.server].next_request().is_none());
        assert_eq!(pair.outcome(), Some(Err("timed_out")));
    }
}

#[test]
fn a_stalled_server_completes_a_long_response() {
    // So many short requests make the next one share a stream.
    for earlier in [0, 40] {
        let mut pair = Pair::typed();
        for _ in 0..earlier {
            pair.request(1, MINUTE);
            pair.respond(1);
            assert_eq!(pair.outcome(), Some(Ok(1)));
        }

        pair.request(1, MINUTE);
        pair.respond(2_000_000);
        pair.net.stall(SERVER, STALL);
        assert_eq!(pair.outcome(), Some(Ok(2_000_000)));
    }
}

#[test]
fn a_stalled_server_reads_the_rest_of_a_long_request() {
    let mut pair = Pair::typed();
    pair.request(1_000_000, MINUTE);
    pair.net.wait(LATENCY);
    pair.net.stall(SERVER, STALL);
    pair.respond(5);
    assert_eq!(pair.outcome(), Some(Ok(5)));
}
