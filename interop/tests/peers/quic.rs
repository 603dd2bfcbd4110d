//! QUIC with stock peers: the cases of the other tables, with peers that listen on nothing else.

use crate::{
    cases::idle_time,
    gossip::steps::{TOPIC, both_ways, connect, subscriber},
    peer::{Peer, Program},
};

macro_rules! table {
    ($($peer:ident: $program:ident)*) => {$(
        mod $peer {
            use crate::{cases, gossip, peer::Program::{$program, Septa}, transport::{both_roles, over}};

            both_roles! { Quic, $program:
                each_learns_who_the_other_is
                echoes_of_nothing_to_a_mebibyte
                echoes_16_mebibytes
                loses_no_byte_of_1000_replies
                two_hundred_streams_at_once
                a_handler_may_close_without_reading
            }
            over! { Quic:
                every_key_type: cases::every_key_type($program),
                both_dial_at_once: cases::both_dial_at_once($program),
                an_idle_connection_stays: super::an_idle_connection_stays($program),
                a_wrong_peer_is_named: super::a_wrong_peer_is_named($program),
                gossip_is_exchanged_and_forwarded: gossip::cases::signed_on_1_2($program),
                gossip_has_long_frames: gossip::cases::long_frames_each_followed_by_another($program),
                it_serves_the_dht: crate::dht::all_find_what_only_one_knows($program, &[Septa, $program]),
                septa_serves_the_dht: crate::dht::all_find_what_only_one_knows(Septa, &[Septa, $program]),
            }
        }
    )*};
}

table! {
    go: Go
    rust: Rust
}

/// Its quic-go panics as a listener when it is built with a current Go, so it only dials.
mod old_go {
    use crate::{cases, peer::Program::OldGo, transport::over};

    over! { Quic:
        echoes_16_mebibytes: cases::septa_listens(OldGo, cases::echoes_16_mebibytes),
        loses_no_byte_of_1000_replies: cases::septa_listens(OldGo, cases::loses_no_byte_of_1000_replies),
    }
}

/// With gossip, because rust-libp2p closes a connection that has no stream. Neither end would dial again.
async fn an_idle_connection_stays(program: Program) {
    let idle = async |dialer, listener| {
        let (mut dialer, mut listener) = (subscriber(dialer, 1, "").await, subscriber(listener, 2, "").await);
        connect(&mut dialer, &mut listener).await;
        tokio::time::sleep(idle_time()).await;
        both_ways(&mut dialer, &mut listener, TOPIC, "late:20").await;
    };
    tokio::join!(idle(Program::Septa, program), idle(program, Program::Septa));
}

async fn a_wrong_peer_is_named(program: Program) {
    let (mut septa, mut stock) = (Peer::start(Program::Septa, 1).await, Peer::start(program, 2).await);
    let stranger = septa_driver::adapter::new_identity().unwrap().peer_id().to_string();
    let error = septa.try_ask(&format!("dial {}", stock.addr.replace(stock.id(), &stranger))).await.unwrap_err();
    assert!(error.contains(&format!("expected peer {stranger}, found {}", stock.id())), "{error}");
    let error = stock.try_ask(&format!("dial {}", septa.addr.replace(septa.id(), &stranger))).await.unwrap_err();
    assert!(error.contains(septa.id()), "{error}");
}

mod kubo {
    use std::assert_matches;

    use futures::future::try_join_all;
    use septa_core::{Multiaddr, connection::Security};
    use septa_driver::{
        Node,
        dht::{Dht, Key},
    };

    use crate::{cases::idle_time, kubo::Kubo, netns::isolated};

    async fn septa() -> (Node, String) {
        let node = septa_tokio::build_node(Node::builder(septa_driver::adapter::new_identity().unwrap())).unwrap();
        let addr = node.bind("/ip4/127.0.0.1/udp/0/quic-v1").await.unwrap();
        (node, addr.to_string())
    }

    async fn addr_of(kubo: &Kubo) -> Multiaddr {
        kubo.line(&["id", "--format", "<addrs>"]).await.parse().unwrap()
    }

    /// Kubo has these two types of keys.
    #[tokio::test]
    async fn connects_both_ways_with_each_key_and_stays_when_idle() {
        let case = async |key_type| {
            let (kubo, (dialer, _), (listener, addr)) =
                (Kubo::start_on_quic(key_type).await, septa().await, septa().await);
            let to_kubo = addr_of(&kubo).await;
            let dialed = dialer.connect_to(&to_kubo).await.unwrap();
            kubo.line(&["swarm", "connect", &addr]).await;
            tokio::time::sleep(idle_time()).await;
            for connection in [dialed, listener.connection(&to_kubo.peer_id().unwrap()).unwrap()] {
                assert_matches!(connection.security(), Some(Security::Quic(_)));
                try_join_all((0..3).map(|_| connection.ping())).await.unwrap();
                assert!(connection.identify().await.unwrap().info.agent_version.unwrap().contains("kubo"));
            }
            let pongs = kubo.bytes(&["ping", "-n", "1", &dialer.peer_id().to_string()]).await;
            assert!(String::from_utf8(pongs).unwrap().contains("Pong received"));
        };
        isolated(async { _ = tokio::join!(case("ed25519"), case("rsa")) }).await;
    }

    #[tokio::test]
    async fn names_a_wrong_peer_and_serves_the_dht() {
        isolated(async {
            let (kubo, (node, addr), (stranger, _)) =
                (Kubo::start_on_quic("ed25519").await, septa().await, septa().await);
            let (to_kubo, id) = (addr_of(&kubo).await, node.peer_id().to_string());
            let wrong = to_kubo.without_peer().unwrap().with_peer(stranger.peer_id()).unwrap();
            let error = node.connect_to(&wrong).await.unwrap_err().to_string();
            assert!(error.contains(&format!("found {}", to_kubo.peer_id().unwrap())), "{error}");
            let wrong = addr.replace(&id, &stranger.peer_id().to_string());
            let error = kubo.try_run(&["swarm", "connect", &wrong]).await.unwrap_err();
            assert!(error.contains("peer id mismatch") && error.contains(&id), "{error}");

            let dht = Dht::join(&node, "ipfs/lan").unwrap();
            node.connect_to(&to_kubo).await.unwrap();
            dht.wait_for_peers(1).await.unwrap();
            assert_eq!(dht.provide(Key::sha256(b"hello world")).await.unwrap().servers, 1);
            let cid = "bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e";
            assert_eq!(kubo.line(&["routing", "findprovs", "-n", "1", cid]).await, id);
        })
        .await;
    }
}
