//! Decides which losses make a shutdown fail.

use alloc::{
    format,
    string::{String, ToString},
    vec::Vec,
};
use core::fmt;

use super::{
    merged::{Table, protocol_of},
    undelivered::Undelivered,
    unreturned::Unreturned,
};
use crate::{PeerId, ProtocolId, node::Event};

/// Maximum number of reports in a [`LossSummary`]. Stops a crowd of peers that do not read from filling memory.
const MAX_REPORTS: usize = 64;
/// Maximum number of protocols that a summary names.
const MAX_PROTOCOLS: usize = 256;
/// Maximum number of reports in the text of a summary. Keeps it readable for a server with many clients.
const MAX_NAMED_REPORTS: usize = 4;
/// Maximum number of losses in one merged report that calls can still return. With more, only its event can clear it.
const MAX_RETURNABLE: usize = 4096;
/// Number of reports between two searches of a full table for returned losses. Keeps each report cheap.
const SEARCH_INTERVAL: u64 = 256;

/// The losses that make a node's shutdown fail. Whatever hands the node's events to the application keeps one.
///
/// Every loss during the shutdown counts. An earlier loss counts if it concerns a channel's messages or a stream that the
/// application has opened, until a call returns that loss or the application takes its event.
#[derive(Default, Debug)]
pub struct Losses {
    earlier: Table<Earlier>,
    /// The number of earlier losses so far.
    position: u64,
    /// That number at the last search for returned losses.
    searched_at: u64,
    /// Set once the shutdown has begun.
    of_shutdown: Option<LossSummary>,
}

/// The state of the earlier losses of one peer and protocol.
#[derive(Debug)]
struct Earlier {
    /// The [position](Losses::position) before the first of them.
    position: u64,
    /// Those that a call can still return.
    returnable: Vec<Unreturned>,
    /// Whether one can no longer be returned.
    has_final: bool,
}

impl Earlier {
    fn add(&mut self, loss: Unreturned) {
        if self.returnable.len() == self.returnable.capacity() {
            self.returnable.retain(Unreturned::is_open);
            self.has_final |=
                self.returnable.len() >= MAX_RETURNABLE || self.returnable.iter().any(Unreturned::is_last);
        }

        if self.has_final {
            self.returnable = Vec::new();
        } else {
            self.returnable.push(loss);
        }
    }

    fn is_open(&self) -> bool {
        self.has_final || self.returnable.iter().any(Unreturned::is_open)
    }
}

impl Losses {
    /// Notes an event of the node, before any queue gets it.
    pub fn record(&mut self, event: &Event) {
        if !event.is_loss() {
            return;
        }
        let unreturned =
            if let Event::Undelivered(report) = event { &report.unreturned } else { &Unreturned::default() };
        // A stream's error can overtake its report.
        if unreturned.has_count() && !unreturned.is_open() {
            return;
        }

        if let Some(summary) = &mut self.of_shutdown {
            summary.add(event);
        } else if unreturned.is_open() {
            self.record_earlier(event, unreturned.clone());
        }
    }

    fn record_earlier(&mut self, event: &Event, unreturned: Unreturned) {
        let position = self.position;
        self.position = position.saturating_add(1);
        if self.earlier.is_full() && position.saturating_sub(self.searched_at) >= SEARCH_INTERVAL {
            self.searched_at = position;
            self.earlier.retain(Earlier::is_open);
        }

        let mut event = event.clone();
        if let Event::Undelivered(report) = &mut event {
            // A copy of the count would hide that no call has it any more.
            report.unreturned = Unreturned::default();
        }
        self.earlier.remove_if(event.peer(), protocol_of(&event), |earlier| !earlier.is_open());
        if let Some(earlier) =
            self.earlier.merge(event, || Earlier { position, returnable: Vec::new(), has_final: false })
        {
            earlier.add(unreturned);
        }
    }

    /// Makes every further loss count, whether or not the application takes its event.
    pub fn begin_shutdown(&mut self) {
        self.of_shutdown.get_or_insert_default();
    }

