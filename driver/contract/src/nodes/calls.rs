//! The rules by which requests and `open` survive a deployment.

use std::{pin::pin, time::Duration};

use futures_util::future::{Either, join, join_all, select};
use septa_driver::{
    node::{Event, UndeliveredCause},
    requests::{RequestError, RequestOptions},
};

use super::{
    connections::TRIES,
    pair::{Pair, each_pair, end},
    requests::MODES,
    subject::{Mode, Requests, Setup, Subject},
};
use crate::{
    ends::Ends,
    world::{ECHO, LONG, MOMENT},
};

fn each_mode(ends: &Ends, case: impl AsyncFn(&Pair<'_>, Mode)) {
    each_pair(ends, async |pair| {
        for mode in MODES {
            println!("{mode:?}");
            case(pair, mode).await;
        }
    });
}

fn requests(node: &Subject, mode: Mode) -> Requests {
    node.requests(mode, RequestOptions::default())
}

async fn echo_one(requests: &Requests) {
    let request = requests.next().await;
    let (_, body) = request.parts();
    request.respond(&body).unwrap();
}

/// A request that was taken is answered with the help of another peer, while new ones are refused as not handled.
pub fn a_shutdown_drains(ends: &Ends) {
    each_mode(ends, async |pair, mode| {
        let [alice, bob] = pair.connected(Setup::default()).await;
        let carol = pair.start_listener(3, Setup::default()).await;
        let [near, far, backend] = [&alice, &bob, &carol].map(|node| requests(node, mode));
        bob.know(&carol, &carol.addr);

        let serve = async {
            let request = far.next().await;
            let work = async {
                // The deadline can fall into the round trip of an attempt.
                for round in 1.. {
                    match near.request(&bob, b"late", MOMENT * round).await.unwrap_err() {
                        error @ RequestError::PeerShuttingDown { .. } if error.is_unhandled() => break,
                        // The server has only just begun to serve, so identify can lag behind for a second.
                        error @ RequestError::Unsupported { .. } => assert!(error.is_unhandled()),
                        error => assert_eq!(error, RequestError::TimedOut { peer: bob.id }),
                    }
                }
                let (result, ()) = join(far.request(&carol, b"done", LONG), echo_one(&backend)).await;
                request.respond(&result.unwrap()).unwrap();
            };
            join(bob.shutdown(), work).await;
        };
        assert_eq!(join(near.request(&bob, b"job", LONG), serve).await.0.unwrap(), "done");
        end([&alice, &carol]).await;
    });
}

/// The server reports it, and the client learns that it may have been handled.
pub fn work_that_misses_the_deadline_is_reported(ends: &Ends) {
    each_mode(ends, async |pair, mode| {
        let [alice, bob] = pair.connected(Setup::default()).await;
        let [near, far] = [&alice, &bob].map(|node| requests(node, mode));
        let serve = async {
            let _request = far.next().await;
            bob.cut_off_after(MOMENT).await;
        };
        let (response, ()) = join(near.request(&bob, b"job", LONG), serve).await;
        assert!(!response.unwrap_err().is_unhandled());

        let report = bob.event(|event| match event {
            Event::Undelivered(report) if report.cause == UndeliveredCause::Unanswered => Some(report),
            _ => None,
        });
        let report = report.await;
        assert_eq!((report.peer, report.messages), (Some(alice.id), 1));
        end([&alice]).await;
    });
}

/// A request that the old server had queued, and a stream that it has refused, both reach the new one.
pub fn calls_follow_their_peer_through_a_restart(ends: &Ends) {
    each_mode(ends, async |pair, mode| {
        for _ in 0..TRIES {
            let [alice, bob] = pair.connected(Setup::default()).await;
            let [near, _far] = [&alice, &bob].map(|node| requests(node, mode));
            let mut request = pin!(near.request(&bob, b"job", LONG));
            let queued = pin!(pair.eventually(|| bob.count("septa_requests_queued", &[]) == 1));
            assert!(matches!(select(request.as_mut(), queued).await, Either::Right(_)));

            let restart = pin!(async {
                bob.shutdown().await;
                pair.try_listener(2, Setup { listen: bob.addr.clone(), ..Setup::default() }).await
            });
            let calls = pin!(join(request, alice.dial_and_open(&bob, ECHO)));
            let Either::Left((Some(new_bob), calls)) = select(restart, calls).await else {
                // Another process has taken the port.
                end([&alice, &bob]).await;
                continue;
            };

            let far = requests(&new_bob, mode);
            let ((response, stream), ()) = join(calls, echo_one(&far)).await;
            assert_eq!(response.unwrap(), "job");
            assert_eq!(stream.unwrap().protocol(), Some(ECHO));
            assert_eq!(new_bob.accept().await.0, alice.id);
            return end([&alice, &new_bob]).await;
        }
        panic!("the calls have ended before the restart, or another process takes every port");
    });
}

/// A request of bytes dials a known peer, but not one that the application has disconnected.
pub fn a_request_dials_unless_its_peer_was_disconnected(ends: &Ends) {
    each_mode(ends, async |pair, mode| {
        let [alice, bob] = pair.apart(Setup::default()).await;
        let [near, far] = [&alice, &bob].map(|node| requests(node, mode));
        alice.know(&bob, &bob.addr);
        assert_eq!(join(near.request(&bob, b"job", LONG), echo_one(&far)).await.0.unwrap(), "job");

        alice.disconnect(&bob);
        pair.eventually(|| alice.count("septa_connections", &[]) == 0).await;
        assert_eq!(near.request(&bob, b"job", MOMENT).await, Err(RequestError::NotConnected { peer: bob.id }));
        assert_eq!(alice.count("septa_connections", &[]), 0);
        end([&alice, &bob]).await;
    });
}

/// After one request has waited in vain, the next fails with its own dial, long before its deadline.
pub fn a_departed_peer_is_waited_for_once(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.apart(Setup::default()).await;
        let [near, far] = [&alice, &bob].map(|node| requests(node, Mode::Multiplexed));
        alice.know(&bob, &bob.addr);
        assert_eq!(join(near.request(&bob, b"job", LONG), echo_one(&far)).await.0.unwrap(), "job");
        end([&bob]).await;
        pair.eventually(|| alice.count("septa_connections", &[]) == 0).await;

        assert!(near.request(&bob, b"job", MOMENT).await.unwrap_err().is_unhandled());
        let began = pair.dialer.now();
        assert!(near.request(&bob, b"job", LONG).await.unwrap_err().is_unhandled());
        assert!(pair.dialer.now().saturating_duration_since(began) < LONG);
        end([&alice]).await;
    });
}

