//! A machine among scripted peers, one of which can be a second real machine.

mod cause;
mod edit;
mod flow;
mod journal;
mod log;
mod mutate;
pub(super) mod panics;
mod side;
mod step;
mod subject;
mod wire;

use alloc::{boxed::Box, vec::Vec};
use core::{mem, time::Duration};

pub(super) use self::{
    cause::{Cause, catch, check_tasks},
    edit::{Edit, EditKind},
    log::{Line, Log, Who},
    mutate::{Format, Mutator, position},
    step::{Change, Fault, Manner, Message, Route, Step, Tamper},
    subject::{Hooks, Hosted, Subject},
};
#[cfg(feature = "typed")]
pub(super) use self::{edit::read_count, mutate::Values};
use self::{
    side::{Side, choose},
    wire::Wire,
};
use super::scripted_node::{PEERS, WINDOW, peer_of};
use crate::{
    Instant,
    machine::{Failure, Status},
    stream_id::StreamId,
    time::earlier,
};

/// The peer that the partner plays.
const PARTNER: usize = 0;
/// The number of the id under which the partner knows the machine.
const MACHINE_ID: usize = 9;
/// Deadlines that one wait stops at. The others are handled late.
const MAX_WAKEUPS: usize = 16;

#[derive(Clone)]
pub(super) struct Rules {
    pub(super) format: Format,
    /// Maximum output without input, in bytes.
    pub(super) max_output: usize,
}

impl Default for Rules {
    fn default() -> Self {
        Self { format: Format::default(), max_output: 16 << 20 }
    }
}

pub(super) struct World<'a> {
    pub(super) main: Side<'a>,
    pub(super) partner: Option<Box<Partner<'a>>>,
    pub(super) now: Instant,
    pub(super) mutator: Mutator<'a>,
    pub(super) log: &'a Log,
    /// The last output that [`Step::Read`] has taken.
    pub(super) captured: Vec<u8>,
    /// Whole messages that the machine has read.
    pub(super) tally: Tally,
    max_output: usize,
    manners: [Manner; PEERS],
    is_busy: bool,
    /// Steps that are left of a [`Step::Hurry`].
    hurried: usize,
}

pub(super) struct Partner<'a> {
    pub(super) side: Side<'a>,
    to_machine: Wire,
    to_partner: Wire,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Tally {
    pub(super) accepted: usize,
    pub(super) refused: usize,
    /// The refused messages that were unchanged samples.
    pub(super) refused_samples: usize,
    pub(super) has_accepted_sample: bool,
}

impl<'a> World<'a> {
    pub(super) fn new(
        machine: &'a mut dyn Subject,
        partner: Option<&'a mut dyn Subject>,
        rules: &'a Rules,
        log: &'a Log,
    ) -> Self {
        let mut main = Side::new(machine, "the machine");
        let partner = partner.map(|subject| {
            let mut side = Side::new(subject, "the partner");
            main.node.interleave(&mut side.node);
            // It can reach only the machine.
            (side.node.ids[PARTNER], side.node.is_unreachable) = (MACHINE_ID, [false, true, true, true]);
            Box::new(Partner { side, to_machine: Wire::default(), to_partner: Wire::default() })
        });
        Self {
            main,
            partner,
            now: Instant::EPOCH,
            mutator: Mutator { format: &rules.format, sent: Default::default(), received: Default::default() },
            log,
            captured: Vec::new(),
            tally: Tally::default(),
            max_output: rules.max_output,
            manners: [Manner::Prompt; PEERS],
            is_busy: false,
            hurried: 0,
        }
    }

    /// Takes a step, and lets everything happen that follows from it.
    pub(super) fn play(&mut self, step: &Step) {
        self.hurried = self.hurried.saturating_sub(1);
        self.apply(step);
        if self.hurried < 2 && !matches!(step, Step::Send(_)) {
            self.flow();
        }
    }

