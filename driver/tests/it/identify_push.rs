//! Identify push both ways: what changes is told, and what strangers push is bounded.

use std::{pin::pin, time::Duration};

use futures_util::{AsyncWriteExt, future::select};
use septa_core::{
    Identity, ProtocolId, SignedPeerRecord,
    connection::codes,
    crypto::RustCrypto,
    peer_record::Format,
    protocol::identify::{Info, MAX_INBOUND_PUSHES, MIN_PUSH_INTERVAL, PUSH_PROTOCOL, TIMEOUT},
};
use septa_driver::{Connection, ReadError, RefuseReason, Stream};

use crate::{
    scripted::scripted,
    world::{ECHO, OTHER, World, calm, conditions, next_connection, read_to_end},
};

fn names(info: &Info) -> Vec<&str> {
    info.protocols.iter().map(ProtocolId::as_str).filter(|name| name.starts_with("/test/")).collect()
}

/// Writes `message` as a push and waits for the end of it.
async fn push(connection: &Connection, message: &[u8]) -> Result<(), ReadError> {
    let mut stream = connection.open_stream(&[PUSH_PROTOCOL]).await.unwrap();
    stream.write_all(message).await.unwrap();
    stream.close().await.unwrap();
    stream.read_chunk().await.map(|chunk| assert_eq!(chunk, None, "a push is not answered"))
}

#[test]
fn a_change_of_protocols_is_told_and_takes_effect_on_open_connections() {
    for conditions in conditions(8) {
        let world = World::new(conditions);
        world.run(async {
            let (near, _far) = world.connected().await;
            let known = near.remote_identify().unwrap();
            drop(world.take_streams());
            let mut others = world.bob.accept(OTHER).unwrap();
            world.simulation.sleep(2 * MIN_PUSH_INTERVAL).await;
            let told = near.remote_identify_after(known.revision()).await.unwrap();
            assert_eq!(names(told.info()), [OTHER.as_str()]);
            assert_eq!(near.remote_identify(), Some(told));

            let mut gone = near.open_stream(&[ECHO]).await.unwrap();
            assert_eq!(gone.read_chunk().await, Err(ReadError::Refused(RefuseReason::Unsupported)));
            let mut new = near.open_stream(&[OTHER]).await.unwrap();
            new.close().await.unwrap();
            assert_eq!(others.next().await.unwrap().stream.protocol(), Some(OTHER));
        });
        world.end();
    }
}

#[test]
fn a_connection_that_opens_after_a_change_knows_the_new_protocols() {
    let world = World::new(calm());
    drop(world.take_streams());
    let _others = world.bob.accept(OTHER).unwrap();
    world.run(async {
        let (near, _far) = world.connected().await;
        assert_eq!(names(&near.identify().await.unwrap().info), [OTHER.as_str()]);
        near.open_stream(&[OTHER, ECHO]).await.unwrap();
    });
    world.end();
}

#[test]
fn an_address_that_is_listened_on_or_no_longer_is_told_under_the_peers_signature() {
    let world = World::new(calm());
    world.run(async {
        let (near, _far) = world.connected().await;
        let first = world.bob.listen_addrs().remove(0);
        let before = near.identify().await.unwrap().peer_record.valid().unwrap().clone();
        let second = world.bob.bind("/ip4/10.0.0.2/tcp/4002").await.unwrap();
        let revision = near.remote_identify().unwrap().revision();
        let both = near.remote_identify_after(revision).await.unwrap();
        assert_eq!(both.addrs(), [world.bob_addr(), second.without_peer().unwrap()]);
        assert!(both.peer_record().unwrap().is_newer_than(&before));

        assert!(world.bob.stop_listening(&second));
        let one = near.remote_identify_after(both.revision()).await.unwrap();
        assert_eq!(one.addrs(), [world.bob_addr()]);
        assert!(world.bob.stop_listening(&first));
        let none = near.remote_identify_after(one.revision()).await.unwrap();
        assert_eq!(none.addrs(), []);
        assert!(none.peer_record().unwrap().is_newer_than(one.peer_record().unwrap()));
    });
    world.end();
}

#[test]
fn changes_go_out_together_at_most_once_in_an_interval_and_the_last_one_wins() {
    let world = World::new(calm());
    world.run(async {
        let (near, _far) = world.connected().await;
        let known = near.remote_identify().unwrap();
        drop(world.take_streams());
        let first = near.remote_identify_after(known.revision()).await.unwrap();
        let mut served = None;
        let told_at = world.simulation.now();
        for number in 0..20 {
            served.replace(world.bob.accept(ProtocolId::new(&format!("/test/{number}")).unwrap()).unwrap());
            world.simulation.sleep(Duration::from_millis(10)).await;
        }
        let second = near.remote_identify_after(first.revision()).await.unwrap();
        assert_eq!(names(second.info()), ["/test/19"]);
        assert!(world.simulation.now() >= told_at.saturating_add(MIN_PUSH_INTERVAL - Duration::from_millis(1)));
        world.simulation.sleep(Duration::from_secs(5)).await;
        assert_eq!(near.remote_identify(), Some(second), "nothing has changed since");
    });
    world.end();
}

#[test]
fn a_push_that_waits_ends_with_its_connection() {
    let world = World::new(calm());
    world.run(async {
        let (near, far) = world.connected().await;
        let known = near.remote_identify().unwrap();
        let others = world.bob.accept(OTHER).unwrap();
        let told = near.remote_identify_after(known.revision()).await.unwrap();
        assert_eq!(told.info().agent_version.as_deref(), Some(concat!("septa/", env!("CARGO_PKG_VERSION"))));

        drop(others);
        near.close(0);
        assert!(near.remote_identify_after(told.revision()).await.is_err());
        far.closed().await;
        world.simulation.sleep(Duration::from_millis(1)).await;
        assert_eq!(world.bob.live_tasks(), 2, "those of the node and of its listener");
    });
    world.end();
}

