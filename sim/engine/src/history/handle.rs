//! The handles through which hosts record their operations.

use std::{
    fmt::{self, Debug},
    sync::{Arc, Mutex, Weak},
};

use super::{
    record::{Checkable, Ending},
    store::{Histories, Store, lock},
    text,
};
use crate::{event::Event, ids::HostId, sink::Sink};

/// One host's handle to the operations that all hosts of a run perform on a `C`. Clones are cheap.
///
/// The history survives crashes. It has the true order of all starts and ends, whatever the hosts' clocks show.
///
/// A run checks its histories when it ends, and fails in these cases:
///
/// * Results contradict each other.
/// * No key has a successful write and a later successful read, so the history proves nothing.
/// * The check cannot decide within its limits, or there are more than 100,000 operations.
#[doc(alias = "linearizability", alias = "jepsen", alias = "porcupine")]
pub struct History<C: Checkable> {
    sink: Weak<Sink>,
    store: Arc<Mutex<Store<C>>>,
    /// The host in whose log the operations appear.
    host: Option<HostId>,
    name: Arc<str>,
    key: Arc<str>,
}

impl<C: Checkable> History<C> {
    pub(crate) fn new(histories: &Histories, sink: &Arc<Sink>, host: Option<HostId>, name: &str) -> Self {
        let store = histories.get_or_create();
        Self { sink: Arc::downgrade(sink), store, host, name: name.into(), key: Arc::default() }
    }

    /// Returns the history of one key, such as a row or a topic. Each key is a separate `C`.
    ///
    /// Two keys are the same if their `Debug` forms are. Calling this on the result selects a key within the key.
    #[must_use]
    pub fn key(&self, key: impl Debug) -> Self {
        let separator = if self.key.is_empty() { "" } else { "/" };
        Self { key: format!("{}{separator}{key:?}", self.key).into(), ..self.clone() }
    }

    /// Records the start of an operation. `respond` converts its result.
    pub(super) fn begin<T: 'static>(&self, request: C::Request, respond: fn(T) -> C::Response) -> Operation<T> {
        let Some(sink) = self.sink.upgrade() else { return Operation { end: None } };
        self.note(&sink, || format!("{} begins", text::brief(&request)));
        let index = lock(&self.store).begin(&sink, self.name.clone(), self.key.clone(), request);
        let Some(index) = index else { return Operation { end: None } };

        let history = self.clone();
        Operation { end: Some(Box::new(move |result| history.end(index, result.map(respond)))) }
    }

    fn end(&self, index: usize, response: Option<C::Response>) {
        let Some(sink) = self.sink.upgrade() else { return };
        let mut store = lock(&self.store);
        let now = store.next_moment(&sink);
        let ending = match response {
            Some(response) => Ending::Ok(now, response),
            None => Ending::Failed(now),
        };
        let record = store.end(&self.key, index, ending);
        self.note(&sink, || text::operation(record));
    }

    fn note(&self, sink: &Sink, describe: impl FnOnce() -> String) {
        if let Some(host) = self.host {
            let text = text::key_prefix(&self.key) + &describe();
            sink.emit(Event::Note { host, text: &text });
        }
    }
}

impl<C: Checkable> Clone for History<C> {
    fn clone(&self) -> Self {
        Self {
            sink: self.sink.clone(),
            store: self.store.clone(),
            host: self.host,
            name: self.name.clone(),
            key: self.key.clone(),
        }
    }
}

impl<C: Checkable> Debug for History<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("History").field("host", &self.name).field("key", &self.key).finish_non_exhaustive()
    }
}

/// Records a result, or a failure for `None`.
type End<T> = Box<dyn FnOnce(Option<T>) + Send + Sync>;

/// An operation that has begun, and whose result is a `T`.
///
/// Begin it before the request is sent, and end it after the response has arrived. If it is dropped, as by a timeout,
/// a `?` or a crash, its outcome is [unknown](Self::unknown).
#[must_use = "the outcome is unknown unless `ok` or `failed` is called"]
pub struct Operation<T> {
    /// `None` if the history is full, or its run has ended.
    end: Option<End<T>>,
}

impl<T> Operation<T> {
    /// Records that the operation took effect exactly once, with this result.
    pub fn ok(self, result: T) {
        if let Some(end) = self.end {
            end(Some(result));
        }
    }

    /// Records that the operation had no effect and never will. A timeout or a lost connection does not prove that.
    pub fn failed(self) {
        if let Some(end) = self.end {
            end(None);
        }
    }

    /// Leaves the outcome open: the operation takes effect at most once, at any time after its start.
    pub fn unknown(self) {}
}

impl<T> Debug for Operation<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Operation").finish_non_exhaustive()
    }
}
