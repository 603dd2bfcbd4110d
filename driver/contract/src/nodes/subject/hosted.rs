//! A machine that a host under test runs.

use std::{cell::RefCell, iter, rc::Rc};

use septa_core::{
    Host, Instant,
    host::{Event, Running},
    machine::Protocol,
};

use crate::embedded::{Embedded, take};

/// A machine, and its events that no caller has taken.
pub(in crate::nodes) struct Hosted<M: Protocol> {
    embedded: Embedded,
    running: Running<M>,
    events: Rc<RefCell<Vec<M::Event>>>,
}

impl<M: Protocol + 'static> Hosted<M> {
    pub(super) fn run(embedded: &Embedded, run: impl FnOnce(&mut Host, Instant) -> Running<M>) -> Self {
        Self {
            embedded: embedded.clone(),
            running: embedded.with(|host, now, _| run(host, now)),
            events: Rc::default(),
        }
    }

    pub(super) fn with<T>(&self, f: impl FnOnce(&mut M, Instant) -> T) -> T {
        self.embedded.with(|host, now, _| f(&mut host[self.running], now))
    }

    /// Waits for an event for which `pick` returns something, and takes it. Asks only when the host announces events.
    pub(super) async fn event<T>(&self, mut pick: impl FnMut(&M::Event) -> Option<T>) -> T {
        let announcement = Event::Machine(self.running.id());
        let picked = self.embedded.until(|host, _, of_host| {
            let events = &mut *self.events.borrow_mut();
            if take(of_host, |event| (*event == announcement).then_some(())).is_some() {
                events.extend(iter::from_fn(|| host.next_event(self.running)));
            }
            take(events, &mut pick)
        });
        picked.await
    }

    #[cfg(feature = "cluster")]
    pub(super) fn stop(&self) {
        self.embedded.with(|host, now, _| host.stop(now, self.running));
    }
}

impl<M: Protocol> Clone for Hosted<M> {
    fn clone(&self) -> Self {
        Self { embedded: self.embedded.clone(), running: self.running, events: self.events.clone() }
    }
}