#[test]
fn a_push_counts_however_it_is_cut_and_wins_over_an_older_answer() {
    let world = World::new(calm());
    world.run(async {
        let (near, far) = world.connected().await;
        far.identify().await.unwrap();
        let before = far.remote_identify().unwrap();
        // Protocols, and nothing else: as js would.
        let message = [0x09, 0x1a, 0x07, b'/', b't', b'e', b's', b't', b'/', b'x'];
        let mut stream = near.open_stream(&[PUSH_PROTOCOL]).await.unwrap();
        for byte in message {
            stream.write_all(&[byte]).await.unwrap();
            world.simulation.sleep(Duration::from_millis(1)).await;
        }
        stream.close().await.unwrap();
        assert_eq!(read_to_end(&mut stream).await.unwrap(), b"");
        let after = far.remote_identify().unwrap();
        assert_eq!(names(after.info()), ["/test/x"]);
        assert_eq!(after.info().agent_version, before.info().agent_version);
        assert_eq!(after.peer_record(), before.peer_record());
    });
    world.end();
}

#[test]
fn a_record_that_the_pushing_peer_did_not_sign_is_not_used() {
    let world = World::new(calm());
    world.run(async {
        let (near, far) = world.connected().await;
        let before = far.remote_identify().unwrap();
        let mallory = Identity::from_ed25519_seed([9; 32]);
        let stolen = "/ip4/192.0.2.9/tcp/9".parse().unwrap();
        let claimed = "/ip4/192.0.2.1/tcp/1".parse().unwrap();
        let record = SignedPeerRecord::seal(&mallory, &RustCrypto, Format::Common, 1, &[stolen]).unwrap();
        let lie = Info {
            public_key: Some(mallory.public_key().clone()),
            listen_addrs: vec![claimed],
            signed_peer_record: Some(record.envelope().to_vec()),
            ..Info::default()
        };
        push(&near, &lie.encode().unwrap()).await.unwrap();
        let told = far.remote_identify().unwrap();
        assert_eq!((&told.info().public_key, told.peer_record()), (&before.info().public_key, None));
        assert_eq!(told.addrs(), lie.listen_addrs);
        assert_eq!(far.peer_id(), world.alice.peer_id());
    });
    world.end();
}

#[test]
fn a_push_that_breaks_the_rules_is_reset_and_changes_nothing() {
    let world = World::new(calm());
    world.run(async {
        let (near, far) = world.connected().await;
        let violation = ReadError::Reset(codes::stream::PROTOCOL_VIOLATION);
        for bad in [&[0x81, 0x40][..], &[0xff; 20], &[2, 0x1a, 5], &[5, 1, 2], &[0x80, 0], &[]] {
            assert_eq!(push(&near, bad).await, Err(violation.clone()), "{bad:?}");
        }
        // It begins and never ends.
        let mut endless = near.open_stream(&[PUSH_PROTOCOL]).await.unwrap();
        endless.write_all(&[50, 1, 2]).await.unwrap();
        let start = world.simulation.now();
        assert_eq!(endless.read_chunk().await, Err(violation));
        assert!(world.simulation.now().saturating_duration_since(start) >= TIMEOUT);
        assert_eq!(far.remote_identify().unwrap().revision(), 1, "that of the first response");
        near.ping().await.unwrap();
    });
    world.end();
}

#[test]
fn too_many_pushes_at_once_are_reset() {
    let world = World::new(calm());
    world.run(async {
        let (near, far) = world.connected().await;
        let mut streams = Vec::new();
        for _ in 0..MAX_INBOUND_PUSHES {
            let mut stream: Stream = near.open_stream(&[PUSH_PROTOCOL]).await.unwrap();
            stream.write_all(&[2]).await.unwrap();
            stream.negotiated().await.unwrap();
            streams.push(stream);
        }
        let mut excess = near.open_stream(&[PUSH_PROTOCOL]).await.unwrap();
        let refused = ReadError::Refused(RefuseReason::Reset(codes::stream::RESOURCE_LIMIT));
        assert_eq!(excess.read_chunk().await.unwrap_err(), refused);
        for mut stream in streams {
            stream.write_all(&[0x38, 1]).await.unwrap();
            stream.close().await.unwrap();
            assert_eq!(read_to_end(&mut stream).await.unwrap(), b"");
        }
        // The agent version.
        push(&near, &[3, 0x32, 1, b'x']).await.unwrap();
        assert_eq!(far.remote_identify().unwrap().info().agent_version.as_deref(), Some("x"));
    });
    world.end();
}

#[test]
fn a_peer_without_identify_push_is_left_alone() {
    let world = World::new(calm());
    world.run(async {
        world.listen().await;
        let addr = world.bob_addr().socket_addr().unwrap();
        let silent = scripted(world.alice.runtime().clone(), addr, [], |_, _| None);
        let test = async {
            let far = next_connection(&world.bob).await;
            let others = world.bob.accept(OTHER).unwrap();
            world.simulation.sleep(Duration::from_secs(2)).await;
            assert_eq!(far.stats().streams_opened, 2, "identify, and the first push");
            drop(others);
            world.simulation.sleep(Duration::from_secs(2)).await;
            assert_eq!((far.close_reason(), far.stats().streams_opened), (None, 2));
        };
        select(pin!(silent), pin!(test)).await;
    });
    world.end();
}
