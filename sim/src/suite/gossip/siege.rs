//! The hosts of the hostile peers.

use std::{
    collections::BTreeMap,
    fmt::Display,
    sync::{Arc, Mutex},
    time::Duration,
};

use septa_core::Identity;
use septa_driver::{Node, machine::Running, node::Intent};
use septa_mesh::{
    adversary::{Adversary, Tactic},
    gossip::wire::Origin,
};

use super::{
    tactics::{BackoffWatcher, Forger, WatchfulSybil, forge_next},
    workload::Workload,
};
use crate::{
    Failed, Run,
    suite::{
        coverage,
        setup::{addr, lock},
    },
};

const SYBILS: usize = 3;
/// The places under attack. Sybils spare two, whose meshes then stay small enough to graft the watcher.
const TARGETS: &[usize] = &[0, 1, 2, 3];
const SYBIL_TARGETS: &[usize] = &[1, 3];
/// The place whose message is forged after the faults.
const AUTHOR: usize = 0;
/// Time for a forgery to arrive over the slowest link, and for an IDONTWANT to follow.
const HEAD_START: Duration = Duration::from_secs(2);

pub(super) struct Siege<'r> {
    run: &'r Run<'r>,
    workload: Arc<Workload>,
    watcher: Attacker,
    others: Vec<Attacker>,
    unpublished: Arc<Mutex<Option<Origin>>>,
}

struct Attacker {
    node: Node,
    machine: Running<Adversary>,
}

impl<'r> Siege<'r> {
    pub(super) fn start(run: &'r Run<'r>, workload: &Arc<Workload>) -> Result<Self, Failed> {
        let (referee, coverage) = (|| run.simulation.referee(), || run.coverage.clone());
        let watcher = BackoffWatcher { referee: referee(), coverage: coverage(), pruned: BTreeMap::new() };
        let watcher = Attacker::start(run, workload, "backoff watcher", TARGETS, watcher)?;
        let mut others = vec![Attacker::start(run, workload, "forger", TARGETS, Forger::default())?];
        let unpublished = Arc::default();
        for number in 1..=SYBILS {
            let sybil =
                WatchfulSybil { referee: referee(), coverage: coverage(), unpublished: Arc::clone(&unpublished) };
            others.push(Attacker::start(run, workload, &format!("sybil {number}"), SYBIL_TARGETS, sybil)?);
        }
        Ok(Self { run, workload: workload.clone(), watcher, others, unpublished })
    }

    /// Checks that a message arrives although a forgery with its id came first.
    ///
    /// The watcher sends it, because by now the nodes may ignore the forger.
    pub(super) fn forge_ahead(&self) -> Result<(), Failed> {
        let Self { run, workload, watcher, unpublished, .. } = self;
        let wish = "a forgery does not suppress the real message";
        let Some(last) = workload.reach_all(run, AUTHOR, wish)? else { return Ok(()) };
        *lock(unpublished) = Some(watcher.machine.with(|adversary, _| forge_next(last, &mut adversary.outbox)));
        run.simulation.run_for(HEAD_START)?;
        let forged = lock(unpublished).take();
        let was_guessed = workload.reach_all(run, AUTHOR, wish)? == forged;
        let mut targets = TARGETS.iter().filter_map(|place| workload.life(*place));
        if was_guessed && targets.any(|life| life.mesh.inspect(|gossip| gossip.penalty(&watcher.node.peer_id())) > 0) {
            run.coverage.note(coverage::FORGER_PENALISED);
        }
        Ok(())
    }

    pub(super) fn end(self) -> Result<(), Failed> {
        for attacker in self.others.iter().chain([&self.watcher]) {
            let _ = self.run.simulation.block_on(attacker.node.shutdown_gracefully(Duration::from_secs(1)))?;
        }
        Ok(())
    }
}

impl Attacker {
    fn start(
        run: &Run<'_>,
        workload: &Arc<Workload>,
        name: &str,
        targets: &'static [usize],
        tactic: impl Tactic + 'static,
    ) -> Result<Self, Failed> {
        let identity = Identity::from_ed25519_seed(run.simulation.draw_seed(name).secret_stream().next_key());
        let node = Node::builder(identity).build(run.simulation.host(name)).map_err(cannot_start)?;
        let machine = node.run(Adversary::new(tactic)).map_err(cannot_start)?;
        node.runtime().spawn("pursuit", Box::pin(pursue(node.clone(), workload.clone(), targets)));
        Ok(Self { node, machine })
    }
}

fn cannot_start(error: impl Display) -> Failed {
    Failed::Unmet { wish: "a hostile node can be made".to_owned(), why: error.to_string() }
}

/// Keeps a connection to the current peer at each place, until the node shuts down.
async fn pursue(node: Node, workload: Arc<Workload>, targets: &[usize]) {
    let mut known = BTreeMap::new();
    while node.live_tasks() > 0 {
        for (place, life) in targets.iter().filter_map(|place| Some((*place, workload.life(*place)?))) {
            if known.get(&place) != Some(&life.peer)
                && node
                    .add_peer(life.peer, &[addr(septa_core::multiaddr::Transport::Tcp, place)], Intent::Persistent)
                    .is_ok()
                && let Some(former) = known.insert(place, life.peer)
            {
                let _ = node.remove_peer(former);
            }
        }
        node.runtime().sleep(Duration::from_millis(500)).await;
    }
}
