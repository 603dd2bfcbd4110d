//! Relays, observers, AutoNAT servers and relayed peers that lie.

use std::{
    pin::{Pin, pin},
    sync::atomic::Ordering::Relaxed,
    time::Duration,
};

use septa_core::{
    Multiaddr,
    node::{Intent, PeerState, Provenance, Scope},
};
use septa_driver::{
    nat::{Reachability, RelayConfig},
    node::ReachError,
};
use septa_nat::autonat::{DIAL_REQUEST, wire};

use super::{
    super::setup::{draw, lock},
    attacks,
    fake_relay::{self, Lies},
    stage::{Actor, Outcome, Stage, circuit, expect, hear, tell},
};
use crate::{Cut, Failed, LinkOptions, Menu, Run, Scenario};

/// Runs every attack, each on hosts of its own.
pub(in crate::suite) struct HostileRelays;

impl Scenario for HostileRelays {
    fn name(&self) -> &str {
        "relays-hostile"
    }

    /// The attacks choose their hosts themselves.
    fn nodes(&self) -> u32 {
        2
    }

    fn menu(&self, _: u32) -> Menu {
        Menu { links: true, ..Menu::calm() }
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let (simulation, stage) = (&run.simulation, &Stage::new(&run.simulation));
        // Reads and writes of single bytes would take millions of steps.
        simulation.set_link(LinkOptions { read_cut: Cut::Whole, write_cut: Cut::Whole, ..run.plan.link });
        let rng = &mut simulation.draw_seed("attacks").public_stream();
        run.chaos()?;
        let attack = |wish: &str, attack: Pin<&mut dyn Future<Output = Outcome>>| {
            let outcome = simulation.block_on(attack)?.and(simulation.block_on(stage.clear())?);
            outcome.map_err(|harm| Failed::Unmet { wish: wish.to_owned(), why: harm.to_string() })
        };
        attack("a swapped circuit reaches no peer", pin!(swapped(stage)))?;
        attack("a forged source is refused", pin!(forged(stage)))?;
        attack("a cut circuit is no denial", pin!(cut(stage, 1 + draw(rng, 8) as usize)))?;
        attack("a silent relay is passed over", pin!(silent(stage)))?;
        for expire in [0, u64::MAX] {
            attack("a wrong expiry is bounded", pin!(expiring(stage, expire)))?;
        }
        attack("a stranger's relay is not believed", pin!(stranger(stage)))?;
        attack("only a proven address is announced", pin!(false_address(stage)))?;
        attack("a peer aims no packets at others", pin!(attacks::victims(stage)))?;
        attack("a wrong SYNC does no harm", pin!(attacks::wrong_sync(stage)))?;
        attack("a flood of reservations leaves room", pin!(attacks::flood(stage)))?;
        attack("a circuit ends at its limits", pin!(attacks::greedy(stage)))
    }
}

/// Starts a target with a reservation at `relay`.
async fn target_at(stage: &Stage<'_>, relay: &Actor) -> Outcome<Actor> {
    stage.at_home("target", |node| node.relays([relay.addr.clone()]).hole_punching(false)).await
}

async fn swapped(stage: &Stage<'_>) -> Outcome {
    let (relay, source) = (stage.public("liar", |node| node).await?, stage.at_home("source", |node| node).await?);
    let (wanted, other) = (target_at(stage, &relay).await?, target_at(stage, &relay).await?);
    fake_relay::serve(&relay.node, Lies { target: Some(other.id()), ..Lies::default() })?;
    stage.sleep(10).await;
    let outcome = source.node.connect_to(&wanted.circuit().await?).await;
    let is_told = outcome.as_ref().is_err_and(|error| error.to_string().contains("another peer answered"));
    expect(is_told && source.node.state(&other.id()) == PeerState::Disconnected, || format!("{outcome:?}"))
}

async fn forged(stage: &Stage<'_>) -> Outcome {
    let (relay, source) = (stage.public("liar", |node| node).await?, stage.at_home("source", |node| node).await?);
    fake_relay::serve(&relay.node, Lies { source: Some(relay.id()), ..Lies::default() })?;
    let target = target_at(stage, &relay).await?;
    let _ = source.node.connect_to(&target.circuit().await?).await;
    stage.sleep(3).await;
    expect(target.node.connection(&source.id()).is_none(), || "the target has accepted the circuit".to_owned())
}

