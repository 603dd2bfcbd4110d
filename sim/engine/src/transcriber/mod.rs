//! Collects the [`Transcript`] of a run from its events.
//!
//! Messages are read from the wire, as in an export. They need no hook in the code under test, which runs unchanged.

mod connection;
mod content;
mod plain;
mod protocols;
mod rows;
mod stream;
#[cfg(test)]
mod tests;
mod websocket;

use std::{collections::BTreeMap, io::ErrorKind, sync::Arc};

use septa_core::Instant;

use self::{connection::Connection, content::Formatter, rows::Rows};
use crate::{
    event::Event,
    export::Sealed,
    ids::{HostId, end_of, index_of},
    plan::{Fault, FaultKind},
    report::{
        Level,
        transcript::{Line, LineKind, Transcript},
    },
};

/// Maximum number of open connections that are followed.
const MAX_CONNECTIONS: usize = 10_000;
/// Maximum number of characters that are kept of a log line.
const MAX_LINE_LEN: usize = 2_000;
/// The port of mDNS, whose datagrams hold no messages of the application.
const MDNS_PORT: u16 = 5353;

#[derive(Default)]
pub(crate) struct Transcriber {
    pub(crate) sealed: Arc<Sealed>,
    /// By connection number.
    connections: BTreeMap<u64, Connection>,
    rows: Rows,
    has_opaque_traffic: bool,
}

impl Transcriber {
    pub(crate) fn handle(&mut self, now: Instant, event: Event<'_>) {
        match event {
            Event::Connected { socket, dialer, listener, ports: [_, port], is_plain } => {
                self.connect(now, socket, [dialer, listener], is_plain.then_some(port));
            }
            Event::DialFailed { dialer, remote, why, is_plain: true } => {
                self.line(now, LineKind::Socket, &[dialer], &format!("cannot connect to {remote}: {why}"));
            }
            Event::Sent { socket, bytes, tampered } => {
                let Some(connection) = self.connections.get_mut(&(socket / 2)) else { return };
                if let Some(tampered) = tampered {
                    connection.tamper(end_of(socket), bytes, tampered);
                }
                connection.send(now, end_of(socket), bytes, &self.sealed, &mut self.rows);
                self.has_opaque_traffic |= connection.is_opaque();
            }
            Event::Unsent { socket, bytes } => {
                if let Some(connection) = self.connections.get_mut(&(socket / 2)) {
                    connection.fail_to_send(now, end_of(socket), bytes, &self.sealed, &mut self.rows);
                }
            }
            Event::Read { socket, count } => {
                if let Some(connection) = self.connections.get_mut(&(socket / 2)) {
                    connection.read(now, end_of(socket), count, &mut self.rows);
                }
            }
            Event::Failed { socket, why, is_write: false } => self.close(now, socket, Some(why)),
            Event::Closed { socket, .. } => self.close(now, socket, None),
            Event::Datagram { to, .. } => self.has_opaque_traffic |= to.port() != MDNS_PORT,

            Event::Note { host, text } => self.line(now, LineKind::Log(Level::Info), &[host], text),
            Event::Log { host, level, text } => self.line(now, LineKind::Log(level), &[host], text),

            // A reset waits for its bytes, so it is shown when it strikes.
            Event::FaultBegins { fault: Fault::Reset { .. } } => {}
            Event::Fired { kind: FaultKind::Reset, from, to } => {
                let [one, other] = [from.min(to), from.max(to)];
                self.line(now, LineKind::FaultBegins, &[one, other], &format!("reset {one}-{other}"));
            }
            Event::FaultBegins { fault } => self.fault(now, LineKind::FaultBegins, fault),
            // The restart that follows says the same.
            Event::FaultEnding { fault: Fault::Crash { .. } | Fault::Kill { .. } | Fault::Terminate { .. } } => {}
            Event::FaultEnding { fault } if fault.lasts() => self.fault(now, LineKind::FaultEnds, fault),
            Event::Crash { host } => self.line(now, LineKind::Effect, &[host], "goes down"),
            Event::Stopped { host, how } => self.line(now, LineKind::Effect, &[host], how),
            Event::Boot { host, life: 1.. } => self.line(now, LineKind::Effect, &[host], "starts again"),
            Event::DiskLoss { host, path, how } => {
                self.line(now, LineKind::Log(Level::Warning), &[host], &format!("the crash {how} {}", path.display()));
            }
            _ => {}
        }
    }

    pub(crate) fn finish(self, now: Instant, formatter: Formatter<'_>) -> Transcript {
        let flood = self.rows.flood(now);
        Transcript { rows: self.rows.finish(formatter), has_opaque_traffic: self.has_opaque_traffic, flood }
    }

    fn connect(&mut self, now: Instant, socket: u64, hosts: [HostId; 2], plain_port: Option<u16>) {
        let [Some(dialer), Some(listener)] = hosts.map(index_of) else { return };
        if self.connections.len() == MAX_CONNECTIONS {
            self.has_opaque_traffic = true;
            return;
        }
        self.connections.insert(socket / 2, Connection::new([dialer, listener], plain_port));
        match plain_port {
            Some(port) => self.line(now, LineKind::Socket, &hosts, &format!("tcp/{port} connected")),
            None => self.line(now, LineKind::Connection, &hosts, "connected"),
        }
    }

    fn close(&mut self, now: Instant, socket: u64, error: Option<ErrorKind>) {
        let Some(connection) = self.connections.get_mut(&(socket / 2)) else { return };
        let end = end_of(socket);
        if let Some(text) = connection.describe_plain_end(end, error) {
            if error.is_some() || (connection.open_ends() == 2 && !connection.has_failed) {
                self.rows.add_line(now, Line { kind: LineKind::Socket, hosts: connection.hosts.to_vec(), text });
            }
            if error.is_some() {
                // A plain socket can still read the bytes that came before the error.
                connection.has_failed = true;
                return self.rows.mark_fault();
            }
        } else if connection.open_ends() == 2 {
            let text = error.map_or("connection closed".to_owned(), |error| error.to_string());
            let line = Line { kind: LineKind::Connection, hosts: connection.hosts.to_vec(), text };
            self.rows.add_line(now, line);
            // A reset or a partition can end a connection long after it began.
            self.rows.mark_fault();
        }
        connection.close(end, &mut self.rows);
        if connection.open_ends() == 0 {
            self.connections.remove(&(socket / 2));
        }
    }

    fn fault(&mut self, now: Instant, kind: LineKind, fault: Fault) {
        let hosts = Vec::from_iter(fault.hosts().map(|host| host.get()));
        self.line(now, kind, &hosts, &fault.to_string());
    }

    fn line(&mut self, now: Instant, kind: LineKind, hosts: &[HostId], text: &str) {
        let hosts = hosts.iter().copied().filter_map(index_of).collect();
        self.rows.add_line(now, Line { kind, hosts, text: text.trim_end().chars().take(MAX_LINE_LEN).collect() });
    }
}
