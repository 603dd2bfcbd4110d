//! Peers that break every rule during or after the handshake, next to honest nodes that continue their work.

mod attack;
mod crowd;
mod floods;
mod frames;
mod inbox;
mod rules;
mod siege;
mod strike;
mod tricks;
mod wire;

#[cfg(test)]
mod tests;

use std::{
    future::poll_fn,
    net::SocketAddr,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use septa_core::{
    Identity, Multiaddr, Role,
    connection::{CloseReason, DenyReason},
    node::{Event, Intent},
    yamux::{MemoryLimits, MemoryPool},
};
use septa_driver::runtime::Runtime;

use self::{
    frames::UNREAD,
    siege::{CONNECTING, Siege, Tally, Victim},
    strike::{MAX_WAIT, REPORT_TIMEOUT, Strike},
};
use super::{
    cluster::{Cluster, Member, Options},
    coverage,
    setup::{self, PORT, draw, lock},
    waiting::within,
};
use crate::{
    Boot, Failed, Menu, Run, Scenario, ip_of,
    plan::{
        Fault,
        FaultKind::{Crash, Reset, Stall},
    },
};

const UNHARMED: &str = "honest peers are not blamed for hostile ones";

/// Small enough for one attacker to use up, and more than all honest exchanges need together.
const MEMORY: MemoryLimits = MemoryLimits { window_loans: 256 * 1024, hard_cap: 512 * 1024 };
/// How long a victim holds a stream without reading it.
const HOLDS: Duration = Duration::from_secs(10);
/// Number of attackers that dial each victim at the same time.
const DIALERS: usize = 2;
/// The longest attack: connect, upgrade, attack, and wait for the reason of the close.
const LONGEST: Duration = CONNECTING.saturating_add(MAX_WAIT).saturating_add(MAX_WAIT).saturating_add(REPORT_TIMEOUT);

pub(super) struct Hostile;

impl Scenario for Hostile {
    fn name(&self) -> &str {
        "hostile"
    }

    fn nodes(&self) -> u32 {
        3
    }

    fn menu(&self, nodes: u32) -> Menu {
        setup::menu(nodes, setup::once_each(nodes), &[Stall, Reset, Crash], 4, Duration::from_secs(40))
    }

    fn coverage(&self) -> &'static [&'static str] {
        &[coverage::CROWD]
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let tally = besiege(run)?;
        match tally.attacks.values().map(|count| count.met).sum::<u64>() {
            0 => {
                Err(Failed::Unmet { wish: "attacks have their expected results".to_owned(), why: format!("{tally:?}") })
            }
            _ => Ok(()),
        }
    }
}

fn besiege(run: &Run<'_>) -> Result<Tally, Failed> {
    let nodes = run.nodes as usize;
    let mut seed = run.simulation.draw_seed("attacker");
    let identity = Arc::new(Identity::from_ed25519_seed(seed.child("identity").secret_stream().next_key()));
    let mut rng = seed.public_stream();
    let turns = [0, 1].map(|_| draw(&mut rng, u64::from(u32::MAX)) as usize);
    let is_calm = run.plan.faults.iter().all(|timed| timed.fault == Fault::UnevenLinks);
    let siege = Siege::new(run.nodes + 1, identity.peer_id(), nodes, (is_calm, turns), run.simulation.referee());
    let siege = Arc::new(siege);
    let pool = MemoryPool::new(MEMORY);
    let options = options(run.nodes, &siege, pool.clone());
    add_invariants(run, &siege, &pool, options.connection.yamux.max_streams);
    run.simulation.set_max_steps(100_000_000);
    let cluster = Cluster::start(run, options);
    let besieged = siege.clone();
    run.simulation.boot("attacker", move |boot| attack(besieged.clone(), nodes, identity.clone(), boot));
    run.chaos()?;
    siege.is_over.store(true, Ordering::Relaxed);
    run.eventually("every attack ends", LONGEST, || match siege.strikes() {
        0 => Ok(()),
        strikes => Err(format!("{strikes} are still running")),
    })?;
    cluster.reconnect()?;
    cluster.quiesce()?;
    cluster.shut_down()?;
    let tally = lock(&siege.tally).clone();
    Ok(tally)
}

