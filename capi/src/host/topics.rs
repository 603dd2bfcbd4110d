//! Topics, and the discovery of peers. A host runs them from its first subscription, or its start if it has a way to
//! discover peers.

use std::{net::IpAddr, sync::Arc};

use septa_core::{Multiaddr, PeerId, host};
use septa_mesh::{
    gossip::Loss,
    mdns::Interface,
    topics::{Event, Mesh, Notice, PeerChange, RecvError},
};

use super::{
    Host, Running,
    mailboxes::{Key, Kind, message, unknown},
    platform::check_reachable,
};
use crate::{
    ErrorKind, Message, Output, Result,
    address::{parse_interface, parse_list},
};

/// The program's settings for finding peers.
#[derive(Clone, Default)]
pub(super) struct Discovery {
    pub(super) bootstrap: Option<Vec<Multiaddr>>,
    /// `None` without mDNS.
    pub(super) interfaces: Option<Vec<Interface>>,
}

impl Host {
    /// Sets the addresses that are dialed while the host has few connections, before the start.
    pub fn bootstrap(&mut self, addresses: impl IntoIterator<Item: AsRef<str>>) -> Result<()> {
        self.check_not_started()?;
        let addresses = parse_list(addresses)?;
        addresses.iter().try_for_each(check_reachable)?;
        self.discovery.bootstrap = Some(addresses);
        Ok(())
    }

    /// Turns mDNS on, before the start. Later calls replace the interfaces, which look like `192.0.2.1%2/24`.
    pub fn mdns(&mut self, interfaces: impl IntoIterator<Item: AsRef<str>>) -> Result<()> {
        let discovery = match &mut self.running {
            Some(running) if running.discovery.interfaces.is_some() => &mut running.discovery,
            Some(_) => return Err(ErrorKind::State.because("the host was started without mDNS")),
            None => &mut self.discovery,
        };
        let interfaces = interfaces.into_iter().map(|interface| parse_interface(interface.as_ref()));
        discovery.interfaces = Some(interfaces.collect::<Result<_>>()?);
        Ok(())
    }

    /// Passes in a packet from `remote` that the socket of an [`Output::Multicast`] has received.
    pub fn multicast_recv(&mut self, now: u64, interface: &str, remote: IpAddr, data: &[u8]) -> Result<()> {
        let (running, now) = self.at(now)?;
        let interface = parse_interface(interface)?;
        if let Some(mesh) = running.mesh {
            running.core[mesh].handle_packet(now, interface, remote, data);
        }
        Ok(())
    }

    /// Returns the handle of the topic `name`, which the first call joins. [`close`](Self::close) leaves it.
    pub fn subscribe(&mut self, now: u64, name: &str) -> Result<u64> {
        let (running, now) = self.at(now)?;
        if let Some((handle, _)) = running.mailboxes.find(&Key::Topic(name.into())) {
            return Ok(handle);
        }
        let mesh = running.start_mesh()?;
        running.core[mesh].subscribe(now, name)?;
        Ok(running.add_mailbox(Kind::Topic(name.into())))
    }

    /// Publishes a message, and returns the number of peers for which it was queued. If this is blocked,
    /// [`Output::Sendable`] follows.
    pub fn publish(&mut self, now: u64, topic: u64, data: &[u8]) -> Result<usize> {
        let (running, now) = self.at(now)?;
        let (mesh, name) = running.topic(topic)?;
        Ok(mesh.publish(now, &name, data)?)
    }

    /// Returns the connected peers that have joined a topic. It is blocked while they are fewer than `at_least`, and
    /// [`Output::Sendable`] follows.
    pub fn subscribers(&mut self, topic: u64, at_least: usize) -> Result<Vec<PeerId>> {
        let (mesh, name) = self.running()?.topic(topic)?;
        let has_enough = mesh.wait_for_peers(&name, at_least).map_err(|error| ErrorKind::Ended.because(error))?;
        if has_enough { Ok(mesh.peers(&name)) } else { Err(ErrorKind::Blocked.into()) }
    }

    /// Returns the next peer that has joined or left a topic, and whether it has joined. It is blocked while there is
    /// none, and [`Output::Sendable`] follows.
    pub fn next_peer_change(&mut self, topic: u64) -> Result<(PeerId, bool)> {
        let (mesh, name) = self.running()?.topic(topic)?;
        match mesh.next_peer_change(&name).map_err(|error| ErrorKind::Ended.because(error))? {
            Some(PeerChange::Joined(peer)) => Ok((peer, true)),
            Some(PeerChange::Left(peer)) => Ok((peer, false)),
            None => Err(ErrorKind::Blocked.into()),
        }
    }
}

