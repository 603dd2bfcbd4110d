//! The application's handle.

use std::panic::{AssertUnwindSafe, catch_unwind};

use septa_core::{Instant, PeerId, ProtocolId};
use septa_mesh::kad::{self, Config, Contact, K, Kademlia, Key, Provided, QueryId, Target, Values};

use super::{
    Error, JoinError,
    results::{Collected, Collector, Results},
};
use crate::{
    machine::{InboundLimits, Running},
    node::Node,
};

/// A node's part in a Kademlia network. Cheap to clone; dropping the last clone leaves the network.
///
/// While it is joined, the node looks up each peer that the application calls without a working address.
///
/// Every method is cancel safe. A query waits while [`Config::max_queries`] others run, and then takes at most about
/// 30 s for its lookup. If a search for peers has found any, it returns those instead of an [`Error`].
///
/// The node's [shutdown](Node::shutdown_gracefully) waits for the queries whose futures exist, and fails if its deadline cuts
/// one off. It does not wait for [`wait_for_peers`](Self::wait_for_peers), or for the background work of announcing and
/// republishing. A server finishes the requests that it has taken, and refuses further ones.
#[derive(Clone, Debug)]
#[must_use = "dropping the handle leaves the network"]
#[doc(alias("kademlia", "kad"))]
pub struct Dht {
    pub(super) running: Running<Kademlia>,
    results: Results,
    node: Node,
    /// The protocol that a shutdown names for the queries that it cuts off. `None` if it does not wait for them.
    awaited_as: Option<ProtocolId>,
}

impl Dht {
    /// Joins the network with the protocol `/<network>/kad/1.0.0`; see [`Config::new`].
    ///
    /// The node can put and get values, but stores none. For that, use [`with_values`](Self::with_values).
    ///
    /// # Errors
    /// See [`JoinError`].
    pub fn join(node: &Node, network: &str) -> Result<Self, JoinError> {
        Self::with_config(node, Config::new(network)?)
    }

    /// Works like [`join`](Self::join), with other settings.
    ///
    /// # Errors
    /// See [`JoinError`].
    pub fn with_config(node: &Node, config: Config) -> Result<Self, JoinError> {
        Self::with_values(node, config, Values::default())
    }

    /// Works like [`with_config`](Self::with_config). A server also stores the values that `values` accepts.
    ///
    /// # Errors
    /// See [`JoinError`].
    pub fn with_values(node: &Node, config: Config, values: Values) -> Result<Self, JoinError> {
        // Otherwise a peer could end the DHT with one value that a validator does not expect.
        let values = values.guarded_by(|call| _ = catch_unwind(AssertUnwindSafe(call)));
        let awaited_as = Some(config.protocol.clone());
        let mut machine = Kademlia::new(config, node.peer_id(), node.runtime().seed()).with_values(values);
        machine.set_transports(node.with_core(|core| core.transports()));
        let results = Results::default();
        let collector = Collector::new(node.clone(), results.clone());
        let running = node.run_observed(machine, Some(Box::new(collector)))?;
        Ok(Self { running, results, node: node.clone(), awaited_as })
    }

    /// Returns a handle whose queries neither delay nor fail a shutdown.
    #[cfg(feature = "content")]
    pub(crate) fn in_background(self) -> Self {
        Self { awaited_as: None, ..self }
    }

    /// Sets whether one public IP network gets only a few places; see [`Kademlia::limit_ip_groups`].
    ///
    /// Turn it on in a network that strangers join, before the node connects. By default it is on only for `ipfs`.
    pub fn limit_ip_groups(&self, is_limited: bool) {
        self.running.with(|machine, _| machine.limit_ip_groups(is_limited));
    }

    /// Limits how fast peers can ask this server; see [`Kademlia::set_inbound_limits`].
    pub fn set_inbound_limits(&self, limits: InboundLimits) {
        self.running.with(|machine, _| machine.set_inbound_limits(limits));
    }

    /// Adds the metrics of the DHT to a registry, which reads them at each scrape and does not keep it running.
    #[cfg(feature = "metrics")]
    pub fn register_metrics(&self, registry: &mut prometheus_client::registry::Registry) {
        crate::metrics::register(registry, crate::metrics::Part::Dht, self.running.source());
    }

