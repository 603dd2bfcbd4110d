//! Traffic that runs while a direct connection replaces the circuit of an unlimited relay.

use std::{collections::BTreeSet, time::Duration};

use futures_util::future::{join, join_all, join4};
use septa_contract::world::{ECHO, read_to_end};
use septa_core::ProtocolId;
use septa_driver::{
    Channel,
    channel::{ChannelOptions, Received},
    mesh::Mesh,
    nat::Path,
    node::Intent,
    requests::RequestOptions,
};

use super::{HOME, Internet, SECOND, SYMMETRIC, TestNode, assert_echoes, unlimited};

const MESSAGES: u32 = 2000;

/// Returns a dialer and a listener whose circuit has just opened.
async fn relayed_pair(internet: &Internet) -> [TestNode; 2] {
    let relay = internet.relay(unlimited()).await;
    let (alice, bob) = (internet.behind(HOME, |node| node).await, internet.behind(HOME, relay.as_relay()).await);
    assert_ne!(alice.connect_to(&bob.circuit().await).await.unwrap().path(), Path::Direct);
    [alice, bob]
}

async fn send(internet: &Internet, channel: &Channel, to: &TestNode) {
    for number in 0..MESSAGES {
        channel.try_send(to.peer_id(), &number.to_be_bytes()[..]).unwrap();
        internet.sleep(Duration::from_millis(1)).await;
    }
}

/// Checks that every message arrives once, some on each path.
async fn receive(internet: &Internet, channel: &Channel, [at, from]: [&TestNode; 2]) {
    let (mut numbers, mut epochs, mut while_relayed) = (BTreeSet::new(), BTreeSet::new(), 0);
    while let Some(received) = internet.within(15 * SECOND, channel.recv()).await {
        // No connection fails here, so there is no reason for a loss either.
        let Some(Received::Message { epoch, body, .. }) = received else { panic!("{received:?}") };
        assert!(numbers.insert(u32::from_be_bytes(body[..].try_into().unwrap())), "{body:?} arrives twice");
        epochs.insert(epoch);
        while_relayed += u32::from(at.connection(&from.peer_id()).unwrap().path() != Path::Direct);
    }
    println!("{while_relayed} of {} messages arrived before the change", numbers.len());
    assert!(numbers.iter().copied().eq(0..MESSAGES), "{} messages have arrived", numbers.len());
    assert!((1..MESSAGES / 2).contains(&while_relayed) && epochs.len() == 2, "{while_relayed}, {epochs:?}");
}

#[test]
fn a_thousand_messages_a_second_each_arrive_once() {
    for seed in 0..4 {
        Internet::run_seeded(seed, async |internet| {
            let [alice, bob] = &relayed_pair(internet).await;
            let [near, far] = &[alice, bob].map(|host| host.channel("numbers").unwrap());
            join4(
                send(internet, near, bob),
                send(internet, far, alice),
                receive(internet, far, [bob, alice]),
                receive(internet, near, [alice, bob]),
            )
            .await;
            assert_eq!(alice.peer_info(&bob.peer_id()).unwrap().connections.len(), 1);
        });
    }
}

#[test]
fn an_open_stream_keeps_the_circuit_until_it_ends() {
    Internet::run(async |internet| {
        let [alice, bob] = relayed_pair(internet).await;
        bob.serve_echo();
        let circuit = alice.connection(&bob.peer_id()).unwrap();
        let mut stream = circuit.open_stream(&[ECHO]).await.unwrap();
        // Far longer than a duplicate of a direct connection can stay.
        for _ in 0..5 {
            assert_echoes(&mut stream).await;
            internet.sleep(60 * SECOND).await;
            assert_eq!(alice.connection(&bob.peer_id()).unwrap().path(), Path::Direct);
        }
        stream.finish().unwrap();
        assert_eq!(stream.read_chunk().await, Ok(None));
        drop(stream);
        internet.within(SECOND, circuit.closed()).await.expect("the circuit stays without a stream");
    });
}

