//! The life of mappings, with each protocol.

use alloc::{format, vec::Vec};
use core::net::{Ipv4Addr, SocketAddrV4};

use septa_core::Instant;

use crate::{
    MAX_LISTENERS,
    port_map::{
        DefaultRoute,
        Event::{Failing, Recovered},
        PortMapError,
    },
    testing::home::{Home, Quirk, ROUTE},
};

const LISTENERS: [&str; 2] = ["/ip4/0.0.0.0/tcp/4001", "/ip4/0.0.0.0/udp/4001/quic-v1"];
const MAPPED: [&str; 2] = ["/ip4/11.0.0.1/tcp/4001", "/ip4/11.0.0.1/udp/4001/quic-v1"];
const NEIGHBOUR: (SocketAddrV4, Instant) = (SocketAddrV4::new(Ipv4Addr::new(10, 0, 0, 3), 4001), Instant::NEVER);

/// A home with UPnP and one with NAT-PMP, in which nothing was sent yet.
fn homes() -> [Home; 2] {
    let mut homes = [true, false].map(Home::new);
    for home in &mut homes {
        home.listen(&LISTENERS);
    }
    homes
}

fn shut_down(home: &mut Home) {
    home.mapper.shutdown(home.now);
    home.pass(0);
    assert!(home.mapper.is_shut_down());
    assert_eq!(home.mapper.poll_timeout(), None);
}

#[test]
fn ports_are_mapped_at_once_and_stay_until_the_shutdown() {
    for mut home in homes() {
        home.router.max_lease = 6;
        assert_eq!(home.mapper.mapped_addrs(), None);
        home.pass(0);
        for _ in 0..700 {
            assert_eq!(home.mapped, MAPPED);
            assert_eq!(home.router.table.len(), 2);
            home.pass(1);
        }

        shut_down(&mut home);
        assert!(home.router.table.is_empty() && home.mapped.is_empty());
        assert_eq!(home.reports, []);
    }
}

#[test]
fn a_mapping_is_renewed_at_half_of_its_lease() {
    for mut home in [true, false].map(Home::new) {
        home.router.started = Some(home.now);
        home.pass(3600);
        home.listen(&LISTENERS);
        home.pass(299);
        assert_eq!(home.router.additions, 2);
        home.pass(1);
        assert_eq!(home.router.additions, 4);
    }
}

#[test]
fn a_restart_is_repaired_within_20_seconds_although_no_renewal_is_due() {
    for uptime in [0, 1, 20, 39, 100] {
        for mut home in homes() {
            home.router.started = Some(home.now);
            home.pass(uptime);
            home.router.table.clear();
            home.router.started = Some(home.now);
            home.pass(20);
            assert_eq!(home.router.table.len(), 2, "after {uptime} s");
        }
    }
}

#[test]
fn a_lease_that_a_upnp_router_has_shortened_is_renewed_in_time() {
    let [mut home, _] = homes();
    home.pass(0);
    for (_, until) in home.router.table.values_mut() {
        *until = home.now.saturating_add(super::secs(90));
    }
    for _ in 0..100 {
        home.pass(1);
        assert_eq!(home.router.table.len(), 2);
    }
    assert_eq!(home.router.additions, 4);
}

#[test]
fn a_port_is_removed_with_its_last_listener() {
    for mut home in homes() {
        let websocket = "/ip4/10.0.0.2/tcp/4001/ws";
        home.listen(&[LISTENERS[0], LISTENERS[1], websocket]);
        home.pass(0);
        home.listen(&[websocket]);
        home.pass(0);
        assert_eq!(home.mapped, ["/ip4/11.0.0.1/tcp/4001/ws"]);
        assert!(home.router.table.keys().eq([&(false, 4001)]));
    }
}

#[test]
fn listeners_that_do_not_face_the_router_are_not_mapped() {
    for listener in ["/ip4/127.0.0.1/tcp/1", "/ip6/::/tcp/1", "/ip4/172.17.0.1/tcp/1"] {
        let mut home = Home::new(true);
        home.listen(&[listener]);
        home.pass(60);
        assert_eq!(home.reports, [Failing(PortMapError::NoListener)]);
        assert_eq!(home.router.additions, 0);
    }
}

#[test]
fn a_public_machine_needs_no_mapping() {
    let [mut home, _] = homes();
    home.route = Some(DefaultRoute { local: Ipv4Addr::new(11, 0, 0, 2), ..ROUTE });
    home.pass(0);
    assert_eq!(home.mapper.mapped_addrs(), Some(Ok(Vec::new())));
    assert_eq!(home.router.additions, 0);
}

