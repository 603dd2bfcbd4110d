//! `serve`, `open` and `read_all`: the calls of a first program.

use std::{
    assert_matches,
    sync::{Arc, Mutex},
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::{join, join_all};
use septa_core::{AnyError, Identity, Multiaddr, PeerId, ToMultiaddr, connection::codes};
use septa_driver::{
    Node, ReadError, Stream,
    node::{AcceptError, Event, EventFilter, EventKind, UndeliveredCause},
};

use super::{LONG, Nodes};
use crate::world::{Conditions, ECHO, calm, conditions};

type Outcome = Result<(), AnyError>;

const LIMIT: usize = 1024;
const SECOND: Duration = Duration::from_secs(1);

/// Returns a world, its listening server, its client, and the server's address.
fn pair(conditions: Conditions) -> (Nodes, Node, Node, Multiaddr) {
    let world = Nodes::new(conditions, 2);
    let server = world.nodes[0].clone();
    let client = world.nodes[1].clone();
    let address = world.run(server.bind(&world.addr(0))).unwrap();
    (world, server, client, address)
}

async fn echo(_: PeerId, mut stream: Stream) -> Outcome {
    let request = stream.read_all(LIMIT).await?;
    stream.send(&request).await?;
    Ok(())
}

async fn ask(client: &Node, address: impl ToMultiaddr, request: &[u8]) -> Result<Bytes, ReadError> {
    let mut stream = client.open(address, ECHO).await.unwrap();
    stream.send(request).await.unwrap();
    stream.finish().unwrap();
    stream.read_all(LIMIT).await
}

/// Serves an echo that takes `delay` to respond.
fn serve_slowly(world: &Nodes, server: &Node, delay: Duration) {
    let runtime = world.hosts[0].clone();
    let handler = move |_, mut stream: Stream| {
        let mut timer = runtime.timer();
        timer.reset(Some(runtime.now().saturating_add(delay)));
        async move {
            let request = stream.read_all(LIMIT).await?;
            std::future::poll_fn(|cx| timer.poll_expired(cx)).await;
            stream.send(&request).await?;
            Ok(())
        }
    };
    server.serve(ECHO, handler).unwrap();
}

#[test]
fn a_handler_finishes_its_stream_on_ok_and_resets_it_on_an_error() {
    for conditions in conditions(4) {
        let (world, server, client, address) = pair(conditions);
        let mut failures = server.subscribe(EventFilter::new().kind(EventKind::HandlerFailed));
        server.serve(ECHO, echo).unwrap();

        let response = world.run(ask(&client, &address, &[7; LIMIT + 1]));
        assert_eq!(response, Err(ReadError::Reset(codes::stream::HANDLER_FAILED)));
        let error = ReadError::TooLong(LIMIT).to_string();
        let event = world.run(failures.next());
        assert_eq!(event, Some(Event::HandlerFailed { peer: client.peer_id(), protocol: ECHO, error }));

        let response = world.run(ask(&client, address.to_string(), &[7; LIMIT]));
        assert_eq!(response.unwrap(), [7; LIMIT].as_slice());
        world.end();
    }
}

#[test]
fn a_handler_that_fails_at_once_is_named_as_the_cause() {
    for conditions in conditions(4) {
        let (world, server, client, address) = pair(conditions);
        let mut failures = server.subscribe(EventFilter::new().kind(EventKind::HandlerFailed));
        server.serve(ECHO, |_, _| async { Err("\n".repeat(5000).into()) }).unwrap();

        let outcome: Outcome = world.run(async {
            client.open(&address, ECHO).await?.read_all(LIMIT).await?;
            Ok(())
        });
        // As a `main` prints it.
        let text = format!("{:?}", outcome.unwrap_err());
        assert!(text.contains("its handler has failed"), "{text}");

        let Some(Event::HandlerFailed { error, .. }) = world.run(failures.next()) else { panic!("no event") };
        assert_eq!(error, "\\n".repeat(1024));
        world.end();
    }
}

#[test]
fn a_panic_resets_only_its_own_stream() {
    let (world, server, client, address) = pair(calm());
    let handler = |_, mut stream: Stream| async move {
        let request = stream.read_all(LIMIT).await?;
        stream.send(&request[..1]).await?;
        Ok(())
    };
    server.serve(ECHO, handler).unwrap();

    let response = world.run(ask(&client, &address, b""));
    assert_eq!(response, Err(ReadError::Reset(codes::stream::HANDLER_FAILED)));
    let response = world.run(ask(&client, &address, b"ab"));
    assert_eq!(response.unwrap(), "a");
}

#[test]
fn a_stream_that_the_handler_passes_on_stays_open() {
    let (world, server, client, address) = pair(calm());
    let kept = Arc::new(Mutex::new(None));
    let slot = kept.clone();
    let handler = move |_, stream| {
        *slot.lock().unwrap() = Some(stream);
        async { Ok(()) }
    };
    server.serve(ECHO, handler).unwrap();

    let respond = async {
        world.sleep(SECOND).await;
        let mut stream = kept.lock().unwrap().take().unwrap();
        stream.send(b"late").await.unwrap();
        stream.finish().unwrap();
    };
    let (response, ()) = world.run(join(ask(&client, &address, b""), respond));
    assert_eq!(response.unwrap(), "late");
    world.end();
}

#[test]
fn handlers_run_at_the_same_time() {
    let (world, server, client, address) = pair(calm());
    serve_slowly(&world, &server, SECOND);

    let responses = world.run(join_all((0..100).map(|_| ask(&client, &address, b"x"))));
    assert_eq!(responses, vec![Ok(Bytes::from("x")); 100]);
    assert!(world.simulation.now().as_nanos() < 2_000_000_000);
    world.end();
}

#[test]
fn a_shutdown_waits_for_a_working_handler() {
    let (world, server, client, address) = pair(calm());
    serve_slowly(&world, &server, 5 * SECOND);
    let stop = async {
        world.sleep(SECOND).await;
        server.shutdown_gracefully(LONG).await
    };
    let (response, stopped) = world.run(join(ask(&client, &address, b"x"), stop));
    assert_eq!(response.unwrap(), "x");
    assert_eq!(stopped, Ok(()));
    assert!(world.simulation.now().as_nanos() < 8_000_000_000);
    world.end();
}

#[test]
fn a_handler_that_misses_the_deadline_is_cancelled_and_reported() {
    let (world, server, client, address) = pair(calm());
    serve_slowly(&world, &server, 100 * LONG);

    let stop = async {
        world.sleep(SECOND).await;
        server.shutdown_gracefully(SECOND).await
    };
    let (response, stopped) = world.run(join(ask(&client, &address, b"x"), stop));
    assert!(response.is_err());
    assert_eq!(stopped.unwrap_err().undelivered[0].cause, UndeliveredCause::StillOpen);
    assert!(world.simulation.now().as_nanos() < 4_000_000_000);
    world.end();
}

#[test]
fn a_server_opens_a_stream_to_its_client_by_the_peer_id() {
    let (world, server, client, address) = pair(calm());
    client.serve(ECHO, echo).unwrap();
    server.serve(ECHO, echo).unwrap();
    world.run(ask(&client, &address, b"")).unwrap();

    let response = world.run(ask(&server, client.peer_id(), b"back"));
    assert_eq!(response.unwrap(), "back");
    let response = world.run(ask(&server, client.peer_id().to_string(), b"as text"));
    assert_eq!(response.unwrap(), "as text");
    world.end();
}

#[test]
fn open_reaches_a_server_that_has_restarted() {
    for mut conditions in conditions(8) {
        // The client opens its stream before it hears of the end of its connection.
        conditions.link.latency = SECOND / 10;
        let (world, server, client, address) = pair(conditions);
        server.serve(ECHO, echo).unwrap();
        world.run(ask(&client, &address, b"")).unwrap();

        let _ = world.run(server.shutdown_gracefully(Duration::ZERO));
        let server = Node::builder(Identity::from_ed25519_seed([1; 32])).build(world.hosts[0].clone()).unwrap();
        server.serve(ECHO, echo).unwrap();
        world.run(server.bind(&world.addr(0))).unwrap();

        let response = world.run(ask(&client, &address, b"again"));
        assert_eq!(response.unwrap(), "again");
    }
}

#[test]
fn mistakes_are_errors_of_the_first_call() {
    let (world, server, client, address) = pair(calm());
    let served = server.serve("", echo);
    assert_matches!(served, Err(AcceptError::InvalidProtocol(_)));

    let code = |address: &Multiaddr, protocol| world.run(client.open(address, protocol)).unwrap_err().code();
    assert_eq!(code(&address, "/misspelled/1"), "unsupported");
    assert_eq!(code(&address, ""), "invalid_argument");
    assert_eq!(code(&world.addr(0), "/echo/1"), "invalid_address");

    let text = address.to_string();
    let error = world.run(client.open(&text[..text.len() - 3], ECHO)).unwrap_err();
    assert!(error.to_string().contains("copy the whole address"), "{error}");
    world.end();
}
