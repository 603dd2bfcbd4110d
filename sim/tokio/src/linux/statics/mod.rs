//! Warns of the program's own statics that a run has changed, since sharing them can hide a bug.
//!
//! Reads cannot be seen, so a cache looks the same as a table that should have been replicated. That is why the run does
//! not fail. Dependencies change dozens of statics in each run, so theirs are left out.

mod crates;
mod mangling;

use std::{
    collections::BTreeSet,
    sync::{LazyLock, Mutex, OnceLock},
};

use septa_sim_libc::{Snapshot, Statics};

use super::{
    life::Life,
    threads::{lock, with_real_kernel},
};
use crate::{hints::STATICS, logs::warn};

/// Maximum number of statics that one warning names.
pub(super) const MAX_NAMED: usize = 5;
/// Parts of the names of statics that the macros of tracing and clap put into their caller's crate.
const OF_MACROS: [&str; 2] = ["CALLSITE", "DEFAULT_VALUE"];

/// `None` if the program is stripped.
static WATCHED: LazyLock<Option<Statics>> =
    LazyLock::new(|| Statics::find(|symbol| !OF_MACROS.iter().any(|part| symbol.contains(part))).ok());

/// The statics at the start of this run.
static AT_START: OnceLock<Snapshot<'static>> = OnceLock::new();

/// Reads the symbols and the lock file in a worker, so that its runs need not.
pub(super) fn prepare() {
    LazyLock::force(&WATCHED);
    crates::prepare();
}

pub(super) fn begin_run() {
    if let Some(statics) = &*WATCHED {
        AT_START.get_or_init(|| statics.snapshot());
    }
}

/// Returns the symbols of the statics that have changed, unless a single life had them to itself.
pub(super) fn shared_changes() -> Vec<String> {
    AT_START.get().filter(|_| Life::count() > 1).map(Snapshot::changed).unwrap_or_default()
}

/// Names the program's own statics among those.
pub(crate) fn changed_statics() -> Option<String> {
    let symbols = with_real_kernel(shared_changes);
    let names = BTreeSet::from_iter(symbols.iter().filter_map(|symbol| own_name(symbol)));
    (!names.is_empty()).then(|| list(&Vec::from_iter(names)))
}

fn own_name(symbol: &str) -> Option<String> {
    mangling::path_of(symbol).filter(|path| crates::is_own(path)).map(|path| format!("`{}`", path.join("::")))
}

/// Warns of each static once for all tests of a program.
pub(super) fn report(scenario: &str, symbols: Vec<String>) {
    static SEEN: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

    let mut names = BTreeSet::new();
    for symbol in symbols {
        if lock(&SEEN).insert(symbol.clone()) {
            names.extend(own_name(&symbol));
        }
    }
    if !names.is_empty() {
        warn(scenario, &describe(&Vec::from_iter(names)));
    }
}

fn list(names: &[String]) -> String {
    let noun = if names.len() == 1 { "static" } else { "statics" };
    let mut list = names[..names.len().min(MAX_NAMED)].join(", ");
    if names.len() > MAX_NAMED {
        list.push_str(&format!(" and {} more", names.len() - MAX_NAMED));
    }
    format!("the {noun} {list}")
}

fn describe(names: &[String]) -> String {
    let list = list(names);
    format!(
        "a run changed {list}. {STATICS}. That is harmless for a constant, but a counter or a table can \
         hide a bug or cause one. Create such state when the host starts"
    )
}
