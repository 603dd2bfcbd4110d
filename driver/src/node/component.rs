//! Failures and recoveries of a node's components, and the events that report them.

use std::collections::BTreeMap;

use septa_core::{
    log,
    node::{Component, Event},
};

use super::shared::{NodeShared, State};
use crate::waiters::Woken;

/// The failing components with the causes. At most one entry for each listener and each other component.
pub(super) type Failing = BTreeMap<Component, String>;

impl NodeShared {
    /// Marks `component` as failing. Repeated calls publish one event.
    pub(crate) fn component_fails(&self, component: &Component, cause: String) {
        self.change_component(|state| {
            let is_new = state.failing.insert(component.clone(), cause.clone()).is_none();
            is_new.then(|| Event::Failing { component: component.clone(), cause })
        });
    }

    /// Marks `component` as working. Publishes an event if it was failing.
    pub(crate) fn component_works(&self, component: &Component) {
        self.change_component(|state| {
            let was_failing = state.failing.remove(component).is_some();
            was_failing.then(|| Event::Recovered { component: component.clone() })
        });
    }

    /// Removes `component` from the node, as intended.
    pub(crate) fn component_ended(&self, component: &Component) {
        self.with_lock(|state| _ = state.failing.remove(component));
    }

    fn change_component(&self, change: impl FnOnce(&mut State) -> Option<Event>) {
        let mut woken = Woken::default();
        let event = self.with_lock(|state| {
            let event = change(state)?;
            // The filter for known peers affects events about peers only.
            state.subscribers.publish(&event, &|_| false, &mut woken);
            Some(event)
        });
        match event {
            Some(Event::Failing { component, cause }) => log!(WARN, "failing", component = component, cause = cause),
            Some(Event::Recovered { component }) => log!(INFO, "recovered", component = component),
            _ => {}
        }
        woken.wake();
    }
}

/// For components that run outside the node.
impl super::Node {
    pub(crate) fn component_fails(&self, component: &Component, cause: String) {
        self.shared.component_fails(component, cause);
    }

    pub(crate) fn component_works(&self, component: &Component) {
        self.shared.component_works(component);
    }

    #[cfg(feature = "discovery")]
    pub(crate) fn component_ended(&self, component: &Component) {
        self.shared.component_ended(component);
    }
}
