//! Exports every event of a run as a line of text.

mod listener;
mod plain;
mod sealed;
#[cfg(test)]
mod tests;
mod tls;
mod wire;

use std::{
    collections::BTreeMap,
    fmt::{self, Write as _},
    io,
    sync::Arc,
};

use septa_core::Instant;
use serde::{Deserialize, Serialize};

pub(crate) use listener::{Frame, Listener};
pub(crate) use sealed::Sealed;
pub(crate) use wire::{Stop, Wire, line};

use crate::{event::Event, ids::HostId, report::escape, stats::Counters};

/// Maximum size of an export, in bytes, so that it cannot fill the disk. Further lines are only counted.
const MAX_LEN: u64 = 1 << 30;
/// Maximum number of sockets decoded at once, since each may buffer a partial record. Others report only byte counts.
const MAX_SOCKETS: usize = 20_000;
/// Maximum number of characters shown of an untrusted text.
const MAX_TEXT: usize = 1_000;
/// Width of the column of host names.
const COLUMN: usize = 12;

/// The result of an export.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Exported {
    /// Lines that were written.
    pub lines: u64,
    /// Lines that were omitted because the export reached its limit of 1 GiB.
    pub omitted: u64,
}

/// Formats events and writes them to an output.
pub(crate) struct Exporter {
    out: Box<dyn io::Write + Send>,
    /// Bytes left until [`MAX_LEN`].
    room: u64,
    done: Exported,
    /// The first write error, after which nothing more is written.
    error: Option<io::Error>,
    counters: Arc<Counters>,
    sealed: Arc<Sealed>,
    /// Host names; index 0 is host 1.
    hosts: Vec<String>,
    sockets: BTreeMap<u64, Socket>,
}

struct Socket {
    host: HostId,
    wire: Wire,
}

/// The time and step of an event.
#[derive(Clone, Copy)]
struct Moment {
    at: Instant,
    step: u64,
}

