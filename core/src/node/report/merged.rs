//! Keeps any number of reports of losses in bounded memory, by merging them.

use alloc::{boxed::Box, vec::Vec};

use super::undelivered::{Undelivered, UndeliveredCause};
use crate::{PeerId, ProtocolId, collections::OrdMap, node::Event};

/// Maximum number of peers whose merged reports of losses name the peer.
///
/// The reports about further peers become one [count](UndeliveredCause::Merged). Stops short-lived peers from filling
/// memory.
pub const MAX_MERGED_PEERS: usize = 4096;
/// Maximum number of merged reports about one peer. Stops an application with ever new protocols from filling memory.
const MAX_PER_PEER: usize = 256;

/// The reports of losses that a full queue of events has displaced.
///
/// The reports of one peer and protocol become one. They are older than all queued events, so take them first.
#[derive(Default, Debug)]
pub struct MergedLosses(Option<Box<Table<()>>>);

impl MergedLosses {
    /// Keeps a report of a loss. Returns any other event.
    pub fn push(&mut self, event: Event) -> Option<Event> {
        if !event.is_loss() {
            return Some(event);
        }
        self.0.get_or_insert_default().merge(event, || ());
        None
    }

    /// Takes a report. The count of further peers comes last.
    pub fn pop(&mut self) -> Option<Event> {
        let table = self.0.as_mut()?;
        let event = table.pop();
        self.0.take_if(|table| table.is_empty());
        event
    }

    /// The reports that may concern `peer`, which includes the count of further peers.
    pub fn of(&self, peer: Option<PeerId>) -> impl Iterator<Item = &Event> {
        let rows = self.0.iter().flat_map(move |table| table.peers.get(&peer).into_iter().flatten().chain(&table.rest));
        rows.map(|(event, ())| event)
    }

    /// Whether there is no report.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }
}

/// One report for each peer and protocol, each with a value of the table's owner.
#[derive(Debug)]
pub(super) struct Table<T> {
    peers: OrdMap<Option<PeerId>, Vec<(Event, T)>>,
    /// The count of the reports for which there was no room.
    rest: Option<(Event, T)>,
}

impl<T> Default for Table<T> {
    fn default() -> Self {
        Self { peers: OrdMap::new(), rest: None }
    }
}

impl<T> Table<T> {
    /// Adds a report of a loss, and returns the value of the report that now includes it.
    pub(super) fn merge(&mut self, event: Event, new_value: impl FnOnce() -> T) -> Option<&mut T> {
        let peer = event.peer();
        let has_room = self.peers.get(&peer).map_or(!self.is_full(), |rows| {
            rows.len() < MAX_PER_PEER || rows.iter().any(|(other, _)| is_same_subject(other, &event))
        });
        if !has_room {
            let count = || Event::Undelivered(Undelivered::new(None, None, 0, UndeliveredCause::Merged));
            let (rest, value) = self.rest.get_or_insert_with(|| (count(), new_value()));
            if let Event::Undelivered(rest) = rest {
                let messages = if let Event::Undelivered(report) = event { report.messages } else { 0 };
                rest.messages = rest.messages.saturating_add(messages.max(1));
            }
            return Some(value);
        }

        let rows = self.peers.entry(peer).or_insert_with(|| Vec::with_capacity(1));
        let Some(index) = rows.iter().position(|(other, _)| is_same_subject(other, &event)) else {
            rows.push((event, new_value()));
            return rows.last_mut().map(|(_, value)| value);
        };

        let (earlier, value) = rows.get_mut(index)?;
        if let (Event::Undelivered(earlier), Event::Undelivered(report)) = (earlier, event) {
            earlier.messages = earlier.messages.saturating_add(report.messages);
            earlier.is_in_doubt |= report.is_in_doubt;
            earlier.cause = report.cause;
        }
        Some(value)
    }

    /// Removes the report of a peer and a protocol, if its value is selected.
    pub(super) fn remove_if(
        &mut self,
        peer: Option<PeerId>,
        protocol: Option<&ProtocolId>,
        selects: impl Fn(&T) -> bool,
    ) {
        let Some(rows) = self.peers.get_mut(&peer) else { return };
        rows.retain(|(event, value)| protocol_of(event) != protocol || !selects(value));
        if rows.is_empty() {
            self.peers.remove(&peer);
        }
    }

    /// Removes the reports whose value is not selected.
    pub(super) fn retain(&mut self, selects: impl Fn(&T) -> bool) {
        for rows in self.peers.values_mut() {
            rows.retain(|(_, value)| selects(value));
        }
        self.peers.retain(|_, rows| !rows.is_empty());
        self.rest.take_if(|(_, value)| !selects(value));
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = &(Event, T)> {
        self.peers.values().flatten().chain(&self.rest)
    }

    pub(super) fn is_full(&self) -> bool {
        self.peers.len() >= MAX_MERGED_PEERS
    }

    fn is_empty(&self) -> bool {
        self.peers.is_empty() && self.rest.is_none()
    }

    fn pop(&mut self) -> Option<Event> {
        let Some((peer, mut rows)) = self.peers.pop_first() else { return self.rest.take().map(|(event, _)| event) };
        let (event, _) = rows.pop()?;
        if !rows.is_empty() {
            self.peers.insert(peer, rows);
        }
        Some(event)
    }
}

fn is_same_subject(one: &Event, other: &Event) -> bool {
    one.kind() == other.kind() && protocol_of(one) == protocol_of(other)
}

/// The protocol of a report of a loss.
pub(super) fn protocol_of(event: &Event) -> Option<&ProtocolId> {
    match event {
        Event::Undelivered(report) => report.protocol.as_ref(),
        Event::Unread { protocol, .. } => Some(protocol),
        _ => None,
    }
}

impl Event {
    /// Whether the event reports lost data: [`Unread`](Self::Unread), or [`Undelivered`](Self::Undelivered) for data that
    /// is no longer queued. No queue of events drops such a report.
    pub fn is_loss(&self) -> bool {
        match self {
            Self::Undelivered(report) => !report.is_queued,
            Self::Unread { .. } => true,
            _ => false,
        }
    }
}
