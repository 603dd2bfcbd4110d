//! The output of a mesh.

use alloc::{string::String, sync::Arc, vec::Vec};

use septa_core::Instant;

use super::{Message, Notice};
use crate::{bootstrap::LookupId, gossip::Ticket, mdns::Interface};

/// An event of a [`Mesh`](super::Mesh).
///
/// Take all of them in each round of the loop. While 32 wait, the mesh receives nothing, so that a burst cannot overflow
/// a queue before its reader has had a turn.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Event {
    /// A message was queued for [`try_next`](super::Mesh::try_next) on this topic. Each message has its own event.
    Readable(Arc<str>),
    /// This topic has room again, after [`publish`](super::Mesh::publish) has found its queues full.
    Writable(Arc<str>),
    /// This topic has the peers that a call of [`wait_for_peers`](super::Mesh::wait_for_peers) has asked for.
    /// Or its peers may have changed since [`next_peer_change`](super::Mesh::next_peer_change) has returned `None`.
    Peers(Arc<str>),
    /// A message waits for [`judge`](super::Mesh::judge). Its signature has been checked.
    Validate {
        /// The message's topic.
        topic: Arc<str>,
        /// Identifies the message in the verdict.
        ticket: Ticket,
        /// The message.
        message: Message,
        /// From then on, any verdict counts as `Ignore`.
        deadline: Instant,
    },
    /// A problem has begun or ended.
    Notice(Notice),
    /// Look up the TXT records of a `/dnsaddr` name, and pass the result to [`handle_txt`](super::Mesh::handle_txt).
    Lookup {
        /// The lookup.
        id: LookupId,
        /// The DNS name.
        name: String,
    },
    /// Pass the network interfaces to [`handle_interfaces`](super::Mesh::handle_interfaces), for mDNS. Repeated 2 s
    /// after each answer.
    Scan,
    /// Send an mDNS packet to the [group](Interface::group) of an interface.
    ///
    /// If the interface has no socket, open one that is joined to the group and receives its own packets, too.
    Packet {
        /// The interface.
        interface: Interface,
        /// The payload.
        packet: Vec<u8>,
    },
    /// The mesh was [closed](super::Mesh::close), and its messages have left or run out of time.
    Closed,
}
