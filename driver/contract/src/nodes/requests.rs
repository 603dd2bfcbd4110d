//! Requests and their responses, in both modes.

use std::{assert_matches, pin::pin, time::Duration};

use bytes::Bytes;
use futures_util::future::{Either, join, join_all, select};
use septa_driver::{
    node::{Event, Misbehaviour, Rate},
    requests::{CircuitBreaker, InboundLimits, Refusal, RequestError, RequestOptions, RespondError},
};

use super::{
    pair::{each_pair, end},
    subject::{Mode, Requests, Setup, Subject},
};
use crate::{
    ends::Ends,
    world::{LONG, MOMENT, pattern},
};

pub(super) const MODES: [Mode; 2] = [Mode::Multiplexed, Mode::Exchanges];
/// So few that a request which is left over blocks later ones.
const MAX_PENDING: usize = 2;

/// Longer than any case takes.
const HOUR: Duration = Duration::from_secs(3600);

/// Alice is connected to bob, and both ask and answer.
struct World {
    mode: Mode,
    alice: Subject,
    bob: Subject,
    near: Requests,
    far: Requests,
}

/// Runs a case in both modes for each pair, and checks that requests work afterwards.
fn each_world(ends: &Ends, case: impl AsyncFn(&World)) {
    each_pair(ends, async |pair| {
        for mode in MODES {
            println!("{mode:?}");
            let mut options = RequestOptions::default();
            options.config.max_pending = MAX_PENDING;
            let [alice, bob] = pair.connected(Setup::default()).await;
            let (near, far) = (alice.requests(mode, options.clone()), bob.requests(mode, options));
            let world = World { mode, alice, bob, near, far };
            case(&world).await;
            select(pin!(ask(&world.near, &world.bob, 100)), pin!(answer(&world.far, &world.alice))).await;
            end([&world.alice, &world.bob]).await;
        }
    });
}

fn backwards(body: &[u8]) -> Bytes {
    body.iter().rev().copied().collect()
}

/// Answers each request with its reversed body, for ever. The peer may have cancelled it.
async fn answer(requests: &Requests, from: &Subject) {
    loop {
        let request = requests.next().await;
        let (peer, body) = request.parts();
        assert_eq!(peer, from.id);
        let _ = request.respond(&backwards(&body));
    }
}

async fn ask(requests: &Requests, to: &Subject, len: usize) {
    let body = pattern(len);
    let response = requests.request(to, &body, LONG).await.unwrap();
    assert!(response == backwards(&body), "{} bytes came for {len}", response.len());
}

/// Both ends ask and answer at the same time, beyond the limit of pending requests.
pub fn every_request_has_its_response(ends: &Ends) {
    each_world(ends, async |World { alice, bob, near, far, .. }| {
        let lens = [0, 1, 127, 128, 20_000, 5, 300_000, 2, 3, 4];
        let asks = |requests, to| join_all(lens.map(|len| ask(requests, to, len)));
        select(pin!(join(asks(near, bob), asks(far, alice))), pin!(join(answer(near, bob), answer(far, alice)))).await;
    });
}

/// A refusal has its reason where the mode can carry one. Impossible requests are not sent.
pub fn a_request_can_be_refused(ends: &Ends) {
    each_world(ends, async |World { mode, alice, bob, near, far }| {
        let refuse = async { far.next().await.refuse("not today").unwrap() };
        let why = if *mode == Mode::Multiplexed { Refusal::Reason("not today".into()) } else { Refusal::Reset(0) };
        assert_eq!(
            join(near.request(bob, b"?", LONG), refuse).await.0,
            Err(RequestError::Refused { peer: bob.id, why })
        );

        let longer = vec![0; RequestOptions::default().config.max_message_len + 1];
        assert_matches!(near.request(bob, &longer, LONG).await, Err(RequestError::TooLong { .. }));
        assert_matches!(near.request(alice, b"?", LONG).await, Err(RequestError::ToSelf { .. }));
    });
}

