//! Describes what the hosts wait for, when a run has failed.

use std::collections::BTreeMap;

use septa_sim_libc::is_static;

use super::{
    futexes::{LOCK, has_killed_threads},
    life::Life,
};
use crate::hints::{self, STATICS};

/// Maximum number of kinds of threads that are listed for one host.
const MAX_KINDS: usize = 8;

/// Returns the tasks and the threads of a host, as the rest of a sentence that begins with its name.
pub(crate) fn describe_waits(name: &str) -> Option<String> {
    let Some(life) = Life::all().into_iter().find(|life| life.host.name == name) else {
        return Some("is down".to_owned());
    };
    let mut text = match life.live_tasks() {
        0 => "is up".to_owned(),
        1 => "has 1 live tokio task".to_owned(),
        tasks => format!("has {tasks} live tokio tasks"),
    };

    let kinds = count_threads(&life);
    for (kind, count) in kinds.iter().take(MAX_KINDS) {
        let threads = if *count == 1 { "thread".to_owned() } else { format!("{count} threads") };
        text.push_str(&format!("\n    {threads} {kind}"));
    }
    if kinds.len() > MAX_KINDS {
        text.push_str(&format!("\n    and {} more", kinds.values().skip(MAX_KINDS).sum::<usize>()));
    }
    Some(text)
}

/// Returns how many threads have the same name and state.
fn count_threads(life: &Life) -> BTreeMap<String, usize> {
    let queue = life.threads.queue();
    let ready = queue.ready().iter().map(|thread| (thread, "busy".to_owned()));
    let blocked = queue.blocked().iter().map(|(thread, wait)| {
        let limit = if wait.deadline.is_some() { "" } else { ", without a timeout" };
        (thread, format!("in {}{limit}", wait.call))
    });

    let mut kinds = BTreeMap::new();
    for (thread, state) in ready.chain(blocked) {
        let name = thread.name.get().map_or("without a name".to_owned(), |name| format!("'{name}'"));
        *kinds.entry(format!("{name}: {state}")).or_default() += 1;
    }
    kinds
}

/// Adds a hint if a thread may wait for a lock whose owner was killed. A futex does not tell its owner.
pub(crate) fn suspect_abandoned_locks() {
    if !has_killed_threads() {
        return;
    }
    // An idle thread of tokio can look the same, but its futex is on the heap.
    let waits_for_lock = |life: &Life| {
        life.threads
            .queue()
            .blocked()
            .iter()
            .any(|(_, wait)| wait.call == LOCK && wait.deadline.is_none() && wait.futex.is_some_and(is_static))
    };
    if let Some(life) = Life::all().iter().find(|life| waits_for_lock(life)) {
        hints::add(format!(
            "a thread of '{}' waits for a lock in a static. {STATICS}. So a global lock stays locked if its owner was killed.",
            life.host.name
        ));
    }
}
