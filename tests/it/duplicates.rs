//! A client or a server runs twice with one key, so the connection of the second run replaces that of the first.

use std::time::Duration;

use septa::{
    Format, Identity, Multiaddr, Node, PeerId, RequestOptions, Result,
    nat::RelayConfig,
    sim::{Context, Test},
};
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(100);

#[derive(Clone, Copy)]
enum Call {
    Exchange,
    Multiplexed,
    Stream,
}

async fn start(key: u8) -> Result<Node> {
    Ok(septa::start_node(Node::builder(Identity::from_ed25519_seed([key; 32]))).await?)
}

fn serve_jobs(server: &Node) -> Result<()> {
    let work = |seconds: u8| sleep(SECOND * seconds.into());

    server.typed_requests::<u8, ()>("/job/1", Format::Cbor)?.serve(move |_, seconds| work(seconds));
    server.serve("/plain/1", move |_, mut stream| async move {
        work(stream.read_chunk().await?.unwrap()[0]).await;
        stream.send(b"done").await?;
        Ok(stream.finish()?)
    })?;

    let requests = server.requests("job", RequestOptions::default())?;
    tokio::spawn(async move {
        while let Some(request) = requests.next().await {
            tokio::spawn(async move {
                work(request.body()[0]).await;
                let _ = request.respond("done");
            });
        }
    });
    Ok(())
}

async fn call_job(node: &Node, peer: PeerId, call: Call, seconds: u8) -> Result<()> {
    match call {
        Call::Exchange => {
            let jobs = node.typed_requests::<u8, ()>("/job/1", Format::Cbor)?.with_timeout(TIMEOUT);
            jobs.request(peer, &seconds).await?;
        }
        Call::Multiplexed => {
            node.requests("job", RequestOptions::default())?.request(peer, [seconds], TIMEOUT).await?;
        }
        Call::Stream => {
            let mut stream = node.open(peer, "/plain/1").await?;
            stream.send(&[seconds]).await?;
            assert_eq!(stream.read_all(4).await?, "done");
        }
    }
    Ok(())
}

async fn run_client(key: u8, address: Multiaddr, call: Call, seconds: u8) -> Result<()> {
    let node = start(key).await?;
    call_job(&node, node.keep(&address)?, call, seconds).await?;
    node.shutdown_gracefully(5 * SECOND).await?;
    Ok(())
}

async fn overlap(listen: &str, call: Call, second_job: u8) -> Result<()> {
    // The order of the peer IDs decides which end resolves the duplicate.
    for (server_key, client_key) in [(1, 2), (2, 1)] {
        let server = start(server_key).await?;
        serve_jobs(&server)?;
        let address = server.bind(listen).await?;

        let first = tokio::spawn(run_client(client_key, address.clone(), call, 80));
        sleep(4 * SECOND).await;
        run_client(client_key, address, call, second_job).await?;
        first.await??;
        server.shutdown_gracefully(SECOND).await?;
    }
    Ok(())
}

fn check(call: Call) {
    for listen in ["tcp://0.0.0.0:0", "quic://0.0.0.0:0"] {
        for second_job in [0, 30] {
            Test::new().faults([]).client("machine", move |_: Context| overlap(listen, call, second_job)).check(0..1);
        }
    }
}

#[test]
fn a_request_on_its_own_stream_outlasts_a_second_run() {
    check(Call::Exchange);
}

#[test]
fn a_request_on_the_shared_stream_outlasts_a_second_run() {
    check(Call::Multiplexed);
}

#[test]
fn a_plain_stream_outlasts_a_second_run() {
    check(Call::Stream);
}

#[test]
fn calls_go_to_the_new_server_while_the_old_one_drains() {
    async fn deploy(_: Context) -> Result<()> {
        for (server_key, client_key) in [(1, 2), (2, 1)] {
            let old = start(server_key).await?;
            serve_jobs(&old)?;
            let address = old.bind("tcp://0.0.0.0:0").await?;

            let client = start(client_key).await?;
            let server = client.keep(&address)?;
            let jobs = client.typed_requests::<u8, ()>("/job/1", Format::Cbor)?;
            let long = tokio::spawn(jobs.with_timeout(TIMEOUT).request(server, &80));
            sleep(SECOND).await;

            let shutdown = tokio::spawn(async move { old.shutdown_gracefully(TIMEOUT).await });
            sleep(SECOND).await;
            let short = tokio::spawn(jobs.request(server, &0));
            sleep(3 * SECOND).await;
            let new = start(server_key).await?;
            serve_jobs(&new)?;
            new.bind(format!("tcp://0.0.0.0:{}", address.socket_addr().unwrap().port())).await?;

            short.await??;
            long.await??;
            shutdown.await??;
            jobs.request(server, &0).await?;
        }
        Ok(())
    }
    Test::new().faults([]).client("machine", deploy).check(0..2);
}