/// A request fails with the reason if its peer is not connected or lacks the protocol, and works once it has it.
pub fn a_request_needs_a_peer_with_the_protocol(ends: &Ends) {
    each_pair(ends, async |pair| {
        for mode in MODES {
            let [alice, bob] = pair.apart(Setup::default()).await;
            let near = alice.requests(mode, RequestOptions::default());
            assert_eq!(near.request(&bob, b"?", MOMENT).await, Err(RequestError::NotConnected { peer: bob.id }));
            assert_eq!(alice.connect(&bob.addr).await, Ok(()));
            assert_eq!(near.request(&bob, b"?", LONG).await, Err(RequestError::Unsupported { peer: bob.id }));
            let far = bob.requests(mode, RequestOptions::default());
            select(pin!(ask(&near, &bob, 100)), pin!(answer(&far, &alice))).await;
            end([&alice, &bob]).await;
        }
    });
}

/// An unanswered request times out, and the responder is told.
pub fn a_request_has_its_deadline(ends: &Ends) {
    each_world(ends, async |World { bob, near, far, .. }| {
        let hold = async {
            let request = far.next().await;
            request.cancelled().await;
            assert_eq!(request.respond(b"late"), Err(RespondError::Cancelled));
        };
        // It may take longer than the deadline until the first one is sent.
        let give_up = async {
            for doublings in 0.. {
                let failed = near.request(bob, b"?", MOMENT * (1 << doublings)).await;
                assert_eq!(failed, Err(RequestError::TimedOut { peer: bob.id }));
            }
        };
        select(pin!(hold), pin!(give_up)).await;
    });
}

/// A cancelled request frees its place, and the responder is told.
pub fn a_request_can_be_cancelled(ends: &Ends) {
    each_world(ends, async |World { bob, near, far, .. }| {
        for _ in 0..=MAX_PENDING {
            let asking = Box::pin(near.request(bob, b"?", 100 * LONG));
            let Either::Right((request, asking)) = select(asking, Box::pin(far.next())).await else {
                panic!("it has ended")
            };
            drop(asking);
            request.cancelled().await;
            assert_eq!(request.respond(b"late"), Err(RespondError::Cancelled));
        }
    });
}

/// A request ends with its connection, at both ends.
pub fn a_request_is_lost_with_its_connection(ends: &Ends) {
    each_world(ends, async |World { alice, bob, near, far, .. }| {
        alice.keep(bob);
        let close = async {
            let request = far.next().await;
            bob.close(alice, 0);
            request.cancelled().await;
            assert_eq!(request.respond(b"late"), Err(RespondError::Cancelled));
        };
        assert_eq!(join(near.request(bob, b"?", LONG), close).await.0, Err(RequestError::Lost { peer: bob.id }));
        alice.until_state(bob, septa_driver::node::PeerState::Backoff).await;
    });
}

/// A request beyond its peer's rate is refused before the application sees it.
pub fn a_peer_asks_no_faster_than_its_rate(ends: &Ends) {
    each_world(ends, async |World { alice, bob, near, far, .. }| {
        far.set_inbound_limits(InboundLimits::default().per_peer(Rate { burst: 2, interval: HOUR }));
        let asks = async {
            ask(near, bob, 1).await;
            ask(near, bob, 2).await;
            let error = near.request(bob, b"?", LONG).await.unwrap_err();
            assert_eq!((error.code(), error.is_retriable()), ("rate_limited", true));
        };
        select(pin!(asks), pin!(answer(far, alice))).await;
        assert_eq!(bob.count("septa_requests_limited_total", &[("reason", "peer_rate")]), 1);
        assert_eq!(bob.count("septa_requests_served_total", &[]), 2);
        far.set_inbound_limits(InboundLimits::default());
    });
}

/// After repeated timeouts, requests to the peer fail at once.
pub fn timeouts_open_the_circuit_breaker(ends: &Ends) {
    each_world(ends, async |World { alice, bob, near, .. }| {
        near.set_circuit_breaker(Some(CircuitBreaker { timeouts: 2, pause: HOUR }));
        for code in ["timed_out", "timed_out", "circuit_open"] {
            assert_eq!(near.request(bob, b"?", MOMENT).await.unwrap_err().code(), code);
        }
        assert_eq!(alice.count("septa_circuit_breakers_open", &[]), 1);
        near.set_circuit_breaker(None);
    });
}

