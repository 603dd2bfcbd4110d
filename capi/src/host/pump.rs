//! Sockets that the library keeps, so that the program only watches one descriptor.

use std::{
    os::fd::{AsRawFd, RawFd},
    sync::{Mutex, PoisonError},
    time::Duration,
};

use septa_core::Multiaddr;
use septa_driver::{ListenError, adapter::MonotonicClock, mio::Sockets};

use super::{Host, MAX_ANNOUNCED, Running};
use crate::{ErrorKind, Output, Result};

/// The most listeners that one address stands for: TCP and QUIC, on IPv4 and IPv6.
const LISTENERS_OF_ADDRESS: usize = 4;

/// The mutex only keeps [`Host`] `Sync`, and is never locked.
#[derive(Default)]
pub(super) struct OwnSockets(Option<Box<Mutex<Sockets>>>);

impl OwnSockets {
    pub(super) fn is_open(&self) -> bool {
        self.0.is_some()
    }

    pub(super) fn close(&mut self) {
        self.0 = None;
    }

    /// Refuses a call that is for programs with sockets of their own.
    #[inline]
    pub(super) fn check_unused(&self) -> Result<()> {
        if self.is_open() {
            return Err(
                ErrorKind::State.because("the library keeps this host's sockets; use septa_pump and septa_listen")
            );
        }
        Ok(())
    }

    #[inline]
    fn get(&mut self) -> Result<&mut Sockets> {
        let sockets = self.0.as_mut().ok_or_else(|| ErrorKind::State.because("call septa_open_sockets first"))?;
        Ok(sockets.get_mut().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Host {
    /// Lets the library keep the sockets of a started host. Returns the descriptor to watch, which stays the same.
    pub fn open_sockets(&mut self) -> Result<RawFd> {
        let running = self.running()?;
        if !running.own_sockets.is_open() {
            if !running.sockets.is_empty() || !running.lookups.is_empty() || running.udp.has_sockets() {
                return Err(ErrorKind::State.because("the program has given this host sockets of its own"));
            }
            let sockets = Sockets::attach(&mut running.core, MonotonicClock::new(), running.udp.tls.clone())
                .map_err(|error| ErrorKind::System.because(format_args!("cannot open the sockets: {error}")))?;
            running.own_sockets.0 = Some(Box::new(Mutex::new(sockets)));
        }
        Ok(running.own_sockets.get()?.as_raw_fd())
    }

    /// Listens on an address as people type it, announces the listeners, and returns an address that peers can dial.
    pub fn listen(&mut self, address: &str) -> Result<Multiaddr> {
        let running = self.running()?;
        let sockets = running.own_sockets.get()?;
        if running.core.listen_addrs().len() + LISTENERS_OF_ADDRESS > MAX_ANNOUNCED {
            return Err(ErrorKind::Limit.because(format_args!("a host announces at most {MAX_ANNOUNCED} addresses")));
        }

        let dialable = sockets.bind(&mut running.core, address).map_err(|error| match error {
            ListenError::Io { .. } | ListenError::System { .. } => ErrorKind::System.because(error),
            ListenError::ShutDown => ErrorKind::Denied.because("the node is shutting down"),
            _ => ErrorKind::Invalid.because(error),
        })?;
        self.info.listen_addrs = running.core.listen_addrs().to_vec();
        Ok(dialable)
    }

    /// Does the work of the sockets and timers without blocking, and returns the next event of the application.
    pub fn pump(&mut self, now: u64) -> Result<Option<Output>> {
        let (running, now) = self.at(now)?;
        running.own_sockets.get()?;
        loop {
            let running = self.running()?;
            // Only packets of mDNS need a buffer, and the sockets send those.
            if let Some(output) = running.poll_machines(&mut []) {
                return Ok(Some(output));
            }

            let pumped = running.own_sockets.get()?.pump_at(now, &mut running.core);
            let Some(event) = pumped.map_err(|error| ErrorKind::System.because(error))? else {
                return Ok(running.poll_reservations());
            };
            if let Some(event) = self.translate(event) {
                return Ok(Some(Output::Event(event)));
            }
        }
    }
}

impl Running {
    /// Returns how long the program can wait for the descriptor.
    pub(super) fn pump_timeout(&mut self) -> Result<Option<Duration>> {
        if self.has_machine_output() {
            return Ok(Some(Duration::ZERO));
        }
        Ok(self.own_sockets.get()?.timeout_at(self.now, &self.core))
    }

    fn has_machine_output(&self) -> bool {
        let is_idle = self.pending.is_empty() && self.announcing.is_none() && self.mailboxes.due_flushes.is_empty();
        !is_idle && !matches!(self.phase, super::machines::Phase::Stopped)
    }
}
