//! Several dials between two nodes at once, and the connection that is too much.

use std::time::Duration;

use futures_util::{AsyncReadExt, AsyncWriteExt, future::join};
use septa_driver::{
    Stream,
    node::{Intent, PeerState},
};
use septa_sim::LinkOptions;

use super::Nodes;
use crate::world::{Conditions, ECHO, calm, conditions};

async fn exchange(stream: &mut Stream) {
    stream.write_all(b"still here").await.unwrap();
    stream.flush().await.unwrap();
    let mut back = [0; 10];
    stream.read_exact(&mut back).await.unwrap();
    assert_eq!(&back, b"still here");
}

#[test]
fn a_stream_lives_on_the_surplus_connection_while_it_moves_and_holds_it_no_longer() {
    let mut kept = 0;
    for conditions in conditions(4) {
        let nodes = Nodes::new(conditions, 2);
        let (alice, bob) = (nodes.nodes[0].clone(), nodes.nodes[1].clone());
        nodes.serve_echo(&alice);
        nodes.serve_echo(&bob);
        nodes.run(async {
            let alices = alice.bind(&nodes.addr(0)).await.unwrap();
            let bobs = bob.bind(&nodes.addr(1)).await.unwrap();
            alice.add_peer(bob.peer_id(), &[bobs], Intent::Dormant).unwrap();
            bob.add_peer(alice.peer_id(), &[alices], Intent::Dormant).unwrap();
            let (near, far) = join(alice.connect(bob.peer_id()), bob.connect(alice.peer_id())).await;
            let mut near = near.unwrap().open_stream(&[ECHO]).await.unwrap();
            let mut far = far.unwrap().open_stream(&[ECHO]).await.unwrap();
            for _ in 0..20 {
                join(exchange(&mut near), exchange(&mut far)).await;
                nodes.sleep(Duration::from_secs(6)).await;
            }
            kept += usize::from(alice.stats().connections == 2);
            near.close().await.unwrap();
            far.close().await.unwrap();
            nodes.sleep(Duration::from_secs(20)).await;
            assert_eq!((alice.stats().connections, bob.stats().connections), (1, 1), "{conditions:?}");
            assert_eq!(alice.state(&bob.peer_id()), PeerState::Established);
        });
        nodes.end();
    }
    assert!(kept > 0, "there never was a surplus connection");
}

/// With jitter, handshakes end in different orders at the two ends, which then disagree on which is the newest.
#[test]
fn both_ends_use_the_same_connection_if_one_dials_the_peer_and_its_address_at_once() {
    let delay = Duration::from_millis(10);
    let link = LinkOptions { latency: delay, jitter: delay, ..LinkOptions::default() };
    for seed in 0..24 {
        let nodes = Nodes::new(Conditions { seed, link, ..calm() }, 2);
        // The larger ID decides, so both take turns as the dialer.
        let (near, far) = (seed as usize % 2, 1 - seed as usize % 2);
        let (dialer, listener, addr) = (&nodes.nodes[near], &nodes.nodes[far], nodes.addr(far as u32));
        nodes.run(async {
            listener.bind(&addr).await.unwrap();
            dialer.add_peer(listener.peer_id(), std::slice::from_ref(&addr), Intent::Dormant).unwrap();
            let (dialed, connected) = join(dialer.dial_addr(&addr), dialer.connect(listener.peer_id())).await;
            assert_eq!(dialed.unwrap().reached, [listener.peer_id()]);
            let binding = connected.unwrap().channel_binding();
            for pause in [20 * delay, Duration::from_secs(30)] {
                nodes.sleep(pause).await;
                for (node, other) in [(dialer, listener), (listener, dialer)] {
                    let used = node.connection(&other.peer_id()).map(|connection| connection.channel_binding());
                    assert_eq!(used, Some(binding), "seed {seed}");
                }
            }
        });
        nodes.end();
    }
}
