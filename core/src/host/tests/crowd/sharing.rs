//! Handlers, arriving requests and unsent responses.

use alloc::{vec, vec::Vec};

use bytes::Bytes;

use super::{Crowd, KINDS, Kind, PROTOCOL, SECOND, Settings, TIMEOUT};
use crate::{
    ProtocolId,
    host::{Event, StreamId},
    node::{self, UndeliveredCause},
    testing::hosts::peer,
    yamux::{MemoryLimits, MemoryPool},
};

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;

/// Begins a typed request by hand, so that the test decides when it ends and whether its response is read.
fn begin(crowd: &mut Crowd, client: usize, body: &[u8]) -> StreamId {
    let host = &mut crowd.net.hosts[client];
    let stream = host.open(crowd.net.now, &peer(0), &[ProtocolId::from_static(PROTOCOL)]).unwrap();
    assert_eq!(host.stream(stream).unwrap().write(body), Ok(body.len()));
    stream
}

fn ask_without_reading(crowd: &mut Crowd, client: usize) {
    let stream = begin(crowd, client, b"photo");
    crowd.net.hosts[client].stream(stream).unwrap().finish().unwrap();
}

fn with_hard_cap(hard_cap: usize) -> Settings {
    let mut settings = Settings::default();
    let memory = MemoryPool::new(MemoryLimits { hard_cap, window_loans: hard_cap / 2 });
    alloc::sync::Arc::make_mut(&mut settings.connection.yamux).memory = memory;
    settings
}

/// Returns the clients whose responses the server has reported as not taken.
fn losers(crowd: &Crowd) -> Vec<usize> {
    let reports = crowd.net.events[0].iter().filter_map(|event| match event {
        Event::Node(node::Event::Undelivered(report)) if report.cause == UndeliveredCause::NotTaken => report.peer,
        _ => None,
    });
    reports.filter_map(|loser| (1..crowd.requests.len()).find(|client| peer(*client) == loser)).collect()
}

#[test]
fn long_polls_at_the_limit_leave_each_peer_a_reserve() {
    let mut crowd = Crowd::connected(Kind::Named, 6, Settings::default());
    for client in 1..=5 {
        for _ in 0..224 {
            crowd.call(client, b"poll", TIMEOUT);
        }
    }
    crowd.net.wait(SECOND);
    assert_eq!(crowd.take().len(), 1024);

    for _ in 0..10 {
        crowd.call(6, b"quick", TIMEOUT);
    }
    crowd.net.wait(SECOND);
    assert_eq!(Vec::from_iter(crowd.take().iter().map(|request| request.peer)), [peer(6); 4]);
}

#[test]
fn a_stated_number_of_handlers_is_hard_and_goes_to_the_peer_with_the_fewest() {
    for kind in KINDS {
        let mut crowd = Crowd::connected(kind, 2, Settings::default());
        crowd.server().set_max_handlers(3);
        for _ in 0..10 {
            crowd.call(1, b"job", TIMEOUT);
        }
        crowd.net.wait(SECOND);
        let running = crowd.take();
        crowd.call(2, b"job", TIMEOUT);
        crowd.net.wait(SECOND);
        assert_eq!((running.len(), crowd.take().len()), (3, 0));

        crowd.server().respond(running[0].id, b"done").unwrap();
        assert_eq!(Vec::from_iter(crowd.take().iter().map(|request| request.peer)), [peer(2)]);
    }
}

#[test]
fn slow_uploads_hold_up_no_short_call_of_any_peer() {
    let mut settings = Settings::default();
    settings.requests.config.max_message_len = 16 * MIB;
    let mut crowd = Crowd::connected(Kind::Typed, 5, settings);
    for client in [1, 1, 2, 3, 4] {
        begin(&mut crowd, client, &[7; 100 * KIB]);
    }
    crowd.net.wait(SECOND);

    for client in [1, 5] {
        crowd.call(client, b"hi", TIMEOUT);
        crowd.serve(SECOND);
        assert_eq!(crowd.results(client), [Ok(())], "client {client}");
    }
}

#[test]
fn requests_that_fill_the_limit_half_received_all_arrive_and_few_wait_at_a_time() {
    for kind in KINDS {
        let mut settings = Settings::default();
        settings.requests.max_received_bytes_in_all = 100 * KIB;
        let mut crowd = Crowd::connected(kind, 4, settings);
        for client in [1, 2, 3, 4, 1, 2, 3, 4] {
            crowd.call(client, &vec![7; 300 * KIB], TIMEOUT);
        }
        crowd.net.wait(SECOND);
        let waiting = (1..=4).filter_map(|client| crowd.server().answering_stats(&peer(client)));
        assert_eq!(waiting.map(|stats| stats.waiting).sum::<usize>(), 1, "{kind:?}");

        crowd.serve(5 * SECOND);
        for client in 1..=4 {
            assert_eq!(crowd.results(client), [Ok(()), Ok(())], "{kind:?}");
        }
    }
}

#[test]
fn a_peer_with_many_unsent_responses_waits_and_others_do_not() {
    let mut crowd = Crowd::connected(Kind::Typed, 2, with_hard_cap(32 * MIB));
    for _ in 0..20 {
        ask_without_reading(&mut crowd, 1);
    }
    crowd.net.wait(SECOND);
    let mut answered = 0;
    while let Some(request) = crowd.server().next_request() {
        crowd.server().respond(request.id, vec![7; MIB]).unwrap();
        answered += 1;
    }
    assert_eq!(answered, 4);

    crowd.call(2, b"hi", TIMEOUT);
    crowd.serve(SECOND);
    assert_eq!(crowd.results(2), [Ok(())]);

    // The unread responses time out, which makes room.
    crowd.net.wait(2 * TIMEOUT);
    assert_eq!(crowd.take().len(), 16);
}

#[test]
fn beyond_the_cap_the_peer_with_the_most_loses_its_responses_and_both_ends_learn_it() {
    for kind in KINDS {
        let mut crowd = Crowd::connected(kind, 2, with_hard_cap(32 * MIB));
        crowd.call(2, b"photo", TIMEOUT);
        for _ in 0..24 {
            crowd.call(1, b"photo", TIMEOUT);
        }
        crowd.net.wait(SECOND);
        let requests = crowd.take();
        let failed = requests.iter().filter(|request| crowd.server().respond(request.id, vec![7; MIB]).is_err());
        assert!(failed.count() > 0, "{kind:?}");
        crowd.net.wait(2 * SECOND);

        assert_eq!((losers(&crowd), crowd.results(2)), (vec![1], vec![Ok(())]), "{kind:?}");
        let errors: Vec<_> = crowd.results(1).into_iter().filter_map(Result::err).collect();
        assert!(errors.len() >= 23, "{kind:?}: {errors:?}");
        for error in errors {
            assert_eq!((error.code(), error.is_unhandled()), ("lost", false));
            assert!(alloc::format!("{error}").contains("too many were unread"), "{error}");
        }
    }
}

#[test]
fn one_buffer_that_answers_many_requests_counts_once() {
    let mut crowd = Crowd::connected(Kind::Typed, 4, with_hard_cap(32 * MIB));
    for client in 1..=4 {
        for _ in 0..8 {
            ask_without_reading(&mut crowd, client);
        }
    }
    crowd.net.wait(SECOND);

    let update = Bytes::from(vec![7; MIB]);
    for request in crowd.take() {
        crowd.server().respond(request.id, &update).unwrap();
    }
    crowd.net.wait(SECOND);
    assert_eq!(losers(&crowd), [0; 0]);
}