/// A wrong key, a denial and a ban end even a call without a deadline.
pub fn a_lasting_cause_is_reported_at_once(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.apart(Setup::default()).await;
        let carol = pair.start_listener(3, Setup::default()).await;
        let near = requests(&alice, Mode::Exchanges);
        let check = async |peer: &Subject, code| {
            let error = near.request(peer, b"job", Duration::MAX).await.unwrap_err();
            assert_eq!(error.code(), code, "{error}");
            assert_eq!(alice.dial_and_open(peer, ECHO).await.err(), Some(code));
        };

        alice.know(&carol, &bob.addr);
        check(&carol, "wrong_peer").await;

        bob.ban(alice.id);
        alice.know(&bob, &bob.addr);
        check(&bob, "denied").await;

        alice.ban(carol.id);
        check(&carol, "banned").await;
        end([&alice, &bob, &carol]).await;
    });
}

/// The server holds all of them before it answers the first.
pub fn two_hundred_calls_run_at_once(ends: &Ends) {
    each_mode(ends, async |pair, mode| {
        let [alice, bob] = pair.connected(Setup::default()).await;
        let [near, far] = [&alice, &bob].map(|node| requests(node, mode));
        let serve = async {
            let mut held = Vec::new();
            while held.len() < 200 {
                held.push(far.next().await);
            }
            for request in held {
                request.respond(b"done").unwrap();
            }
        };
        let (responses, ()) = join(join_all((0..200).map(|_| near.request(&bob, b"job", LONG))), serve).await;
        assert_eq!(responses, vec![Ok("done".into()); 200]);
        end([&alice, &bob]).await;
    });
}
