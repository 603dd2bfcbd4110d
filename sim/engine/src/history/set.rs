//! The set that only grows.

use std::{collections::BTreeSet, fmt::Debug, marker::PhantomData};

use super::{
    History, Operation,
    collection::{Collection, Request, Response},
    record::{Access, Checkable, Finding, Record},
};

/// A set that starts empty and only grows.
///
/// A read must have every value that an insert or another read had confirmed before it began. It must have no value that
/// was never inserted, or whose inserts all failed. Concurrent reads can see concurrent inserts in different orders.
///
/// If your set is only eventually consistent, record the reads once the replicas have had time to converge.
#[derive(Debug)]
pub struct Set<V>(PhantomData<V>);

impl<V: Ord + Debug + Send + 'static> History<Set<V>> {
    /// Begins an insert. Values can repeat.
    #[doc(alias = "add")]
    pub fn insert(&self, value: V) -> Operation<()> {
        self.begin(Request::Add("insert", value), |()| Response::Done)
    }

    /// Begins a read of the whole set.
    pub fn read(&self) -> Operation<BTreeSet<V>> {
        self.begin(Request::Read, |values| Response::Values(Vec::from_iter(values)))
    }
}

impl<V: Ord + Debug + Send + 'static> Checkable for Set<V> {
    type Request = Request<V>;
    type Response = Response<V>;

    fn access(request: &Request<V>, _: &Response<V>) -> Access {
        request.access()
    }

    fn check(records: &[Record<Self>]) -> Result<(), Finding> {
        Collection::new(records).check_contents()
    }
}
