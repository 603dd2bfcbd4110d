//! Groups the calls on files of one run by their kind, their file and their calling code.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher},
    mem,
    sync::OnceLock,
    time::Duration,
};

use septa_core::Instant;
use serde::{Deserialize, Serialize};

use crate::{call_faults::Made, disk::Shape, ids::HostId, plan::Operation};

/// How long a stop that follows a call waits for a sync. A program that does not sync then stops anyway.
pub(crate) const SYNC_TIMEOUT: Duration = Duration::from_millis(100);
/// Maximum number of calls that are grouped. Finding the calling code takes longer than most calls.
const MAX_CALLS: u32 = 200_000;
/// The same after a fault, where only the recovery matters.
const MAX_CALLS_AFTER_FAULT: u32 = 2_000;
/// Maximum number of groups for one calling code. Further files, such as temporary ones, share one.
const MAX_VARIANTS: usize = 12;
/// The calls of a group that are kept, beside its last.
const SAMPLED: [u32; 3] = [1, 2, 5];

static CALLING_CODE: OnceLock<fn() -> u64> = OnceLock::new();

/// Sets the function that hashes the stack of its caller. Without one, only kinds and files tell groups apart.
pub fn set_calling_code(hash: fn() -> u64) {
    CALLING_CODE.get_or_init(|| hash);
}

/// The calls of a run after its last fault at a call, until its faults have healed.
#[derive(Clone, Default, Debug, Serialize, Deserialize)]
pub(crate) struct Survey {
    /// In the order of their first calls.
    pub(crate) groups: Vec<Group>,
    /// The changes that the last power loss at a call has found.
    pub(crate) unsynced: Vec<Shape>,
    /// In nanoseconds, as all times here.
    pub(crate) chaos_began: Option<u64>,
    /// It has left out the later calls.
    pub(crate) is_cut: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Group {
    /// The same in all runs of one program.
    pub(crate) id: u64,
    pub(crate) host: HostId,
    pub(crate) operation: Operation,
    pub(crate) count: u32,
    pub(crate) samples: Vec<Sample>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Sample {
    pub(crate) start: u32,
    pub(crate) file: String,
    /// Counts from 1, among the calls of that start with this operation and file.
    pub(crate) number: u32,
    pub(crate) at: u64,
    /// A stop after any call of one period strikes at the same moment. A sync ends its period.
    pub(crate) period: u32,
}

#[derive(Default)]
pub(crate) struct Surveyor {
    pub(crate) survey: Survey,
    lives: BTreeMap<(HostId, u32), Life>,
    /// The index of each group by its ID, and by whether its program has restarted.
    places: BTreeMap<(u64, bool), usize>,
    /// The IDs of the groups of each calling code.
    variants: BTreeMap<u64, BTreeSet<u64>>,
    calls: u32,
    has_seen_fault: bool,
    is_stopped: bool,
}

#[derive(Default)]
struct Life {
    counts: BTreeMap<(Operation, String), u32>,
    period: u32,
    period_began: Option<Instant>,
    /// The groups that have changed something since the last sync.
    changers: BTreeSet<u64>,
}

impl Surveyor {
    pub(crate) fn stop(&mut self) {
        self.is_stopped = true;
    }

    pub(crate) fn add(&mut self, call: Made<'_>, is_past_faults: bool) {
        if self.is_stopped {
            return;
        }
        let life = self.lives.entry((call.host, call.start)).or_default();
        let sample = life.count(call);
        if !is_past_faults {
            self.has_seen_fault = true;
            return;
        }
        self.calls += 1;
        if self.calls > if self.has_seen_fault { MAX_CALLS_AFTER_FAULT } else { MAX_CALLS } {
            self.survey.is_cut = true;
            return self.stop();
        }

        // A sync of rare changes is rare too, whatever its code.
        let synced = if call.operation == Operation::Sync { mem::take(&mut life.changers) } else { BTreeSet::new() };
        let code = hash((call.host, call.operation, CALLING_CODE.get().map(|hash| hash())));
        let variant = hash((code, pattern_of(call.file), synced));
        let variants = self.variants.entry(code).or_default();
        if variants.len() < MAX_VARIANTS {
            variants.insert(variant);
        }
        let id = if variants.contains(&variant) { variant } else { code };
        if !matches!(call.operation, Operation::Read | Operation::Sync) {
            life.changers.insert(id);
        }

        let groups = &mut self.survey.groups;
        let place = *self.places.entry((id, call.start > 0)).or_insert_with(|| {
            groups.push(Group { id, host: call.host, operation: call.operation, count: 0, samples: Vec::new() });
            groups.len() - 1
        });
        groups[place].add(sample);
    }
}

impl Life {
    fn count(&mut self, call: Made<'_>) -> Sample {
        if call.at.saturating_duration_since(*self.period_began.get_or_insert(call.at)) >= SYNC_TIMEOUT {
            self.period += 1;
            self.period_began = Some(call.at);
        }
        let number = self.counts.entry((call.operation, call.file.to_owned())).or_default();
        *number += 1;
        let file = call.file.to_owned();
        let sample = Sample { start: call.start, file, number: *number, at: call.at.as_nanos(), period: self.period };
        if call.operation == Operation::Sync {
            self.period += 1;
            self.period_began = Some(call.at);
        }
        sample
    }
}

impl Group {
    fn add(&mut self, sample: Sample) {
        // The previous one was kept only as the last.
        if !SAMPLED.contains(&self.count) {
            self.samples.pop();
        }
        self.count += 1;
        self.samples.push(sample);
    }
}

/// Removes the words with digits from a path, so that numbered files are one.
fn pattern_of(file: &str) -> Vec<&str> {
    let words = file.split(|character: char| !character.is_alphanumeric());
    words.filter(|word| !word.contains(|character: char| character.is_ascii_digit())).collect()
}

/// This hasher has fixed keys.
pub(crate) fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
