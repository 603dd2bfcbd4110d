//! Tells a machine of the stages of a shutdown, and reports the calls and the work that it cuts off.

use core::mem;

use super::{delivery::report_loss, form::Context};
use crate::{machine::Protocol, node::UndeliveredCause};

/// A machine's part in the shutdown of its node.
#[derive(Default)]
pub(super) struct Ending {
    /// The latest stage that the machine was told of.
    known: Known,
    has_reported_work: bool,
    /// Whether the carrier's owner waits for the application's calls and reports them, so that the carrier must not.
    pub(super) ignores_calls: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Default)]
enum Known {
    #[default]
    Running,
    Draining,
    Shutdown,
}

impl Ending {
    /// Whether the machine was told that the application's work has ended.
    pub(super) fn knows_shutdown(&self) -> bool {
        self.known == Known::Shutdown
    }

    pub(super) fn calls(&self, machine: &impl Protocol) -> usize {
        if self.ignores_calls { 0 } else { machine.pending_calls() }
    }

    /// Runs before each round's input. `reports_calls` is false if the machine reports its cut calls itself.
    #[inline]
    pub(super) fn update<M: Protocol>(&mut self, cx: &mut Context<'_, M::Event>, machine: &mut M, reports_calls: bool) {
        let is_shutting_down = self.knows_shutdown() || cx.transport.is_shutting_down();
        if self.known == Known::Running && (cx.shared.is_draining || is_shutting_down) {
            cx.shared.is_draining = true;
            self.known = Known::Draining;
            machine.handle_draining(cx.now);
        }
        if !is_shutting_down {
            return;
        }

        if mem::replace(&mut self.known, Known::Shutdown) != Known::Shutdown {
            if reports_calls {
                report(cx, machine, self.calls(machine), UndeliveredCause::StillCalling);
            }
            machine.handle_shutdown(cx.now);
        }
        // The deadline also ends the connections, and the machine would take that for the end of its work.
        if cx.transport.overtime().is_some() {
            self.report_work(cx, machine);
        }
    }

    /// Reports the work that a shutdown no longer waits for, once.
    pub(super) fn report_work<M: Protocol>(&mut self, cx: &mut Context<'_, M::Event>, machine: &M) {
        if self.knows_shutdown() && !mem::replace(&mut self.has_reported_work, true) {
            report(cx, machine, machine.pending_work(), UndeliveredCause::Stopped);
        }
    }
}

fn report<M: Protocol>(cx: &mut Context<'_, M::Event>, machine: &M, count: usize, cause: UndeliveredCause) {
    if count > 0 {
        report_loss(cx.transport, None, machine.protocols().first(), count, cause);
    }
}
