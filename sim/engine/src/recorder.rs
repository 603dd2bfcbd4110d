//! Collects events for a report.

#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, VecDeque},
    io,
};

use septa_core::Instant;

use crate::{
    event::Event,
    ids::{HostId, end_of, index_of},
    plan::{Fault, FaultKind},
    report::{ConnectionBar, FaultBar, HostLane, Level, Note, Report, Span},
    trace::TraceHash,
};

// These limits bound the memory of a long run. Except for hosts, the oldest entry is evicted, because the events that
// explain a failure are near the end.

/// Further hosts and their events are left out of the report.
const MAX_HOSTS: usize = 20_000;
/// Lives of one host.
const MAX_LIVES: usize = 1_000;
const MAX_CONNECTIONS: usize = 20_000;
const MAX_FAULTS: usize = 1_000;
const MAX_NOTES: usize = 20_000;
/// Characters of a note.
const MAX_NOTE_LEN: usize = 1_000;

/// The history since recording began.
pub(crate) struct Recorder {
    begin: Instant,
    heal: Option<Instant>,
    /// Index 0 is host 1.
    hosts: Vec<HostLane>,
    /// By connection number, which is the order of creation.
    connections: BTreeMap<u64, Connection>,
    faults: VecDeque<RecordedFault>,
    notes: VecDeque<Note>,
    omitted: u64,
}

struct Connection {
    bar: ConnectionBar,
    ends: [End; 2],
    /// One end read an EOF that the other end did not send.
    is_cut: bool,
}

#[derive(Default)]
struct End {
    has_read: bool,
    has_ended: bool,
}

struct RecordedFault {
    fault: Fault,
    from: Instant,
    to: Option<Instant>,
    fired: u64,
}

