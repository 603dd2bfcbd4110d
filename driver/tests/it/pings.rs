//! Pings of peers that serve few ping streams, and end them when they like.

use std::{pin::pin, time::Duration};

use futures_util::{
    FutureExt,
    future::{Either, join_all, select},
};
use septa_core::{
    Connection as Core, Instant,
    connection::{ReadError, StreamId, codes},
    protocol::ping::{Error, PAYLOAD_LEN, PROTOCOL, REUSE_LIMIT, TIMEOUT},
};
use septa_driver::{Connection, PingError};
use septa_sim::LinkOptions;

use crate::{
    cancel::polled,
    scripted::scripted,
    world::{AT_CONNECT, Conditions, World, calm, conditions, next_connection},
};

const LATENCY: Duration = Duration::from_millis(30);
const ROUND_TRIP: Duration = Duration::from_millis(60);

fn distant() -> World {
    World::new(Conditions { link: LinkOptions { latency: LATENCY, ..LinkOptions::default() }, ..calm() })
}

/// Serves one ping stream, as rust-libp2p does: the next one takes the place of the one before, which is reset.
#[derive(Default)]
struct OnePingStream {
    id: Option<StreamId>,
    payload: Vec<u8>,
    /// Echoes after which it ends a stream.
    echoes_per_stream: Option<usize>,
    /// A payload after the last echo is answered with a reset, not before it with the end of the stream.
    resets: bool,
    echoes: usize,
    /// How long it takes for an echo.
    delay: Duration,
    due: Option<Instant>,
}

impl OnePingStream {
    fn act(&mut self, core: &mut Core, now: Instant) -> Option<Instant> {
        while let Some(id) = core.accept() {
            if let Some(old) = self.id.replace(id) {
                core.stream(old).reset(0);
                core.stream(old).release();
            }
            (self.echoes, self.due) = (0, None);
            self.payload.clear();
        }
        let id = self.id?;
        let mut buffer = [0; PAYLOAD_LEN];
        loop {
            match core.stream(id).read(&mut buffer) {
                Ok(0) => {
                    let _ = core.stream(id).finish();
                    core.stream(id).release();
                    self.id = None;
                    return None;
                }
                Ok(count) => self.payload.extend_from_slice(&buffer[..count]),
                Err(ReadError::Blocked) => break,
                Err(_) => {
                    core.stream(id).release();
                    self.id = None;
                    return None;
                }
            }
        }
        if self.payload.len() < PAYLOAD_LEN {
            return None;
        }
        if self.echoes_per_stream == Some(self.echoes) {
            core.stream(id).reset(0);
            core.stream(id).release();
            self.id = None;
            return None;
        }
        let due = *self.due.get_or_insert(now.saturating_add(self.delay));
        if now < due {
            return Some(due);
        }
        let echo: Vec<u8> = self.payload.drain(..PAYLOAD_LEN).collect();
        assert_eq!(core.stream(id).write(&echo), Ok(PAYLOAD_LEN));
        self.echoes += 1;
        self.due = None;
        if !self.resets && self.echoes_per_stream == Some(self.echoes) {
            core.stream(id).finish().unwrap();
            self.id = None;
        }
        None
    }
}

/// Runs `test` with a connection to a peer that serves pings as `served` does.
fn with_peer(world: World, mut served: OnePingStream, test: impl AsyncFnOnce(&World, &Connection)) {
    world.run(async {
        world.listen().await;
        let addr = world.bob_addr().socket_addr().unwrap();
        let peer = scripted(world.alice.runtime().clone(), addr, [PROTOCOL], |core, now| served.act(core, now));
        let test = async {
            let connection = next_connection(&world.bob).await;
            test(&world, &connection).await;
        };
        match select(pin!(peer), pin!(test)).await {
            Either::Left(_) => panic!("the connection was lost"),
            Either::Right(_) => {}
        }
    });
    world.end();
}

#[test]
fn pings_at_once_take_turns_on_one_stream() {
    for conditions in conditions(4) {
        let world = World::new(conditions);
        world.run(async {
            let (near, far) = world.connected().await;
            for result in join_all((0..20).map(|number| if number % 2 == 0 { near.ping() } else { far.ping() })).await {
                result.unwrap();
            }
            assert_eq!([near, far].map(|end| end.stats().streams_opened), [AT_CONNECT + 1; 2], "{conditions:?}");
        });
        world.end();
    }
}

