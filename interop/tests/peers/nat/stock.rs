//! Septa with stock relays, clients and AutoNAT peers.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{RELAY_IP, between, dialer, echoes, listener, relay, within};
use crate::{
    peer::{
        ANSWER, Peer,
        Program::{self, Go, Js, Rust, Septa},
    },
    transport::transport,
    wait::{until, until_listed},
};

pub(super) const HOMES: [&str; 2] = ["restricted", "restricted"];

/// Each end opens a stream on a circuit with the relay's default limits.
pub(super) async fn relayed([from, through, to]: [Program; 3]) {
    let (_relay, relay) = relay(through, "").await;
    let (mut listener, addr) = listener("b", to, &relay, "no-punch").await;
    let mut dialer = dialer("a", from, "no-punch").await;
    dialer.ask(&format!("dial {addr}")).await;
    echoes(&mut dialer, &listener, 10_000).await;
    echoes(&mut listener, &dialer, 10_000).await;
    assert_eq!(dialer.ask(&format!("path {}", listener.id())).await, "relayed");
}

/// Each end opens a stream with more bytes than the relay allows, also when it has gone.
pub(super) async fn punched([from, through, to]: [Program; 3]) {
    let (mut relay_peer, relay) = relay(through, "").await;
    let ((mut listener, addr), mut dialer) = (listener("b", to, &relay, "").await, dialer("a", from, "").await);
    if to == Go {
        // It starts the service when it finds that it has been observed, and ignores the circuits before that.
        until_listed(&mut listener, "protocols", "/libp2p/dcutr").await;
    } else if from == Go {
        // It checks that at growing intervals, so now it refuses the first punch.
        sleep(Duration::from_secs(2)).await;
    }
    dialer.ask(&format!("dial {addr}")).await;
    until_listed(&mut dialer, &format!("path {}", listener.id()), "direct").await;
    until_listed(&mut listener, &format!("path {}", dialer.id()), "direct").await;
    relay_peer.quit().await;
    until_streams_go_direct(&mut dialer, &listener).await;
    until_streams_go_direct(&mut listener, &dialer).await;
    echoes(&mut dialer, &listener, 200_000).await;
    echoes(&mut listener, &dialer, 200_000).await;
}

/// rust-libp2p opens a stream on any connection, and can keep a circuit for a moment after it has lost the relay.
async fn until_streams_go_direct(from: &mut Peer, to: &Peer) {
    if from.program == Rust {
        until(from, &format!("paths {}", to.id()), "no circuit", |paths| !paths.contains(&"relayed")).await;
    }
}

/// The relay quits, and starts again when the listener's pauses have reached their maximum.
async fn restarted([from, through, to]: [Program; 3]) {
    let (mut relay_peer, relay) = relay(through, "").await;
    let (listener, addr) = listener("b", to, &relay, "no-punch").await;
    relay_peer.quit().await;
    sleep(Duration::from_secs(if super::is_full() { 30 } else { 2 })).await;
    relay_peer.start_again(4001).await;
    let start = Instant::now();
    loop {
        // A new dialer has no backoff.
        let mut dialer = dialer("a", from, "no-punch").await;
        match dialer.try_ask(&format!("dial {addr}")).await {
            Ok(_) => {
                within(10, start);
                return echoes(&mut dialer, &listener, 10_000).await;
            }
            Err(error) => assert!(start.elapsed() < ANSWER, "{error}"),
        }
        // A dropped peer is killed but not awaited, and could still hold the port of the next one.
        dialer.quit().await;
        sleep(Duration::from_millis(250)).await;
    }
}

pub(super) async fn go_tests_septa() {
    between(["mapped", "restricted"], async {
        let (_relay, relay) = relay(Go, "").await;
        let (mut open, _) = listener("a", Septa, &relay, "").await;
        let mut closed = dialer("b", Septa, &relay).await;
        let (of_open, of_closed) = tokio::join!(open.ask("reachability"), closed.ask("reachability"));
        assert_eq!(of_open, format!("public DialedBack /ip4/192.0.0.110/{}/p2p/{}", transport(4001), open.id()));
        assert_eq!(of_closed, "behind-nat DialBackFailed");
    })
    .await;
}

