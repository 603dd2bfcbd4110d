//! The bounds of the tables that only thousands of peers reach.

use alloc::{vec, vec::Vec};
use core::iter::from_fn;

use bytes::Bytes;

use super::{
    reports::{MAX_LOSSES, MAX_RETURNED_BYTES, Reports},
    sessions::{MAX_IDLE_SESSIONS, Sessions},
    streams::Wakes,
};
use crate::{
    ConnectionId,
    channel::{
        Config, TotalLimits,
        inboxes::{Inboxes, Opener},
    },
    node::{Undelivered, UndeliveredCause},
    stream_id::StreamId,
    testing::swarm::peer_id,
    yamux,
};

#[test]
fn the_oldest_idle_session_makes_room() {
    let stream = StreamId { connection: ConnectionId::from_bits(0), stream: yamux::StreamId::new(1).unwrap() };
    let mut inboxes = Inboxes::new(&Config::default(), TotalLimits::default());
    let inbox = inboxes.add(peer_id(0), stream.connection, Opener::Remote, stream, &Wakes::default()).unwrap();
    let mut sessions = Sessions::default();
    for peer in 0..=MAX_IDLE_SESSIONS {
        sessions.attach((peer_id(peer), 1), stream, inbox);
        sessions.detach((peer_id(peer), 1));
    }
    assert_eq!([0, 1].map(|peer| sessions.contains(&(peer_id(peer), 1))), [false, true]);
}

#[test]
fn the_oldest_loss_makes_room() {
    let mut reports = Reports::default();
    for peer in 0..=MAX_LOSSES {
        reports.remember(peer_id(peer), Undelivered::new(None, None, 1, UndeliveredCause::Broken));
    }
    assert_eq!([0, 1].map(|peer| reports.has_untold_loss(&peer_id(peer))), [false, true]);
}

#[test]
fn a_cursor_forgets_a_loss_when_the_channel_does() {
    let mut reports = Reports::default();
    let mut cursor = reports.cursor();
    for peer in (0..=MAX_LOSSES).map(peer_id) {
        reports.remember(peer, Undelivered::new(None, None, 1, UndeliveredCause::Broken));
        reports.advance(&mut cursor, peer);
    }
    assert_eq!([0, 1].map(|peer| cursor.told_until(&peer_id(peer))), [0, 2]);
}

#[test]
fn returned_messages_make_room_for_those_of_the_latest_report() {
    let half = Bytes::from(vec![0; MAX_RETURNED_BYTES / 2]);
    let mut reports = Reports::default();
    reports.hand_back(peer_id(0), vec![Bytes::new()], Vec::new());
    reports.hand_back(peer_id(1), vec![half.clone()], vec![half]);
    assert!(from_fn(|| reports.take_returned()).map(|message| message.peer).eq([peer_id(1); 2]));
}