impl Running {
    /// Returns the mesh, which the first call starts.
    pub(super) fn start_mesh(&mut self) -> Result<host::Running<Mesh>> {
        if let Some(mesh) = self.mesh {
            return Ok(mesh);
        }
        self.check_not_stopping()?;
        let bootstrap = self.discovery.bootstrap.clone().unwrap_or_default();
        if bootstrap.iter().any(Multiaddr::is_circuit) {
            self.start_nat()?;
        }
        let builder = Mesh::builder().bootstrap(bootstrap).mdns(self.discovery.interfaces.is_some());
        let unix_time = self.unix_time();
        let mesh = builder.run_on(&mut self.core, self.now, unix_time, self.identity.clone());
        Ok(*self.mesh.insert(mesh.map_err(|error| ErrorKind::Invalid.because(error))?))
    }

    pub(super) fn unsubscribe(&mut self, name: &str) {
        if let Some(mesh) = self.mesh {
            self.core[mesh].unsubscribe(self.now, name);
        }
    }

    pub(super) fn next_of_topic(&mut self, name: Arc<str>) -> Result<Option<Message>> {
        let mesh = self.start_mesh()?;
        match self.core[mesh].try_next(&name) {
            Ok(next) => Ok(next.map(|next| message(next.from, next.data))),
            Err(RecvError::Lagged(count)) => {
                // A loop that reads until the first error must be woken for the messages after the gap.
                self.report_lag(name.clone(), count);
                self.pending.extend(self.mailboxes.receivable_again(&Key::Topic(name.clone())));
                Err(lag(&name, count))
            }
            Err(error) => Err(ErrorKind::Ended.because(error)),
        }
    }

    /// Reports the messages that full queues have lost since they were last read. No event can follow a later read.
    pub(super) fn report_last_lags(&mut self) {
        let Some(mesh) = self.mesh else { return };
        for (name, count) in self.core[mesh].take_lags() {
            self.report_lag(name, count);
        }
    }

    fn report_lag(&mut self, name: Arc<str>, count: u64) {
        let error = lag(&name, count);
        self.pending.extend(self.mailboxes.dropped(&Key::Topic(name), error));
    }

    /// `buffer` receives the packet of an [`Output::Multicast`].
    pub(super) fn handle_mesh(&mut self, mesh: host::Running<Mesh>, event: Event, buffer: &mut [u8]) -> Option<Output> {
        match event {
            // Each message has its own event, but the program can have taken them all after the first.
            Event::Readable(name) if self.core[mesh].has_unread(&name) => {
                return self.mailboxes.receivable(&Key::Topic(name));
            }
            Event::Writable(name) | Event::Peers(name) => return self.mailboxes.sendable(&Key::Topic(name), None),
            Event::Scan => {
                let interfaces = self.discovery.interfaces.as_deref().unwrap_or_default();
                self.core[mesh].handle_interfaces(self.now, Ok(interfaces));
            }
            Event::Packet { interface, packet } => match buffer.get_mut(..packet.len()) {
                Some(front) => {
                    front.copy_from_slice(&packet);
                    let Interface { ip, index, prefix_len } = interface;
                    let interface = format!("{ip}%{index}/{prefix_len}");
                    return Some(Output::Multicast { interface, len: packet.len() });
                }
                None => {
                    let cause = format!("the buffer of the poll needs {} bytes", packet.len());
                    self.core[mesh].handle_socket_error(self.now, interface, cause);
                }
            },
            Event::Notice(ref notice @ Notice::LossBegan(ref name, cause, _)) => {
                let error = ErrorKind::Lost.because(without_settings(notice, cause));
                return self.mailboxes.dropped(&Key::Topic(name.clone()), error);
            }
            _ => {}
        }
        None
    }

    fn topic(&mut self, handle: u64) -> Result<(&mut Mesh, Arc<str>)> {
        match (self.kind(handle), self.mesh) {
            (Some(Kind::Topic(name)), Some(mesh)) => Ok((&mut self.core[mesh], name)),
            _ => Err(unknown("topic")),
        }
    }
}

/// Returns the text of a notice, but leaves out advice that names settings of gossipsub. Only Rust has those.
fn without_settings(notice: &Notice, cause: Loss) -> String {
    let text = notice.to_string();
    let names_settings = cause.to_string().contains('`');
    match text.rsplit_once("; ") {
        Some((problem, advice)) if names_settings && advice.contains('`') => problem.to_owned(),
        _ => text,
    }
}

fn lag(topic: &str, count: u64) -> crate::Error {
    let what = format_args!("topic {topic:?}: {}; handle this error to read on", RecvError::Lagged(count));
    ErrorKind::Lost.because(what).with_messages(count)
}

#[cfg(test)]
mod tests {
    use septa_core::testing::identity;

    use super::*;

    #[test]
    fn a_loss_keeps_its_cause_and_topic_but_names_no_setting() {
        for (cause, end) in [
            (Loss::QueueFull, "the peer reads too slowly"),
            (Loss::ConnectionLost, "more than was kept for it"),
            (Loss::TooLong, "too long"),
            (Loss::Invalid, "the signature or the author is invalid"),
        ] {
            let text = without_settings(&Notice::LossBegan("a; `b`".into(), cause, identity(1).peer_id()), cause);
            assert!(text.contains("\"a; `b`\"") && text.ends_with(end), "{text}");
        }
    }
}