    /// Returns the place in the sequence of losses at which a subscription begins now.
    pub fn position(&self) -> u64 {
        self.position
    }

    /// Notes that the application has taken the last queued report of a peer and a protocol.
    ///
    /// `since` is the [position](Self::position) at which that subscription began. It has not seen the losses before.
    pub fn handle_taken(&mut self, since: u64, peer: Option<PeerId>, protocol: Option<&ProtocolId>) {
        self.earlier.remove_if(peer, protocol, |earlier| earlier.position >= since);
    }

    /// Notes that the application has taken the last queued report of a subscription to all peers.
    ///
    /// That also clears the losses which only a count has stood for, here or in the queue.
    pub fn handle_all_taken(&mut self, since: u64) {
        self.earlier.retain(|earlier| earlier.position < since);
    }

    /// Returns the losses that count, the earlier ones first. `None` if there is none.
    pub fn summary(&self) -> Option<LossSummary> {
        let mut summary = LossSummary::default();
        for (event, _) in self.earlier.rows().filter(|(_, earlier)| earlier.is_open()) {
            summary.add(event);
        }
        if let Some(of_shutdown) = &self.of_shutdown {
            summary.append(of_shutdown);
        }
        Some(summary).filter(|summary| *summary != LossSummary::default())
    }
}

/// What a node has lost, in a bounded size.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub struct LossSummary {
    /// The first 64 reports of data that may not have arrived.
    pub undelivered: Vec<Undelivered>,
    /// The number of further reports.
    pub omitted: u64,
    /// The number of times that data of peers was dropped [unread](Event::Unread).
    pub unread: u64,
    /// The protocols of all reports, also of the omitted ones, in the order of their names. At most 256.
    pub protocols: Vec<ProtocolId>,
}

impl LossSummary {
    fn add(&mut self, event: &Event) {
        match event {
            Event::Undelivered(report) => self.add_report(report),
            _ => self.unread = self.unread.saturating_add(1),
        }
        if let Some(protocol) = protocol_of(event) {
            self.add_protocol(protocol);
        }
    }

    fn append(&mut self, later: &Self) {
        for report in &later.undelivered {
            self.add_report(report);
        }
        for protocol in &later.protocols {
            self.add_protocol(protocol);
        }
        self.omitted = self.omitted.saturating_add(later.omitted);
        self.unread = self.unread.saturating_add(later.unread);
    }

    fn add_report(&mut self, report: &Undelivered) {
        if self.undelivered.len() < MAX_REPORTS {
            self.undelivered.push(report.clone());
        } else {
            self.omitted = self.omitted.saturating_add(1);
        }
    }

    fn add_protocol(&mut self, protocol: &ProtocolId) {
        if let Err(index) = self.protocols.binary_search(protocol)
            && self.protocols.len() < MAX_PROTOCOLS
        {
            self.protocols.insert(index, protocol.clone());
        }
    }
}

impl fmt::Display for LossSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named = self.undelivered.iter().take(MAX_NAMED_REPORTS);
        let mut parts: Vec<String> = named.clone().map(ToString::to_string).collect();
        let further = self.omitted.saturating_add(self.undelivered.len().saturating_sub(MAX_NAMED_REPORTS) as u64);
        if further > 0 {
            parts.push(format!("further losses: {further}"));
        }
        if self.unread > 0 {
            let advice = "read it or reset its stream, go on accepting during the shutdown, or give it more time \
                          (it does not wait for the validator of a topic)";
            parts.push(format!("data of peers was dropped unread; {advice}"));
        }

        let is_named = |protocol| named.clone().any(|report| report.protocol.as_ref() == Some(protocol));
        let others = self.protocols.iter().filter(|protocol| !is_named(*protocol));
        parts.extend(others.map(|protocol| format!("this concerns {protocol}")));
        f.write_str(&parts.join("; "))
    }
}

#[cfg(test)]
mod tests;
