//! Warns of the ways in which a run that has passed can hide a bug.

use std::{num::NonZeroU32, sync::atomic::Ordering};

use septa_sim_engine::Simulation;

use super::context::Common;
use crate::{hints, platform, profile::Profile};

/// The simulator's tasks of a `.host` without a running node: its function, and its runtime of tokio.
const TASKS_WITHOUT_NODE: usize = 2;

pub(super) fn review_pass(simulation: &Simulation, common: &Common) {
    // `restart_on_exit` and its replicas can hide that a process has never worked.
    if let Some((name, exit)) = common.progress.failed_process() {
        hints::warn("exit", format!("'{name}' was still down after a failure when a run ended: {exit}"));
    }
    platform::review_disks();

    for (number, (name, is_host)) in (1..).filter_map(NonZeroU32::new).zip(&common.roster) {
        if *is_host {
            review_process(simulation, number, name);
            review_address(simulation, number, name);
            review_return(simulation, number, name);
        }
    }
}

/// A test passes whatever a process does wrong, if that process takes no part.
fn review_process(simulation: &Simulation, number: NonZeroU32, name: &str) {
    let profile = Profile::of(name);
    if profile.has_exited_at_once.load(Ordering::Relaxed) {
        let advice = "Its threads and tasks end with `main`, so a server must wait there";
        hints::warn("at once", format!("'{name}' has exited as soon as it started. {advice}"));
    } else if profile.is_process && simulation.was_never_reached(number.get()) {
        let advice = "Check its address and its port, and that a client fails without it";
        hints::warn("reach", format!("'{name}' has listened, but nothing has reached it in a run. {advice}"));
    }
}

/// A `.host` is found at `cx.address` even where the real program would not be.
fn review_address(simulation: &Simulation, number: NonZeroU32, name: &str) {
    if simulation.was_reached_on_loopback(number.get()) {
        let advice = "Only a `.host` can be reached there; listen on 0.0.0.0, or make it a `Test::process`";
        hints::warn("loopback", format!("'{name}' listens on its loopback, and other hosts have dialed it. {advice}"));
    }

    if simulation.was_reached_at_new_port(number.get()) {
        let advice = "Real peers would dial the old one; listen on a fixed port, or make it a `Test::process`";
        hints::warn("port", format!("'{name}' was reached at a new port, as only a `.host` is. {advice}"));
    }

    if Profile::of(name).has_kept_unsaved_key.load(Ordering::Relaxed) {
        let advice = "A real program gets a new one from each `septa::start`; use `load_or_create_identity`, or make \
                      it a `Test::process`";
        hints::warn("key", format!("'{name}' has kept its key through a restart, as a `.host` does. {advice}"));
    }
}

/// A `.host` outlives its function, so it finishes work that the real program would lose.
fn review_return(simulation: &Simulation, number: NonZeroU32, name: &str) {
    let profile = Profile::of(name);
    let is_node_running = simulation.tasks_of(number) > TASKS_WITHOUT_NODE;
    let has_left_node = is_node_running && profile.has_returned_with_node.load(Ordering::Relaxed);
    if has_left_node || profile.has_left_tasks.load(Ordering::Relaxed) {
        let advice = "A real program would cut them off; await them, even if they were aborted, or make it a \
                      `Test::process`";
        hints::warn("return", format!("'{name}' has returned before its node or its tasks had ended. {advice}"));
    }
}
