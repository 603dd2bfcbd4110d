//! The keys and values that are requested.

use std::{fs, iter, ops::Range, path::Path};

use septa_race_scenarios::Failure;

pub(crate) const VALUE: [u8; 100] = [b'v'; 100];

pub(crate) type Key = [u8; 16];

pub(crate) fn key(number: u64) -> Key {
    u128::from(number).to_le_bytes()
}

/// Returns pseudo-random numbers of 32 bits, the same in each run.
pub(crate) fn random() -> impl Iterator<Item = u64> {
    let next = |state: &u64| Some(state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
    iter::successors(Some(1), next).map(|state| state >> 32)
}

/// A sequence of requests for numbered keys.
pub(crate) struct Trace {
    pub(crate) name: String,
    runs: Vec<Range<u64>>,
}

impl Trace {
    /// Reads lines with a key's number and, optionally, a count of consecutive keys. Further columns are ignored.
    pub(crate) fn read(path: &Path) -> Result<Self, Failure> {
        let shown = path.display();
        let text = fs::read_to_string(path).map_err(|error| format!("cannot read {shown}: {error}"))?;
        let lines = text.lines().zip(1..).filter(|(line, _)| !line.trim().is_empty());
        let runs = lines.map(|(line, at)| parse(line).ok_or_else(|| format!("{shown}:{at}: expected NUMBER [COUNT]")));
        let runs = runs.collect::<Result<Vec<_>, _>>()?;
        if runs.iter().all(Range::is_empty) {
            return Err(format!("{shown} has no requests").into());
        }
        Ok(Self { name: path.file_stem().unwrap_or_default().display().to_string(), runs })
    }

    /// Generates requests for a million keys, whose popularity follows Zipf's law.
    pub(crate) fn synthetic(len: usize) -> Self {
        let numbers = random().take(len).map(|bits| 1e6_f64.powf(bits as f64 / f64::from(u32::MAX)) as u64);
        Self { name: "synthetic".into(), runs: numbers.map(|number| number..number + 1).collect() }
    }

    pub(crate) fn numbers(&self) -> impl Iterator<Item = u64> {
        self.runs.iter().cloned().flatten()
    }

    pub(crate) fn distinct(&self) -> usize {
        let mut numbers: Vec<_> = self.numbers().collect();
        numbers.sort_unstable();
        numbers.dedup();
        numbers.len()
    }
}

fn parse(line: &str) -> Option<Range<u64>> {
    let mut fields = line.split_whitespace().map(|field| field.parse::<u64>().ok());
    let first = fields.next()??;
    Some(first..first.checked_add(fields.next().unwrap_or(Some(1))?)?)
}