impl Exporter {
    pub(crate) fn new<'n>(
        out: Box<dyn io::Write + Send>,
        counters: Arc<Counters>,
        hosts: impl Iterator<Item = &'n str>,
    ) -> Self {
        Self {
            out,
            room: MAX_LEN,
            done: Exported::default(),
            error: None,
            counters,
            sealed: Arc::default(),
            hosts: hosts.map(|name| escape::line(name, MAX_TEXT)).collect(),
            sockets: BTreeMap::new(),
        }
    }

    /// Returns the store in which the plaintext of records is looked up.
    pub(crate) fn sealed(&self) -> &Arc<Sealed> {
        &self.sealed
    }

    /// Flushes the writer and returns it with the line counts.
    pub(crate) fn finish(mut self) -> io::Result<(Exported, Box<dyn io::Write + Send>)> {
        if let Some(error) = self.error {
            return Err(error);
        }
        if self.done.omitted > 0 {
            writeln!(self.out, "# {} lines more were left out", self.done.omitted)?;
        }
        self.out.flush()?;
        Ok((self.done, self.out))
    }

    pub(crate) fn handle(&mut self, at: Instant, event: Event<'_>) {
        let moment = Moment { at, step: self.counters.stats().steps };
        match event {
            Event::Host { name } => {
                self.hosts.push(escape::line(name, MAX_TEXT));
                let host = HostId::try_from(self.hosts.len()).unwrap_or(HostId::MAX);
                self.emit(moment, host, format_args!("is there"));
            }
            Event::Boot { host, .. } => self.emit(moment, host, format_args!("starts")),
            Event::Crash { host } => self.emit(moment, host, format_args!("goes down")),
            Event::Stopped { host, how } => self.emit(moment, host, format_args!("{how}")),
            Event::Polled { description: None, .. }
            | Event::TimerExpired
            | Event::Unsent { .. }
            | Event::FaultEnding { .. } => {}
            Event::Polled { description: Some((host, task)), .. } => {
                let task = escape::line(task, MAX_TEXT);
                self.emit(moment, host, format_args!("runs {task}"));
            }
            Event::Alarm { host, is_late } => {
                self.emit(moment, host, format_args!("an alarm goes off{}", if is_late { ", late" } else { "" }));
            }
            Event::DialFailed { dialer, remote, why, .. } => {
                self.emit(moment, dialer, format_args!("cannot dial {remote}: {why}"));
            }
            Event::Datagram { host, to, bytes, .. } => {
                self.emit(moment, host, format_args!("sends a datagram of {} bytes to {to}", bytes.len()));
            }
            Event::Connected { socket, dialer, listener, .. } => self.connected(moment, socket, dialer, listener),
            Event::Sent { socket, bytes, .. } => self.sent(moment, socket, bytes),
            Event::Read { socket, count: 0 } => self.emit_for_socket(moment, socket, format_args!("reads the end")),
            Event::Read { socket, count } => self.emit_for_socket(moment, socket, format_args!("reads {count} bytes")),
            Event::Failed { socket, why, .. } => self.emit_for_socket(moment, socket, format_args!("fails: {why}")),
            Event::Ended { socket } => self.emit_for_socket(moment, socket, format_args!("ends its output")),
            Event::Closed { socket, has_unread } => {
                let unread = if has_unread { " with unread input" } else { "" };
                self.emit_for_socket(moment, socket, format_args!("is closed{unread}"));
                self.sockets.remove(&socket);
            }
            Event::Disk { host, operation, error } => {
                let text = error.map_or_else(|| operation.to_string(), |error| format!("{operation}: {error}"));
                self.emit(moment, host, format_args!("{}", escape::line(&text, MAX_TEXT)));
            }
            Event::DiskLoss { host, path, how } => {
                let path = escape::line(&path.to_string_lossy(), MAX_TEXT);
                self.emit(moment, host, format_args!("the crash {how} {path}"));
            }
            Event::FaultBegins { fault } => self.emit(moment, 0, format_args!("fault '{fault}' begins")),
            Event::FaultEnded { fault } => self.emit(moment, 0, format_args!("fault '{fault}' is over")),
            Event::Fired { kind, from, to } if from == to => {
                self.emit(moment, to, format_args!("a fault changes something: {kind}"));
            }
            Event::Fired { kind, from, to } => {
                let from = self.name(from).to_owned();
                self.emit(moment, to, format_args!("a fault changes something on the way from {from}: {kind}"));
            }
            Event::Healed => self.emit(moment, 0, format_args!("all faults are over")),
            Event::Note { host, text } | Event::Log { host, text, .. } => {
                let text = escape::line(text, MAX_TEXT);
                self.emit(moment, host, format_args!("notes: {text}"));
            }
        }
    }

    fn connected(&mut self, moment: Moment, socket: u64, dialer: HostId, listener: HostId) {
        let name = self.name(listener).to_owned();
        self.emit(moment, dialer, format_args!("connection {} to {name} is made", socket / 2));
        for (socket, host, wire) in [(socket, dialer, Wire::dialer()), (socket + 1, listener, Wire::listener())] {
            if self.sockets.len() < MAX_SOCKETS {
                self.sockets.insert(socket, Socket { host, wire });
            }
        }
    }

    fn sent(&mut self, moment: Moment, id: u64, bytes: &[u8]) {
        self.emit_for_socket(moment, id, format_args!("sends {} bytes", bytes.len()));
        let Some(mut socket) = self.sockets.remove(&id) else { return };
        let sealed = self.sealed.clone();
        socket.wire.take(bytes, &sealed, &mut |what: &str| {
            self.emit(moment, socket.host, format_args!("connection {} > {what}", id / 2));
        });
        self.sockets.insert(id, socket);
    }

    /// Writes a line about a connection, attributed to the host that owns the socket.
    fn emit_for_socket(&mut self, moment: Moment, socket: u64, what: fmt::Arguments<'_>) {
        let host = self.sockets.get(&socket).map_or(0, |socket| socket.host);
        self.emit(moment, host, format_args!("connection {} {what}", socket / 2));
    }

    fn emit(&mut self, moment: Moment, host: HostId, what: fmt::Arguments<'_>) {
        if self.error.is_some() {
            return;
        }
        let nanos = moment.at.as_nanos();
        let step = moment.step;
        let seconds = nanos / 1_000_000_000;
        let rest = nanos % 1_000_000_000;
        let mut line = String::with_capacity(128);
        // Writing to a `String` cannot fail.
        let _ = writeln!(line, "{seconds:>6}.{rest:09}s {step:>8}  {:<COLUMN$}  {what}", self.name(host));
        match self.room.checked_sub(line.len() as u64) {
            // Stop at the first omitted line, so that the export has no gaps.
            Some(room) if self.done.omitted == 0 => {
                self.room = room;
                self.done.lines += 1;
                self.error = self.out.write_all(line.as_bytes()).err();
            }
            _ => self.done.omitted += 1,
        }
    }

    fn name(&self, host: HostId) -> &str {
        let place = usize::try_from(host).ok().and_then(|host| host.checked_sub(1));
        place.and_then(|place| self.hosts.get(place)).map_or("-", String::as_str)
    }
}
