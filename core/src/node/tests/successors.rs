//! Which connection stays when a peer announces its shutdown, and when this node announces its own.

use core::{iter::from_fn, time::Duration};
use std::boxed::Box;

use super::{
    circuits::{RETIRE, both_ends, circuit},
    driver::{Driver, addr, peer},
};
use crate::{
    ConnectionId, PeerId,
    connection::CloseReason,
    link::{ConnectionMessage, NodeMessage, Report},
    node::{Config, Event, Intent, Scope, Shutdown},
};

const SECOND: Duration = Duration::from_secs(1);

impl Driver {
    fn hear_notice(&mut self, id: ConnectionId) {
        self.tell(id, NodeMessage::Report(Box::new(Report { is_shutting_down: true, ..Report::default() })));
    }

    /// Opens a connection whose first frames have the notice.
    fn open_with_notice(&mut self, peer: PeerId) -> ConnectionId {
        let id = self.incoming(2);
        self.secure(id, peer);
        self.take(id);
        self.tell(id, NodeMessage::Opened { is_ready: true, is_shutting_down: true });
        id
    }

    fn sends_notice(&mut self, id: ConnectionId) -> bool {
        from_fn(|| self.take(id))
            .any(|message| matches!(message, ConnectionMessage::Policy { is_shutting_down: true, .. }))
    }
}

#[test]
fn a_process_that_is_shutting_down_displaces_no_other_one() {
    for is_relayed in [false, true] {
        for (mut driver, remote) in both_ends() {
            let running = if is_relayed { driver.relayed(circuit(), remote) } else { driver.direct(1, remote) };
            let draining = driver.open_with_notice(remote);
            assert_eq!(driver.node.connection_to(&remote), Some(running));

            driver.answer_probe(running);
            driver.retire_to_standby(draining);
            assert_eq!((driver.node.connection_to(&remote), driver.take(running)), (Some(running), None));
        }
    }
}

#[test]
fn it_displaces_a_connection_that_is_dead() {
    for (mut driver, remote) in both_ends() {
        let dead = driver.direct(1, remote);
        let draining = driver.open_with_notice(remote);
        driver.wait(SECOND);

        assert_eq!(from_fn(|| driver.take(dead)).last(), Some(RETIRE));
        assert_eq!(driver.node.connection_to(&remote), Some(draining));
    }
}

#[test]
fn a_notice_brings_back_the_connection_that_its_sender_has_displaced() {
    for (mut driver, remote) in both_ends() {
        let displaced = driver.direct(1, remote);
        let draining = driver.direct(2, remote);
        driver.wait(Config::default().settle_timeout);
        driver.retire_to_standby(displaced);
        assert_eq!(driver.node.connection_to(&remote), Some(draining));

        driver.hear_notice(draining);
        assert_eq!(driver.node.connection_to(&remote), Some(displaced));
    }
}

#[test]
fn the_next_process_is_dialed_with_backoff_and_without_a_report() {
    let mut driver = Driver::new(Config::default());
    let old = driver.reach(peer(5));
    driver.hear_notice(old);

    for seconds in [1, 2, 4, 8] {
        let pause = driver.sleep().unwrap();
        assert!((seconds * SECOND..=seconds * SECOND * 5 / 4).contains(&pause), "{pause:?}");
        driver.fail(driver.only_dial());
    }
    assert!(!driver.take_events().iter().any(|event| matches!(event, Event::DialFailed { .. })));

    driver.sleep();
    let new = driver.dialed(driver.only_dial()).unwrap().id().unwrap();
    driver.open(new, peer(5));
    assert_eq!(driver.node.connection_to(&peer(5)), Some(new));
    driver.wait(600 * SECOND);
    assert!(driver.dials.is_empty());

    // The old process returns if the new one ends, and the search begins again.
    driver.retire_to_standby(old);
    driver.close(new, CloseReason::Eof);
    assert_eq!(driver.node.connection_to(&peer(5)), Some(old));
    driver.wait(2 * SECOND);
    driver.only_dial();
}

#[test]
fn the_next_process_of_a_peer_that_is_not_kept_is_dialed_only_for_a_machine() {
    for (is_for_machine, by_address) in [(false, false), (false, true), (true, false), (true, true)] {
        let mut driver = Driver::new(Config::default());
        driver.call(|node, now| {
            node.add_peer(now, peer(5), &[addr(1)], Intent::Dormant).unwrap();
            match (is_for_machine, by_address) {
                (false, false) => node.connect(now, peer(5)).unwrap(),
                (false, true) => node.dial_addr(now, &addr(1), Scope::Machine).unwrap(),
                (true, false) => node.connect_for_machine(now, peer(5)).unwrap(),
                (true, true) => node.dial_addr_for_machine(now, &addr(1), Scope::Machine).unwrap(),
            }
        });
        let old = driver.dialed(driver.only_dial()).unwrap().id().unwrap();
        driver.open(old, peer(5));

        driver.hear_notice(old);
        driver.wait(2 * SECOND);
        assert_eq!(driver.dials.len(), usize::from(is_for_machine));
    }
}

#[test]
fn the_notice_takes_the_current_connection_last() {
    let mut driver = Driver::new(Config::default());
    let connections = [driver.relayed(circuit(), peer(5)), driver.direct(1, peer(5))];
    driver.call(|node, _| Shutdown::default().begin(crate::Instant::NEVER, node));
    assert_eq!(connections.map(|id| driver.sends_notice(id)), [true, false]);

    driver.wait(SECOND);
    assert!(driver.sends_notice(connections[1]));
}
