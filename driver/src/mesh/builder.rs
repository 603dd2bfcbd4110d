//! The settings of a mesh.

#[cfg(feature = "discovery")]
use septa_core::Multiaddr;
use septa_core::group::{Gate, Group};
use septa_core::multiaddr::Protocol;
use septa_mesh::{
    discovery,
    gossip::{self, Gossip},
    topics,
};

#[cfg(feature = "discovery")]
use super::{bootstrap, exchange, mdns};
use super::{
    discovery::Discovery,
    error::BuildError,
    handle::Mesh,
    mailboxes::{Dispatcher, Mailboxes},
};
use crate::node::Node;

impl Mesh {
    /// Starts configuring a mesh on `node`. Other peers can only dial the node if it [listens](Node::bind).
    pub fn builder(node: &Node) -> MeshBuilder {
        MeshBuilder {
            node: node.clone(),
            gossip: gossip::Config::default(),
            choices: topics::Choices::default(),
            group: None,
            discovery: discovery::Config::default(),
        }
    }
}

/// Configures a [`Mesh`].
#[derive(Debug)]
#[must_use]
pub struct MeshBuilder {
    node: Node,
    gossip: gossip::Config,
    choices: topics::Choices,
    group: Option<Group>,
    discovery: discovery::Config,
}

impl MeshBuilder {
    /// Sets the settings and limits of gossipsub. Default: [`gossip::Config::default`].
    pub fn gossip(mut self, config: gossip::Config) -> Self {
        self.gossip = config;
        self
    }

    /// Switches on the peer scoring of gossipsub 1.1; see [`Gossip::with_scoring`]. Default: none.
    #[doc(alias("with_peer_score", "WithPeerScore"))]
    pub fn scoring(mut self, scoring: gossip::Scoring) -> Self {
        self.choices.set_scoring(scoring);
        self
    }

    /// Sets whether a PRUNE names other subscribers, and whether this node dials those that it is told of.
    ///
    /// This is gossipsub's own peer exchange; see [`Gossip::with_prune_exchange`]. Default: false.
    #[doc(alias("do_px", "WithPeerExchange"))]
    pub fn prune_exchange(mut self, enabled: bool) -> Self {
        self.choices.set_prune_exchange(enabled);
        self
    }

    /// Sets the number of heartbeats for which a message is kept to answer IWANT.
    ///
    /// Raising it costs memory, up to [`max_cache_bytes`](gossip::Config::max_cache_bytes). Default: 5.
    #[doc(alias = "mcache_len")]
    pub fn history_length(mut self, heartbeats: usize) -> Self {
        self.choices.set_history_length(heartbeats);
        self
    }

    /// Sets the number of heartbeats in which a message is offered, at most [`history_length`](Self::history_length).
    ///
    /// Raising it repairs older losses and costs traffic. Default: 3.
    #[doc(alias = "mcache_gossip")]
    pub fn history_gossip(mut self, heartbeats: usize) -> Self {
        self.choices.set_history_gossip(heartbeats);
        self
    }

    /// Closes all topics to peers that cannot prove the group's key. They learn no topic and no message.
    ///
    /// Peer exchange is closed too. Strangers can still connect, and use the node's other protocols. Default: none.
    pub fn group(mut self, group: Group) -> Self {
        self.group = Some(group);
        self
    }

    /// Starts the mesh.
    ///
    /// A network without multicast or a dead address is no error: see [`Topic::diagnose`](super::Topic::diagnose).
    ///
    /// # Errors
    /// See [`BuildError`]. Nothing keeps running.
    pub fn build(self) -> Result<Mesh, BuildError> {
        let Self { node, gossip, choices, group, discovery } = self;
        if node.has_dialer()
            && let Some(name) = bypass(&discovery)
        {
            return Err(BuildError::BypassesDialer { name });
        }

        let runtime = node.runtime();
        let (identity, provider) = node.signer();
        let unix_nanos = u64::try_from(runtime.unix_time().as_nanos()).unwrap_or_default();
        let gossip = Gossip::new(gossip, identity, provider, runtime.seed(), runtime.now(), unix_nanos)?;
        let mesh = topics::Mesh::new(Gate::new(choices.apply(gossip)?, group.clone())?);
        let mailboxes = Mailboxes::new(node.runtime());
        let machine = node.run_observed(mesh, Some(Box::new(Dispatcher(mailboxes.clone()))))?;
        let discovery = Discovery::start(&node, discovery, group)?;
        Ok(Mesh::new(node, machine, mailboxes, discovery))
    }
}

/// The setting of discovery that sends packets of its own, if there is one.
fn bypass(discovery: &discovery::Config) -> Option<&'static str> {
    let is_list = |addr: &septa_core::Multiaddr| matches!(addr.protocols().next(), Some(Protocol::Dnsaddr(_)));
    if discovery.mdns { Some("mdns") } else { discovery.bootstrap.iter().any(is_list).then_some("/dnsaddr") }
}

#[cfg(feature = "discovery")]
impl MeshBuilder {
    /// Adds addresses to dial while the node has few connections. They can be names or `/dnsaddr` lists.
    ///
    /// At an address without `/p2p`, any peer is accepted.
    ///
    /// `/dnsaddr/NAME` needs the feature `dns`. It stands for each `dnsaddr=ADDRESS` in the TXT records of
    /// `_dnsaddr.NAME`, and with `/p2p` for those of that peer. Lookups use the system's name servers, without search
    /// domains.
    ///
    /// A node that reaches no peer reports one [`Failing`](crate::node::Event::Failing) with the causes, and one
    /// [`Recovered`](crate::node::Event::Recovered) when a peer connects.
    ///
    /// Default: none.
    pub fn bootstrap(mut self, addrs: impl IntoIterator<Item = Multiaddr>) -> Self {
        self.discovery.bootstrap.extend(addrs);
        self
    }

    /// Sets when the book and the given addresses are dialed. Default: [`bootstrap::Config::default`].
    pub fn bootstrap_config(mut self, config: bootstrap::Config) -> Self {
        self.discovery.bootstrap_config = config;
        self
    }

    /// Sets whether the node announces itself on the local network and dials the peers there.
    ///
    /// It uses UDP port 5353 over IPv4 and IPv6, and is tested only on Linux. Each network is told only the addresses
    /// in it. Loopback, point-to-point tunnels and link-local IPv6 are left out. New interfaces are noticed within 2 s.
    ///
    /// Default: false.
    pub fn mdns(mut self, enabled: bool) -> Self {
        self.discovery.mdns = enabled;
        self
    }

    /// Sets the limits that apply if [`mdns`](Self::mdns) is on. Default: [`mdns::Config::default`].
    pub fn mdns_config(mut self, config: mdns::Config) -> Self {
        self.discovery.mdns_config = config;
        self
    }

    /// Sets the name under which [`mdns`](Self::mdns) looks for peers, such as `"my-chat".parse()?`.
    ///
    /// Default: `_p2p._udp.local`.
    pub fn mdns_service(mut self, service: mdns::Service) -> Self {
        self.discovery.mdns_service = service;
        self
    }

    /// Sets whether the node asks its peers for further peers, and tells them its own. Default: true.
    #[doc(alias("peer_exchange", "pex"))]
    pub fn exchange(mut self, enabled: bool) -> Self {
        self.discovery.exchange = enabled;
        self
    }

    /// Sets which peers the node asks for, and how often. Default: [`exchange::Config::default`].
    pub fn exchange_config(mut self, config: exchange::Config) -> Self {
        self.discovery.exchange_config = config;
        self
    }
}
