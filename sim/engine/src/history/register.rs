//! The linearizable register.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::{self, Debug},
    marker::PhantomData,
};

use super::{
    History, Model, Operation,
    linearizable::{self, Subject},
    record::{Access, Checkable, Ending, Finding, Record},
    search::{Call, Problem},
};

/// One value, which starts as `None`. With [`History::key`], it is a key-value store.
///
/// Its history must be linearizable: each operation takes effect at one moment between its start and its end. Values can
/// repeat, but a new value for each write reveals more bugs and is faster to check.
#[derive(Debug)]
pub struct Register<V>(PhantomData<V>);

impl<V: Ord + Debug + Send + 'static> History<Register<V>> {
    /// Begins a read. Its result is `None` if the register has no value.
    pub fn read(&self) -> Operation<Option<V>> {
        self.begin(Request::Read, Response::Value)
    }

    /// Begins a write.
    pub fn write(&self, value: V) -> Operation<()> {
        self.begin(Request::Write(Some(value)), |()| Response::Done)
    }

    /// Begins the removal of the value.
    #[doc(alias = "delete")]
    pub fn remove(&self) -> Operation<()> {
        self.begin(Request::Write(None), |()| Response::Done)
    }

    /// Begins a write that happens only if the register holds `expected`. Its result is whether it happened.
    #[doc(alias = "cas", alias = "compare_and_swap")]
    pub fn compare_and_set(&self, expected: Option<V>, new: V) -> Operation<bool> {
        self.begin(Request::CompareAndSet(expected, new), Response::Swapped)
    }
}

#[derive(Clone, PartialEq)]
pub enum Request<V> {
    Read,
    Write(Option<V>),
    CompareAndSet(Option<V>, V),
}

#[derive(Clone, PartialEq)]
pub enum Response<V> {
    Value(Option<V>),
    Done,
    Swapped(bool),
}

impl<V: Ord + Debug + Send + 'static> Checkable for Register<V> {
    type Request = Request<V>;
    type Response = Response<V>;

    fn access(request: &Request<V>, response: &Response<V>) -> Access {
        access(request, Some(response))
    }

    fn check(records: &[Record<Self>]) -> Result<(), Finding> {
        linearizable::check(records)
    }
}

impl<V: Ord + Debug + Send + 'static> Subject for Register<V> {
    type State = Cell;

    fn problem(records: &[Record<Self>], required: &[usize]) -> Problem<Cell> {
        let mut initial = vec![None];
        let mut open = Vec::new();
        for (index, record, response) in linearizable::relevant(records, required) {
            if record.precedes(&records[required[0]]) {
                initial.extend(record.request.written());
            } else {
                open.push((index, record, response));
            }
        }

        // All other values get the number 0, which makes their writes equal.
        let numbers = BTreeMap::from_iter(distinct_values(records, required).into_iter().zip(1..));
        let number = |value: &V| numbers.get(value).copied().unwrap_or(0);

        let calls = open.iter().map(|&(index, record, response)| Call {
            record: index,
            input: record.request.map(number),
            output: response.map(|response| response.map(number)),
            access: access(&record.request, response),
            start: record.start.order,
            end: record.end(),
        });
        let initial = BTreeSet::from_iter(initial.into_iter().map(|value| Cell(value.map(number))));
        Problem { initial: initial.into_iter().collect(), calls: calls.collect() }
    }

    /// Returns the last write of the value that the record has seen, and the first operation that saw that write.
    fn sources(records: &[Record<Self>], index: usize) -> Vec<usize> {
        let seen = |index: usize| match records[index].response()? {
            Response::Swapped(false) => None,
            response => records[index].request.observed(Some(response)),
        };
        let Some(value) = seen(index) else { return Vec::new() };
        let is_source =
            |other: &Record<Self>| other.request.written() == Some(value) && !records[index].precedes(other);
        let Some(write) = records.iter().rposition(is_source) else { return Vec::new() };
        let reader = (0..index).find(|other| seen(*other) == Some(value) && !records[*other].precedes(&records[write]));
        [write].into_iter().chain(reader).collect()
    }
}

