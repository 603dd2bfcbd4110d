//! Commands and queries about peers. A `peer` is a peer id, or an address that ends in one.

use std::time::Duration;

use septa_core::{
    ConnectionId, Multiaddr, PeerId,
    node::{BanSubject, DialError, Intent},
};

use super::{HAS_MACHINES, Host, Running, platform::check_reachable};
use crate::{ErrorKind, Result, address::parse_target, parse_peer};

/// A part of a peer's description of itself.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum InfoField {
    /// Its program and version.
    Agent,
    /// Its family of protocols.
    ProtocolVersion,
    /// The address at which it sees this node.
    ObservedAddress,
    /// The list of addresses at which it listens.
    ListenAddress,
    /// The list of protocols that it serves.
    Protocol,
}

impl Host {
    /// Dials a peer once. Returns true if it is connected already; otherwise [`Opened`](crate::Event::Opened) or
    /// [`DialFailed`](crate::Event::DialFailed) follows.
    pub fn connect(&mut self, now: u64, address: &str) -> Result<bool> {
        let (running, now) = self.at(now)?;
        let peer = running.add_peer(address, Intent::Dormant)?;
        match running.core.connection_to(&peer) {
            Some(connection) if running.is_restricted(connection) => running.await_punch(peer)?,
            Some(_) => return Ok(true),
            None => {
                running.core.node_mut().connect(now, peer)?;
                running.relays.iter_mut().for_each(|relays| _ = relays.dialing.insert(peer));
            }
        }
        Ok(false)
    }

    /// Dials a peer now, and again after each failure or loss, until [`disconnect`](Self::disconnect).
    pub fn keep(&mut self, now: u64, address: &str) -> Result<()> {
        self.at(now)?.0.add_peer(address, Intent::Persistent).map(drop)
    }

    /// Closes the connections to a peer gracefully, and stops dialing it.
    pub fn disconnect(&mut self, now: u64, peer: &str) -> Result<()> {
        let (running, now) = self.at(now)?;
        let peer = parse_peer(peer)?;
        running.core.node_mut().disconnect(now, peer);
        if HAS_MACHINES {
            running.absent.forget_failure(&peer);
        }
        Ok(())
    }

    /// Disconnects a peer and denies it for `length`, or without one until [`unban`](Self::unban).
    ///
    /// Its unread messages, requests and data are dropped.
    pub fn ban(&mut self, now: u64, peer: &str, length: Option<Duration>) -> Result<()> {
        let (running, now) = self.at(now)?;
        let subject = BanSubject::Peer(parse_peer(peer)?);
        running.core.node_mut().ban(now, subject, length).map_err(|error| ErrorKind::Limit.because(error))
    }

    /// Lifts the ban of a peer, if it has one.
    pub fn unban(&mut self, now: u64, peer: &str) -> Result<()> {
        let (running, now) = self.at(now)?;
        running.core.node_mut().unban(now, BanSubject::Peer(parse_peer(peer)?));
        Ok(())
    }

    /// Measures the round trip to a connected peer. One [`Pong`](crate::Event::Pong) answers all calls before it.
    pub fn ping(&mut self, now: u64, peer: &str) -> Result<()> {
        let (running, now) = self.at(now)?;
        running.core.ping(now, &parse_peer(peer)?)?;
        Ok(())
    }

    /// Returns one item of a field that the peer on `socket` has sent, or `None` after the last.
    pub fn peer_info(&mut self, socket: u64, field: InfoField, index: usize) -> Result<Option<String>> {
        fn item(list: &[impl ToString], index: usize) -> Option<String> {
            Some(list.get(index)?.to_string().replace(char::is_control, "\u{fffd}"))
        }

        let Some(remote) = self.running()?.core.remote_info(ConnectionId::from_bits(socket)) else {
            return Err(ErrorKind::Unknown.because("the socket has no identified peer"));
        };
        Ok(match field {
            InfoField::Agent => item(remote.info().agent_version.as_slice(), index),
            InfoField::ProtocolVersion => item(remote.info().protocol_version.as_slice(), index),
            InfoField::ObservedAddress => item(remote.info().observed_addr.as_slice(), index),
            InfoField::ListenAddress => item(remote.addrs(), index),
            InfoField::Protocol => item(&remote.info().protocols, index),
        })
    }
}

impl Running {
    /// Returns the peer that a call names, and stores its address if the call gives one.
    pub(super) fn remember(&mut self, target: &str) -> Result<PeerId> {
        match parse_target(target)? {
            (peer, None) if peer != self.identity.peer_id() => Ok(peer),
            _ => self.add_peer(target, Intent::Dormant),
        }
    }

    /// Puts a peer and its address into the book. A kept peer stays kept.
    pub(super) fn add_peer(&mut self, target: &str, intent: Intent) -> Result<PeerId> {
        let (peer, address) = parse_target(target)?;
        address.iter().try_for_each(check_reachable)?;
        #[cfg(not(target_os = "unknown"))]
        address.iter().try_for_each(|address| self.check_transport(address))?;
        if address.as_ref().is_some_and(Multiaddr::is_circuit) {
            self.start_nat()?;
        }
        let node = self.core.node_mut();
        let is_known = node.connection_to(&peer).is_some() || node.book().dial_addrs(&peer).next().is_some();
        if address.is_none() && !is_known && !node.can_search(&peer) {
            return Err(DialError::NoAddresses.into());
        }
        let intent = node.book().intent(&peer).filter(|old| *old == Intent::Persistent).unwrap_or(intent);
        node.add_peer(self.now, peer, address.as_slice(), intent)?;
        Ok(peer)
    }
}