pub(super) async fn septa_tests_go() {
    between(["mapped", "restricted"], async {
        let (_relay, relay) = relay(Septa, "").await;
        // The last address is not the client's, so it must pay for the dial.
        let tests = [("a", 110, "reachable"), ("b", 120, "unreachable"), ("b2", 110, "unreachable")];
        let mut clients = Vec::new();
        for (seed, (host, router, expected)) in (2..).zip(tests) {
            let mut client = Peer::start_in_lab(host, Go, seed, "nat").await;
            let addr = RELAY_IP.replace("101", &router.to_string());
            assert_eq!(client.ask(&format!("test {relay} /ip4/{addr}/{}", transport(4001))).await, expected, "{host}");
            clients.push(client);
        }
    })
    .await;
}

/// Names a test for each case with its dialer, relay and listener.
macro_rules! cases {
    ($($name:ident: $case:ident $programs:expr,)*) => {$(
        #[tokio::test]
        async fn $name() {
            super::between(super::HOMES, super::$case($programs)).await;
        }
    )*};
}

mod go {
    use super::{Go, Peer, Septa, between, echoes, relay, until_listed};

    cases! {
        relays_for_septa: relayed [Septa, Go, Septa],
        is_relayed_by_septa: relayed [Go, Septa, Go],
        dials_septa_through_septa: relayed [Go, Septa, Septa],
        punches_as_dialer: punched [Go, Septa, Septa],
        punches_as_listener: punched [Septa, Septa, Go],
        relays_a_punch: punched [Septa, Go, Septa],
        restarts_as_relay: restarted [Septa, Go, Septa],
    }

    #[tokio::test]
    async fn tests_the_addresses_of_septa() {
        super::go_tests_septa().await;
    }

    #[tokio::test]
    async fn has_its_addresses_tested_by_septa() {
        super::septa_tests_go().await;
    }

    /// With its defaults it reserves only when AutoNAT v1 has found it unreachable.
    #[tokio::test]
    async fn reserves_at_septa_by_itself_if_it_is_behind_a_nat() {
        between(["mapped", "restricted"], async {
            let (_relay, relay) = relay(Septa, "").await;
            let options = format!("nat auto-relay {relay}");
            let mut open = Peer::start_in_lab("a", Go, 4, &options).await;
            let mut closed = Peer::start_in_lab("b", Go, 5, &options).await;
            for client in [&mut open, &mut closed] {
                client.ask(&format!("dial {relay}")).await;
            }
            assert_eq!([open.ask("reachability").await, closed.ask("reachability").await], ["Public", "Private"]);
            until_listed(&mut closed, "addrs", &format!("{relay}/p2p-circuit")).await;
            open.ask(&format!("dial {relay}/p2p-circuit/p2p/{}", closed.id())).await;
            echoes(&mut open, &closed, 10_000).await;
        })
        .await;
    }
}

mod js {
    use super::{Js, Septa};

    cases! {
        relays_for_septa: relayed [Septa, Js, Septa],
        is_relayed_by_septa: relayed [Js, Septa, Js],
        dials_septa_through_septa: relayed [Js, Septa, Septa],
        relays_a_punch: punched [Septa, Js, Septa],
        restarts_as_relay: restarted [Septa, Js, Septa],
    }
}

mod rust {
    use super::{Rust, Septa};

    cases! {
        relays_for_septa: relayed [Septa, Rust, Septa],
        is_relayed_by_septa: relayed [Rust, Septa, Rust],
        dials_septa_through_septa: relayed [Rust, Septa, Septa],
        punches_as_dialer: punched [Rust, Septa, Septa],
        punches_as_listener: punched [Septa, Septa, Rust],
        relays_a_punch: punched [Septa, Rust, Septa],
        restarts_as_relay: restarted [Septa, Rust, Septa],
    }
}

mod septa {
    use super::Septa;

    cases! {
        restarts_as_relay: restarted [Septa, Septa, Septa],
    }
}