impl Recorder {
    pub(crate) fn new<'n>(now: Instant, hosts: impl Iterator<Item = (&'n str, bool)>) -> Self {
        let mut recorder = Self {
            begin: now,
            heal: None,
            hosts: Vec::new(),
            connections: BTreeMap::new(),
            faults: VecDeque::new(),
            notes: VecDeque::new(),
            omitted: 0,
        };
        for (name, is_up) in hosts {
            recorder.add_host(now, name, is_up);
        }
        recorder
    }

    pub(crate) fn handle(&mut self, now: Instant, event: Event<'_>) {
        match event {
            Event::Host { name } => self.add_host(now, name, true),
            Event::Boot { host, .. } => self.boot(now, host),
            Event::Crash { host } => self.end_life(now, host),
            Event::Stopped { host, how } => {
                self.note(now, host, Level::Info, how);
                self.end_life(now, host);
            }
            // The size of a report does not grow with the steps of a run.
            Event::Polled { .. }
            | Event::TimerExpired
            | Event::Unsent { .. }
            | Event::Alarm { .. }
            | Event::DialFailed { .. }
            | Event::Disk { .. }
            | Event::Datagram { .. } => {}
            Event::Connected { socket, dialer, listener, .. } => self.connect(now, socket, dialer, listener),
            Event::Sent { socket, bytes, .. } => {
                if let Some((connection, end)) = self.connection(socket) {
                    connection.add_sent(end, bytes.len());
                }
            }
            Event::Read { socket, count } => {
                if let Some((connection, end)) = self.connection(socket) {
                    connection.read(now, end, count);
                }
            }
            // Another event reports the end of that direction, and the other direction may continue.
            Event::Failed { why: io::ErrorKind::BrokenPipe, .. } => {}
            Event::Failed { socket, why, .. } => self.close(now, socket, |name| format!("{why}, seen by {name}")),
            Event::Ended { socket } => {
                if let Some((connection, end)) = self.connection(socket) {
                    connection.ends[end].has_ended = true;
                }
            }
            Event::Closed { socket, has_unread } => self.close(now, socket, |name| match has_unread {
                true => format!("reset: {name} closed it with unread data"),
                false => format!("closed by {name}"),
            }),
            Event::FaultBegins { fault } => {
                let recorded = RecordedFault { fault, from: now, to: None, fired: 0 };
                push(&mut self.faults, recorded, MAX_FAULTS, &mut self.omitted);
            }
            // Effects of the end still count for the fault.
            Event::FaultEnding { .. } => {}
            Event::FaultEnded { fault } => {
                let lasting = self.faults.iter_mut().find(|recorded| recorded.fault == fault && recorded.to.is_none());
                if let Some(recorded) = lasting {
                    recorded.to = Some(now);
                }
            }
            Event::Fired { kind, from, to } => self.fired(now, kind, from, to),
            Event::Healed => self.heal = Some(now),
            Event::Note { host, text } => self.note(now, host, Level::Info, text),
            Event::Log { host, level, text } => self.note(now, host, level, text),
            Event::DiskLoss { host, path, how } => {
                self.note(now, host, Level::Info, &format!("the crash {how} {}", path.display()))
            }
        }
    }

    fn note(&mut self, at: Instant, host: HostId, level: Level, text: &str) {
        let note = Note { at, host: index_of(host), level, text: text.chars().take(MAX_NOTE_LEN).collect() };
        push(&mut self.notes, note, MAX_NOTES, &mut self.omitted);
    }

    /// Returns the report so far. The caller fills in the scenario, the plan and the command.
    pub(crate) fn report(&self, now: Instant, hash: TraceHash) -> Report {
        Report {
            scenario: String::new(),
            seed: 0,
            hash: Some(hash),
            plan: String::new(),
            command: String::new(),
            begin: self.begin,
            end: now,
            heal: self.heal,
            hosts: self.hosts.clone(),
            connections: self.connections.values().map(|connection| connection.bar.clone()).collect(),
            faults: self.faults.iter().map(|recorded| recorded.bar(now)).collect(),
            notes: self.notes.iter().cloned().collect(),
            failure: None,
            omitted: self.omitted,
        }
    }

    fn add_host(&mut self, now: Instant, name: &str, is_up: bool) {
        if self.hosts.len() >= MAX_HOSTS {
            self.omitted += 1;
            return;
        }
        let lives = if is_up { vec![Span { from: now, to: None }] } else { Vec::new() };
        self.hosts.push(HostLane { name: name.to_owned(), lives });
    }

    /// Starts a new life. The first life already began when the host was added.
    fn boot(&mut self, now: Instant, host: HostId) {
        let Some(lane) = index_of(host).and_then(|place| self.hosts.get_mut(place)) else { return };
        if lane.lives.last().is_some_and(|life| life.to.is_none()) {
            return;
        }
        if lane.lives.len() >= MAX_LIVES {
            lane.lives.remove(0);
            self.omitted += 1;
        }
        lane.lives.push(Span { from: now, to: None });
    }

    fn end_life(&mut self, now: Instant, host: HostId) {
        if let Some(life) = self.life(host) {
            life.to.get_or_insert(now);
        }
    }

    fn connect(&mut self, now: Instant, socket: u64, dialer: HostId, listener: HostId) {
        let (Some(dialer), Some(listener)) = (index_of(dialer), index_of(listener)) else { return };
        if self.connections.len() >= MAX_CONNECTIONS {
            self.connections.pop_first();
            self.omitted += 1;
        }
        let id = socket / 2;
        let bar = ConnectionBar {
            id,
            dialer,
            listener,
            opened: now,
            established: None,
            closed: None,
            end: String::new(),
            sent: 0,
            received: 0,
        };
        self.connections.insert(id, Connection { bar, ends: Default::default(), is_cut: false });
    }

    /// Records a close. Only the first reason is kept.
    fn close(&mut self, now: Instant, socket: u64, why: impl FnOnce(&str) -> String) {
        let Some(connection) = self.connections.get_mut(&(socket / 2)) else { return };
        connection.ends[end_of(socket)].has_ended = true;
        if connection.bar.closed.is_some() {
            return;
        }
        let host = [connection.bar.dialer, connection.bar.listener][end_of(socket)];
        let lane = self.hosts.get(host);
        let name = lane.map_or("a host", |lane| &lane.name);
        let is_down = lane.and_then(|lane| lane.lives.last()).is_some_and(|life| life.to.is_some());
        let why = if is_down { format!("{name} went down") } else { why(name) };
        connection.bar.closed = Some(now);
        connection.bar.end = if connection.is_cut { format!("cut short by a fault, then {why}") } else { why };
    }

    /// Returns the connection of a socket, and its end: 0 is the dialer.
    fn connection(&mut self, socket: u64) -> Option<(&mut Connection, usize)> {
        Some((self.connections.get_mut(&(socket / 2))?, end_of(socket)))
    }

    /// Returns the latest life of a host.
    fn life(&mut self, host: HostId) -> Option<&mut Span> {
        self.hosts.get_mut(index_of(host)?)?.lives.last_mut()
    }

    /// Attributes an effect to the latest matching fault, preferably an active one.
    ///
    /// Some faults take effect after their end, such as a reset after N bytes.
    fn fired(&mut self, now: Instant, kind: FaultKind, from: HostId, to: HostId) {
        let may_be =
            |recorded: &&mut RecordedFault| recorded.fault.kind() == kind && affects(&recorded.fault, from, to);
        let candidates = self.faults.iter_mut().rev().filter(may_be);
        // Of equal candidates, `min_by_key` returns the first, which is the latest here.
        if let Some(recorded) = candidates.min_by_key(|recorded| recorded.to.is_some()) {
            // A reset waits for its bytes, which can take minutes.
            if kind == FaultKind::Reset && recorded.fired == 0 {
                recorded.from = now;
                recorded.to = recorded.to.map(|_| now);
            }
            recorded.fired += 1;
        }
    }
}