    /// Finds a peer and connects to it. `None` if no server knows an address at which it can be reached.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn find_peer(&self, peer: PeerId) -> Result<Option<Contact>, Error> {
        Ok(self.find(Target::Peer(peer), 1).await?.pop())
    }

    /// Finds other peers that have announced `key`. Stops at `enough`, which is clamped to 1 to 100.
    ///
    /// Their addresses are then in the node's book. A provider may have left, and a server can invent one. Providers
    /// without an address are looked up. Those that this node cannot dial come last, if there are too few others.
    ///
    /// # Errors
    /// See [`Error`].
    #[doc(alias("get_providers", "find_providers", "FindProviders"))]
    pub async fn find_holders(&self, key: Key, enough: usize) -> Result<Vec<Contact>, Error> {
        self.find(Target::Providers(key), enough).await
    }

    /// Finds the 20 servers that are closest to `key` and answer, the closest first.
    ///
    /// # Errors
    /// See [`Error`].
    #[doc(alias = "get_closest_peers")]
    pub async fn closest(&self, key: Key) -> Result<Vec<Contact>, Error> {
        self.find(Target::Closest(key), K).await
    }

    /// Tells the closest servers that this node holds `key`, and keeps doing so until it is
    /// [withdrawn](Self::withdraw).
    ///
    /// # Errors
    /// No server can have stored it. Except after [`Error::Limit`] and [`Error::Closed`], attempts continue in the
    /// background.
    #[doc(alias = "start_providing")]
    pub async fn provide(&self, key: Key) -> Result<Provided, Error> {
        let outcome = self.query(|machine, now| Ok(machine.provide(now, key.clone())?)).await?.outcome;
        self.running.without_waking(|machine, _| outcome.provided(machine, &key))
    }

    /// Works like [`provide`](Self::provide) in the background, as soon as a server is known.
    ///
    /// # Errors
    /// [`Error::Limit`].
    #[doc(alias = "start_providing")]
    pub fn announce(&self, key: Key) -> Result<(), Error> {
        Ok(self.running.with(|machine, now| machine.announce(now, &key))?)
    }

    /// Stops announcing `key`. Servers name this node for up to 48 more hours.
    #[doc(alias = "stop_providing")]
    pub fn withdraw(&self, key: &Key) {
        self.running.with(|machine, _| machine.withdraw(key));
    }

    /// The routing table: servers that have answered, the closest first.
    pub fn peers(&self) -> Vec<Contact> {
        self.running.without_waking(|machine, _| machine.peers().cloned().collect())
    }

    /// Waits until the routing table has `count` servers.
    ///
    /// # Errors
    /// [`Error::Closed`].
    pub async fn wait_for_peers(&self, count: usize) -> Result<(), Error> {
        self.running.until(|machine| machine.peers().len() >= count).await.then_some(()).ok_or(Error::Closed)
    }

    /// Leaves the network for all handles, and waits until it can be joined again. Connections stay open.
    pub async fn shutdown(&self) {
        self.running.stop().await;
    }

    async fn find(&self, target: Target, enough: usize) -> Result<Vec<Contact>, Error> {
        let outcome = self.query(|machine, now| Ok(machine.find(now, target.clone(), enough)?)).await?.outcome;
        self.running.without_waking(|machine, _| outcome.found(machine))
    }

    pub(super) async fn query(
        &self,
        start: impl Fn(&mut Kademlia, Instant) -> Result<QueryId, Error>,
    ) -> Result<Collected, Error> {
        let call = self.awaited_as.clone().map(|protocol| self.node.begin_call(protocol));
        let _call = call.transpose().map_err(|_| Error::Closed)?;

        let id = loop {
            self.running.until_room("queries", Kademlia::can_query).await.then_some(()).ok_or(Error::Closed)?;
            let register = |id: &QueryId| _ = self.results.lock().queries.insert(*id, Collected::default());
            match self.running.with(|machine, now| start(machine, now).inspect(register)) {
                // Another caller has taken the place.
                Err(Error::Limit(kad::Error::TooManyQueries)) => {}
                started => break started?,
            }
        };
        let _cancel = CancelOnDrop { dht: self, id };
        Ok(self.results.take(id).await)
    }
}

struct CancelOnDrop<'a> {
    dht: &'a Dht,
    id: QueryId,
}

impl Drop for CancelOnDrop<'_> {
    fn drop(&mut self) {
        self.dht.running.with(|machine, _| machine.cancel(self.id));
        self.dht.results.lock().queries.remove(&self.id);
    }
}
