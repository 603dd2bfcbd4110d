//! Connecting, ping, identify, reconnecting and shutting down.

use std::{
    assert_matches,
    future::poll_fn,
    sync::{Mutex, PoisonError},
    time::Duration,
};

use futures_util::future::{OptionFuture, join, join_all};
use septa_core::{
    Role,
    channel::handshake::{Party, Rejection},
    connection::{CloseReason, DialSecurity, HandshakeMode, Security, codes},
    multiaddr::Transport,
    node::{DialFailure, Event, Path, PeerState},
};
use septa_driver::runtime::{Transmit, UdpBind};

use super::{
    pair::{each_pair, end},
    pressure::fill,
    streams::{exchange, stream},
    subject::{Form, Setup, Subject},
};
use crate::{
    ends::{Ends, any_port},
    world::{ECHO, LONG, identity, pattern},
};

/// How often a case restarts because another process took the port of the stopped listener.
pub(super) const TRIES: usize = 10;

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
        alice
            .connect(&bob.addr.to_string().replace("/ip4/127.0.0.1", "/dns4/localhost").parse().unwrap())
            .await
            .unwrap();
        exchange(&alice, &bob, b"found").await;
        end([&alice, &bob]).await;
    });
}

/// Dialing a closed port or the wrong peer fails with the reason, and does not affect later dials.
pub fn a_dial_fails_with_its_reason(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.apart(Setup::default()).await;
        let of = |addr, number| pair.transport.at(addr).with_peer(identity(number).peer_id()).unwrap();
        let impostor = alice.connect(&of(bob.addr.socket().unwrap().1, 8)).await.unwrap_err();
        let [DialFailure::Closed(reason)] = &impostor[..] else { panic!("{impostor:?}") };
        assert!(reason.to_string().starts_with("another peer answered"), "{reason}");
        // Over UDP, a closed port is a silent one.
        if pair.transport != Transport::Quic {
            let closed = pair.listener.listen(any_port()).await.unwrap().local_addr().unwrap();
            let refused = alice.connect(&of(closed, 9)).await.unwrap_err();
            // Another test can have taken the port.
            assert_matches!(refused[..], [DialFailure::Refused | DialFailure::Closed(_)], "{refused:?}");
        }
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
        if pair.transport == Transport::Quic {
            let silent = pair.listener.bind_udp(UdpBind::unicast(any_port())).await.unwrap();
            let failures =
                alice.connect(&pair.transport.at(silent.local_addr().unwrap()).with_peer(bob.id).unwrap()).await;
            assert!(format!("{failures:?}").contains("no response over UDP"), "{failures:?}");
            // Its first packet begins a handshake that nobody continues.
            let mut first = [0; 1500];
            let len = poll_fn(|cx| silent.poll_recv(cx, &mut first)).await.unwrap().len;
            silent.try_send(&Transmit::new(bob.addr.socket().unwrap().1, &first[..len])).unwrap();
            let failed = |event| if let Event::HandshakeFailed { reason, .. } = event { Some(reason) } else { None };
            assert_eq!(bob.event(failed).await, CloseReason::UpgradeTimeout);
            return end([&alice, &bob]).await;
        }
        let mut silent = pair.listener.listen(any_port()).await.unwrap();
        let addr = pair.transport.at(silent.local_addr().unwrap()).with_peer(bob.id).unwrap();
        let failures = alice.connect(&addr).await.unwrap_err();
        let [DialFailure::Closed(of_dialer)] = &failures[..] else { panic!("{failures:?}") };
        // The TCP connection was established.
        poll_fn(|cx| silent.poll_accept(cx)).await.unwrap();

        let _silent = pair.dialer.connect(bob.addr.socket().unwrap().1).await.unwrap();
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
        drop(stream);
        let (_, mut inbound) = bob.accept().await;
        let (received, ()) = join(inbound.read_to_end(), alice.shutdown()).await;
        assert!(received == data);
        let reason = bob.event(|event| if let Event::Closed { reason, .. } = event { Some(reason) } else { None });
        assert_eq!(reason.await, CloseReason::Remote { code: codes::connection::SHUTDOWN });
        bob.shutdown().await;
    });
}

