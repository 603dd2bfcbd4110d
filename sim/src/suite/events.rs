//! Checks the connection events of a node.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use septa_core::{
    ConnectionId, Instant, PeerId,
    connection::{CloseReason, ProtocolError, codes::connection as codes},
    node::{Event, LimitName, PeerState},
    noise, tls,
};
use septa_driver::node::Subscription;

use super::{cluster::Member, coverage};
use crate::Journal;

const ONE_CLOSED: &str = "exactly one Closed for each connection";
const LASTING: &str = "connections stay open without faults";
const DECIDES: &str = "the larger peer ID chooses between duplicate connections";
const ACCUSED: &str = "honest peers are not accused of protocol violations";

/// Checks the events of a node until it shuts down.
pub(super) async fn watch(
    member: &Member,
    mut events: Subscription,
    journal: &Journal,
    on_event: &(dyn Fn(&Member, &Event) + Send + Sync),
) {
    let (node, referee) = (&member.node, member.referee());
    let mut reported = Reported::default();
    while let Some(event) = events.next().await {
        note(journal, &event);
        note_coverage(member, &event);
        on_event(member, &event);
        let now = node.runtime().now();
        let was_right = match &event {
            Event::Opened { connection, peer, .. } => {
                spawn_close_waiters(member, peer);
                reported.open(*connection, now)
            }
            Event::Closed { connection, was_open, peer, reason, .. } => {
                if let Some(peer) = peer {
                    let since = reported.open.get(connection);
                    judge(member, peer, reason, since.map(|since| now.saturating_duration_since(*since)));
                }
                reported.close(*connection, *was_open)
            }
            _ => true,
        };
        // After lost events, the history of a connection may be incomplete.
        if !was_right && events.lost_events() == 0 {
            referee.blame(ONE_CLOSED, format!("{event:?}"));
        }
    }
    let counters = node.stats().counters;
    let counted = [counters.connections_opened, counters.connections_closed, counters.connections_failed];
    if events.lost_events() == 0 && (counted != reported.counts || !reported.open.is_empty()) {
        let why = format!("{:?} ended with {counted:?}, but reported {:?}", node.peer_id(), reported.counts);
        referee.blame(ONE_CLOSED, format!("{why}, and {} are open", reported.open.len()));
    }
}

/// The connections that a node has reported.
#[derive(Default)]
struct Reported {
    /// The open connections, with the time at which each opened.
    open: BTreeMap<ConnectionId, Instant>,
    over: BTreeSet<ConnectionId>,
    /// The numbers of connections that opened, closed after opening, and failed before opening.
    counts: [u64; 3],
}

impl Reported {
    /// Returns false if the connection was reported before.
    fn open(&mut self, id: ConnectionId, now: Instant) -> bool {
        self.counts[0] += 1;
        self.open.insert(id, now).is_none() && !self.over.contains(&id)
    }

    /// Returns false if the event contradicts earlier ones.
    fn close(&mut self, id: ConnectionId, was_open: bool) -> bool {
        self.counts[if was_open { 1 } else { 2 }] += 1;
        let is_first = self.over.insert(id);
        self.open.remove(&id).is_some() == was_open && is_first
    }
}

/// Checks the reason of a close. `lasted` is how long the connection was open, if it ever was.
fn judge(member: &Member, peer: &PeerId, reason: &CloseReason, lasted: Option<Duration>) {
    let invariant = match reason {
        CloseReason::Protocol(error) if member.knows(peer) && is_false_accusation(error, member.is_tampered()) => {
            ACCUSED
        }
        CloseReason::Remote { code: codes::SUPPLANTED }
            if member.node.peer_id() > *peer
                && member.is_punctual()
                && lasted.is_some_and(|lasted| lasted < member.half_of_settling()) =>
        {
            DECIDES
        }
        _ if lasted.is_some() && member.is_stable() && member.is_present(peer) => LASTING,
        _ => return,
    };
    member.referee().blame(invariant, format!("{} lost {peer} after {lasted:?}: {reason}", member.node.peer_id()));
}

/// Spawns two tasks that wait for the close. If either is not woken, it outlives the node and fails the run.
fn spawn_close_waiters(member: &Member, peer: &PeerId) {
    for connection in std::iter::repeat_n(member.node.connection(peer), 2).flatten() {
        member.spawn("witness", async move {
            let _reason = connection.closed().await;
        });
    }
}

fn note_coverage(member: &Member, event: &Event) {
    match event {
        Event::Closed { was_open: true, reason: CloseReason::KeepAliveTimeout | CloseReason::WriteStall, .. } => {
            member.cover(coverage::SILENT);
        }
        Event::Closed { was_open: true, reason: CloseReason::Remote { code: codes::SUPPLANTED }, .. } => {
            member.cover(coverage::SUPPLANTED);
        }
        Event::LimitReached { name: LimitName::Connections | LimitName::Inbound | LimitName::PendingInbound } => {
            member.cover(coverage::LIMIT);
        }
        _ => {}
    }
}

/// Whether an honest peer cannot have caused this error.
///
/// Encryption keeps tampered data from reaching Yamux. A wrong peer is normal after a restart with a new identity.
pub(super) fn is_false_accusation(error: &ProtocolError, is_tampered: bool) -> bool {
    match error {
        ProtocolError::Yamux(_) => true,
        ProtocolError::Noise(noise::Error::WrongPeer { .. }) | ProtocolError::Tls(tls::Error::WrongPeer { .. }) => {
            false
        }
        // What the wrong peer is told.
        ProtocolError::Tls(tls::Error::CertificateRefused(_)) => false,
        // A reset or a refusal before the upgrade.
        ProtocolError::WebSocket(septa_core::websocket::Error::NoResponse) => false,
        _ => !is_tampered,
    }
}

fn note(journal: &Journal, event: &Event) {
    match event {
        Event::State { peer, state } if *state != PeerState::Connecting => {
            journal.note(&format!("{peer} is {state:?}"))
        }
        Event::Closed { peer: Some(peer), reason, .. } => journal.note(&format!("{peer} closed: {reason}")),
        Event::Closed { peer: None, reason, .. } => journal.note(&format!("somebody closed: {reason}")),
        Event::Denied { remote, reason, .. } => journal.note(&format!("{remote} denied: {reason}")),
        Event::LimitReached { name } => journal.note(&format!("limit reached: {name:?}")),
        _ => {}
    }
}