#[test]
fn a_port_that_is_taken_is_replaced_by_one_that_then_stays() {
    for mut home in homes() {
        home.router.table.insert((false, 4001), NEIGHBOUR);
        home.pass(0);
        let (_, port) = *home.router.table.keys().nth(1).unwrap();
        home.pass(100);
        assert_eq!(home.mapped, [&format!("/ip4/11.0.0.1/tcp/{port}"), MAPPED[1]]);
        assert_eq!(home.router.table.len(), 3);
    }
}

#[test]
fn a_port_that_a_neighbour_has_taken_meanwhile_is_not_removed() {
    for mut home in homes() {
        home.pass(0);
        home.router.table.insert((false, 4001), NEIGHBOUR);
        shut_down(&mut home);
        assert!(home.router.table.values().eq([&NEIGHBOUR]));
    }
}

#[test]
fn a_shutdown_at_any_moment_leaves_no_mapping() {
    for steps in 0..20 {
        for mut home in homes() {
            for _ in 0..steps {
                home.step(|_| {});
            }
            // The response to the last request is lost.
            home.step(Vec::clear);
            home.mapper.shutdown(home.now);
            home.pass(2);
            assert!(home.mapper.is_shut_down() && home.router.table.is_empty(), "after {steps} steps");
        }
    }
}

#[test]
fn mappings_that_have_outlasted_a_restart_are_removed() {
    let [mut home, _] = homes();
    home.pass(0);
    let stored = home.router.table.clone();
    home.router.restart();
    home.router.table = stored;
    shut_down(&mut home);
    assert!(home.router.table.is_empty());
}

#[test]
fn a_silent_router_delays_a_shutdown_for_two_seconds_and_is_reported() {
    let [_, mut home] = homes();
    home.pass(0);
    home.router.has_nat_pmp = false;
    home.mapper.shutdown(home.now);
    home.pass(2);
    assert!(home.mapper.is_shut_down());
    assert_eq!(home.reports, [Failing(PortMapError::NotRemoved(4001))]);
}

#[test]
fn a_permanent_mapping_is_added_only_when_it_is_missing() {
    let [mut home, _] = homes();
    home.router.quirk = Some(Quirk::OnlyPermanent);
    home.pass(100);
    assert_eq!(home.mapped, MAPPED);
    assert_eq!(home.router.additions, 3);

    home.router.table.clear();
    home.pass(20);
    assert_eq!(home.router.table.len(), 2);
    shut_down(&mut home);
    assert!(home.router.table.is_empty());
}

#[test]
fn a_router_that_fails_each_timed_lease_gets_permanent_mappings() {
    let [mut home, _] = homes();
    home.router.quirk = Some(Quirk::FailsTimedLeases);
    home.router.table.insert((true, 4001), NEIGHBOUR);
    home.pass(0);
    let mapped = home.mapped.clone();
    assert_eq!(mapped.len(), 2);
    assert_eq!(mapped[0], MAPPED[0]);

    home.pass(1000);
    assert_eq!(home.mapped, mapped);
    shut_down(&mut home);
    assert!(home.router.table.values().eq([&NEIGHBOUR]));
    assert_eq!(home.reports, []);
}

#[test]
fn a_passing_failure_leaves_no_permanent_mapping() {
    let is_timed = |home: &Home| home.router.table.values().all(|(_, until)| *until != Instant::NEVER);
    for failures in 1..20 {
        let [mut home, _] = homes();
        home.router.quirk = Some(Quirk::FailsFirst(failures));
        home.pass(0);
        assert!(failures >= 4 || is_timed(&home), "{failures} failures");

        home.pass(20);
        assert!(home.mapped.len() == 2 && is_timed(&home), "{failures} failures");
    }
}

#[test]
fn a_conflict_with_the_own_mapping_is_none() {
    let [mut home, _] = homes();
    home.router.quirk = Some(Quirk::RenewalConflicts);
    home.pass(700);
    assert_eq!(home.mapped, MAPPED);
    assert_eq!(home.router.table.len(), 2);
}

#[test]
fn a_restart_with_a_new_ip_is_repaired_without_a_report() {
    for mut home in homes() {
        home.pass(0);
        home.router.restart();
        home.router.external_ip = Ipv4Addr::new(11, 0, 0, 9);
        home.pass(20);
        assert_eq!(home.mapped, MAPPED.map(|addr| addr.replace("11.0.0.1", "11.0.0.9")));
        assert_eq!(home.router.table.len(), 2);
        assert_eq!(home.reports, []);
    }
}