impl Connection {
    fn add_sent(&mut self, end: usize, count: usize) {
        let bytes = if end == 0 { &mut self.bar.sent } else { &mut self.bar.received };
        *bytes += count as u64;
    }

    fn read(&mut self, now: Instant, end: usize, count: usize) {
        if count == 0 {
            self.is_cut |= !self.ends[1 - end].has_ended;
            return;
        }
        self.ends[end].has_read = true;
        if self.ends.iter().all(|end| end.has_read) {
            self.bar.established.get_or_insert(now);
        }
    }
}

impl RecordedFault {
    fn bar(&self, now: Instant) -> FaultBar {
        FaultBar {
            from: self.from,
            to: self.to.unwrap_or(now),
            hosts: self.fault.hosts().filter_map(|host| index_of(host.get())).collect(),
            text: self.fault.to_string(),
            fired: self.fired,
        }
    }
}

/// Whether a fault affects traffic from `from` to `to`. A fault of a single host matches if that host is `to`.
fn affects(fault: &Fault, from: HostId, to: HostId) -> bool {
    let mut hosts = fault.hosts().map(std::num::NonZeroU32::get);
    match (fault, hosts.next(), hosts.next()) {
        (Fault::Isolate { .. } | Fault::Split { .. } | Fault::Sleep { .. }, ..) => fault.cuts(from, to),
        (Fault::UnevenLinks | Fault::FailPoint { .. }, ..) => true,
        (Fault::Lockstep { hosts, .. }, ..) => hosts.contains(to),
        (Fault::Udp { host, .. } | Fault::Path { host, .. }, ..) => [from, to].contains(&host.get()),
        (Fault::Unhealed { .. }, ..) => affects(&fault.unaimed(), from, to),
        (Fault::Partition { .. } | Fault::Reset { .. }, Some(one), Some(other)) => {
            [(one, other), (other, one)].contains(&(from, to))
        }
        (_, Some(one), Some(other)) => (from, to) == (one, other),
        (_, one, _) => one == Some(to),
    }
}

fn push<T>(list: &mut VecDeque<T>, entry: T, limit: usize, omitted: &mut u64) {
    if list.len() >= limit {
        list.pop_front();
        *omitted += 1;
    }
    list.push_back(entry);
}
