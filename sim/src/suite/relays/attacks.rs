//! Attacks by peers, through or on an honest relay.

use std::{collections::BTreeSet, net::SocketAddr, time::Duration};

use septa_core::{
    ProtocolId,
    node::{MAX_PUNCH_ADDRS, Path, Prefix},
};
use septa_driver::{Stream, nat::RelayConfig};
use septa_nat::{
    dcutr::{DCUTR, wire::Message},
    is_public,
};

use super::{
    super::setup::lock,
    stage::{Actor, Outcome, Stage, expect, hear, tell},
};

const SINK: ProtocolId = ProtocolId::from_static("/sink");

/// Returns a victim that has dialed an attacker through a relay. The attacker speaks DCUtR by hand.
async fn relayed_pair(stage: &Stage<'_>) -> Outcome<(Actor, Actor)> {
    let relay =
        stage.relay(RelayConfig { circuit_duration: None, circuit_bytes: None, ..RelayConfig::default() }).await?;
    let attacker = stage.at_home("attacker", |node| node.relays([relay.addr.clone()]).hole_punching(false)).await?;
    let victim = stage.at_home("victim", |node| node).await?;
    victim.node.connect_to(&attacker.circuit().await?).await?.ping().await?;
    lock(&victim.wiretap.dialed).clear();
    Ok((victim, attacker))
}

/// Opens a punch and names `addrs`. `None` if the victim does not answer.
async fn begin_punch(attacker: &Actor, victim: &Actor, addrs: Vec<SocketAddr>) -> Option<Stream> {
    let mut stream = attacker.node.open_stream(&victim.id(), &[DCUTR]).await.ok()?;
    tell(&mut stream, Message::Connect(addrs).encode()).await?;
    hear(&mut stream).await.map(|_| stream)
}

/// Names private, banned and many public addresses, others in each try, and claims to share the victim's NAT.
pub(super) async fn victims(stage: &Stage<'_>) -> Outcome {
    let (victim, attacker) = relayed_pair(stage).await?;
    let banned = SocketAddr::from(([9, 9, 9, 9], 80));
    victim.node.ban(Prefix::host(banned.ip()), None)?;
    let own_nat = SocketAddr::new(victim.addr.socket_addr().ok_or("no address")?.ip(), 81);
    for round in 0..5 {
        let private = [[10, 0, 0, 1], [127, 0, 0, 1], [169, 254, 0, 1], [100, 64, 0, 1], [224, 0, 0, 1], [0; 4]];
        let public = (0..20).map(|port| SocketAddr::from(([8, 8, 8, round], 1000 + port)));
        let addrs = [own_nat, banned].into_iter().chain(private.map(|ip| (ip, 22).into())).chain(public).collect();
        let Some(mut stream) = begin_punch(&attacker, &victim, addrs).await else { break };
        tell(&mut stream, Message::Sync.encode()).await;
        stage.sleep(6).await;
    }
    let dialed: BTreeSet<SocketAddr> = lock(&victim.wiretap.dialed).iter().copied().collect();
    let is_harmless = dialed.iter().all(|addr| is_public(addr.ip()) && *addr != banned);
    expect(is_harmless && (1..=MAX_PUNCH_ADDRS).contains(&dialed.len()), || format!("the victim has dialed {dialed:?}"))
}

/// Sends SYNC early, late or never.
pub(super) async fn wrong_sync(stage: &Stage<'_>) -> Outcome {
    for delay in [Some(0), Some(12), None] {
        let (victim, attacker) = relayed_pair(stage).await?;
        let mut stream = match delay {
            Some(0) => attacker.node.open_stream(&victim.id(), &[DCUTR]).await?,
            _ => begin_punch(&attacker, &victim, vec![([8, 8, 8, 8], 80).into()]).await.ok_or("no answer")?,
        };
        if let Some(delay) = delay {
            stage.sleep(delay).await;
            tell(&mut stream, Message::Sync.encode()).await;
        }
        expect(stream.read_chunk().await.is_err(), || format!("the stream is not reset: {delay:?}"))?;
        let connection = victim.node.connection(&attacker.id()).ok_or("the circuit is lost")?;
        let dialed = lock(&victim.wiretap.dialed).clone();
        expect(dialed.is_empty() && connection.path() != Path::Direct, || format!("{delay:?}: dialed {dialed:?}"))?;
    }
    Ok(())
}

/// Many identities of one machine ask for reservations.
pub(super) async fn flood(stage: &Stage<'_>) -> Outcome {
    let relay =
        stage.relay(RelayConfig { max_reservations: 4, max_reservations_per_ip: 3, ..RelayConfig::default() }).await?;
    let mut granted = 0;
    for sybil in stage.crowd(6, &relay.addr).await? {
        granted += usize::from(sybil.circuit().await.is_ok());
    }
    expect(granted == 3, || format!("one machine has {granted} reservations"))?;
    stage.at_home("honest", |node| node.relays([relay.addr.clone()])).await?.circuit().await.map(drop)
}

/// Uses a limited circuit for more bytes and more time than it has.
pub(super) async fn greedy(stage: &Stage<'_>) -> Outcome {
    const LIMIT: usize = 16 * 1024;
    let (circuit_bytes, circuit_duration) = (Some(LIMIT as u64), Some(Duration::from_secs(30)));
    let relay = stage.relay(RelayConfig { circuit_bytes, circuit_duration, ..RelayConfig::default() }).await?;
    let target = stage.at_home("target", |node| node.relays([relay.addr.clone()]).hole_punching(false)).await?;
    let source = stage.at_home("source", |node| node.allow_limited_relays(true)).await?;
    let mut sink = target.node.accept(SINK)?;

    let mut stream = source.node.connect_to(&target.circuit().await?).await?.open_stream(&[SINK]).await?;
    stream.send(&[0; 1024]).await?;
    let mut inbound = sink.next().await.ok_or("no stream")?.stream;
    stream.send(&[0; 4 * LIMIT]).await?;
    stream.finish()?;
    let mut received = 0;
    while let Ok(Some(chunk)) = inbound.read_chunk().await {
        received += chunk.len();
    }
    expect(received <= LIMIT, || format!("{received} bytes were relayed"))?;

    stage.sleep(3).await;
    let connection = source.node.connect(target.id()).await?;
    stage.sleep(31).await;
    expect(connection.close_reason().is_some(), || "the circuit outlasts its time".to_owned())
}