#[test]
fn a_router_that_comes_late_and_leaves_is_reported_once_each_time() {
    let [mut home, _] = homes();
    home.router.has_upnp = false;
    home.pass(3);
    assert_eq!(home.mapper.mapped_addrs(), Some(Err(PortMapError::NoRouter)));

    home.pass(3600);
    home.router.has_nat_pmp = true;
    home.pass(22);
    assert_eq!(home.mapped, MAPPED);

    home.router.has_nat_pmp = false;
    home.pass(26);
    assert!(home.mapped.is_empty());
    assert_eq!(home.reports, [Failing(PortMapError::NoRouter), Recovered, Failing(PortMapError::NoRouter)]);
}

#[test]
fn a_machine_that_moves_maps_its_new_address() {
    for mut home in homes() {
        home.pass(0);
        home.route = None;
        home.pass(20);
        assert!(home.mapped.is_empty());

        let local = Ipv4Addr::new(10, 0, 0, 7);
        home.route = Some(DefaultRoute { local, gateway: None, ..ROUTE });
        home.router.restart();
        home.pass(1);
        assert_eq!(*home.router.table[&(true, 4001)].0.ip(), local);
        assert_eq!(home.reports, [Failing(PortMapError::NoRoute("offline".into())), Recovered]);
    }
}

#[test]
fn a_change_of_the_interfaces_does_not_wait_for_the_renewal() {
    let local = Ipv4Addr::new(10, 0, 0, 7);
    for ips in [&[local.into()][..], &[local.into(), ROUTE.local.into()]] {
        for mut home in homes() {
            home.mapper.handle_interfaces(home.now, &[ROUTE.local.into()]);
            home.pass(1);

            home.route = Some(DefaultRoute { local, ..ROUTE });
            home.mapper.handle_interfaces(home.now, ips);
            assert_eq!(home.mapper.mapped_addrs().is_some(), ips.contains(&ROUTE.local.into()));
            home.pass(0);
            assert_eq!(home.router.table.values().filter(|(to, _)| *to.ip() == local).count(), 2);
            assert!(home.mapped.len() == 2 && home.mapped != MAPPED, "{:?}", home.mapped);

            home.mapper.handle_interfaces(home.now, ips);
            assert!(home.mapper.poll_action().is_none());
        }
    }
}

#[test]
fn a_router_without_a_public_address_gets_no_mapping() {
    let carrier = Ipv4Addr::new(100, 64, 0, 2);
    let cases = [(carrier, PortMapError::DoubleNat(carrier)), (Ipv4Addr::UNSPECIFIED, PortMapError::NoExternalIp)];
    for (ip, error) in cases {
        for mut home in homes() {
            home.router.external_ip = ip;
            home.pass(100);
            assert_eq!(home.reports, [Failing(error.clone())]);
            assert!(home.mapped.is_empty() && home.router.table.is_empty());
        }
    }
}

#[test]
fn a_refused_port_is_reported_and_the_other_is_used() {
    let [upnp, nat_pmp] = homes();
    for (mut home, code, additions) in [(upnp, 606, 5), (nat_pmp, 2, 1)] {
        home.router.quirk = Some(Quirk::RefusesUdp);
        home.pass(0);
        assert_eq!(home.mapped, [MAPPED[0]]);
        assert_eq!(home.reports, [Failing(PortMapError::Refused { port: 4001, code })]);
        assert_eq!(home.router.additions, additions);
    }
}

#[test]
fn the_other_protocol_is_used_if_the_first_refuses() {
    let [mut home, _] = homes();
    home.router.has_nat_pmp = true;
    home.router.quirk = Some(Quirk::RefusesNatPmp);
    home.pass(0);
    assert_eq!(home.mapped, MAPPED);
    assert_eq!(home.reports, []);
}

#[test]
fn the_number_of_mappings_and_the_rate_of_renewals_are_bounded() {
    let mut home = Home::new(false);
    home.router.max_lease = 1;
    home.listen(&Vec::from_iter((1..=MAX_LISTENERS + 1).map(|port| format!("/ip4/0.0.0.0/tcp/{port}"))));
    home.pass(9);
    assert_eq!(home.router.additions, 10 * MAX_LISTENERS);
}