#[test]
fn a_client_with_a_session_can_be_called_again_after_its_second_run() {
    async fn run_twice(listen: &str, gap: Duration, second_job: u8) -> Result<()> {
        for (server_key, client_key) in [(1, 2), (2, 1)] {
            let server = start(server_key).await?;
            serve_jobs(&server)?;
            let address = server.bind(listen).await?;

            let client = start(client_key).await?;
            serve_jobs(&client)?;
            let _session = client.open(&address, "/plain/1").await?;
            sleep(gap).await;
            run_client(client_key, address, Call::Exchange, second_job).await?;

            sleep(SECOND).await;
            server.open(client.peer_id(), "/plain/1").await?;
        }
        Ok(())
    }
    for listen in ["tcp://0.0.0.0:0", "quic://0.0.0.0:0"] {
        for (gap, second_job) in [(4 * SECOND, 20), (Duration::ZERO, 20), (Duration::ZERO, 0)] {
            Test::new().faults([]).client("machine", move |_: Context| run_twice(listen, gap, second_job)).check(0..1);
        }
    }
}

async fn start_relay(key: u8, server_key: u8) -> Result<Node> {
    let server = Identity::from_ed25519_seed([server_key; 32]).peer_id();
    let builder = Node::builder(Identity::from_ed25519_seed([key; 32]));
    Ok(septa::start_node(builder.serve_relay(RelayConfig::allowing([server]))).await?)
}

async fn behind(relay: &Multiaddr, key: u8) -> Result<Node> {
    let builder = Node::builder(Identity::from_ed25519_seed([key; 32]));
    let node = septa::start_node(builder.relays([relay.clone()]).hole_punching(false)).await?;
    serve_jobs(&node)?;
    Ok(node)
}

#[test]
fn a_server_behind_a_relay_leaves_its_reservation_to_its_next_process() {
    async fn deploy(_: Context, keeps_relay: bool) -> Result<()> {
        for (relay_key, server_key) in [(1, 2), (2, 1)] {
            let relay = start_relay(relay_key, server_key).await?;
            let relay_address = relay.bind("127.0.0.1:0").await?;

            let old = behind(&relay_address, server_key).await?;
            if keeps_relay {
                old.keep(&relay_address)?;
            }
            let long = tokio::spawn(run_client(3, old.bind("127.0.0.1:0").await?, Call::Exchange, 60));
            sleep(4 * SECOND).await;
            let shutdown = tokio::spawn(async move { old.shutdown_gracefully(TIMEOUT).await });
            let new = behind(&relay_address, server_key).await?;
            let circuit = new.relay_addrs().await?.remove(0);
            let _session = start(4).await?.open(&circuit, "/plain/1").await?;

            for client_key in 10..20 {
                sleep(10 * SECOND).await;
                let client = start(client_key).await?;
                client.open_with_wait_for_ready(&circuit, "/plain/1", false).await?.reset(0);
            }
            long.await??;
            shutdown.await??;
        }
        Ok(())
    }
    for keeps_relay in [false, true] {
        Test::new().faults([]).client("machine", move |cx| deploy(cx, keeps_relay)).check(0..1);
    }
}

#[test]
fn a_silent_call_through_a_relay_outlasts_the_start_of_the_next_process() {
    async fn deploy(_: Context) -> Result<()> {
        for (relay_key, server_key) in [(1, 2), (2, 1)] {
            let relay = start_relay(relay_key, server_key).await?;
            let relay_address = relay.bind("127.0.0.1:0").await?;
            let old = behind(&relay_address, server_key).await?;
            let long = tokio::spawn(run_client(3, old.relay_addrs().await?.remove(0), Call::Stream, 60));
            sleep(4 * SECOND).await;

            let shutdown = tokio::spawn(async move { old.shutdown_gracefully(TIMEOUT).await });
            let _new = behind(&relay_address, server_key).await?;
            long.await??;
            shutdown.await??;
        }
        Ok(())
    }
    Test::new().faults([]).client("machine", deploy).check(0..1);
}

