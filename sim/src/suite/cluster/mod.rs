//! Nodes that stay connected and exchange data despite faults.
//!
//! A node's *place* is its index, from 0. A *life* lasts from a start of its host to the next crash.

mod disk;
mod limits;
mod liveness;
mod member;
mod options;
mod program;
mod shared;
mod shutdown;

use std::{
    num::NonZeroU32,
    sync::{Arc, Mutex, atomic::AtomicBool},
};

use septa_core::{PeerId, multiaddr::Transport};
use septa_driver::Node;

use self::shared::Shared;
pub(super) use self::{member::Member, options::Options};
use super::security::Security;
use super::setup::lock;
use crate::{
    Run,
    plan::{DialFault, Fault},
};

/// The first keys of exchanges on an idle cluster, and of those right before a shutdown. Random keys are smaller.
const ALONE_KEYS: u64 = 1 << 62;
const LAST_KEYS: u64 = 1 << 63;

/// The nodes of a run.
pub(super) struct Cluster<'r> {
    run: &'r Run<'r>,
    shared: Arc<Shared>,
    hosts: Vec<NonZeroU32>,
}

impl<'r> Cluster<'r> {
    pub(super) fn start(run: &'r Run<'r>, mut options: Options) -> Self {
        if options.may_dial_tls {
            options.connection = Security::of(run).apply(options.connection);
        }
        let members = (0..run.nodes).map(|_| Mutex::default()).collect();
        let referee = run.simulation.referee();
        let has =
            |is_meant: &dyn Fn(&Fault) -> bool| run.plan.faults.iter().any(|timed| is_meant(&timed.fault.unaimed()));
        // Over UDP, neither a crashed peer nor a closed port responds.
        let is_quic = run.transport == Transport::Quic;
        let shared = Arc::new(Shared {
            options,
            members,
            transport: run.transport,
            faults: run.plan.faults.iter().map(|timed| timed.fault.unaimed()).collect(),
            is_punctual: !has(&delays),
            is_tampered: has(&tampers),
            hides_ends: is_quic || has(&|fault| delays(fault) || tampers(fault) || matches!(fault, Fault::Fin { .. })),
            hangs: is_quic || has(&|fault| delays(fault) || tampers(fault) || hides(fault)),
            is_healed: AtomicBool::new(false),
            is_stable: AtomicBool::new(false),
            is_quiet: AtomicBool::new(false),
            in_flight: Arc::default(),
            finished: Mutex::default(),
            arrived: Mutex::default(),
            kept: Arc::default(),
            known: Mutex::default(),
            coverage: run.coverage.clone(),
            referee,
        });
        let hosts = (0..run.nodes).map(|place| {
            let shared = shared.clone();
            run.simulation
                .boot(&format!("node {}", place + 1), move |boot| program::run(shared.clone(), place as usize, boot))
        });
        limits::watch(run, &shared);
        Self { run, shared: shared.clone(), hosts: hosts.collect() }
    }

    /// The latest life of each node that has been started.
    pub(super) fn nodes(&self) -> impl Iterator<Item = Node> {
        self.shared.nodes()
    }

    /// Marks a peer outside the cluster as honest.
    pub(super) fn trust(&self, peer: PeerId) {
        lock(&self.shared.known).insert(peer);
    }

    pub(super) fn node(&self, place: usize) -> Option<Node> {
        lock(&self.shared.members[place]).clone()
    }
}

/// Whether the fault delays data or disturbs a clock.
fn delays(fault: &Fault) -> bool {
    matches!(
        fault,
        Fault::Stall { .. }
            | Fault::Partition { .. }
            | Fault::Isolate { .. }
            | Fault::Split { .. }
            | Fault::Pause { .. }
            | Fault::ClockPause { .. }
            | Fault::ClockDrift { .. }
            | Fault::LateTimers { .. }
            | Fault::Udp { .. }
            | Fault::Path { .. }
    )
}

/// Whether the fault leaves dials unanswered.
fn hides(fault: &Fault) -> bool {
    matches!(fault, Fault::Dial { how: DialFault::Hanging | DialFault::Nat, .. })
}

fn tampers(fault: &Fault) -> bool {
    matches!(fault, Fault::Tamper { .. })
}
