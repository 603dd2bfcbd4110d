//! Three times the load that a server can do.

use alloc::{collections::VecDeque, vec::Vec};
use core::time::Duration;

use super::{Crowd, KINDS, Kind, SECOND, Settings};
use crate::{
    Instant,
    requests::{InboundId, RequestError},
};

const TICK: Duration = Duration::from_millis(20);
const TIMEOUT: Duration = Duration::from_secs(2);

/// A server whose handlers each take `ticks` ticks, and what its clients have seen.
struct Load {
    crowd: Crowd,
    ticks: u32,
    running: VecDeque<(Instant, InboundId)>,
    handled: usize,
    successes: usize,
    errors: Vec<RequestError>,
}

impl Load {
    fn new(crowd: Crowd, ticks: u32) -> Self {
        Self { crowd, ticks, running: VecDeque::new(), handled: 0, successes: 0, errors: Vec::new() }
    }

    fn with_one_worker(kind: Kind, clients: usize) -> Self {
        let mut crowd = Crowd::connected(kind, clients, Settings::default());
        crowd.server().set_max_handlers(1);
        Self::new(crowd, 3)
    }

    /// Lets a tick pass, and counts the results of the first `clients`.
    fn tick(&mut self, clients: usize) {
        self.crowd.net.wait(TICK);
        let now = self.crowd.net.now;
        while let Some((_, id)) = self.running.front().copied().filter(|(end, _)| *end <= now) {
            self.running.pop_front();
            self.handled += 1;
            // The caller may have given up.
            let _ = self.crowd.server().respond(id, b"done");
        }
        for request in self.crowd.take() {
            self.running.push_back((now.saturating_add(TICK * self.ticks), request.id));
        }

        for result in (1..=clients).flat_map(|client| self.crowd.results(client)) {
            match result {
                Ok(()) => self.successes += 1,
                Err(error) => self.errors.push(error),
            }
        }
    }

    /// Makes a call in each tick, from each client in turn.
    fn offer(&mut self, clients: usize, ticks: usize) {
        for tick in 0..ticks {
            self.crowd.call(1 + tick % clients, b"job", TIMEOUT);
            self.tick(clients);
        }
    }

    #[track_caller]
    fn assert_refused_early(&self) {
        let refused = self.errors.iter().filter(|error| error.code() == "overloaded" && error.is_unhandled()).count();
        assert!(refused * 10 >= self.errors.len() * 9, "{refused} of {}", self.errors.len());
    }

    #[track_caller]
    fn assert_useful(&self, capacity: usize) {
        let Self { handled, successes, .. } = *self;
        assert!(successes * 10 >= handled.max(capacity) * 9, "{successes} of {handled} were useful, of {capacity}");
    }
}

#[test]
fn the_excess_of_a_few_clients_is_refused_early_as_not_handled() {
    for kind in KINDS {
        let mut load = Load::with_one_worker(kind, 2);
        load.offer(2, 900);
        load.assert_useful(300);
        load.assert_refused_early();
    }
}

#[test]
fn a_crowd_in_which_each_client_calls_seldom_is_served_in_time() {
    let mut load = Load::with_one_worker(Kind::Typed, 120);
    load.offer(120, 900);
    load.assert_useful(300);
    load.assert_refused_early();
}

#[test]
fn a_caller_with_more_time_than_the_crowd_outlasts_the_overload() {
    let mut load = Load::with_one_worker(Kind::Typed, 121);
    load.offer(120, 240);
    load.crowd.call(121, b"job", 30 * SECOND);
    load.offer(120, 1000);
    for _ in 0..200 {
        load.tick(120);
    }
    assert_eq!(load.crowd.results(121), [Ok(())]);
}

#[test]
fn a_client_at_its_own_limit_sends_no_request_that_is_too_late() {
    for kind in KINDS {
        let mut settings = Settings::default();
        settings.requests.config.max_answering = 5;
        settings.requests.config.max_pending = 5;
        let mut load = Load::new(Crowd::connected(kind, 1, settings), 15);
        load.offer(1, 1500);
        load.assert_useful(450);
    }
}

#[test]
fn the_batch_of_a_patient_client_survives_the_overload_of_another() {
    let mut load = Load::with_one_worker(Kind::Typed, 2);
    for _ in 0..100 {
        load.crowd.call(2, b"job", 60 * SECOND);
    }
    load.offer(1, 700);
    assert_eq!(load.crowd.results(2), [const { Ok(()) }; 100]);
}

#[test]
fn a_client_that_cancels_in_a_rhythm_still_gets_its_last_request_answered() {
    for kind in KINDS {
        let mut crowd = Crowd::connected(kind, 1, Settings::default());
        crowd.server().set_max_handlers(1);
        crowd.call(1, b"slow", 10 * SECOND);
        crowd.net.wait(SECOND);
        let running = crowd.take();

        // As in a search box, each query replaces the one before.
        for _ in 0..5 {
            let query = crowd.call(1, b"query", 10 * SECOND);
            crowd.net.wait(SECOND / 10);
            crowd.net.hosts[1][crowd.requests[1]].cancel(query);
        }
        crowd.call(1, b"last query", 10 * SECOND);
        crowd.net.wait(3 * SECOND);

        crowd.server().respond(running[0].id, b"done").unwrap();
        crowd.serve(2 * SECOND);
        assert_eq!(crowd.results(1), [Ok(()), Ok(())], "{kind:?}");
    }
}

#[test]
fn a_burst_that_fits_its_timeout_is_served_whole_after_an_overload() {
    let mut load = Load::with_one_worker(Kind::Typed, 1);
    load.offer(1, 300);
    for _ in 0..50 {
        load.tick(1);
    }

    load.errors.clear();
    for _ in 0..25 {
        load.crowd.call(1, b"job", TIMEOUT);
    }
    for _ in 0..120 {
        load.tick(1);
    }
    assert_eq!(load.errors, []);
}
