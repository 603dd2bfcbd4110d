//! Records what each end of each stream has done and was told, and checks that against the other end.

use septa_core::node::{Event, UndeliveredCause};

use super::scheduler::number_of;

const NAMED: &str = "a report names its protocol";
const ONCE: &str = "the output of a stream has one outcome";
const ARRIVED: &str = "nothing is confirmed without having arrived";
const TOLD: &str = "no loss is silent";
const HEALTHY: &str = "a healthy run has no report and no error";
const NO_CUT: &str = "a shutdown that has cut off a stream fails";

/// A rule, and how it was broken.
type Breach = (&'static str, String);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Side {
    Opener,
    Acceptor,
}

impl Side {
    pub(super) fn name(self) -> &'static str {
        if self == Self::Opener { "opener" } else { "acceptor" }
    }

    fn other(self) -> Self {
        if self == Self::Opener { Self::Acceptor } else { Self::Opener }
    }
}

/// One end of a stream.
#[derive(Default, Debug)]
pub(super) struct End {
    pub(super) is_open: bool,
    pub(super) written: usize,
    pub(super) is_finished: bool,
    pub(super) is_reset: bool,
    pub(super) is_released: bool,
    pub(super) read: usize,
    /// Whether a read is waiting for data.
    pub(super) is_reading: bool,
    pub(super) has_read_end: bool,
    pub(super) knows_cancellation: bool,
    /// The error that has ended its program.
    pub(super) error: Option<String>,
    /// The bytes that `confirmed` has vouched for.
    confirmed: usize,
    reports: Vec<UndeliveredCause>,
    is_reported_unread: bool,
}

pub(super) struct Ledger {
    /// The ends of each stream, by [`Side`].
    streams: Vec<[End; 2]>,
    is_healthy: bool,
    pub(super) has_network_failed: bool,
    /// Whether each side's shutdown has succeeded, once it has ended.
    shutdowns: [Option<bool>; 2],
    breach: Option<Breach>,
}

impl Ledger {
    pub(super) fn new(streams: usize, is_healthy: bool) -> Self {
        let streams = (0..streams).map(|_| Default::default()).collect();
        Self { streams, is_healthy, has_network_failed: false, shutdowns: [None; 2], breach: None }
    }

    pub(super) fn end(&mut self, number: usize, side: Side) -> &mut End {
        &mut self.streams[number][side as usize]
    }

    pub(super) fn handle_event(&mut self, side: Side, event: &Event) {
        match event {
            Event::Undelivered(report) => match report.protocol.as_ref().and_then(number_of) {
                Some(number) => self.end(number, side).reports.push(report.cause),
                None => self.blame(NAMED, report.to_string()),
            },
            Event::Unread { protocol, .. } => self.end(number_of(protocol).unwrap(), side).is_reported_unread = true,
            _ => {}
        }
    }

    /// A confirmation has a way back, so a reader that waits has had the data before it comes.
    pub(super) fn handle_confirmation(&mut self, number: usize, side: Side) {
        let writer = self.end(number, side);
        writer.confirmed = writer.written;
        let (writer, reader) = self.ends(number, side);
        if reader.is_reading && (reader.read < writer.written || writer.is_finished) {
            self.blame(ARRIVED, self.describe(number, side));
        }
    }

    pub(super) fn handle_shutdown(&mut self, side: Side, is_ok: bool) {
        self.shutdowns[side as usize] = Some(is_ok);
        if self.is_healthy && !is_ok {
            self.blame(HEALTHY, format!("the shutdown of the {} has failed", side.name()));
        }

        for number in 0..self.streams.len() {
            let (own, peer) = self.ends(number, side);
            let is_complete = own.is_finished && peer.is_finished && own.read == peer.written;
            let has_ended_here = own.is_released && own.error.is_none();
            // In all these cases the stream can have ended without this node's doing.
            let has_peer_left = peer.is_reset || (peer.is_released && peer.error.is_none());
            let has_peer_cut = !peer.reports.is_empty() || self.shutdowns[side.other() as usize] == Some(false);
            if is_ok && !(is_complete || has_ended_here || has_peer_left || has_peer_cut || self.has_network_failed) {
                self.blame(NO_CUT, self.describe(number, side));
            }
        }
    }

    pub(super) fn check_opened(&self) -> Result<(), String> {
        match self.streams.iter().position(|ends| ends.iter().any(|end| !end.is_open)) {
            Some(number) => Err(format!("stream {number} is not")),
            None => Ok(()),
        }
    }

    pub(super) fn check_ended(&self) -> Result<(), String> {
        match self.streams.iter().position(|ends| ends.iter().any(|end| !end.is_released)) {
            Some(number) => Err(self.describe(number, Side::Opener)),
            None if self.shutdowns.contains(&None) => Err(format!("the shutdowns are {:?}", self.shutdowns)),
            None => Ok(()),
        }
    }

    pub(super) fn check(&self) -> Result<(), Breach> {
        for number in 0..self.streams.len() {
            for side in [Side::Opener, Side::Acceptor] {
                if let Some(rule) = self.broken_rule(number, side) {
                    return Err((rule, self.describe(number, side)));
                }
            }
        }
        self.breach.clone().map_or(Ok(()), Err)
    }

    /// Checks the output of one end.
    fn broken_rule(&self, number: usize, side: Side) -> Option<&'static str> {
        let (writer, reader) = self.ends(number, side);
        // A caller that leaves cancels its response.
        let is_cancelled = side == Side::Acceptor && !reader.has_read_end && reader.error.is_none();
        let has_read_failed = reader.error.as_ref().is_some_and(|error| error.starts_with("Read"));
        let is_whole = writer.is_finished && !writer.is_reset;
        let is_writer_told = !writer.reports.is_empty() || writer.error.is_some() || writer.knows_cancellation;
        let is_unread = reader.read < writer.written;

        if writer.reports.len() > 1 {
            Some(ONCE)
        } else if is_whole && has_read_failed && reader.read < writer.confirmed && !is_writer_told {
            Some(ARRIVED)
        } else if is_whole && is_unread && !(is_writer_told || is_cancelled || reader.is_told_of_input()) {
            Some(TOLD)
        } else if self.is_healthy && (!writer.reports.is_empty() || reader.is_reported_unread || has_read_failed) {
            Some(HEALTHY)
        } else {
            None
        }
    }

    fn ends(&self, number: usize, side: Side) -> (&End, &End) {
        (&self.streams[number][side as usize], &self.streams[number][side.other() as usize])
    }

    fn describe(&self, number: usize, side: Side) -> String {
        let (own, peer) = self.ends(number, side);
        format!("stream {number} of the {}: {own:?}; its peer: {peer:?}", side.name())
    }

    fn blame(&mut self, rule: &'static str, how: String) {
        self.breach.get_or_insert((rule, how));
    }
}

impl End {
    /// Whether this end has turned its input down, or its node has reported that it is lost.
    fn is_told_of_input(&self) -> bool {
        self.is_reset || self.is_reported_unread || self.reports.contains(&UndeliveredCause::StillOpen)
    }
}
