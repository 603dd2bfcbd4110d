//! Starts the machines of channels, requests and topics, and takes their events.

use septa_core::{ProtocolId, machine::Protocol};

use super::{
    HAS_MACHINES, MAX_PROTOCOLS, Running,
    mailboxes::{Key, Kind},
};
use crate::{ErrorKind, Event, Output, Result};

/// The progress of a shutdown.
pub(super) enum Phase {
    Running,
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
        let mut channels = self.named.iter().filter_map(|(_, handle)| self.channel(*handle).ok());
        self.named.iter().any(|(served, _)| served == protocol)
            || channels.any(|channel| self.core[channel].served().contains(protocol))
            || self.mesh.is_some_and(|mesh| self.core[mesh].served().contains(protocol))
            || self.relays.as_ref().is_some_and(|relays| self.core[relays.nat].served().contains(protocol))
    }

    /// Returns the next queued output, or the next event of the machine that has announced some.
    #[inline]
    pub(super) fn poll_machines(&mut self, buffer: &mut [u8]) -> Option<Output> {
        let is_idle = self.pending.is_empty() && self.announcing.is_none() && self.mailboxes.due_flushes.is_empty();
        if is_idle { None } else { self.take_event(buffer) }
    }

    #[inline(never)]
    fn take_event(&mut self, buffer: &mut [u8]) -> Option<Output> {
        if let Phase::Stopped = self.phase {
            self.pending.clear();
            return None;
        }
        loop {
            if let Some(output) = self.pending.pop_front() {
                if self.is_outdated(&output) {
                    continue;
                }
                if let Output::Event(Event::Stopped) = output {
                    self.phase = Phase::Stopped;
                }
                return Some(output);
            }
            if self.announcing.is_some_and(|machine| self.take_opened(machine)) {
                continue;
            }
            if !HAS_MACHINES {
                self.announcing = None;
                return None;
            }
            if let Some(handle) = self.mailboxes.due_flushes.pop_first() {
                let Some(output) = self.announce_flush(handle) else { continue };
                return Some(output);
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
                #[cfg(not(target_os = "unknown"))]
                Some(Kind::Dht(dht)) => {
                    let event = self.core.next_event(dht)?;
                    self.handle_dht(dht, event)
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

    pub(super) fn check_not_stopping(&self) -> Result<()> {
        if self.core.is_shutting_down() {
            return Err(ErrorKind::Denied.because("the node is shutting down"));
        }
        Ok(())
    }
}
