//! Floods, a lagging event loop, and peers that do not answer.

use std::{num::NonZeroU32, time::Duration};

use futures_util::future::{join, join_all};
use septa_core::{ProtocolId, metrics::Value};
use septa_driver::{
    Priority, ReadError, Requests,
    dht::{self, Dht, Key},
    node::Rate,
    requests::{CircuitBreaker, InboundLimits, RequestError, RequestOptions},
};
use septa_sim::{
    LinkOptions,
    plan::{Fault, Timed},
};

use super::{ENOUGH, MODES, Mode, ask, connect, connected, framed, millis_since, serve, taken};
use crate::{node::Nodes, world::calm};

const MS: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

fn nodes(count: u8) -> Nodes {
    let nodes = Nodes::new(calm(), count);
    nodes.simulation.set_link(LinkOptions { latency: 5 * MS, ..LinkOptions::default() });
    nodes
}

/// Answers one request at a time, each in 5 ms.
fn serve_slowly(nodes: &Nodes, requests: &Requests) {
    let (requests, runtime) = (requests.clone(), nodes.hosts[0].clone());
    nodes.simulation.spawn("server", async move {
        while let Some(request) = requests.next().await {
            runtime.sleep(5 * MS).await;
            let _ = request.respond("");
        }
    });
}

/// Returns the honest peer's 21 latencies in milliseconds, sorted, and the number of bans.
fn beside_flooders(mode: Mode, flooders: u8, limits: InboundLimits) -> (Vec<u128>, usize) {
    let nodes = nodes(2 + flooders);
    nodes.run(async {
        let all = connected(&nodes, mode, &RequestOptions::default()).await;
        all[0].set_inbound_limits(limits);
        serve_slowly(&nodes, &all[0]);
        // Each asks 200 times a second, which is all that the server can do.
        for (requests, runtime) in all.iter().cloned().zip(nodes.hosts.clone()).skip(2) {
            let server = nodes.peer(0);
            nodes.simulation.spawn("flooder", async move {
                loop {
                    join(join_all((0..20).map(|_| requests.request(server, "", ENOUGH))), runtime.sleep(100 * MS))
                        .await;
                }
            });
        }
        let mut latencies = Vec::new();
        nodes.sleep(SECOND).await;
        for _ in 0..21 {
            nodes.sleep(401 * MS).await;
            let begin = nodes.simulation.now();
            all[1].request(nodes.peer(0), "", ENOUGH).await.unwrap();
            latencies.push(millis_since(&nodes, begin));
        }
        assert_eq!(nodes.nodes[0].bans(), [], "the flood lasted through all measurements");
        nodes.sleep(3 * SECOND).await;
        latencies.sort_unstable();
        (latencies, nodes.nodes[0].bans().len())
    })
}

#[test]
fn an_honest_peer_keeps_its_latency_beside_ten_that_flood_and_those_are_banned() {
    let limits = InboundLimits::default().per_peer(Rate::per_second(10)).total(Rate::per_second(20));
    for mode in MODES {
        let (alone, _) = beside_flooders(mode, 0, limits);
        let (unlimited, _) = beside_flooders(mode, 10, InboundLimits::default());
        let (limited, bans) = beside_flooders(mode, 10, limits);
        println!("{mode:?}: alone {alone:?}, flooded {unlimited:?}, with limits {limited:?}");
        assert!(unlimited[10] > 3 * alone[10], "the flood hurts");
        // At worst it waits for the two requests of others that each 100 ms allow.
        assert!(limited[10] == alone[10] && limited[20] <= alone[20] + 10);
        assert_eq!(bans, 10);
    }
}

#[test]
fn a_peer_that_waits_for_its_responses_is_only_slowed_down() {
    for mode in MODES {
        let nodes = nodes(2);
        nodes.run(async {
            let all = connected(&nodes, mode, &RequestOptions::default()).await;
            all[0].set_inbound_limits(InboundLimits::default().per_peer(Rate::per_second(20)));
            serve(&nodes, &all[0]);
            let begin = nodes.simulation.now();
            for _ in 0..120 {
                all[1].request(nodes.peer(0), "", ENOUGH).await.unwrap();
            }
            assert!((4900..5100).contains(&millis_since(&nodes, begin)), "{}", millis_since(&nodes, begin));
            assert_eq!(nodes.nodes[0].peer_info(&nodes.peer(1)).unwrap().score, 0);
        });
    }
}

#[test]
fn a_request_that_is_cancelled_before_its_check_leaves_the_others_theirs() {
    let nodes = nodes(2);
    nodes.run(async {
        let all = connected(&nodes, Mode::Many, &RequestOptions::default()).await;
        all[0].set_inbound_limits(InboundLimits::default().per_peer(Rate { burst: 2, interval: ENOUGH }));
        nodes.sleep(SECOND).await;
        let said = [(0, 0), (0, 1), (3, 0), (0, 2), (0, 3)];
        let said = said.map(|(kind, number)| super::frame(kind, number, &[number][..usize::from(kind == 0)]));
        let mut stream = super::raw(&nodes, 1, 0, Mode::Many, &said.concat()).await;
        let held = taken(&nodes, &all[0]).await;
        assert_eq!(super::bodies(&held), [[1], [2]]);
        assert_eq!(stream.read_chunk().await.unwrap().unwrap(), super::frame(2, 3, b"too many requests"));
    });
}

