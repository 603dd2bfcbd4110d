//! The end of connections and of nodes.

use std::{assert_matches, io, time::Duration};

use futures_util::{AsyncReadExt, AsyncWriteExt, future::join};
use septa_core::{Identity, connection::codes::connection::SHUTDOWN};
use septa_driver::{
    CloseReason, ListenError, Node, OpenStreamError,
    node::{Event, EventFilter, EventKind, Intent, ShutDown},
};

use crate::world::{ECHO, World, calm, conditions, next_connection, pattern, read_to_end};

#[test]
fn closing_with_a_megabyte_in_flight_loses_nothing() {
    for conditions in conditions(4) {
        if conditions.link.capacity < 5000 {
            continue;
        }
        let world = World::new(conditions);
        world.run(async {
            let (near, far) = world.connected().await;
            let payload = pattern(1 << 20);
            let mut stream = near.open_stream(&[ECHO]).await.unwrap();
            let write = async {
                stream.write_all(&payload).await.unwrap();
                stream.close().await.unwrap();
                near.close(7);
                near.closed().await
            };
            let read = async {
                let mut inbound = world.accept().await;
                inbound.close().await.unwrap();
                let all = read_to_end(&mut inbound).await.unwrap();
                (all, far.closed().await)
            };
            let (local, (all, remote)) = join(write, read).await;
            assert!(all == payload);
            assert_eq!((local, remote), (CloseReason::Local, CloseReason::Remote { code: 7 }), "{conditions:?}");
        });
        world.end();
    }
}

#[test]
fn dropping_the_last_handle_closes_gracefully() {
    for conditions in conditions(8) {
        let world = World::new(conditions);
        world.run(async {
            let addr = world.listen().await;
            let carol = Node::builder(Identity::from_ed25519_seed([3; 32]));
            let carol = carol.build(world.simulation.host("carol")).unwrap();
            let (far, near) = join(next_connection(&world.bob), carol.connect_to(&addr)).await;
            let near = near.unwrap();
            let mut stream = near.open_stream(&[ECHO]).await.unwrap();
            stream.write_all(b"last words").await.unwrap();
            stream.close().await.unwrap();
            let mut inbound = world.accept().await;
            inbound.close().await.unwrap();
            // The stream keeps the connection open.
            drop((near, carol));
            assert_eq!(read_to_end(&mut stream).await.unwrap(), b"");
            assert_eq!(read_to_end(&mut inbound).await.unwrap(), b"last words");
            assert_eq!(far.close_reason(), None);
            drop(stream);
            assert_eq!(far.closed().await, CloseReason::Remote { code: SHUTDOWN });
        });
        world.end();
    }
}

#[test]
fn a_closed_connection_says_so_everywhere() {
    for conditions in conditions(8) {
        let world = World::new(conditions);
        world.run(async {
            let (near, far) = world.connected().await;
            let mut open = near.open_stream(&[ECHO]).await.unwrap();
            open.write_all(b"x").await.unwrap();
            let mut inbound = world.accept().await;
            let (waiting, ()) = join(far.accept_stream(), async { near.close(9) }).await;
            let reason = CloseReason::Remote { code: 9 };
            assert_eq!(waiting.unwrap_err(), reason);
            assert_eq!(far.closed().await, reason);
            assert_eq!(far.open_stream(&[ECHO]).await.unwrap_err(), OpenStreamError::ConnectionLost(reason));
            // What has arrived stays readable.
            inbound.read_exact(&mut [0]).await.unwrap();
            assert_eq!(inbound.read(&mut [0]).await.unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
            assert_eq!(inbound.write(&[0]).await.unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
            assert!(near.ping().await.is_err());
            assert!(near.identify().await.is_err());
        });
        world.end();
    }
}

#[test]
fn shutdown_ends_every_task_and_every_method_says_so() {
    for conditions in conditions(8) {
        let world = World::new(conditions);
        world.run(async {
            let (near, far) = world.connected().await;
            let mut streams = world.take_streams();
            let (outcome, waiting) = join(world.bob.shutdown_gracefully(Duration::from_secs(5)), streams.next()).await;
            assert!(outcome.is_ok() && waiting.is_none());
            assert_eq!(world.bob.live_tasks(), 0);
            assert_eq!(far.closed().await, CloseReason::Local);
            assert_eq!(near.closed().await, CloseReason::Remote { code: SHUTDOWN });
            assert!(streams.next().await.is_none());
            assert_eq!(world.bob.bind(world.bob_addr()).await.unwrap_err(), ListenError::ShutDown);
            assert_eq!(world.bob.dial_addr(&world.bob_addr()).await.unwrap_err(), ShutDown);
            world.bob.shutdown_gracefully(Duration::from_secs(5)).await.unwrap();
            world.alice.shutdown_gracefully(Duration::from_secs(5)).await.unwrap();
        });
        assert_eq!(world.simulation.live_tasks(), Vec::<String>::new());
    }
}

#[test]
fn shutdown_cuts_off_what_does_not_end_by_itself() {
    let world = World::new(calm());
    world.run(async {
        let (near, _far) = world.connected().await;
        world.simulation.cut_network();
        let before = world.simulation.now();
        let _losses = world.alice.shutdown_gracefully(Duration::from_millis(100)).await;
        assert_eq!(world.simulation.now().saturating_duration_since(before), Duration::from_millis(100));
        assert_eq!(world.alice.live_tasks(), 0);
        near.closed().await;
    });
    // A cut network and a dead neighbour do not keep the other one from shutting down either.
    let _losses = world.run(world.bob.shutdown_gracefully(Duration::from_secs(5)));
    assert_eq!(world.simulation.live_tasks(), Vec::<String>::new());
}

#[test]
fn a_dropped_shutdown_goes_on() {
    let world = World::new(calm());
    world.run(async {
        let (_near, far) = world.connected().await;
        {
            let shutdown = world.bob.shutdown_gracefully(Duration::from_secs(5));
            futures_util::pin_mut!(shutdown);
            assert!(futures_util::poll!(shutdown.as_mut()).is_pending());
        }
        assert_eq!(far.closed().await, CloseReason::Local);
        let _losses = world.bob.shutdown_gracefully(Duration::from_secs(5)).await;
        assert_eq!(world.bob.live_tasks(), 0);
    });
}

#[test]
fn a_greeting_followed_by_an_immediate_close_is_heard() {
    for conditions in conditions(8) {
        let world = World::new(conditions);
        let mut streams = world.alice.accept(ECHO).unwrap();
        world.run(async {
            let addr = world.listen().await;
            let greet = async {
                let far = next_connection(&world.bob).await;
                let mut stream = far.open_stream(&[ECHO]).await.unwrap();
                stream.write_all(b"welcome").await.unwrap();
                stream.close().await.unwrap();
                far.close(4);
                stream
            };
            let hear = async {
                world.alice.add_peer(world.bob.peer_id(), &[addr], Intent::Dormant).unwrap();
                let mut closed = world.alice.subscribe(EventFilter::new().kind(EventKind::Closed));
                // The connection can have ended before this call returns.
                let _ = world.alice.connect(world.bob.peer_id()).await;
                let mut inbound = streams.next().await.unwrap().stream;
                let mut greeting = [0; 7];
                inbound.read_exact(&mut greeting).await.unwrap();
                assert_eq!(&greeting, b"welcome");
                assert_matches!(
                    closed.next().await,
                    Some(Event::Closed { reason: CloseReason::Remote { code: 4 }, .. })
                );
            };
            join(greet, hear).await;
        });
        world.end();
    }
}