fn add_invariants(run: &Run<'_>, siege: &Arc<Siege>, pool: &MemoryPool, max_streams: usize) {
    let (used, seen) = (pool.clone(), siege.clone());
    // The cluster itself checks that memory stays within its limits.
    run.simulation.add_invariant("peak memory is recorded", 20, move |_| {
        let mut tally = lock(&seen.tally);
        (tally.used, tally.lent) = (tally.used.max(used.used()), tally.lent.max(used.lent()));
        Ok(())
    });
    let victims = siege.clone();
    run.simulation.add_invariant("streams keep within their limit", 200, move |_| {
        victims.victims.iter().filter_map(|victim| lock(victim).clone()).try_for_each(|node| {
            // Most attackers are not in the address book.
            let snapshot = node.debug_snapshot();
            let of_peers = snapshot.peers.iter().flat_map(|peer| &peer.connections);
            let streams = of_peers.chain(&snapshot.others).map(|connection| connection.stats.streams).max();
            match streams {
                Some(streams) if streams > max_streams => Err(format!("{} has {streams}", node.peer_id())),
                _ => Ok(()),
            }
        })
    });
}

fn options(nodes: u32, siege: &Arc<Siege>, pool: MemoryPool) -> Options {
    let mut options = Options::new(setup::all_pairs(nodes).collect());
    // The attackers that are dialed speak only Noise.
    options.may_dial_tls = false;
    options.exchange_every = Duration::from_secs(1);
    // Small enough that the exchanges of all nodes together fit into the budget.
    options.exchange_bytes = 20_000;
    options.pause = Duration::from_millis(5);
    // Otherwise victims would stop dialing a listening attacker after two attacks.
    (options.config.bans.base, options.config.bans.max) = (Duration::from_secs(1), Duration::from_secs(1));
    options.config.max_per_peer = crowd::MAX_PER_PEER;
    // Enough for all peers but only one crowd. In calm runs, where the result of each attack is checked, no attacker
    // may be turned away, so there is no limit.
    if !siege.is_calm {
        options.config.max_inbound = nodes as usize - 1 + DIALERS + crowd::MAX_PER_PEER;
    }
    let yamux = Arc::make_mut(&mut options.connection.yamux);
    yamux.memory = pool;
    // Low limits, so that floods can be short.
    (yamux.max_streams, yamux.accept_backlog) = (48, 16);
    (yamux.max_pending_resets, yamux.max_unaccepted_resets, yamux.max_empty_frames) = (64, 64, 1000);
    let besieged = siege.clone();
    options.on_start = Arc::new(move |member| {
        *lock(&besieged.victims[member.place]) = Some(member.node.clone());
        member.spawn("visit", visit(besieged.clone(), member.clone()));
        member.spawn("unread", leave_unread(member.clone()));
    });
    let seen = siege.clone();
    options.on_event = Arc::new(move |member, event| {
        let (peer, reason) = match event {
            Event::Closed { peer, reason, .. } => (peer, reason),
            Event::Denied { peer: Some(_), reason: DenyReason::Limit, .. } => return member.cover(coverage::CROWD),
            _ => return,
        };
        let is_partner = |place| member.peer_at(place) == *peer;
        if peer.is_none() || !member.partners().into_iter().any(is_partner) {
            seen.add_reason(member.place, *peer, reason.clone());
        } else if matches!(reason, CloseReason::Protocol(_)) || (seen.is_calm && !is_graceful(reason)) {
            seen.referee.blame(UNHARMED, format!("node {} and {peer:?}: {reason}", member.place + 1));
        }
    });
    options
}

/// Whether the reason is normal, for example when a duplicate connection is closed or a node shuts down.
fn is_graceful(reason: &CloseReason) -> bool {
    use CloseReason::{Denied, DeniedByRemote, DrainTimeout, Eof, Local, Remote};
    matches!(reason, Local | Remote { .. } | Eof | DrainTimeout | Denied(_) | DeniedByRemote)
}