#[test]
fn a_lagging_node_refuses_low_priority_first_and_recovers() {
    for mode in MODES {
        let outcomes = [Priority::Low, Priority::Normal].map(|priority| {
            let nodes = nodes(2);
            nodes.run(async {
                let all = connected(&nodes, mode, &RequestOptions { priority, ..RequestOptions::default() }).await;
                serve(&nodes, &all[0]);
                let code =
                    async || all[1].request(nodes.peer(0), "", ENOUGH).await.map_or_else(|it| it.code(), |_| "ok");
                let before = code().await;
                let fault = Fault::ClockPause { host: NonZeroU32::MIN };
                nodes.simulation.play(&[Timed { at: Duration::ZERO, length: 300 * MS, fault }]).unwrap();
                nodes.sleep(300 * MS).await;
                let during = code().await;
                nodes.sleep(60 * MS).await;
                [before, during, code().await]
            })
        });
        assert_eq!(outcomes, [["ok", "overloaded", "ok"], ["ok"; 3]], "{mode:?}");
    }
}

#[test]
fn an_open_circuit_lets_one_probe_pass_and_a_response_closes_it() {
    for mode in MODES {
        let nodes = nodes(3);
        nodes.run(async {
            let all = connected(&nodes, mode, &RequestOptions::default()).await;
            all[0].set_circuit_breaker(Some(CircuitBreaker { timeouts: 2, pause: 5 * SECOND }));
            serve(&nodes, &all[2]);
            let code =
                async |to| all[0].request(nodes.peer(to), "", SECOND).await.map_or_else(|it| it.code(), |_| "ok");
            assert_eq!([code(1).await, code(1).await, code(2).await], ["timed_out", "timed_out", "ok"]);
            let Err(RequestError::CircuitOpen { retry_in, .. }) = all[0].request(nodes.peer(1), "", SECOND).await
            else {
                panic!("the circuit is closed")
            };
            nodes.sleep(retry_in).await;
            assert_eq!(join(code(1), code(1)).await, ("timed_out", "circuit_open"));
            serve(&nodes, &all[1]);
            assert_eq!(code(1).await, "circuit_open");
            nodes.sleep(4 * SECOND).await;
            assert_eq!((code(1).await, join(code(1), code(1)).await), ("ok", ("ok", "ok")));
            // A cancelled request is no timeout.
            (0..3).for_each(|_| drop(ask(&nodes, &all[0], nodes.peer(1), b"", ENOUGH)));
            assert_eq!(code(1).await, "ok");
        });
    }
}

#[test]
fn the_dht_slows_down_a_stream_of_requests_and_bans_a_flood_of_streams() {
    const KAD: ProtocolId = ProtocolId::from_static("/test/kad/1.0.0");
    let (nodes, ping) = (nodes(3), framed(&[0x08, 5]));
    nodes.run(async {
        let server = Dht::with_config(
            &nodes.nodes[0],
            dht::Config { mode: dht::Mode::Server, ..dht::Config::new("test").unwrap() },
        );
        let server = server.unwrap();
        server.set_inbound_limits(InboundLimits::default().per_peer(Rate::per_second(20)));
        join(connect(&nodes, 1), connect(&nodes, 2)).await;
        nodes.sleep(SECOND).await;
        let served = || nodes.nodes[0].metrics().get("septa_dht_requests_served_total", &[]).unwrap();

        // As go-libp2p announces keys: one after the other on a stream, without waiting.
        let mut stream = nodes.nodes[1].open_stream(&nodes.peer(0), &[KAD]).await.unwrap();
        stream.send(&ping.repeat(100)).await.unwrap();
        nodes.sleep(2 * SECOND + 20 * MS).await;
        assert_eq!(served(), Value::Count(61));
        nodes.sleep(2 * SECOND).await;
        assert_eq!(served(), Value::Count(100));

        let mut refused = 0;
        while nodes.nodes[0].bans().is_empty() {
            let ask = async || {
                let mut stream = nodes.nodes[2].open_stream(&nodes.peer(0), &[KAD]).await.ok()?;
                stream.send(&ping).await.ok()?;
                stream.read_chunk().await.err()
            };
            refused += join_all((0..10).map(|_| ask()))
                .await
                .iter()
                .filter(|it| **it == Some(ReadError::Reset(0x1003)))
                .count();
        }
        assert!(refused > 100 && nodes.nodes[0].bans()[0].subject == nodes.peer(2).into(), "{refused}");
        let client = Dht::join(&nodes.nodes[1], "test").unwrap();
        assert_eq!(client.closest(Key::sha256(b"")).await.unwrap().len(), 1);
    });
}
