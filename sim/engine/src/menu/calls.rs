//! Draws the faults that wait for a call on a file. Random times seldom meet a first start or a rare call.

use std::{num::NonZeroU32, time::Duration};

use super::{MAX_STRUCK, Menu, rng::PlanRng};
use crate::plan::{Call, CallFault, DiskError, Effect, Fault, FaultKind, Keeps, Operation, Plan, Stop, Timed};

/// The calls that most programs make seldom.
const RARE: [Operation; 4] = [Operation::Resize, Operation::Create, Operation::Rename, Operation::Remove];
/// Maximum number of faults in a plan that wait for one of those, for each process.
const MAX_AT_RARE: u64 = 8;
/// A fault strikes one of this many first syncs of a start.
const EARLY_SYNCS: u64 = 16;
/// The starts that can be struck. Each later one needs a further fault, which lengthens the smallest plan.
const EARLY_STARTS: u32 = 3;
const MAX_DOWNTIME: Duration = Duration::from_secs(1);

impl Menu {
    /// Adds stops in the first starts of processes, and after their rare calls.
    pub(crate) fn aim_at_calls(&self, plan: &mut Plan, processes: &[NonZeroU32]) {
        if !plan.faults.iter().any(|timed| timed.fault.kind().ends_process()) {
            return;
        }
        let mut rng = PlanRng::for_part(plan.seed, "calls");
        for &host in processes.iter().take(MAX_STRUCK) {
            for start in 0..EARLY_STARTS {
                let call = Call::of_any_file(Operation::Sync, rng.size(EARLY_SYNCS) as u32, Some(start));
                if let Some(effect) = self.stop(&mut rng).filter(|_| rng.one_in(2)) {
                    plan.insert(timed(Duration::ZERO, host, CallFault { call, effect }, &mut rng));
                }
            }

            let count = if self.faults.contains(&FaultKind::TornStore) { rng.below(MAX_AT_RARE + 1) } else { 0 };
            for _ in 0..count {
                let call = Call::of_any_file(RARE[rng.below(RARE.len() as u64) as usize], 1, None);
                let fault = CallFault { call, effect: Effect::StopAfter(Stop::PowerLoss(keeps(&mut rng))) };
                plan.insert(timed(rng.duration_below(self.length * 3 / 4), host, fault, &mut rng));
            }
        }
    }

    /// Follows half of the errors with a power loss, which shows what a failed call has not saved.
    pub(crate) fn follow_errors(&self, plan: &mut Plan) {
        let mut rng = PlanRng::for_part(plan.seed, "errors");
        for Timed { at, fault, .. } in plan.faults.clone() {
            if let Fault::AtCall { host, fault: CallFault { call, effect: Effect::Error(_) } } = fault
                && call.operation != Operation::Read
                && self.faults.contains(&FaultKind::TornStore)
                && rng.one_in(2)
            {
                let call = Call::of_any_file(Operation::Sync, call.number + rng.below(3) as u32, None);
                let fault = CallFault { call, effect: Effect::StopAfter(Stop::PowerLoss(Keeps::None)) };
                plan.insert(timed(at, host, fault, &mut rng));
            }
        }
    }

    /// Draws a way to stop that is of one of the menu's kinds.
    fn stop(&self, rng: &mut PlanRng) -> Option<Effect> {
        let power_loss = Stop::PowerLoss(keeps(rng));
        let effects = self.faults.iter().filter_map(|kind| match kind {
            FaultKind::Crash | FaultKind::Reboot => Some(Effect::StopAt(power_loss)),
            FaultKind::TornStore => Some(Effect::StopAfter(power_loss)),
            FaultKind::Kill => Some(Effect::StopAt(Stop::Kill)),
            _ => None,
        });
        rng.choose(&Vec::from_iter(effects)).copied()
    }
}

/// Draws an error of one of the next calls.
pub(super) fn error(rng: &mut PlanRng) -> CallFault {
    use Operation::*;
    let operation = [Read, Read, Write, Sync, Sync, Resize, Create, Rename][rng.below(8) as usize];
    let error = if operation == Read || rng.one_in(2) { DiskError::Io } else { DiskError::NoSpace };
    CallFault { call: Call::of_any_file(operation, rng.size(4) as u32, None), effect: Effect::Error(error) }
}

fn timed(at: Duration, host: NonZeroU32, fault: CallFault, rng: &mut PlanRng) -> Timed {
    Timed { at, length: rng.short_length(MAX_DOWNTIME), fault: Fault::AtCall { host, fault } }
}

/// The first change is often the rare one, on which the others depend.
fn keeps(rng: &mut PlanRng) -> Keeps {
    let number = if rng.one_in(3) { 1 } else { rng.size(32) as u32 };
    match rng.below(9) {
        0 => Keeps::None,
        1 => Keeps::First(number),
        2 => Keeps::Only(number),
        3 => Keeps::Head(number),
        4 => Keeps::Tail(number),
        5 => Keeps::ZerosFrom(number),
        _ => Keeps::AllBut(number),
    }
}
