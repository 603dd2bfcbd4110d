//! Ends a node that the application has not shut down: it has dropped every handle, or the runtime has ended.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use super::{Closing, Node, UndeliveredCause, shared::NodeShared};
use crate::lease::Lease;

/// The deadline for a node without handles. Only the data of dropped streams can be left, and its reader may be slow.
const DEADLINE: Duration = Duration::from_mins(10);
/// Maximum number of rounds in which machines and connections write at the end of the runtime. Stops a fast reader of a
/// machine that always has output from delaying the exit.
const MAX_LAST_ROUNDS: usize = 1024;

impl NodeShared {
    /// Returns the lease for the first handle, and prepares for the end of the runtime.
    pub(super) fn watch_application(self: &Arc<Self>) -> Lease {
        let node = Arc::downgrade(self);
        self.endpoint.tasks.on_runtime_end(move || {
            if let Some(node) = node.upgrade() {
                node.handle_runtime_end();
            }
        });

        let node = Arc::downgrade(self);
        Lease::new(move || {
            if let Some(node) = node.upgrade() {
                node.has_handles.store(false, Ordering::SeqCst);
                node.call_task();
            }
        })
    }

    /// Begins the shutdown if nothing can use the node any more. A server and a relay's reservation have a handle.
    pub(super) fn shut_down_if_unused(self: &Arc<Self>) {
        if !self.has_handles.load(Ordering::SeqCst)
            && self.with_lock(|state| !state.is_shutting_down() && state.listeners.is_empty())
        {
            Node::for_task(self.clone()).begin_shutdown(DEADLINE);
        }
    }

    /// Prints the failure of a shutdown whose result the application can no longer ask for.
    pub(super) fn print_unclaimed_failure(&self) {
        if self.has_handles.load(Ordering::SeqCst) {
            return;
        }
        let result = self.with_lock(|state| (!state.shutdown.is_result_taken).then(|| state.result_of_shutdown()));
        if let Some(Err(error)) = result {
            eprintln!("septa: a node was dropped: {error}; await `shutdown_gracefully` to get this as an error");
        }
    }

    /// Writes what the connections take without blocking, and prints what may be lost. No task of the node was dropped yet.
    fn handle_runtime_end(&self) {
        if self.with_lock(|state| state.broken || state.shutdown.is_result_taken) {
            return;
        }

        let connections = self.all_connections();
        for _ in 0..MAX_LAST_ROUNDS {
            self.announce_closing(Closing::LastRound);
            let sent = connections.iter().filter(|(_, connection)| self.endpoint.send_now(connection));
            if sent.count() == 0 {
                break;
            }
        }

        // Data that the kernel has taken counts, too. The peer's next packet makes a closed socket discard it.
        self.with_lock(|state| state.losses.begin_shutdown());
        self.announce_closing(Closing::Runtime);
        for (id, connection) in &connections {
            connection.excuse_sent_responses();
            connection.cut_off();
            let mut messages = Vec::new();
            self.fetch(*id, &mut messages);
            self.update(|state, now| {
                for message in messages {
                    state.core.handle_connection(now, *id, message);
                }
            });
        }

        let losses = self.with_lock(|state| {
            state.shutdown.is_result_taken = true;
            state.losses.summary()
        });
        if let Some(mut losses) = losses {
            for report in &mut losses.undelivered {
                // These causes would blame the peer or a deadline.
                if matches!(report.cause, UndeliveredCause::NotTaken | UndeliveredCause::Stopped) {
                    report.cause = UndeliveredCause::Abandoned;
                }
            }
            eprintln!("septa: await `shutdown_gracefully` before the runtime ends: {losses}");
        }
    }
}