#[test]
fn channels_requests_and_topics_leave_the_circuit_even_if_they_are_idle() {
    Internet::run(async |internet| {
        let [alice, bob] = &relayed_pair(internet).await;
        let circuit = alice.connection(&bob.peer_id()).unwrap();
        let [near, far] = [alice, bob].map(|host| {
            let channels = [
                host.channel("named").unwrap(),
                host.shared_channel(ProtocolId::from_static("/shared"), ChannelOptions::default()).unwrap(),
                host.one_way_channel(ProtocolId::from_static("/one-way"), ChannelOptions::default()).unwrap(),
            ];
            let mesh = Mesh::builder(host).build().unwrap();
            (channels, host.requests("sum", RequestOptions::default()).unwrap(), mesh.subscribe("news").unwrap(), mesh)
        });
        near.0.iter().for_each(|channel| _ = channel.try_send(bob.peer_id(), &b"hi"[..]).unwrap());
        let answering = async { drop(far.1.next().await) };
        join(near.1.request(bob.peer_id(), &b"1+1"[..], SECOND), answering).await.0.unwrap_err();
        join_all(far.0.iter().map(Channel::recv)).await;
        assert_eq!(alice.connection(&bob.peer_id()).unwrap().id(), circuit.id());
        // Otherwise each pair would keep one of the relay's places.
        internet.within(3 * SECOND, circuit.closed()).await.expect("the circuit stays");
    });
}

#[test]
fn a_shutdown_delivers_what_was_written_to_a_circuit_and_leaves_no_task() {
    // The relay, the dialer or the listener goes first.
    for first in 0..3 {
        Internet::run(async |internet| {
            let relay = internet.relay(unlimited()).await;
            let alice = internet.behind(SYMMETRIC, |node| node).await;
            let bob = internet.behind(SYMMETRIC, relay.as_relay()).await;
            let mut streams = bob.accept(ECHO).unwrap();
            let circuit = alice.connect_to(&bob.circuit().await).await.unwrap();
            let mut near = circuit.open_stream(&[ECHO]).await.unwrap();
            near.send(b"!").await.unwrap();
            let mut far = streams.next().await.unwrap().stream;
            far.read_chunk().await.unwrap();

            let (host, start) = ([&relay, &alice, &bob][first], internet.now());
            if first == 0 {
                host.shutdown_gracefully(30 * SECOND).await.unwrap_err();
            } else {
                let (mut writer, mut reader) = if first == 1 { (near, far) } else { (far, near) };
                writer.send(&[7; 200_000]).await.unwrap();
                writer.finish().unwrap();
                drop(writer);
                let reading = async move { read_to_end(&mut reader).await.unwrap() };
                let (outcome, read) = join(host.shutdown_gracefully(30 * SECOND), reading).await;
                assert_eq!((outcome, read.len()), (Ok(()), 200_000));
            }
            circuit.closed().await;
            assert!(internet.since(start) <= SECOND, "{:?}", internet.since(start));
            assert_eq!((host.live_tasks(), host.stats().connections), (0, 0));
        });
    }
}

#[test]
fn a_shutdown_at_any_step_of_a_punch_leaves_no_task() {
    for (seed, delay) in (0..).zip((0..600).step_by(20).map(Duration::from_millis)) {
        for first in 0..3 {
            Internet::run_seeded(seed, async |internet| {
                let relay = internet.relay(unlimited()).await;
                let alice = internet.behind(HOME, |node| node).await;
                let bob = internet.behind(HOME, relay.as_relay()).await;
                alice.add_peer(bob.peer_id(), &[bob.circuit().await], Intent::Persistent).unwrap();
                internet.sleep(delay).await;
                let (host, start) = ([&relay, &alice, &bob][first], internet.now());
                let outcome = host.shutdown_gracefully(30 * SECOND).await;
                // The relay reports a circuit that it cuts off.
                assert!(first == 0 || outcome.is_ok(), "{first} after {delay:?}: {outcome:?}");
                assert!(internet.since(start) <= 3 * SECOND, "{first} after {delay:?}: {:?}", internet.since(start));
                assert_eq!((host.live_tasks(), host.stats().connections), (0, 0));
            });
        }
    }
}