/// Traffic counts while its connection is open, and stays counted after a ban has closed that.
pub fn traffic_counts_at_once_and_outlives_its_connection(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.connected(Setup::default()).await;
        let [near, far] = [&alice, &bob].map(|node| node.requests(Mode::Multiplexed, RequestOptions::default()));
        let transport = pair.transport.to_string().to_lowercase();
        let labels = [("direction", "in"), ("protocol", "/septa/rpc/contract/1.0.0"), ("transport", &transport)];
        select(pin!(ask(&near, &bob, 50_000)), pin!(answer(&far, &alice))).await;
        // The length, the kind and the number take five bytes.
        assert_eq!([&alice, &bob].map(|node| node.count("septa_stream_bytes_total", &labels)), [50_005; 2]);
        for name in ["septa_requests_total", "septa_request_seconds", "septa_dial_seconds", "septa_handshake_seconds"] {
            assert_eq!(alice.count(name, &[]), 1, "{name}");
        }
        select(pin!(ask(&near, &bob, 50_000)), pin!(answer(&far, &alice))).await;
        (0..4).for_each(|_| bob.report(&alice, Misbehaviour::InvalidMessage));
        pair.eventually(|| bob.count("septa_connections", &[]) == 0).await;
        assert_eq!((bob.count("septa_bans", &[]), bob.count("septa_stream_bytes_total", &labels)), (1, 100_010));
        assert_eq!(bob.count("septa_connections_ended_total", &[("phase", "open")]), 1);
        assert_eq!(bob.ban_cause(&alice), Some(Misbehaviour::InvalidMessage));
        let totals = bob.totals(&alice);
        assert_eq!((totals.messages_received, totals.messages_sent), (2, 2));
        assert!(totals.connections == 1 && totals.bytes_received > 100_010, "{totals:?}");
        assert_eq!(bob.count("septa_bytes_total", &[("direction", "in")]), totals.bytes_received);
        end([&alice, &bob]).await;
    });
}

/// A request and its response are a message each, in the totals of both ends.
pub fn requests_count_as_messages(ends: &Ends) {
    each_world(ends, async |World { alice, bob, near, far, .. }| {
        for _ in 0..3 {
            select(pin!(ask(near, bob, 10)), pin!(answer(far, alice))).await;
        }
        let unanswered = pin!(near.request(bob, b"?", LONG));
        let next = pin!(far.next());
        let Either::Right((taken, _)) = select(unanswered, next).await else { panic!("it has ended") };
        assert_eq!([alice.messages(bob), bob.messages(alice)], [(3, 4), (4, 3)]);
        taken.refuse("counted").unwrap();
    });
}

/// Lets bob give a response that no stream takes at once, and then `leave`. Returns whether it has arrived to `check`.
fn respond_and_leave(ends: &Ends, leave: impl AsyncFn(&Subject, &Subject), check: impl AsyncFn(&Subject, bool)) {
    let body = pattern(1_000_000);
    each_pair(ends, async |pair| {
        for mode in MODES {
            let [alice, bob] = pair.connected(Setup::default()).await;
            let near = alice.requests(mode, RequestOptions::default());
            let far = bob.requests(mode, RequestOptions::default());
            let respond = async {
                far.next().await.respond(&body).unwrap();
                leave(&bob, &alice).await;
            };
            let (response, ()) = join(near.request(&bob, b"?", LONG), respond).await;
            check(&bob, response.is_ok_and(|response| response == body)).await;
            end([&alice, &bob]).await;
        }
    });
}

/// The connection stays open until the response has left.
pub fn a_long_response_outlasts_a_shutdown_or_a_disconnect(ends: &Ends) {
    respond_and_leave(ends, async |bob, _| bob.shutdown().await, async |_, has_arrived| assert!(has_arrived));
    respond_and_leave(ends, async |bob, alice| bob.disconnect(alice), async |_, has_arrived| assert!(has_arrived));
}

/// The report comes before the events end.
pub fn a_response_that_misses_the_deadline_is_reported(ends: &Ends) {
    let check = async |bob: &Subject, has_arrived: bool| {
        if !has_arrived {
            bob.event(|event| matches!(event, Event::Undelivered(_)).then_some(())).await;
        }
    };
    respond_and_leave(ends, async |bob, _| bob.cut_off_after(Duration::ZERO).await, check);
}
