//! Small messages beside bulk data, on a slow line whose buffers have no limit: directly, and through a relay.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use futures_util::{AsyncReadExt, AsyncWriteExt};
use septa_contract::world::ECHO;
use septa_core::{Multiaddr, ProtocolId, connection::DialSecurity};
use septa_sim::LinkOptions;

use super::{HOME, Internet, SECOND, TestNode, unlimited};

const SINK: ProtocolId = ProtocolId::from_static("/test/sink/1");
/// 5 Mbit/s.
const RATE: u64 = 625_000;

fn line(rate: u64) -> LinkOptions {
    LinkOptions { bandwidth: Some(rate), latency: Duration::from_millis(25), ..fast_line() }
}

fn fast_line() -> LinkOptions {
    LinkOptions { latency: Duration::from_millis(1), capacity: 1 << 30, ..LinkOptions::default() }
}

/// Starts endless uploads, and returns the count of the bytes that have arrived.
async fn upload(internet: &Internet, from: &TestNode, to: &TestNode, count: usize) -> Arc<AtomicU64> {
    static BLOCK: [u8; 64 * 1024] = [7; 64 * 1024];
    let received = Arc::new(AtomicU64::new(0));
    let mut incoming = to.accept(SINK).unwrap();
    for _ in 0..count {
        let mut stream = from.open_stream(&to.peer_id(), &[SINK]).await.unwrap();
        internet.spawn("upload", async move { while stream.write_all(&BLOCK).await.is_ok() {} });

        let mut stream = incoming.next().await.unwrap().stream;
        let received = received.clone();
        internet.spawn("sink", async move {
            while let Ok(Some(chunk)) = stream.read_chunk().await {
                received.fetch_add(chunk.len() as u64, Relaxed);
            }
        });
    }
    received
}

/// Returns the longest of `count` exchanges, each on a new stream and including its negotiation.
async fn round_trip(internet: &Internet, from: &TestNode, to: &Multiaddr, count: u64) -> Duration {
    let mut longest = Duration::ZERO;
    for pause in 0..count {
        internet.sleep(Duration::from_millis(pause)).await;
        let start = internet.now();
        let mut stream = from.open(to, ECHO).await.unwrap();
        stream.send(&[1; 100]).await.unwrap();
        stream.read_exact(&mut [0; 100]).await.unwrap();
        longest = longest.max(internet.since(start));
    }
    longest
}

/// Connects, and returns the round trip after that.
async fn idle_round_trip(internet: &Internet, from: &TestNode, to: &Multiaddr) -> Duration {
    round_trip(internet, from, to, 3).await;
    round_trip(internet, from, to, 1).await
}

/// Returns the longest round trip beside the uploads, and checks that they fill the line meanwhile.
async fn busy_round_trip(
    internet: &Internet,
    from: &TestNode,
    to: &Multiaddr,
    load: &AtomicU64,
    rate: u64,
) -> Duration {
    internet.sleep(2 * SECOND + Duration::from_secs(600_000 / rate)).await;
    load.store(0, Relaxed);
    let start = internet.now();
    let busy = round_trip(internet, from, to, 30).await;

    let share = load.load(Relaxed) as f64 / internet.since(start).as_secs_f64() / rate as f64;
    println!("{rate} B/s: {busy:?}, beside {share:.2} of the line");
    assert!(share > 0.92, "{share}");
    busy
}

#[test]
fn a_request_passes_uploads_and_downloads() {
    let cases = [
        (DialSecurity::Noise, "", RATE, 1),
        (DialSecurity::Tls, "", RATE, 20),
        (DialSecurity::Noise, "/ws", RATE, 1),
        (DialSecurity::Noise, "", RATE / 10, 1),
    ];
    for (security, suffix, rate, count) in cases {
        for is_download in [false, true] {
            Internet::run(async |internet| {
                internet.set_link(line(rate));
                let client = internet.public(|node| node.dial_security(security)).await;
                let server = internet.public(|node| node).await;
                server.serve_echo();
                server.bind(format!("/ip4/0.0.0.0/tcp/80{suffix}")).await.unwrap();
                let addr = server.addr.to_string().replace("/4001", &format!("/80{suffix}")).parse().unwrap();
                let idle = idle_round_trip(internet, &client, &addr).await;

                let (from, to) = if is_download { (&server, &client) } else { (&client, &server) };
                let load = upload(internet, from, to, count).await;
                let busy = busy_round_trip(internet, &client, &addr, &load, rate).await;
                // A real line's own queue adds a round trip. At a tenth of the rate, each packet takes half of one.
                let most = if rate == RATE { 2 * idle } else { 4 * idle };
                assert!(busy <= most, "{security:?}{suffix}, {count} streams: {busy:?}, idle {idle:?}");
            });
        }
    }
}

#[test]
fn a_request_passes_an_upload_in_its_circuit_whichever_leg_is_slow() {
    for (near, far) in [(line(RATE), fast_line()), (fast_line(), line(RATE))] {
        Internet::run(async |internet| {
            let relay = internet.relay(unlimited()).await;
            internet.set_link(far);
            let server = internet.behind(HOME, |node| relay.as_relay()(node).hole_punching(false)).await;
            server.serve_echo();
            let addr = server.circuit().await;
            internet.set_link(near);
            let client = internet.behind(HOME, |node| node.relays([]).hole_punching(false)).await;
            let idle = idle_round_trip(internet, &client, &addr).await;

            let load = upload(internet, &client, &server, 2).await;
            let busy = busy_round_trip(internet, &client, &addr, &load, RATE).await;
            assert!(busy <= 3 * idle, "{busy:?}, idle {idle:?}");
        });
    }
}

#[test]
fn a_request_passes_an_upload_in_another_circuit() {
    Internet::run(async |internet| {
        let relay = internet.relay(unlimited()).await;
        internet.set_link(line(RATE));
        let server = internet.behind(HOME, |node| relay.as_relay()(node).hole_punching(false)).await;
        server.serve_echo();
        let addr = server.circuit().await;
        internet.set_link(fast_line());
        let client = internet.behind(HOME, |node| node.relays([]).hole_punching(false)).await;
        let uploader = internet.behind(HOME, |node| node.relays([]).hole_punching(false)).await;
        idle_round_trip(internet, &uploader, &addr).await;
        let idle = idle_round_trip(internet, &client, &addr).await;

        let load = upload(internet, &uploader, &server, 1).await;
        let busy = busy_round_trip(internet, &client, &addr, &load, RATE).await;
        assert!(busy <= 2 * idle, "{busy:?}, idle {idle:?}");
    });
}
