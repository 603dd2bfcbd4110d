//! Code that runs in a machine's task.

use std::ops::ControlFlow;

use septa_core::{
    Instant,
    machine::{Carrier, Protocol, Transport},
};

use crate::waiters::Woken;

/// Passes a machine's output straight to the callers that wait for it, which saves a task in between.
///
/// Its methods run under the machine's lock. It is dropped when the task ends.
pub(crate) trait Observer<M: Protocol>: Send {
    /// Whether the handles count the application's calls for a shutdown, so that the carrier must not.
    fn counts_calls(&self) -> bool {
        false
    }

    /// Gives the machine input that no carrier has.
    fn before_turn(&mut self, machine: &mut M, now: Instant);

    /// Takes all events. A break stops the machine.
    fn after_turn(&mut self, carrier: &mut Carrier<M>, now: Instant, woken: &mut Woken) -> ControlFlow<()>;

    /// Sees the machine after its last input, while it can still report to the node.
    fn after_stop(&mut self, _: &mut M, _: Instant, _: &mut dyn Transport) {}

    /// Sees the machine once more when its task has ended, for whatever reason.
    fn after_end(&mut self, _: &mut Carrier<M>, _: &mut Woken) {}
}