/// At its deadline, a shutdown abandons unread data and unfinished handshakes.
pub fn a_deadline_cuts_off_what_does_not_end(ends: &Ends) {
    each_pair(ends, async |pair| {
        let mut setup = Setup::default();
        setup.connections.drain_timeout = Duration::from_secs(10);
        let [alice, bob] = pair.connected(setup).await;
        let _silent = OptionFuture::from(alice.addr.socket_addr().map(|addr| pair.dialer.connect(addr))).await;
        let (mut stream, unread) = stream(&alice, &bob).await;
        fill(&alice, &bob, &mut stream).await;
        alice.cut_off_after(Duration::from_millis(5)).await;
        // Had the connection waited for its own timeout, it would have told the peer the reason.
        let reason = closed(&bob).await;
        assert!(!matches!(reason, CloseReason::Remote { .. }), "{reason:?}");
        drop(unread);
        bob.shutdown().await;
    });
}

async fn closed(node: &Subject) -> CloseReason {
    node.event(|event| if let Event::Closed { reason, .. } = event { Some(reason) } else { None }).await
}

/// With an application handshake, a peer is established once both have accepted each other. Either can reject.
pub fn both_applications_make_a_handshake(ends: &Ends) {
    each_pair(ends, async |pair| {
        let mut setup = Setup::default();
        setup.connections.handshake = HandshakeMode::APPLICATION;
        let [alice, bob] = pair.apart(setup.clone()).await;
        alice.keep(&bob);
        let (near, far) = join(alice.next_handshake(), bob.next_handshake()).await;
        near.send(b"alice");
        far.send(b"bob");
        assert_eq!([near.recv().await, far.recv().await], ["bob", "alice"]);
        join(near.finalize(), far.finalize()).await;
        alice.until_state(&bob, PeerState::Established).await;
        exchange(&alice, &bob, b"accepted").await;
        assert!(alice.identified(&bob, 0).await.info().public_key.is_some());

        let carol = pair.start_dialer(3, setup).await;
        carol.keep(&bob);
        let (_near, far) = join(carol.next_handshake(), bob.next_handshake()).await;
        assert_eq!(
            far.reject(7, "not today"),
            Some(Rejection { by: Party::Local, code: 7, reason: "not today".into() })
        );
        for (node, by) in [(&carol, Party::Remote), (&bob, Party::Local)] {
            assert_eq!(closed(node).await, CloseReason::HandshakeRejected { by, code: 7 });
        }
        end([&alice, &bob, &carol]).await;
    });
}

/// Many peers connect to one node at once, and each connection carries its own bytes.
pub fn two_hundred_connections_at_once(ends: &Ends) {
    const PEERS: u8 = 200;
    const AT_ONCE: usize = 50;
    // Several such tests at once would need more descriptors than a process usually may have.
    static ALONE: Mutex<()> = Mutex::new(());
    let _alone = ALONE.lock().unwrap_or_else(PoisonError::into_inner);
    each_pair(ends, async |pair| {
        let mut setup = Setup::default();
        (setup.config.max_per_prefix, setup.config.max_pending_per_prefix) = (PEERS.into(), 2 * AT_ONCE);
        // A slow machine may need long for this many handshakes; a long timeout delays nothing.
        (setup.config.dial_timeout, setup.connections.upgrade_timeout) = (LONG, LONG);
        setup.connections.negotiation_timeout = LONG;
        let (hub, mut peers) = (pair.start_listener(0, setup.clone()).await, Vec::new());
        for number in 1..=PEERS {
            peers.push(pair.start_dialer(number, setup.clone()).await);
        }
        for batch in peers.chunks(AT_ONCE) {
            let dials = join_all(batch.iter().map(|peer| peer.connect(&hub.addr))).await;
            assert!(dials.iter().all(Result::is_ok), "{dials:?}");
            pair.eventually(|| batch.iter().all(|peer| hub.link(peer).is_some())).await;
        }
        let mut streams = Vec::new();
        for peer in &peers {
            let mut stream = peer.open(&hub, &[ECHO]).await.unwrap();
            stream.write(peer.id.to_string().as_bytes()).await.unwrap();
            stream.finish();
            streams.push(stream);
        }
        for _ in &peers {
            let (peer, mut inbound) = hub.accept().await;
            assert_eq!(inbound.read_to_end().await, peer.to_string().as_bytes());
        }
        assert!(peers.iter().all(|peer| hub.link(peer).is_some()));
        drop(streams);
        end(peers.iter().chain([&hub])).await;
    });
}

/// The error for a peer without an address mentions no ban.
pub fn a_peer_without_an_address_is_not_called_banned(ends: &Ends) {
    each_pair(ends, async |pair| {
        let alice = pair.start_dialer(1, Setup::default()).await;
        let text = alice.refusal(identity(2).peer_id()).await;
        assert!(text.contains("no known address") && !text.contains("banned"), "{text}");
        alice.shutdown().await;
    });
}
