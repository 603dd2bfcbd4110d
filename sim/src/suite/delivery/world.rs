//! The state that the applications of a run share with its checks.

use std::{sync::Mutex, time::Duration};

use septa_core::PeerId;

use crate::{
    Coverage, Cut, Referee, Run,
    plan::Fault,
    suite::{
        flows::{FlowId, Flows},
        security::Security,
        setup::{identity, lock},
    },
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    Busy,
    /// Applications begin nothing new, and read at once.
    Settling,
    /// Applications shut down for good.
    Ending,
}

/// The latest channel of a place.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Life {
    pub(super) number: u32,
    pub(super) is_open: bool,
}

/// A flow whose sender has left because the receiver had all messages and took none.
pub(super) struct LeftBehind {
    pub(super) flow: FlowId,
    pub(super) place: usize,
    pub(super) receiver: Life,
}

pub(super) struct World {
    pub(super) peers: Vec<PeerId>,
    pub(super) phase: Mutex<Phase>,
    pub(super) flows: Mutex<Flows>,
    pub(super) lives: Mutex<Vec<Life>>,
    pub(super) left_behind: Mutex<Vec<LeftBehind>>,
    /// The maximum number of bytes in a burst of messages. Links with short reads or writes take many steps for each.
    pub(super) max_burst: u64,
    /// The longest delay of a timer under the faults of the plan.
    pub(super) lateness: Duration,
    pub(super) security: Security,
    pub(super) coverage: Coverage,
    pub(super) referee: Referee,
}

impl World {
    pub(super) fn new(run: &Run<'_>) -> Self {
        let delays = run.plan.faults.iter().map(|timed| match timed.fault.unaimed() {
            // The host's clock can be fast.
            Fault::Pause { .. } | Fault::ClockPause { .. } => 2 * timed.length,
            Fault::LateTimers { by, .. } => 2 * by,
            _ => Duration::ZERO,
        });
        let step = |cut| match cut {
            Cut::Fixed(len) | Cut::Random(len) => len.min(1000) as u64,
            Cut::Whole => 1000,
        };
        let link = run.plan.link;
        Self {
            peers: (0..run.nodes as usize).map(|place| identity(place).peer_id()).collect(),
            phase: Mutex::new(Phase::Busy),
            flows: Mutex::new(Flows::new(run.simulation.referee())),
            lives: Mutex::new(vec![Life { number: 0, is_open: true }; run.nodes as usize]),
            left_behind: Mutex::default(),
            max_burst: 600 * step(link.read_cut).min(step(link.write_cut)).min(link.capacity as u64),
            lateness: Duration::from_millis(100) + delays.sum::<Duration>(),
            security: Security::of(run),
            coverage: run.coverage.clone(),
            referee: run.simulation.referee(),
        }
    }

    pub(super) fn phase(&self) -> Phase {
        *lock(&self.phase)
    }

    pub(super) fn life(&self, place: usize) -> Life {
        lock(&self.lives)[place]
    }

    /// Checks the flows of the current channels. The others were checked when they ended, unless by a crash.
    pub(super) fn check_settled(&self) -> Result<(), String> {
        for (place, life) in (0..).zip(lock(&self.lives).iter()) {
            if !life.is_open {
                return Err(format!("node {} is still closing", place + 1));
            }
            for (id, flow) in lock(&self.flows).sent_by(place, life.number) {
                flow.check_settled().map_err(|(_, why)| format!("{id:?}: {why}"))?;
            }
        }
        Ok(())
    }

    /// Checks that the receivers that were left behind, and still live, have taken their messages by now.
    pub(super) fn check_left_behind(&self) -> Result<(), String> {
        for LeftBehind { flow, place, receiver } in lock(&self.left_behind).iter() {
            if self.life(*place) == *receiver && !lock(&self.flows).of(*flow).is_last_taken() {
                return Err(format!("the last one of {flow:?} is missing"));
            }
        }
        Ok(())
    }
}
