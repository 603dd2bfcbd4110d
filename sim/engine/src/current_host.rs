//! Tracks the host whose task runs on this thread. It is only a number, so that setting it for each poll is cheap.

use std::{cell::Cell, marker::PhantomData};

use crate::ids::{HostId, NO_HOST};

thread_local! {
    static HOST: Cell<HostId> = const { Cell::new(NO_HOST) };
}

pub(crate) fn current_host() -> HostId {
    HOST.get()
}

/// Sets the current host until it is dropped.
#[derive(Debug)]
pub(crate) struct HostGuard {
    former: HostId,
    _not_send: PhantomData<*const ()>,
}

impl HostGuard {
    pub(crate) fn enter(host: HostId) -> Self {
        Self { former: HOST.replace(host), _not_send: PhantomData }
    }
}

impl Drop for HostGuard {
    fn drop(&mut self) {
        HOST.set(self.former);
    }
}