/// Returns the values that a search must tell apart: those that an operation reads or expects.
///
/// For a part of the history, it omits most values that only optional operations expect. That lets more of them take
/// effect, so it can hide a contradiction but cannot create one.
fn distinct_values<'r, V: Ord + Debug + Send + 'static>(
    records: &'r [Record<Register<V>>],
    required: &[usize],
) -> BTreeSet<&'r V> {
    let observed = |record: &'r Record<Register<V>>| record.request.observed(record.response()).flatten();
    let mut values = BTreeSet::from_iter(required.iter().filter_map(|index| observed(&records[*index])));

    let is_whole = required.len() == records.iter().filter_map(Record::response).count();
    for record in records.iter().rev().filter(|record| matches!(record.ending, Ending::Unknown)) {
        if let Request::CompareAndSet(Some(expected), new) = &record.request
            && (is_whole || values.contains(new))
        {
            values.insert(expected);
        }
    }
    values
}

fn access<V>(request: &Request<V>, response: Option<&Response<V>>) -> Access {
    match (request, response) {
        (Request::Read, _) | (_, Some(Response::Swapped(false))) => Access::Read,
        (Request::Write(_), _) => Access::Write,
        (Request::CompareAndSet(..), _) => Access::Update,
    }
}

/// A register whose values are replaced by numbers.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Cell(Option<u32>);

impl Model for Cell {
    type Input = Request<u32>;
    type Output = Response<u32>;

    fn apply(&mut self, input: &Request<u32>) -> Response<u32> {
        match *input {
            Request::Read => Response::Value(self.0),
            Request::Write(value) => {
                self.0 = value;
                Response::Done
            }
            Request::CompareAndSet(expected, new) if self.0 == expected => {
                self.0 = Some(new);
                Response::Swapped(true)
            }
            Request::CompareAndSet(..) => Response::Swapped(false),
        }
    }

    fn is_read(input: &Request<u32>) -> bool {
        matches!(input, Request::Read)
    }
}

impl<V> Request<V> {
    /// Returns the content that it tries to store.
    fn written(&self) -> Option<Option<&V>> {
        match self {
            Self::Read => None,
            Self::Write(value) => Some(value.as_ref()),
            Self::CompareAndSet(_, new) => Some(Some(new)),
        }
    }

    /// Returns the content that it expects or has read.
    fn observed<'v>(&'v self, response: Option<&'v Response<V>>) -> Option<Option<&'v V>> {
        match (self, response) {
            (Self::CompareAndSet(value, _), _) | (_, Some(Response::Value(value))) => Some(value.as_ref()),
            _ => None,
        }
    }

    fn map(&self, number: impl Fn(&V) -> u32) -> Request<u32> {
        match self {
            Self::Read => Request::Read,
            Self::Write(value) => Request::Write(value.as_ref().map(number)),
            Self::CompareAndSet(expected, new) => Request::CompareAndSet(expected.as_ref().map(&number), number(new)),
        }
    }
}

impl<V> Response<V> {
    fn map(&self, number: impl Fn(&V) -> u32) -> Response<u32> {
        match self {
            Self::Value(value) => Response::Value(value.as_ref().map(number)),
            Self::Done => Response::Done,
            Self::Swapped(is_swapped) => Response::Swapped(*is_swapped),
        }
    }
}

impl<V: Debug> Debug for Request<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read => f.write_str("read"),
            Self::Write(Some(value)) => write!(f, "write({value:?})"),
            Self::Write(None) => f.write_str("remove"),
            Self::CompareAndSet(expected, new) => write!(f, "compare_and_set({expected:?}, {new:?})"),
        }
    }
}

impl<V: Debug> Debug for Response<V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Value(value) => value.fmt(f),
            Self::Done => f.write_str("ok"),
            Self::Swapped(is_swapped) => is_swapped.fmt(f),
        }
    }
}