/// Lets a victim keep a connection to an attacker until the run ends.
async fn visit(siege: Arc<Siege>, member: Member) {
    let addr = Multiaddr::from_socket_addr(SocketAddr::new(ip_of(siege.host, false), PORT));
    if member.node.add_peer(siege.listener, &[addr], Intent::Persistent).is_err() {
        return;
    }
    while !siege.is_over() && !member.is_quiet() {
        member.sleep(Duration::from_millis(100)).await;
    }
    let _ = member.node.remove_peer(siege.listener);
}

/// Lets a victim accept streams without reading them.
async fn leave_unread(member: Member) {
    let Ok(mut incoming) = member.node.accept(UNREAD) else { return };
    while let Some(inbound) = incoming.next().await {
        let holder = member.clone();
        member.spawn("holder", async move {
            holder.sleep(HOLDS).await;
            drop(inbound);
        });
    }
}

/// The program of the attacking host.
async fn attack(siege: Arc<Siege>, nodes: usize, identity: Arc<Identity>, boot: Boot) {
    let Boot { runtime, ip, journal, .. } = boot;
    let journal: Arc<dyn Fn(&str) + Send + Sync> = Arc::new(move |text: &str| journal.note(text));
    for place in (0..nodes).flat_map(|place| [place; DIALERS]) {
        let (siege, own, journal) = (siege.clone(), runtime.clone(), journal.clone());
        runtime.spawn("dialing attacker", Box::pin(async move { dial(siege, place, &own, &*journal).await }));
    }
    for place in 0..nodes {
        let (siege, own) = (siege.clone(), runtime.clone());
        runtime.spawn("crowd", Box::pin(async move { crowd::come(siege, place, &own).await }));
    }
    let Ok(mut acceptor) = runtime.listen(SocketAddr::new(ip, PORT)).await else { return };
    while !siege.is_over() {
        let accepted = within(&*runtime, Duration::from_millis(200), poll_fn(|cx| acceptor.poll_accept(cx))).await;
        let Some(Ok(socket)) = accepted else { continue };
        let Some(place) = (0..nodes).find(|place| ip_of(*place as u32 + 1, false) == socket.remote.ip()) else {
            continue;
        };
        let (siege, own, identity, journal) = (siege.clone(), runtime.clone(), identity.clone(), journal.clone());
        let strike = async move {
            let _active = siege.begin();
            let stale_at = own.now().saturating_add(Duration::from_secs(1));
            // One attack at a time: a victim reports why it closed a peer's connection, but not which connection.
            while siege.is_busy[place].swap(true, Ordering::Relaxed) {
                if siege.is_over() {
                    return;
                }
                own.sleep(Duration::from_millis(10)).await;
            }
            // A victim that has dialed beside a silent connection can have given up since.
            if own.now() < stale_at {
                let victim = Victim { place, role: Role::Dialer };
                let attack = siege.next(victim.role);
                let strike = Strike { siege: &siege, victim, runtime: &*own, identity: &identity, attack };
                strike.run(socket, &*journal).await;
            }
            siege.is_busy[place].store(false, Ordering::Relaxed);
        };
        runtime.spawn("listening attacker", Box::pin(strike));
    }
}

/// Attacks one victim repeatedly, with a new identity each time.
async fn dial(siege: Arc<Siege>, place: usize, runtime: &Arc<dyn Runtime>, note: &(dyn Fn(&str) + Send + Sync)) {
    let mut rng = runtime.seed().public_stream();
    let addr = SocketAddr::new(ip_of(place as u32 + 1, false), PORT);
    let _active = siege.begin();
    while !siege.is_over() {
        runtime.sleep(Duration::from_millis(200 + draw(&mut rng, 1500))).await;
        if siege.is_over() {
            return;
        }
        let connected = within(&**runtime, CONNECTING, runtime.connect(addr)).await;
        let Some(Ok(socket)) = connected.filter(|_| !siege.is_over()) else { continue };
        let identity = Identity::from_ed25519_seed(runtime.seed().secret_stream().next_key());
        let victim = Victim { place, role: Role::Listener };
        let attack = siege.next(victim.role);
        let strike = Strike { siege: &siege, victim, runtime: &**runtime, identity: &identity, attack };
        strike.run(socket, note).await;
    }
}
