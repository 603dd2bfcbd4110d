//! A host on which blocking work never ends.

use std::{
    fmt,
    sync::{Arc, Mutex},
};

use septa_driver::runtime::Runtime;

use crate::host::forward;

type Work = Box<dyn FnOnce() + Send>;

pub(crate) struct Hanging {
    host: Arc<dyn Runtime>,
    /// Work that has begun and never ends.
    begun: Mutex<Vec<Work>>,
}

impl Hanging {
    pub(crate) fn new(host: Arc<dyn Runtime>) -> Self {
        Self { host, begun: Mutex::default() }
    }
}

impl fmt::Debug for Hanging {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.host.fmt(f)
    }
}

impl Runtime for Hanging {
    forward!(now unix_time timer spawn connect listen resolve seed resolve_txt udp);

    fn spawn_blocking(&self, work: Work) {
        self.begun.lock().unwrap().push(work);
    }
}