    /// Takes a step. The machine may not have seen it yet.
    pub(super) fn apply(&mut self, step: &Step) {
        match *step {
            Step::Change { peer, change, is_event_lost } => self.change(peer, change, is_event_lost),
            Step::Open { peer, is_stray, protocol } => self.open(peer, is_stray, protocol),
            Step::Agree { protocol } => {
                let protocol = choose(protocol, self.main.subject.protocols());
                for (id, stream) in self.main.node.streams.iter_mut().filter(|(_, it)| it.protocol.is_none()) {
                    let peer = Who::Peer(self.main.node.ids[peer_of(id.connection)]);
                    self.log.action(self.now, Line::new(peer, "accepts").on(*id));
                    stream.protocol.clone_from(&protocol);
                    self.main.subject.handle_ready(*id);
                }
            }
            Step::Wait { time, is_late } => self.wait(time, is_late),
            Step::TakeEvents => {
                self.note(Line::new(Who::Other, "the application takes the events"));
                self.main.subject.take_events(self.now, &mut self.main.node);
            }
            Step::Command { is_for_partner: false, ref bytes } => {
                self.note(Line::new(Who::Machine, "gets the command").bytes(bytes));
                self.main.subject.command(self.now, bytes);
            }
            Step::Command { is_for_partner: true, ref bytes } => {
                self.note(Line::new(Who::Partner, "gets the command").bytes(bytes));
                self.partner.iter_mut().for_each(|partner| partner.side.subject.command(self.now, bytes));
            }
            Step::End { stream, .. } | Step::Read { stream } | Step::Write { stream, .. } => {
                self.use_stream(stream, step)
            }
            Step::Send(ref message) => self.send(message),
            Step::Behave { peer, manner } => self.behave(peer, manner),
            Step::Busy(is_busy) if is_busy != self.is_busy => {
                let text = if is_busy { "the application stops taking events" } else { "the application takes events" };
                self.note(Line::new(Who::Other, text));
                self.is_busy = is_busy;
            }
            Step::Busy(_) => {}
            Step::Tamper(ref tamper) => {
                let Some(Partner { to_machine, to_partner, .. }) = self.partner.as_deref_mut() else { return };
                (if tamper.is_to_partner { to_partner } else { to_machine }).add(tamper);
            }
            Step::Hurry => {
                self.note(Line::new(Who::Other, "the next two steps meet in one round"));
                self.hurried = 3;
            }
        }
    }

    /// Ends a run in the way that most often shows a bug: the peers read everything, leave, and stay away.
    pub(super) fn wind_down(&mut self) {
        self.hurried = 0;
        self.play(&Step::Busy(false));
        (0..PEERS).for_each(|peer| self.behave(peer, Manner::Prompt));
        self.play(&Step::Wait { time: Duration::from_secs(1), is_late: false });
        self.note(Line::new(Who::Other, "all peers become unreachable"));
        (0..PEERS).for_each(|peer| self.set_manner(peer, Manner::Unreachable));
        self.dismiss(0);
        self.play(&Step::Wait { time: Duration::from_secs(120), is_late: true });
    }

    /// The peers from `first` on leave.
    pub(super) fn dismiss(&mut self, first: usize) {
        for peer in first..PEERS {
            if self.main.node.status[peer] != Status::Absent {
                self.change(peer, Change::Leave, false);
            }
        }
        self.flow();
    }

    pub(super) fn stop(&mut self) {
        self.note(Line::new(Who::Machine, "is stopped"));
        self.main.stop(self.now);
        self.partner.iter_mut().for_each(|partner| partner.side.stop(self.now));
    }

    fn note(&self, line: Line) {
        self.log.action(self.now, line);
    }

    fn note_message(&self, peer: usize, stream: StreamId, bytes: &[u8]) {
        let values = self.mutator.format.values.as_ref().filter(|_| !self.log.is_repeating());
        if let Some(values) = values {
            values.record_next();
        }
        self.note(match values.and_then(|values| values.show(bytes)) {
            Some(value) => Line::new(self.peer(peer), "sends").value(value),
            None => Line::new(self.peer(peer), "sends on").on(stream).bytes(bytes),
        });
    }