#[test]
fn a_peer_that_serves_one_ping_stream_answers_pings_at_once() {
    with_peer(distant(), OnePingStream::default(), async |_, connection| {
        let results = join_all((0..20).map(|_| connection.ping())).await;
        assert_eq!(results, vec![Ok(ROUND_TRIP); 20]);
    });
}

#[test]
fn the_stream_is_kept_for_the_next_ping_until_peers_would_end_it() {
    let world = distant();
    world.run(async {
        let (near, _far) = world.connected().await;
        for _ in 0..5 {
            assert_eq!(near.ping().await, Ok(ROUND_TRIP));
            world.simulation.sleep(Duration::from_secs(1)).await;
        }
        assert_eq!(near.stats().streams_opened, AT_CONNECT + 1);
        world.simulation.sleep(REUSE_LIMIT + Duration::from_secs(1)).await;
        assert_eq!(world.alice.live_tasks(), 2, "those of the node and of the connection");
        assert_eq!(near.ping().await, Ok(ROUND_TRIP));
        assert_eq!(near.stats().streams_opened, AT_CONNECT + 2);
    });
    world.end();
}

#[test]
fn a_stream_that_the_peer_ends_after_a_ping_is_replaced() {
    for resets in [false, true] {
        let served = OnePingStream { echoes_per_stream: Some(1), resets, ..OnePingStream::default() };
        with_peer(distant(), served, async |world, connection| {
            for pause in [0, 0, 1, 31, 100, 0] {
                assert_eq!(connection.ping().await, Ok(ROUND_TRIP), "resets: {resets}, {pause}");
                world.simulation.sleep(Duration::from_millis(pause)).await;
            }
        });
    }
}

#[test]
fn a_ping_that_was_given_up_does_not_disturb_the_next_one() {
    for polls in 1..6 {
        let served = OnePingStream { delay: Duration::from_millis(500), ..OnePingStream::default() };
        with_peer(distant(), served, async |world, connection| {
            for pause in [0, 100, 300] {
                let _ = polled(polls, connection.ping()).await;
                let pause = world.simulation.sleep(Duration::from_millis(pause));
                assert!(matches!(select(pin!(connection.ping()), pin!(pause)).await, Either::Right(_)));
                // Its own answer, not the one that is still on its way.
                assert_eq!(connection.ping().await, Ok(ROUND_TRIP + Duration::from_millis(500)));
            }
        });
    }
}

#[test]
fn at_most_256_pings_wait_and_all_hear_of_a_peer_that_does_not_answer() {
    let served = OnePingStream { delay: Duration::from_secs(3600), ..OnePingStream::default() };
    with_peer(distant(), served, async |world, connection| {
        let start = world.simulation.now();
        let mut first = Box::pin(connection.ping());
        assert!(first.as_mut().now_or_never().is_none());
        world.simulation.sleep(Duration::from_millis(100)).await;
        let mut waiting: Vec<_> = (0..256).map(|_| Box::pin(connection.ping())).collect();
        assert!(waiting.iter_mut().all(|ping| ping.as_mut().now_or_never().is_none()));
        assert_eq!(connection.ping().await, Err(PingError::TooManyWaiting { max: 256 }));
        // One that gives up makes room.
        drop(waiting.pop());
        waiting.push(Box::pin(connection.ping()));
        assert!(waiting.last_mut().unwrap().now_or_never().is_none());

        assert_eq!(first.await, Err(Error::Timeout.into()));
        // They came after the first had left: the next one has its own time, and the others waited for as long.
        let results = join_all(waiting).await;
        assert_eq!(results, vec![Err(Error::Timeout.into()); 256]);
        let waited = world.simulation.now().saturating_duration_since(start);
        assert!(waited < 2 * TIMEOUT + Duration::from_secs(1), "{waited:?}");
    });
}

#[test]
fn pings_end_with_their_connection() {
    let world = distant();
    world.run(async {
        let (near, far) = world.connected().await;
        let mut pings = Box::pin(join_all((0..3).map(|_| near.ping())));
        assert!(pings.as_mut().now_or_never().is_none());
        world.simulation.sleep(LATENCY).await;
        far.close(codes::connection::NO_ERROR);
        drop(far);
        world.simulation.reset_connections();
        assert!(pings.await.iter().all(Result::is_err));
        assert!(near.ping().await.is_err());
    });
    world.end();
}