#[test]
fn a_relay_moves_to_the_next_process_if_that_has_started_before_the_old_one_drains() {
    async fn deploy(_: Context) -> Result<()> {
        for (relay_key, server_key) in [(1, 2), (2, 1)] {
            let relay = start_relay(relay_key, server_key).await?;
            let relay_address = relay.bind("127.0.0.1:0").await?;
            let old = behind(&relay_address, server_key).await?;
            let long = tokio::spawn(run_client(3, old.bind("127.0.0.1:0").await?, Call::Exchange, 90));
            sleep(4 * SECOND).await;

            // The old process is displaced and dials again. A session keeps the connection of the new one open.
            let new = behind(&relay_address, server_key).await?;
            let circuit = new.relay_addrs().await?.remove(0);
            let _session = start(4).await?.open(&circuit, "/plain/1").await?;
            sleep(30 * SECOND).await;
            let shutdown = tokio::spawn(async move { old.shutdown_gracefully(TIMEOUT).await });

            for client_key in 10..14 {
                sleep(SECOND).await;
                let call = run_client(client_key, circuit.clone(), Call::Exchange, 0);
                timeout(3 * SECOND, call).await.expect("the call waits")?;
            }
            long.await??;
            shutdown.await??;
        }
        Ok(())
    }
    Test::new().faults([]).client("machine", deploy).check(0..1);
}

#[test]
fn a_server_calls_the_next_process_of_a_client_whose_old_one_drains() {
    async fn deploy(_: Context, call: Call) -> Result<()> {
        for (server_key, client_key) in [(1, 2), (2, 1)] {
            let server = start(server_key).await?;
            server.serve("/session/1", |_, mut stream| async move { Ok(stream.read_all(0).await.map(drop)?) })?;
            let address = server.bind("tcp://0.0.0.0:0").await?;

            let old = start(client_key).await?;
            serve_jobs(&old)?;
            let client = old.peer_id();
            old.keep(&address)?;
            let other = start(3).await?;
            serve_jobs(&other)?;
            let work = old.open(&other.bind("tcp://0.0.0.0:0").await?, "/plain/1").await?;
            sleep(4 * SECOND).await;
            let shutdown = tokio::spawn(async move { old.shutdown_gracefully(10 * TIMEOUT).await });

            let new = start(client_key).await?;
            serve_jobs(&new)?;
            new.keep(&address)?;
            let _session = new.open(&address, "/session/1").await?;

            // The old process dials again between the calls. The longer pause lets the server resolve the duplicate.
            for pause in [5, 5, 5, 15] {
                sleep(pause * SECOND).await;
                timeout(SECOND, call_job(&server, client, call, 0)).await.expect("the call waits")?;
            }
            drop(work);
            shutdown.await??;
        }
        Ok(())
    }
    for call in [Call::Exchange, Call::Multiplexed, Call::Stream] {
        Test::new().faults([]).client("machine", move |cx| deploy(cx, call)).check(0..1);
    }
}

#[test]
fn a_client_behind_a_relay_can_be_called_again_after_a_direct_second_run() {
    async fn run_twice(_: Context) -> Result<()> {
        for (server_key, client_key) in [(1, 2), (2, 1)] {
            let relay = start_relay(3, server_key).await?;
            let relay_address = relay.bind("127.0.0.1:0").await?;
            let server = behind(&relay_address, server_key).await?;

            let builder = Node::builder(Identity::from_ed25519_seed([client_key; 32]));
            let client = septa::start_node(builder.hole_punching(false)).await?;
            serve_jobs(&client)?;
            let _session = client.open(&server.relay_addrs().await?.remove(0), "/plain/1").await?;
            sleep(4 * SECOND).await;
            run_client(client_key, server.bind("127.0.0.1:0").await?, Call::Exchange, 20).await?;

            sleep(SECOND).await;
            call_job(&server, client.peer_id(), Call::Stream, 0).await?;
        }
        Ok(())
    }
    Test::new().faults([]).client("machine", run_twice).check(0..1);
}
