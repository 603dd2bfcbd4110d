//! The linearizable log. Its reads reveal the order of the appends, so the check needs no search.

use std::{collections::BTreeMap, fmt::Debug, marker::PhantomData};

use super::{
    History, Operation,
    collection::{Collection, Request, Response},
    record::{Access, CHECKABLE, Checkable, Finding, Record},
    text::brief,
};

pub(super) const NONE_REPEATED: &str = "no value is appended twice";
pub(super) const ONE_ORDER: &str = "the log has one order";

/// A list that starts empty and grows at its end.
///
/// Its history must be linearizable: no entry is lost, repeated or invented, and all reads agree on the order. An append
/// that ended before another began comes first.
///
/// If your replicas can lag, record the reads once they have had time to catch up.
#[derive(Debug)]
pub struct Log<V>(PhantomData<V>);

impl<V: Ord + Debug + Send + 'static> History<Log<V>> {
    /// Begins an append. Each needs a value of its own, so keep one operation open during all retries of a request.
    pub fn append(&self, value: V) -> Operation<()> {
        self.begin(Request::Add("append", value), |()| Response::Done)
    }

    /// Begins a read of the whole log.
    pub fn read(&self) -> Operation<Vec<V>> {
        self.begin(Request::Read, Response::Values)
    }
}

impl<V: Ord + Debug + Send + 'static> Checkable for Log<V> {
    type Request = Request<V>;
    type Response = Response<V>;

    fn access(request: &Request<V>, _: &Response<V>) -> Access {
        request.access()
    }

    fn check(records: &[Record<Self>]) -> Result<(), Finding> {
        let log = Collection::new(records);
        for appends in log.adds.values() {
            let mut possible = appends.iter().copied().filter(|append| !records[*append].has_failed());
            if let (Some(first), Some(second)) = (possible.next(), possible.next()) {
                let why = "two appends have the same value; keep one operation open during all retries of a request";
                return Err(Finding::new(CHECKABLE, why, [first, second]));
            }
        }
        log.check_contents()?;
        check_order(records, &log, &merge_reads(&log.reads)?)
    }
}

/// Returns the entries of the longest read, each with the first read that had it. All reads must be prefixes of that.
fn merge_reads<'r, V: Ord + Debug>(reads: &[(usize, &'r [V])]) -> Result<Vec<(&'r V, usize)>, Finding> {
    let mut entries = Vec::new();
    for &(read, values) in reads {
        for (position, value) in values.iter().enumerate() {
            match entries.get(position) {
                None => entries.push((value, read)),
                Some(&(known, _)) if known == value => {}
                Some(&(known, earlier)) => {
                    let why = format!("one read has {} at index {position}, another {}", brief(known), brief(value));
                    return Err(Finding::new(ONE_ORDER, why, [earlier, read]));
                }
            }
        }
    }
    Ok(entries)
}

/// Checks that each entry appears once, and after all appends that had ended when its own began.
fn check_order<V: Ord + Debug + Send + 'static>(
    records: &[Record<Log<V>>],
    log: &Collection<'_, Log<V>, V>,
    entries: &[(&V, usize)],
) -> Result<(), Finding> {
    let mut missing = BTreeMap::new();
    for (index, record) in records.iter().enumerate() {
        if let (Request::Add(_, value), false) = (&record.request, record.has_failed()) {
            missing.insert((record.end(), index), value);
        }
    }

    for (position, &(value, read)) in entries.iter().enumerate() {
        let append = log.source(value, read)?;
        if missing.remove(&(records[append].end(), append)).is_none() {
            let why = format!("a read has {} again at index {position}", brief(value));
            return Err(Finding::new(NONE_REPEATED, why, [append, read]));
        }
        if let Some((&(_, earlier), skipped)) = missing.first_key_value()
            && records[earlier].precedes(&records[append])
        {
            let why = format!("a read has {} at index {position}, without {} before it", brief(value), brief(skipped));
            return Err(Finding::new(ONE_ORDER, why, [earlier, append, read]));
        }
    }
    Ok(())
}
