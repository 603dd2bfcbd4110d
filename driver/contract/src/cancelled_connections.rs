//! Futures of listeners and connections, dropped at every poll.

use futures_util::future::join;
use septa_core::connection::{CloseReason, Config, HandshakeMode};

use super::{
    ends::{Ends, any_addr},
    polled::{at_every_poll, polled},
    world::{LONG, OTHER, World, exchange},
};

/// After a cancelled connect, a disconnect leaves nothing, and the next connect works.
pub async fn connect(ends: &Ends) {
    let world = World::new(ends);
    let addr = world.listen().await;
    world.serve_echo();
    at_every_poll(async |polls| {
        let is_done = polled(polls, world.alice.connect_to(&addr)).await.is_some();
        world.disconnect(ends).await;
        exchange(&ends.until_answered(async || world.alice.connect_to(&addr).await).await, b"next").await;
        world.disconnect(ends).await;
        is_done
    })
    .await;
    world.end().await;
}

/// A cancelled bind occupies no address that the node does not list.
pub async fn listen_and_accept(ends: &Ends) {
    let world = World::new(ends);
    at_every_poll(async |polls| {
        let bound = polled(polls, world.bob.bind(any_addr())).await.map(Result::unwrap);
        assert_eq!(world.bob.listen_addrs(), Vec::from_iter(bound.clone()));
        if let Some(addr) = &bound {
            assert!(world.bob.stop_listening(addr));
        }
        ends.eventually(|| world.bob.live_tasks() == 1).await;
        bound.is_some()
    })
    .await;
    let (near, _far) = world.connected().await;
    world.serve_echo();
    exchange(&near, b"accepted").await;
    world.end().await;
}

/// A cancelled wait for the close can be repeated.
pub async fn close_and_closed(ends: &Ends) {
    let world = World::new(ends);
    let addr = world.listen().await;
    at_every_poll(async |polls| {
        let (near, far) = world.connect(&addr).await;
        let (early, ()) = join(polled(polls, far.closed()), async {
            near.ping().await.unwrap();
            near.close(3);
        })
        .await;
        assert_eq!(far.closed().await, CloseReason::Remote { code: 3 });
        assert_eq!(near.closed().await, CloseReason::Local);
        world.disconnect(ends).await;
        early.is_some()
    })
    .await;
    world.end().await;
}

/// Cancelled pings and identify queries do not block later ones.
pub async fn ping_and_identify(ends: &Ends) {
    let world = World::new(ends);
    let (near, _far) = world.connected().await;
    world.serve_echo();
    at_every_poll(async |polls| {
        let pinged = polled(polls, near.ping()).await;
        ends.until_answered(async || near.ping().await).await;
        matches!(pinged, Some(Ok(_)))
    })
    .await;
    at_every_poll(async |polls| {
        let identified = polled(polls, near.identify()).await;
        ends.until_answered(async || near.identify().await).await;
        matches!(identified, Some(Ok(_)))
    })
    .await;
    let mut other = None;
    at_every_poll(async |polls| {
        let known = near.remote_identify().map_or(0, |known| known.revision());
        if other.take().is_none() {
            other = Some(world.bob.accept(OTHER).unwrap());
        }
        let identify = ends.until_answered(async || near.identify().await);
        let (early, _) = join(polled(polls, near.remote_identify_after(known)), identify).await;
        assert!(near.remote_identify_after(known).await.unwrap().revision() > known);
        early.is_some()
    })
    .await;
    exchange(&near, b"next").await;
    world.end().await;
}

/// A cancelled perf run stops on both ends.
pub async fn perf(ends: &Ends) {
    let world = World::with(ends, |alice| alice, |bob| bob.serve_perf(1_000_000));
    let (near, _far) = world.connected().await;
    at_every_poll(async |polls| {
        let measured = polled(polls, near.perf(100_000, 100_000, |_| {})).await;
        matches!(measured, Some(Ok(_)))
    })
    .await;
    ends.until_answered(async || near.perf(100_000, 100_000, |_| {}).await).await;
    world.serve_echo();
    exchange(&near, b"next").await;
    world.end().await;
}

/// No message is lost, and a decision that was made stands.
pub async fn handshakes(ends: &Ends) {
    let config = Config { handshake: HandshakeMode::APPLICATION, ..Config::default() };
    let world =
        World::with(ends, |alice| alice.connection_config(config.clone()), |bob| bob.connection_config(config.clone()));
    let addr = world.listen().await;
    world.serve_echo();
    at_every_poll(async |polls| {
        world.alice.keep(&addr).unwrap();
        let near = world.alice.next_handshake().await.unwrap();
        let far = world.bob.next_handshake().await.unwrap();
        let mut is_done = true;
        near.handshake_send(b"hello").unwrap();
        let message = match polled(polls, far.handshake_recv()).await {
            Some(message) => message,
            None => {
                is_done = false;
                far.handshake_recv().await
            }
        };
        assert_eq!(message.unwrap().unwrap(), b"hello"[..]);
        let nears = async {
            let finalized = polled(polls, near.finalize()).await;
            if polls == 0 {
                // It was never polled, so nothing was decided.
                near.finalize().await.unwrap();
            }
            let ready = polled(polls, near.ready()).await;
            near.ready().await.unwrap();
            finalized.is_some() && ready.is_some()
        };
        let (nears, finalized) = join(nears, far.finalize()).await;
        finalized.unwrap();
        is_done &= nears;
        exchange(&near, b"ready").await;
        world.disconnect(ends).await;
        is_done
    })
    .await;
    world.end().await;
}

/// A shutdown continues after its future is dropped, and can be awaited again.
pub async fn shutdown(ends: &Ends) {
    at_every_poll(async |polls| {
        let world = World::new(ends);
        let (near, _far) = world.connected().await;
        let early = polled(polls, world.bob.shutdown_gracefully(LONG)).await;
        if polls > 0 {
            assert!(near.closed().await != CloseReason::Local);
            ends.eventually(|| world.bob.live_tasks() == 0).await;
        }
        world.end().await;
        early.is_some()
    })
    .await;
}
