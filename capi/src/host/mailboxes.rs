//! The handles of channels, topics, requests, flushes, DHTs and queries. They share their numbers with streams.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bytes::Bytes;
use septa_core::{
    PeerId,
    channel::{Channel, Flush, Returned},
    host::{self, MachineId},
    requests::{InboundId, OutboundId, Requests},
};
#[cfg(not(target_os = "unknown"))]
use septa_mesh::kad::{Kademlia, QueryId};

use super::Running;
use crate::{Error, ErrorKind, Message, Output, Result};

/// What a handle stands for.
#[derive(Clone)]
pub(super) enum Kind {
    Channel(host::Running<Channel>),
    Requests(host::Running<Requests>),
    Topic(Arc<str>),
    /// A request of this node to a peer.
    Outbound(host::Running<Requests>, OutboundId, PeerId),
    /// A request of a peer that the program has received.
    Inbound(host::Running<Requests>, InboundId),
    Flush(host::Running<Channel>, Flush, PeerId),
    #[cfg(not(target_os = "unknown"))]
    Dht(host::Running<Kademlia>),
    #[cfg(not(target_os = "unknown"))]
    Query(host::Running<Kademlia>, QueryId),
}

/// How machines name the subject of an event.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    Machine(MachineId),
    Topic(Arc<str>),
    Outbound(MachineId, u64),
    Inbound(MachineId, u64),
    /// With its handle, because several can wait for one peer.
    Flush(MachineId, PeerId, u64),
    #[cfg(not(target_os = "unknown"))]
    Query(MachineId, QueryId),
}

pub(super) struct Mailbox {
    pub(super) kind: Kind,
    pub(super) user: u64,
    /// Whether the program waits for [`Output::Receivable`].
    pub(super) is_armed: bool,
    /// The next result of receiving: the outcome of a request, or a message for which the program had no room. The
    /// request of a peer has the machine's id here, because it gets its handle only when the program learns it.
    pub(super) next: Option<Result<Message>>,
    /// A message that was handed back, and for which the program had no room.
    pub(super) returned: Option<Box<Returned>>,
}

/// `max_held_streams` bounds the requests and flushes of this node, and the machines bound the rest.
#[derive(Default)]
pub(super) struct Mailboxes {
    by_handle: BTreeMap<u64, Mailbox>,
    by_key: BTreeMap<Key, u64>,
    /// The flushes that may have an outcome.
    pub(super) due_flushes: BTreeSet<u64>,
}

impl Kind {
    fn key(&self, handle: u64) -> Key {
        match self {
            Self::Channel(channel) => Key::Machine(channel.id()),
            Self::Requests(requests) => Key::Machine(requests.id()),
            Self::Topic(name) => Key::Topic(name.clone()),
            Self::Outbound(requests, id, _) => Key::Outbound(requests.id(), id.0),
            Self::Inbound(requests, id) => Key::Inbound(requests.id(), id.0),
            Self::Flush(channel, _, peer) => Key::Flush(channel.id(), *peer, handle),
            #[cfg(not(target_os = "unknown"))]
            Self::Dht(dht) => Key::Machine(dht.id()),
            #[cfg(not(target_os = "unknown"))]
            Self::Query(dht, id) => Key::Query(dht.id(), *id),
        }
    }
}

impl Mailboxes {
    pub(super) fn len(&self) -> usize {
        self.by_handle.len()
    }

    pub(super) fn get(&mut self, handle: u64) -> Result<&mut Mailbox> {
        self.find_handle(handle).ok_or_else(|| unknown("channel, topic or request"))
    }

    pub(super) fn find_handle(&mut self, handle: u64) -> Option<&mut Mailbox> {
        self.by_handle.get_mut(&handle)
    }

    pub(super) fn find(&mut self, key: &Key) -> Option<(u64, &mut Mailbox)> {
        let handle = *self.by_key.get(key)?;
        Some((handle, self.by_handle.get_mut(&handle)?))
    }

    pub(super) fn remove(&mut self, handle: u64) {
        if let Some(mailbox) = self.by_handle.remove(&handle) {
            self.by_key.remove(&mailbox.kind.key(handle));
            self.due_flushes.remove(&handle);
        }
    }

    pub(super) fn wake_flushes(&mut self, channel: MachineId, peer: PeerId) {
        let flushes = self.by_key.range(Key::Flush(channel, peer, 0)..=Key::Flush(channel, peer, u64::MAX));
        self.due_flushes.extend(flushes.map(|(_, handle)| *handle));
    }

    /// Tells the program that it can receive, unless it knows.
    pub(super) fn receivable(&mut self, key: &Key) -> Option<Output> {
        let (handle, mailbox) = self.find(key)?;
        std::mem::take(&mut mailbox.is_armed).then_some(Output::Receivable { handle, user: mailbox.user })
    }

    /// Works like [`receivable`](Self::receivable), even if the program has not read up to the end since the last one.
    pub(super) fn receivable_again(&mut self, key: &Key) -> Option<Output> {
        self.find(key).map(|(handle, mailbox)| Output::Receivable { handle, user: mailbox.user })
    }

    pub(super) fn sendable(&mut self, key: &Key, peer: Option<PeerId>) -> Option<Output> {
        self.find(key).map(|(handle, mailbox)| Output::Sendable { handle, user: mailbox.user, peer })
    }

    pub(super) fn dropped(&mut self, key: &Key, error: Error) -> Option<Output> {
        self.find(key).map(|(handle, mailbox)| Output::Dropped { handle, user: mailbox.user, peer: None, error })
    }
}

impl Running {
    pub(super) fn add_mailbox(&mut self, kind: Kind) -> u64 {
        let handle = self.new_handle();
        self.mailboxes.by_key.insert(kind.key(handle), handle);
        self.mailboxes.by_handle.insert(handle, Mailbox { kind, user: 0, is_armed: true, next: None, returned: None });
        handle
    }

    pub(super) fn kind(&self, handle: u64) -> Option<Kind> {
        self.mailboxes.by_handle.get(&handle).map(|mailbox| mailbox.kind.clone())
    }
}

pub(super) fn message(peer: PeerId, data: Bytes) -> Message {
    Message { peer, data, request: 0 }
}

pub(super) fn unknown(name: &str) -> Error {
    ErrorKind::Unknown.because(format_args!("there is no such {name}; it may have been closed"))
}