/// After a denial, a persistent peer would be left alone for minutes.
async fn cut(stage: &Stage<'_>, chunks: usize) -> Outcome {
    let (relay, source) = (stage.public("liar", |node| node).await?, stage.at_home("source", |node| node).await?);
    fake_relay::serve(&relay.node, Lies { cut_after: Some(chunks), ..Lies::default() })?;
    let target = target_at(stage, &relay).await?;
    source.node.add_peer(target.id(), &[target.circuit().await?], Intent::Persistent)?;
    stage.sleep(20).await;
    let info = source.node.peer_info(&target.id()).ok_or("the peer is forgotten")?;
    expect(info.retry_in.is_none_or(|delay| delay < Duration::from_secs(60)) && info.score == 0, || format!("{info:?}"))
}

async fn silent(stage: &Stage<'_>) -> Outcome {
    let (mut relays, source) = (Vec::new(), stage.at_home("source", |node| node).await?);
    for _ in 0..2 {
        let liar = stage.public("liar", |node| node).await?;
        fake_relay::serve(&liar.node, Lies { is_silent: true, ..Lies::default() })?;
        relays.push(liar.addr);
    }
    relays.push(stage.relay(RelayConfig::default()).await?.addr);
    let target = stage.at_home("target", |node| node.relays(relays.clone())).await?;
    let addr = target.circuit().await?;
    expect(addr == circuit(&relays[2], target.id()), || format!("the target announces {addr}"))?;
    let outcome = source.node.connect_to(&circuit(&relays[0], target.id())).await;
    expect(outcome.as_ref().is_err_and(|error| error.to_string().contains("did not answer")), || {
        format!("{outcome:?}")
    })?;
    Ok(source.node.connect_to(&addr).await.map(drop)?)
}

async fn expiring(stage: &Stage<'_>, expire: u64) -> Outcome {
    let relay = stage.public("liar", |node| node).await?;
    let requests = fake_relay::serve(&relay.node, Lies { expire: Some(expire), ..Lies::default() })?;
    target_at(stage, &relay).await?.circuit().await?;
    // Renewals come after three quarters of a term of a minute to an hour.
    stage.sleep(if expire == 0 { 60 } else { 3000 }).await;
    expect(requests.load(Relaxed) == 2, || format!("{requests:?} requests for a reservation"))
}

/// A peer announces its own relay, which names no limit and claims that the peer is a neighbour.
async fn stranger(stage: &Stage<'_>) -> Outcome {
    let (relay, source) = (stage.public("liar", |node| node).await?, stage.at_home("source", |node| node).await?);
    fake_relay::serve(&relay.node, Lies { seen_at: source.addr.without_peer(), ..Lies::default() })?;
    let target = target_at(stage, &relay).await?;
    source.node.add_addr(target.id(), &target.circuit().await?, Provenance::Identify)?;
    let outcome = source.node.connect(target.id()).await;
    let circuit = source.node.connection(&target.id()).and_then(|connection| connection.path().circuit().copied());
    let is_limited = matches!(outcome, Err(ReachError::OnlyLimitedRelay { .. }));
    expect(is_limited && circuit.is_some_and(|circuit| circuit.scope == Scope::Global), || format!("{circuit:?}"))
}

/// Three peers observe the same false address, and as AutoNAT servers confirm it without a dial.
async fn false_address(stage: &Stage<'_>) -> Outcome {
    let (victim, witness) =
        (stage.at_home("victim", |node| node.relays([])).await?, stage.public("witness", |node| node).await?);
    let mut tests = Vec::new();
    for _ in 0..3 {
        let liar = stage.public("liar", |node| node).await?;
        *lock(&liar.wiretap.lie) = Some([9, 9, 9, 9].into());
        tests.push(liar.node.accept(DIAL_REQUEST)?);
        victim.node.connect_to(&liar.addr).await?;
    }
    for tests in &mut tests {
        let mut stream = tests.next().await.ok_or("no test")?.stream;
        hear(&mut stream).await.ok_or("no request")?;
        tell(&mut stream, wire::Message::Response { status: wire::OK, index: 0, dial_status: wire::OK }.encode()).await;
        stream.finish()?;
    }
    let reachability = victim.node.reachability().await;
    expect(matches!(reachability, Reachability::BehindNat { .. }), || format!("{reachability:?}"))?;
    victim.node.connect_to(&witness.addr).await?;
    stage.sleep(3).await;
    let info = witness.node.connection(&victim.id()).ok_or("the witness is alone")?.remote_identify_after(0).await?;
    expect(info.addrs().iter().all(Multiaddr::is_circuit), || format!("the victim announces {:?}", info.addrs()))
}
