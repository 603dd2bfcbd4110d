//! A simulation that mixes nodes on the driver with a directly driven node.

mod exchanger;

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use septa_core::{
    Identity, Multiaddr, PeerId,
    multiaddr::Transport,
    node::{Intent, PeerState},
};

use self::exchanger::{Exchanger, Shared};
use super::security::Security;
use super::{
    cluster::{Cluster, Member, Options},
    exchange::{self, EXCHANGE},
    setup::{self, PORT, draw, draw_length, lock},
};
use crate::{
    Failed, Menu, Run, Scenario,
    direct::{Direct, Setup},
    ip_of,
    plan::{
        Fault,
        FaultKind::{Crash, DialRefused, Fin, Flip, Partition, Reset, Stall},
    },
};

/// Nodes on the driver, and a directly driven node on one more host. All pairs connect and exchange data.
pub(super) struct BothLevels;

impl Scenario for BothLevels {
    fn name(&self) -> &str {
        "both-levels"
    }

    fn nodes(&self) -> u32 {
        2
    }

    fn transports(&self) -> &'static [Transport] {
        setup::TRANSPORTS
    }

    fn menu(&self, nodes: u32) -> Menu {
        // Network faults also occur between the levels. Only nodes on the driver can restart after a crash.
        let pairs = setup::once_each(nodes + 1);
        let faults = [Crash, Reset, Fin, Flip, Stall, Partition, DialRefused];
        setup::menu(nodes, pairs, &faults, 4, Duration::from_secs(25))
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let mut seed = run.simulation.draw_seed("exchanger");
        let identity = Identity::from_ed25519_seed(seed.child("identity").secret_stream().next_key());
        let peer = identity.peer_id();
        let (shared, host) = (Arc::new(Shared::default()), run.nodes + 1);
        let addr = SocketAddr::new(ip_of(host, false), PORT);
        let options = options(run.nodes, &shared, (peer, run.transport.at(addr)));
        let (bound, referee) = (options.reconnect_bound(true, true), run.simulation.referee());
        let direct = Direct::checked();
        direct.set_quic(run.transport == Transport::Quic);
        let blames = referee.clone();
        direct.on_violation(move |violation| {
            blames.blame(&violation.cause(), violation.to_string());
        });
        let mut setup = Setup {
            provider: run.simulation.readable(run.plan.crypto.provider()),
            listen: vec![addr],
            ..Setup::serving(identity, &[EXCHANGE])
        };
        setup.connection = Security::of(run).apply(setup.connection);
        setup.node.backoff.max = Duration::from_secs(4);
        let exchanger = Exchanger {
            shared: shared.clone(),
            transport: run.transport,
            referee,
            rng: seed.public_stream(),
            known: BTreeMap::new(),
            streams: BTreeMap::new(),
            is_tampered: run.plan.faults.iter().any(|timed| matches!(timed.fault, Fault::Tamper { .. })),
        };
        let cluster = Cluster::start(run, options);
        cluster.trust(peer);
        run.simulation.set_max_steps(100_000_000);
        let machine = run.simulation.host("driven directly");
        let started = direct.start(&machine, setup, exchanger);
        started.map_err(|error| Failed::Unmet { wish: "the node can be made".to_owned(), why: error.to_string() })?;
        run.chaos()?;
        cluster.reconnect()?;
        run.eventually("one connection between levels", bound, || are_settled(&cluster, &shared, &peer))?;
        let count = || (0..run.nodes as usize).map(|place| shared.finished(place)).collect::<Vec<_>>();
        let before = count();
        run.eventually("exchanges between levels succeed", bound, || {
            let now = count();
            let moves_on = |(before, now): (&[u64; 2], &[u64; 2])| (0..2).all(|way| now[way] > before[way] + 2);
            if before.iter().zip(&now).all(moves_on) { Ok(()) } else { Err(format!("{before:?}, {now:?}")) }
        })?;
        shared.is_quiet.store(true, Ordering::Relaxed);
        cluster.quiesce()?;
        are_settled(&cluster, &shared, &peer).map_err(|why| {
            let wish = "one connection between levels after settling".to_owned();
            Failed::Unmet { wish, why }
        })?;
        shared.is_over.store(true, Ordering::Relaxed);
        let number = setup::number(run.nodes as usize);
        run.eventually("no task outlives its node", Duration::from_secs(60), || {
            match run.simulation.tasks_of(number) {
                0 => Ok(()),
                _ => Err(run.simulation.live_tasks().join(", ")),
            }
        })?;
        cluster.shut_down()
    }
}

/// Checks that each node on the driver has exactly one connection to the other level, and that both ends agree on it.
fn are_settled(cluster: &Cluster<'_>, shared: &Shared, peer: &PeerId) -> Result<(), String> {
    cluster.nodes().try_for_each(|node| {
        let (own, name) = (node.peer_id(), format!("{} and the other level", node.peer_id()));
        let info = node.peer_info(peer).ok_or_else(|| format!("{name}: it is not known"))?;
        let ([connection], PeerState::Established) = (&info.connections[..], info.state) else {
            return Err(format!("{name}: {:?}, {} connections", info.state, info.connections.len()));
        };
        // Over QUIC, the ports that the ends see can differ.
        let is_same = |(local, remote): &(Multiaddr, Multiaddr)| {
            local.transport() == Some(Transport::Quic) || (local, remote) == (&connection.remote, &connection.local)
        };
        match shared.connections(&own) {
            (other, peers) if matches!(&other[..], [only] if is_same(only)) => match peers {
                peers if peers == cluster.nodes().count() => Ok(()),
                peers => Err(format!("the other level has connections to {peers}")),
            },
            (other, _) => Err(format!("{name}: {info:?} and {other:?}")),
        }
    })
}

fn options(nodes: u32, shared: &Arc<Shared>, (peer, addr): (PeerId, Multiaddr)) -> Options {
    let mut options = Options::new(setup::all_pairs(nodes).collect());
    // The connection to the directly driven node.
    options.extra_connections = 1;
    let shared = shared.clone();
    options.on_start = Arc::new(move |member| {
        lock(&shared.members).insert(member.place, member.node.peer_id());
        let exchanges = exchanges(member.clone(), peer, addr.clone());
        member.spawn("exchanges between levels", exchanges);
    });
    options
}

/// Sends exchanges from a node on the driver to the directly driven one.
async fn exchanges(member: Member, peer: PeerId, addr: Multiaddr) {
    if member.node.add_peer(peer, &[addr], Intent::Persistent).is_err() {
        return;
    }
    let mut rng = member.node.runtime().seed().public_stream();
    while !member.is_quiet() {
        member.sleep(Duration::from_millis(200 + draw(&mut rng, 500))).await;
        let (key, length) = (rng.next_u64(), draw_length(&mut rng, 50_000));
        if let Ok(mut stream) = member.node.open_stream(&peer, &[EXCHANGE]).await {
            let _ = exchange::send(&mut stream, key, length, member.referee()).await;
        }
    }
}
