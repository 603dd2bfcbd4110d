//! The operations and the checks that a log and a set have in common.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::{self, Debug},
};

use super::{
    record::{Access, Checkable, Finding, Record},
    text::brief,
};

pub(super) const NONE_LOST: &str = "no value is lost";
pub(super) const NONE_INVENTED: &str = "every value that is read was written";

pub enum Request<V> {
    Read,
    /// The name of the method, and its value.
    Add(&'static str, V),
}

pub enum Response<V> {
    Values(Vec<V>),
    Done,
}

impl<V> Request<V> {
    pub(super) fn access(&self) -> Access {
        match self {
            Self::Read => Access::Read,
            Self::Add(..) => Access::Write,
        }
    }
}

/// The history of a collection that only grows.
pub(super) struct Collection<'r, C: Checkable, V> {
    records: &'r [Record<C>],
    /// The indices of the operations that add each value, including failed ones.
    pub(super) adds: BTreeMap<&'r V, Vec<usize>>,
    /// The successful reads with their indices, sorted by their ends.
    pub(super) reads: Vec<(usize, &'r [V])>,
}

impl<'r, C: Checkable<Request = Request<V>, Response = Response<V>>, V: Ord + Debug> Collection<'r, C, V> {
    pub(super) fn new(records: &'r [Record<C>]) -> Self {
        let mut adds = BTreeMap::<_, Vec<_>>::new();
        let mut reads = Vec::new();
        for (index, record) in records.iter().enumerate() {
            if let Request::Add(_, value) = &record.request {
                adds.entry(value).or_default().push(index);
            }
            if let Some(Response::Values(values)) = record.response() {
                reads.push((index, values.as_slice()));
            }
        }
        reads.sort_by_key(|(index, _)| records[*index].end());
        Self { records, adds, reads }
    }

    /// Returns an operation that can have added a value before a read of it ended.
    pub(super) fn source(&self, value: &V, read: usize) -> Result<usize, Finding> {
        let adds = self.adds.get(value).map(Vec::as_slice).unwrap_or_default();
        let (reason, shown) = match adds.iter().find(|add| !self.records[**add].has_failed()) {
            Some(add) if !self.records[read].precedes(&self.records[*add]) => return Ok(*add),
            Some(add) => ("which was only written later", Some(add)),
            None if adds.is_empty() => ("which was never written", None),
            None => ("whose write failed", adds.first()),
        };
        let why = format!("a read has {}, {reason}", brief(value));
        Err(Finding::new(NONE_INVENTED, why, shown.copied().into_iter().chain([read])))
    }

    /// Checks that each read has only values that were added, and all that were confirmed before it began.
    pub(super) fn check_contents(&self) -> Result<(), Finding> {
        // For each value, the add or the read that was the first to confirm it.
        let mut confirmed = BTreeMap::new();
        for (value, adds) in &self.adds {
            let first = adds.iter().copied().min_by_key(|add| self.records[*add].end());
            confirmed.extend(first.map(|first| (*value, first)));
        }

        for &(read, values) in &self.reads {
            let mut values = BTreeSet::from_iter(values).into_iter().peekable();
            for (value, witness) in &mut confirmed {
                if let Some(unknown) = values.next_if(|next| next < value) {
                    self.source(unknown, read)?;
                }
                let is_present = values.next_if_eq(value).is_some();
                if is_present && self.records[read].end() < self.records[*witness].end() {
                    self.source(value, read)?;
                    *witness = read;
                }
                if !is_present && self.records[*witness].precedes(&self.records[read]) {
                    let why = format!("a read lacks {}, which was confirmed or read before it began", brief(value));
                    return Err(Finding::new(NONE_LOST, why, [*witness, read]));
                }
            }
            for unknown in values {
                self.source(unknown, read)?;
            }
        }
        Ok(())
    }
}

impl<V: Debug> Debug for Request<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read => f.write_str("read"),
            Self::Add(method, value) => write!(f, "{method}({value:?})"),
        }
    }
}

impl<V: Debug> Debug for Response<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Values(values) => values.fmt(f),
            Self::Done => f.write_str("ok"),
        }
    }
}
