//! Makes a shutdown wait for the application's calls that are futures of several steps, such as a fetch.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use septa_core::{
    ProtocolId,
    node::{Event, Undelivered, UndeliveredCause},
};

use crate::node::{Closing, ClosingHook, Node, ShutDown, Work};

/// The open calls of one node.
#[derive(Default)]
struct Calls(Mutex<State>);

#[derive(Default)]
struct State {
    /// Only protocols with an open call.
    counts: BTreeMap<ProtocolId, u64>,
    /// Reports the calls that a shutdown cuts off. It holds the node, so it exists only while a call is open.
    hook: Option<Arc<ClosingHook>>,
}

/// A call of the application. A shutdown waits until it is dropped, or else fails and names its protocol.
pub(crate) struct Call {
    calls: Arc<Calls>,
    protocol: ProtocolId,
    _work: Work,
}

impl Node {
    /// Begins a call. It fails once a shutdown has stopped waiting for the application.
    pub(crate) fn begin_call(&self, protocol: ProtocolId) -> Result<Call, ShutDown> {
        // First, so that the shutdown cannot go on between the check and the count.
        let work = self.begin_work();
        self.command_core(|_, _| ())?;

        let calls = self.extension::<Calls>();
        let mut state = calls.lock();
        *state.counts.entry(protocol.clone()).or_default() += 1;
        if state.hook.is_none() {
            let node = self.clone();
            let calls = calls.clone();
            state.hook = Some(self.before_closing(move |closing| {
                if closing == Closing::Node {
                    calls.report(&node);
                }
            }));
        }
        drop(state);

        Ok(Call { calls, protocol, _work: work })
    }
}

impl Calls {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn report(&self, node: &Node) {
        let counts = self.lock().counts.clone();
        for (protocol, count) in counts {
            let report = Undelivered::new(None, Some(protocol), count, UndeliveredCause::StillCalling);
            node.announce(&Event::Undelivered(report));
        }
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let mut state = self.calls.lock();
        match state.counts.get_mut(&self.protocol) {
            Some(count @ 2..) => *count -= 1,
            _ => _ = state.counts.remove(&self.protocol),
        }
        let hook = if state.counts.is_empty() { state.hook.take() } else { None };

        // The hook can hold the last handle of the node.
        drop(state);
        drop(hook);
    }
}
