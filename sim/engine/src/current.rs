//! Tracks which simulation and which host the code on this thread belongs to.

use std::{
    cell::RefCell,
    sync::{Arc, Weak},
};

use crate::{
    current_host::{HostGuard, current_host},
    ids::{HostId, NO_HOST},
    world::World,
};

thread_local! {
    static WORLD: RefCell<Option<Weak<World>>> = const { RefCell::new(None) };
}

/// A simulation and one of its hosts, for code that has no handle of either.
#[derive(Clone, Debug)]
pub struct Current {
    pub(crate) world: Weak<World>,
    pub(crate) host: HostId,
}

impl Current {
    /// Returns the value for code that belongs to a simulation, but to none of its hosts.
    pub(crate) fn of(world: &Arc<World>) -> Self {
        Self { world: Arc::downgrade(world), host: NO_HOST }
    }

    /// Returns the value of this thread, or `None` outside a simulation.
    pub fn get() -> Option<Self> {
        let world = WORLD.try_with(|world| world.borrow().clone()).ok()??;
        Some(Self { world, host: current_host() })
    }

    /// Makes this the value of the calling thread, until the guard is dropped.
    pub fn enter(&self) -> CurrentGuard {
        let former = WORLD.replace(Some(self.world.clone()));
        CurrentGuard { former, _host: HostGuard::enter(self.host) }
    }
}

/// Restores the former [`Current`] of its thread when it is dropped.
#[derive(Debug)]
#[must_use]
pub struct CurrentGuard {
    former: Option<Weak<World>>,
    _host: HostGuard,
}

impl Drop for CurrentGuard {
    fn drop(&mut self) {
        // A guard that is kept in another thread-local can outlive this one.
        let _ = WORLD.try_with(|world| world.replace(self.former.take()));
    }
}