    fn peer(&self, peer: usize) -> Who {
        Who::Peer(self.main.node.ids[peer])
    }

    fn change(&mut self, peer: usize, change: Change, is_event_lost: bool) {
        let text = match change {
            Change::Leave => "leaves",
            Change::BeginHandshake => "has no connection and begins a handshake",
            Change::Connect if self.main.node.connection(peer).is_some() => "replaces its connection",
            Change::Connect => "connects",
            Change::Duplicate => "adds a connection",
            Change::ConnectWithoutIdentify => "connects and does not identify itself",
        };
        self.note(Line::new(self.peer(peer), text));
        let node = &mut self.main.node;
        node.identifies = change != Change::ConnectWithoutIdentify;
        node.status[peer] = match change {
            Change::Leave => Status::Absent,
            Change::BeginHandshake => Status::Connecting,
            _ => Status::Established {
                connection: node.add_connection(peer),
                has_duplicate: change == Change::Duplicate,
            },
        };
        if change != Change::Duplicate {
            self.main.cut(peer);
        }
        if is_event_lost {
            self.main.node.lost_events += 1;
        } else {
            self.main.subject.handle_identified(self.main.node.id(peer));
        }
    }

    fn open(&mut self, peer: usize, is_stray: bool, protocol: usize) {
        let known = self.main.node.connection(peer).filter(|_| !is_stray);
        let connection = known.unwrap_or_else(|| self.main.node.add_connection(peer));
        let Some(stream) = self.main.open(connection, protocol) else { return };
        let text = match known {
            Some(_) => "opens",
            None if is_stray => "uses an unannounced connection to open",
            None => "connects and opens",
        };
        self.note(Line::new(self.peer(peer), text).on(stream));
        if !is_stray {
            self.main.node.status[peer] = Status::Established { connection, has_duplicate: false };
        }
    }

    fn use_stream(&mut self, index: usize, step: &Step) {
        let streams = &self.main.node.streams;
        let Some(id) = streams.keys().nth(index % streams.len().max(1)).copied() else { return };
        let line = |text| Line::new(Who::Peer(self.main.node.ids[peer_of(id.connection)]), text).on(id);
        let stream = self.main.node.streams.get_mut(&id).expect("it was just found");
        match step {
            Step::End { how, .. } if stream.end.is_none() => {
                let text = match how {
                    Failure::Closed => "finishes",
                    Failure::Unsupported => "refuses",
                    _ => "resets",
                };
                self.log.action(self.now, line(text));
                stream.end = Some(*how);
            }
            Step::Read { .. } if !stream.output.is_empty() => {
                self.log.action(self.now, line("reads from").bytes(&stream.output));
                self.captured = mem::take(&mut stream.output);
            }
            Step::Write { bytes, .. } if !bytes.is_empty() && stream.end.is_none() && stream.input.len() < WINDOW => {
                self.log.action(self.now, line("writes raw bytes to").bytes(bytes));
                stream.input.extend_from_slice(bytes);
                stream.is_garbled = true;
            }
            _ => {}
        }
        self.main.subject.handle_ready(id);
    }

    fn send(&mut self, message: &Message) {
        let mut bytes = self.mutator.make(&message.bytes, &message.edits);
        if message.is_repaired {
            self.mutator.repair(&mut bytes);
        }
        if self.main.node.connection(message.peer).is_none() {
            self.change(message.peer, Change::Connect, false);
            self.flow();
        }
        let is_accepted = self.send_once(message, &bytes);
        if let Some(is_accepted) = is_accepted {
            *(if is_accepted { &mut self.tally.accepted } else { &mut self.tally.refused }) += 1;
            let is_sample = message.edits.is_empty() && self.mutator.format.samples.contains(&message.bytes);
            self.tally.refused_samples += usize::from(is_sample && !is_accepted);
            self.tally.has_accepted_sample |= is_sample && is_accepted;
        }
        if is_accepted == Some(true) {
            self.mutator.received.push(&bytes);
        }
        if is_accepted == Some(true) && message.times > 1 {
            self.log.begin_repeats(self.now, Line::new(self.peer(message.peer), "sends that again"));
            let _ = (1..message.times).all(|_| {
                self.log.count_repeat();
                self.send_once(message, &bytes) == Some(true)
            });
            self.log.end_repeats();
            self.flow();
        }
    }

