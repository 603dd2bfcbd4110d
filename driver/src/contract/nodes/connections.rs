//! Connecting, ping, identify, reconnecting and shutting down.

use std::{future::poll_fn, time::Duration};

use septa_core::{
    Multiaddr, Role,
    connection::{CloseReason, DialSecurity, Security, codes},
    node::{DialFailure, Event, Path, PeerState},
};

use super::{
    pair::{each_pair, end},
    streams::exchange,
    subject::{Form, Setup},
};
use crate::contract::{
    ends::{Ends, any_port},
    world::{ECHO, identity, pattern},
};

/// How often a case restarts because another process took the port of the stopped listener.
const TRIES: usize = 10;

/// Both ends have the same view of their connection, and can ping each other.
pub fn both_ends_know_each_other(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.connected(Setup::default()).await;
        let (near, far) = (alice.link(&bob).unwrap(), bob.link(&alice).unwrap());
        assert_eq!([near.role, far.role], [Role::Dialer, Role::Listener]);
        assert_eq!([near.path, far.path], [Path::Direct; 2]);
        assert_eq!((&near.local, &near.remote), (&far.remote, &far.local));
        assert_eq!(near.remote.with_peer(bob.id).unwrap(), bob.addr);
        assert!(near.binding.is_some() && near.binding == far.binding);
        // More than the peer serves at a time, so each must end or share its stream.
        for _ in 0..12 {
            alice.ping(&bob).await;
            bob.ping(&alice).await;
        }
        end([&alice, &bob]).await;
    });
}

/// A listener takes whichever of Noise and TLS the dialer proposes.
pub fn the_dialer_chooses_the_security(ends: &Ends) {
    each_pair(ends, async |pair| {
        for security in [DialSecurity::Noise, DialSecurity::Tls] {
            let mut setup = Setup::default();
            setup.connections.dial_security = security;
            let (alice, bob) = (pair.start_dialer(1, setup).await, pair.start_listener(2, Setup::default()).await);
            alice.connect(&bob.addr).await.unwrap();
            exchange(&alice, &bob, b"secret").await;
            let agreed = alice.link(&bob).unwrap().security.unwrap();
            assert_eq!(agreed == Security::Noise, security == DialSecurity::Noise);
            assert_eq!(bob.link(&alice).unwrap().security, Some(agreed));
            end([&alice, &bob]).await;
        }
    });
}

/// Each end learns the other's key, signed address and protocols, and hears of a new protocol.
pub fn identify_reports_the_peer_and_its_changes(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.connected(Setup::default()).await;
        for (from, to) in [(&alice, &bob), (&bob, &alice)] {
            let mut known = from.identified(to, 0).await;
            assert_eq!(known.info().public_key.as_ref().map(|key| key.peer_id()), Some(to.id));
            assert_eq!(known.peer_record().unwrap().addrs(), [to.addr.clone().without_peer().unwrap()]);
            assert_eq!(known.info().observed_addr, Some(from.link(to).unwrap().local));
            assert!(
                known.info().protocols.contains(&ECHO) && !known.info().protocols.contains(&Form::Named.protocol())
            );
            let _channel = to.channel(Form::Named, Default::default());
            while !known.info().protocols.contains(&Form::Named.protocol()) {
                known = from.identified(to, known.revision()).await;
            }
        }
        end([&alice, &bob]).await;
    });
}

/// A name is resolved and its addresses tried.
pub fn a_name_leads_to_a_peer(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.apart(Setup::default()).await;
        let port = bob.addr.socket_addr().unwrap().port();
        alice.connect(&format!("/dns4/localhost/tcp/{port}/p2p/{}", bob.id).parse().unwrap()).await.unwrap();
        exchange(&alice, &bob, b"found").await;
        end([&alice, &bob]).await;
    });
}

/// Dialing a closed port or the wrong peer fails with the reason, and does not affect later dials.
pub fn a_dial_fails_with_its_reason(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.apart(Setup::default()).await;
        let of = |addr, number| Multiaddr::from_socket_addr(addr).with_peer(identity(number).peer_id()).unwrap();
        let impostor = alice.connect(&of(bob.addr.socket_addr().unwrap(), 8)).await.unwrap_err();
        assert!(matches!(impostor[..], [DialFailure::Closed(_)]), "{impostor:?}");
        let closed = pair.listener.listen(any_port()).await.unwrap().local_addr().unwrap();
        let refused = alice.connect(&of(closed, 9)).await.unwrap_err();
        // Another test can have taken the port.
        assert!(matches!(refused[..], [DialFailure::Refused | DialFailure::Closed(_)]), "{refused:?}");
        alice.connect(&bob.addr).await.unwrap();
        end([&alice, &bob]).await;
    });
}

/// Both a dialer and a listener time out on a silent peer.
pub fn a_silent_peer_is_given_up(ends: &Ends) {
    each_pair(ends, async |pair| {
        let mut setup = Setup::default();
        setup.connections.upgrade_timeout = Duration::from_millis(50);
        let [alice, bob] = pair.apart(setup).await;
        let mut silent = pair.listener.listen(any_port()).await.unwrap();
        let addr = Multiaddr::from_socket_addr(silent.local_addr().unwrap()).with_peer(bob.id).unwrap();
        let failures = alice.connect(&addr).await.unwrap_err();
        let [DialFailure::Closed(of_dialer)] = &failures[..] else { panic!("{failures:?}") };
        // The TCP connection was established.
        poll_fn(|cx| silent.poll_accept(cx)).await.unwrap();

        let _silent = pair.dialer.connect(bob.addr.socket_addr().unwrap()).await.unwrap();
        let failed = |event| if let Event::HandshakeFailed { reason, .. } = event { Some(reason) } else { None };
        for reason in [of_dialer.clone(), bob.event(failed).await] {
            assert_eq!(reason, CloseReason::UpgradeTimeout);
        }
        end([&alice, &bob]).await;
    });
}

/// A node reconnects to a kept peer as soon as that listens again.
pub fn a_lost_peer_is_dialed_again(ends: &Ends) {
    each_pair(ends, async |pair| {
        for _ in 0..TRIES {
            let [alice, bob] = pair.apart(Setup::default()).await;
            alice.keep(&bob);
            alice.until_state(&bob, PeerState::Established).await;
            bob.shutdown().await;
            alice.until_state(&bob, PeerState::Backoff).await;
            let Some(bob) = pair.try_listener(2, Setup { listen: bob.addr, ..Setup::default() }).await else {
                alice.shutdown().await;
                continue;
            };
            alice.until_state(&bob, PeerState::Established).await;
            exchange(&alice, &bob, b"found again").await;
            return end([&alice, &bob]).await;
        }
        panic!("another process takes every port");
    });
}

/// A shutdown sends the written data, and then tells the peer why the connection ends.
pub fn a_shutdown_sends_the_written_data_first(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.connected(Setup::default()).await;
        let (mut stream, data) = (alice.open(&bob, &[ECHO]).await.unwrap(), pattern(200_000));
        stream.write(&data).await.unwrap();
        stream.finish();
        let (_, mut inbound) = bob.accept().await;
        let (received, ()) = futures_util::future::join(inbound.read_to_end(), alice.shutdown()).await;
        assert!(received == data);
        let reason = bob.event(|event| if let Event::Closed { reason, .. } = event { Some(reason) } else { None });
        assert_eq!(reason.await, CloseReason::Remote { code: codes::connection::SHUTDOWN });
        bob.shutdown().await;
    });
}
