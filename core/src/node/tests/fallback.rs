//! A given address is also tried over the other transport.

use std::{time::Duration, vec::Vec};

use super::driver::{Driver, addr, peer};
use crate::{
    multiaddr::notation::over_quic,
    node::{Config, Dialed, Event, Intent, Scope},
};

const DELAY: Duration = Duration::from_secs(2);

fn driver() -> Driver {
    let mut driver = Driver::new(Config::default());
    driver.node.enable_quic();
    driver.node.set_transport_fallback(DELAY);
    driver
}

fn dialing(scope: Scope) -> Driver {
    let mut driver = driver();
    driver.call(|node, now| node.dial_addr(now, &addr(1), scope)).unwrap();
    driver
}

fn outcome(driver: &mut Driver) -> Dialed {
    for event in driver.take_events() {
        if let Event::AddrDialed { outcome, .. } = event {
            return outcome;
        }
    }
    panic!("the dial has not ended");
}

#[test]
fn each_transport_follows_the_other_after_the_delay() {
    let quic = over_quic(&addr(1)).unwrap();
    for order in [[addr(1), quic.clone()], [quic, addr(1)]] {
        let mut driver = driver();
        driver.call(|node, now| node.add_peer(now, peer(3), &order[..1], Intent::Persistent)).unwrap();
        assert_eq!(driver.sleep(), Some(DELAY));
        assert_eq!(Vec::from_iter(driver.dials.into_values()), order);
    }
}

#[test]
fn the_dial_ends_as_soon_as_either_has_reached_a_peer() {
    for wait in [Duration::ZERO, DELAY] {
        let mut driver = dialing(Scope::Machine);
        driver.wait(wait);
        let newest = *driver.dials.keys().next_back().unwrap();
        let connection = driver.dialed(newest).unwrap().id().unwrap();
        driver.open(connection, peer(3));
        assert_eq!(outcome(&mut driver).reached, [peer(3)]);
        assert!(driver.dials.is_empty());
    }
}

#[test]
fn a_silent_fallback_delays_a_failure_by_a_second_and_is_not_reported() {
    for wait in [Duration::ZERO, DELAY] {
        let mut driver = dialing(Scope::Machine);
        let given = driver.only_dial();
        driver.wait(wait);
        driver.fail(given);
        driver.dialed(driver.only_dial()).unwrap();

        assert_eq!(driver.sleep(), Some(Duration::from_secs(1)));
        assert_eq!(Vec::from_iter(outcome(&mut driver).failed.into_iter().map(|failed| failed.addr)), [addr(1)]);
    }
}

#[test]
fn the_address_of_a_stranger_has_no_fallback() {
    let mut driver = dialing(Scope::Network);
    driver.fail(driver.only_dial());
    assert!(driver.dials.is_empty());
}
