//! Starts the machines of channels, requests and topics, takes their events, and ends them before the connections.

use std::time::Duration;

use septa_core::{Instant, ProtocolId, channel::Channel, host, machine::Protocol};

use super::{
    HAS_MACHINES, MAX_PROTOCOLS, Running,
    mailboxes::{Key, Kind},
};
use crate::{ErrorKind, Output, Result};

/// Time for which a shutdown waits until the queues of channels and topics are empty. Stops a peer that does not read
/// from delaying it.
const LINGER: Duration = Duration::from_secs(2);

/// The progress of a shutdown.
pub(super) enum Phase {
    Running,
    /// Channels and topics are sending their last messages.
    Lingering {
        until: Instant,
        is_mesh_busy: bool,
    },
    Closing,
    Stopped,
}

impl Running {
    /// Returns the handle of the machine that serves `protocol`. The first call starts it with `run`.
    pub(super) fn name(
        &mut self,
        protocol: ProtocolId,
        run: impl FnOnce(&mut septa_core::Host) -> Result<Kind>,
    ) -> Result<u64> {
        if let Some((_, handle)) = self.named.iter().find(|(served, _)| *served == protocol) {
            return Ok(*handle);
        }
        self.check_not_stopping()?;
        if self.named.len() == MAX_PROTOCOLS {
            let cause = format!("a host has at most {MAX_PROTOCOLS} names of channels and requests");
            return Err(ErrorKind::Limit.because(cause));
        }
        let kind = run(&mut self.core)?;
        let handle = self.add_mailbox(kind);
        self.named.push((protocol, handle));
        Ok(handle)
    }

    pub(super) fn is_served_by_machine(&self, protocol: &ProtocolId) -> bool {
        self.named.iter().any(|(served, _)| served == protocol)
            || self.mesh.is_some_and(|mesh| self.core[mesh].served().contains(protocol))
            || self.relays.as_ref().is_some_and(|relays| self.core[relays.nat].served().contains(protocol))
    }

    /// Returns the next queued output, or the next event of the machine that has announced some.
    #[inline]
    pub(super) fn poll_machines(&mut self, buffer: &mut [u8]) -> Option<Output> {
        if self.pending.is_empty() && self.announcing.is_none() { None } else { self.take_event(buffer) }
    }

    #[inline(never)]
    fn take_event(&mut self, buffer: &mut [u8]) -> Option<Output> {
        if let Phase::Stopped = self.phase {
            self.pending.clear();
        }
        loop {
            if let Some(output) = self.pending.pop_front() {
                return Some(output);
            }
            if !HAS_MACHINES {
                return None;
            }
            let id = self.announcing.take()?;
            let output = match self.mailboxes.find(&Key::Machine(id)).map(|(_, mailbox)| mailbox.kind.clone()) {
                Some(Kind::Channel(channel)) => {
                    let event = self.core.next_event(channel)?;
                    self.handle_channel(channel, event)
                }
                Some(Kind::Requests(requests)) => {
                    let event = self.core.next_event(requests)?;
                    self.handle_requests(requests, event)
                }
                _ => {
                    let mesh = self.mesh.filter(|mesh| mesh.id() == id)?;
                    let event = self.core.next_event(mesh)?;
                    self.handle_mesh(mesh, event, buffer)
                }
            };
            self.announcing = Some(id);
            if output.is_some() {
                return output;
            }
        }
    }

    /// Closes the topics. Channels and connections follow once the queued messages have left.
    pub(super) fn begin_shutdown(&mut self) {
        if let Phase::Running = self.phase {
            if HAS_MACHINES && let Some(mesh) = self.mesh {
                self.core[mesh].close(self.now);
            }
            self.phase = Phase::Lingering { until: self.now.saturating_add(LINGER), is_mesh_busy: self.mesh.is_some() };
            self.end_lingering();
        }
    }

    /// Shuts the core down if it is time to. Returns whether it was.
    #[inline]
    pub(super) fn end_lingering(&mut self) -> bool {
        let Phase::Lingering { until, is_mesh_busy } = self.phase else { return false };
        // Closing a channel would drop the messages whose stream the peer has not accepted yet.
        let queued = |running: &Self, channel: host::Running<Channel>| running.core[channel].totals().0.messages;
        if self.now < until && (is_mesh_busy || self.channels().any(|channel| queued(self, channel) > 0)) {
            return false;
        }
        self.phase = Phase::Closing;
        self.core.shutdown(self.now);
        for channel in self.channels().filter(|channel| queued(self, *channel) > 0).collect::<Vec<_>>() {
            let (count, protocol) = (queued(self, channel), self.core[channel].protocol());
            let cause =
                format!("the node has shut down before its peers took the last messages on {protocol}: {count}");
            self.pending.extend(self.mailboxes.dropped(&Key::Machine(channel.id()), None, cause));
        }
        true
    }

    pub(super) fn channels(&self) -> impl Iterator<Item = host::Running<Channel>> {
        self.named.iter().filter_map(|(_, handle)| match self.kind(*handle)? {
            Kind::Channel(channel) => Some(channel),
            _ => None,
        })
    }

    pub(super) fn check_not_stopping(&self) -> Result<()> {
        if let Phase::Running = self.phase {
            Ok(())
        } else {
            Err(ErrorKind::Denied.because("the node is shutting down"))
        }
    }
}