    /// Returns whether the machine has accepted the message, if it has read it and that can be told.
    fn send_once(&mut self, message: &Message, bytes: &[u8]) -> Option<bool> {
        let id = self.route(message).filter(|id| self.main.node.stream(*id).input.len() < WINDOW);
        let (reads, reports) = (self.main.node.reads, self.main.node.reports);
        let is_clear = id.is_some_and(|id| {
            self.note_message(message.peer, id, bytes);
            let stream = self.main.node.stream(id);
            let is_clear = !stream.is_garbled && stream.input.is_empty();
            self.main.deliver(id, bytes);
            if message.is_last {
                self.note(Line::new(self.peer(message.peer), "finishes").on(id));
                self.main.end(id, Failure::Closed);
            }
            is_clear
        });
        if self.hurried < 2 {
            self.flow();
        }
        // The carrier reads one chunk of a new stream ahead, even if the machine does not know the peer yet.
        let node = &self.main.node;
        let is_resting = id.and_then(|id| node.streams.get(&id)).is_some_and(|stream| !stream.is_awaited);
        let is_read = node.reads > reads + usize::from(is_resting);
        (is_clear && self.hurried == 0 && is_read).then_some(node.reports == reports)
    }

    fn route(&mut self, message: &Message) -> Option<StreamId> {
        let awaited = |is_outbound| self.main.awaited(message.peer, is_outbound);
        let open = match message.route {
            Route::Own => awaited(false).next_back(),
            Route::Reply { is_newest: true } => awaited(true).next_back().or_else(|| awaited(false).next_back()),
            Route::Reply { is_newest: false } => awaited(true).chain(awaited(false)).next(),
            Route::New => None,
        };
        let connection = self.main.node.connection(message.peer)?;
        open.or_else(|| self.main.open(connection, message.protocol))
    }

    fn behave(&mut self, peer: usize, manner: Manner) {
        let text = match manner {
            _ if manner == self.manners[peer] => return,
            Manner::Prompt => "responds and reads again",
            Manner::NotReading => "stops reading",
            Manner::Silent => "stops answering dials and new streams",
            Manner::Unreachable => "refuses dials from now on",
        };
        self.note(Line::new(self.peer(peer), text));
        self.set_manner(peer, manner);
    }

    pub(super) fn set_manner(&mut self, peer: usize, manner: Manner) {
        self.manners[peer] = manner;
        self.main.node.is_unreachable[peer] = manner == Manner::Unreachable;
        if let (PARTNER, Some(partner)) = (peer, &mut self.partner) {
            partner.side.node.is_unreachable[PARTNER] = manner == Manner::Unreachable;
        }
    }

    fn wait(&mut self, time: Duration, is_late: bool) {
        if let Some(Partner { side, to_machine, to_partner }) = self.partner.as_deref_mut() {
            to_machine.release(self.now, &mut self.main, self.log);
            to_partner.release(self.now, side, self.log);
        }
        self.note(Line::new(Who::Other, if is_late { "the clock jumps by" } else { "the clock runs for" }).time(time));
        let end = self.now.saturating_add(time);
        for _ in (0..MAX_WAKEUPS).filter(|_| !is_late) {
            self.flow();
            let of_partner = self.partner.as_ref().and_then(|partner| partner.side.subject.poll_timeout());
            let Some(next) = earlier(self.main.subject.poll_timeout(), of_partner).filter(|at| *at < end) else {
                break;
            };
            self.now = next;
        }
        self.now = end;
    }
}
