//! Collects the likely causes of a failure while a run goes on. A run that passes shows only warnings.

use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

use septa_sim_engine::{Broken, Failed, Stalled};

/// Maximum number of hints of one run. Later ones usually follow from the first.
const MAX_HINTS: usize = 4;

/// Explains each hint about statics.
pub(crate) const STATICS: &str = "The hosts of a run share all statics, and a restart does not reset them";

/// Only runs that have a process of their own add to it.
static HINTS: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// The first warning about each topic.
static WARNINGS: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());

/// Records a reason to doubt that a pass of this run proves much. A test shows one warning for each topic.
pub(crate) fn warn(topic: &str, warning: String) {
    WARNINGS.lock().unwrap_or_else(PoisonError::into_inner).entry(topic.to_owned()).or_insert(warning);
}

/// Returns the warnings of this run by their topics.
#[allow(dead_code, reason = "only Linux shows them")]
pub(crate) fn warnings() -> BTreeMap<String, String> {
    WARNINGS.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

/// Adds a line to the failure of this run, if it fails.
pub(crate) fn add(hint: String) {
    let mut hints = HINTS.lock().unwrap_or_else(PoisonError::into_inner);
    if hints.len() < MAX_HINTS && !hints.contains(&hint) {
        hints.push(hint);
    }
}

/// Appends the hints to the text of a failure. Shrinking ignores them when it compares failures.
pub(crate) fn append_to(failed: &mut Failed) {
    let text = match failed {
        Failed::Host { error, .. } => error,
        Failed::Unmet { why, .. } | Failed::Stalled(Stalled::Broken(Broken { why, .. })) => why,
        _ => return,
    };
    for hint in HINTS.lock().unwrap_or_else(PoisonError::into_inner).iter() {
        text.push_str("\nhint: ");
        text.push_str(hint);
    }
}
