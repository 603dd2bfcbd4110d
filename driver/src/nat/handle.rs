//! Starts a node's NAT traversal, and asks it.

use std::{
    ops::ControlFlow,
    sync::{Arc, OnceLock},
};

use septa_core::{
    Instant, Multiaddr, PeerId,
    machine::Carrier,
    node::{AttemptId, DialFailure, Scope},
};
use septa_nat::{Config, Nat, Reachability, RelayError, port_map::PortMapError};

use super::{port_map::PortMapping, task};
use crate::{
    machine::{Observer, Running},
    node::{AcceptError, Node},
    runtime::Runtime,
    waiters::Woken,
};

/// The node has no reservation at any relay. It keeps trying.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{}", describe(errors))]
#[non_exhaustive]
pub struct NoRelay {
    /// The relays on the node's list, with the reasons. Empty if it has none, or was shut down.
    pub errors: Vec<(PeerId, RelayError)>,
}

fn describe(errors: &[(PeerId, RelayError)]) -> String {
    match errors {
        [] => "the node has no relay, or was shut down".to_owned(),
        [(_, error)] => error.to_string(),
        _ => errors.iter().map(|(relay, error)| format!("{relay}: {error}")).collect::<Vec<_>>().join(", "),
    }
}

/// The node's one machine, once it has been started.
#[derive(Default)]
struct Slot(OnceLock<Result<Running<Nat>, AcceptError>>);

/// # NAT traversal
impl Node {
    /// Waits until the node knows whether other peers can dial it, and returns that with the reason.
    ///
    /// That takes as long as the first reservations, port mappings and running tests: about 10 s behind a NAT. The
    /// answer is based on the current listeners and peers. The first call starts NAT traversal on a node that has no
    /// settings for it.
    #[doc(alias("autonat", "nat_status"))]
    pub async fn reachability(&self) -> Reachability {
        // A failure to map ports is reported as an event.
        let _ = self.mapped_addrs().await;

        let mut known = None;
        if let Ok(nat) = self.nat(Config::default) {
            let is_known = |nat: &Nat| {
                known = nat.reachability();
                known.is_some()
            };
            nat.until(is_known).await;
        }
        known.unwrap_or(Reachability::Unknown)
    }

    /// Waits for a reservation, and returns the addresses at which any peer reaches this node through its
    /// [relays](crate::NodeBuilder::relays).
    ///
    /// # Errors
    /// The last attempt has failed at each relay.
    pub async fn relay_addrs(&self) -> Result<Vec<Multiaddr>, NoRelay> {
        let mut outcome = Err(NoRelay { errors: Vec::new() });
        let Some(nat) = self.running_nat() else { return outcome };

        let is_known = |nat: &Nat| {
            let addrs = nat.relay_addrs();
            let errors = nat.relay_errors().map(|(relay, error)| (relay, error.clone()));
            outcome = if addrs.is_empty() { Err(NoRelay { errors: errors.collect() }) } else { Ok(addrs) };
            outcome.is_ok() || !nat.is_reserving()
        };
        if nat.until(is_known).await { outcome } else { Err(NoRelay { errors: Vec::new() }) }
    }

    /// Waits until the first attempt at each wanted relay has ended.
    #[doc(hidden)]
    pub async fn relays_tried(&self) {
        if let Some(nat) = self.running_nat() {
            nat.until(|nat: &Nat| !nat.is_reserving()).await;
        }
    }

    /// Waits for the router, and returns the public addresses that it [forwards](crate::NodeBuilder::port_mapping).
    ///
    /// They belong to the current listeners, and end in the node's peer ID. The list is empty if the machine's own
    /// address is public. [`reachability`](Self::reachability) reports whether peers have reached them.
    ///
    /// # Errors
    /// No port is mapped. Without a router that responds, that is known after 3 s. The node keeps trying.
    pub async fn mapped_addrs(&self) -> Result<Vec<Multiaddr>, PortMapError> {
        let (mapping, nat) = self.port_mapping().zip(self.running_nat()).ok_or(PortMapError::Off)?;
        mapping.tell_interfaces(self).await;

        let mut outcome = None;
        let is_known = |_: &Nat| {
            outcome = mapping.mapped_addrs();
            outcome.is_some()
        };
        nat.until(is_known).await;

        let addrs = outcome.unwrap_or(Err(PortMapError::Off))?;
        Ok(addrs.iter().filter_map(|addr| addr.with_peer(self.peer_id()).ok()).collect())
    }

    /// Starts port mapping, before the node has a listener.
    pub(crate) fn start_port_mapping(&self) {
        if let Ok(nat) = self.nat(Config::default) {
            self.extension::<OnceLock<Arc<PortMapping>>>()
                .get_or_init(|| PortMapping::start(&self.without_lease(), nat));
        }
    }

    fn port_mapping(&self) -> Option<Arc<PortMapping>> {
        self.find_extension::<OnceLock<Arc<PortMapping>>>()?.get().cloned()
    }

    /// Starts NAT traversal with the builder's settings, which it has checked.
    pub(crate) fn start_nat(&self, config: Config) {
        // Nothing else has served a protocol or shut the node down yet.
        let _ = self.nat(|| config);
    }

    /// Returns the machine, and starts it if necessary.
    fn nat(&self, config: impl FnOnce() -> Config) -> Result<Running<Nat>, AcceptError> {
        let slot = self.extension::<Slot>();
        let mut is_new = false;
        let running = slot.0.get_or_init(|| {
            is_new = true;
            let runtime = self.runtime();
            let config = config();
            // Peers can reach the node through its relays, as through a listener.
            let node = if config.relays.is_some() { self.clone() } else { self.without_lease() };
            let nat = Nat::new(config, self.peer_id(), runtime.seed(), runtime.now(), runtime.unix_time());
            let nat = nat.map_err(|_| AcceptError::ShutDown)?;
            let running = node.run_observed(nat, Some(Box::new(Calendar(runtime.clone()))))?;
            self.spawn("nat", task::run(node, running.clone()));
            Ok(running)
        });

        if is_new {
            self.tell_nat_listeners();
        }
        running.clone()
    }

    fn running_nat(&self) -> Option<Running<Nat>> {
        self.find_extension::<Slot>()?.0.get()?.clone().ok()
    }

    /// Passes the current listeners to the machine, if it runs.
    pub(crate) fn tell_nat_listeners(&self) {
        let Some(nat) = self.running_nat() else { return };
        self.share_listening_ports();
        // Read under the machine's lock, so that concurrent changes cannot end with an old list.
        nat.with(|nat, now| nat.set_listen_addrs(now, &self.listen_addrs()));
        if let Some(mapping) = self.port_mapping() {
            mapping.tell_listeners(self);
        }
    }

    pub(crate) fn spare_port(&self) -> Option<u16> {
        self.running_nat().map(|nat| nat.without_waking(|nat, _| nat.spare_port()))
    }

    pub(crate) fn is_behind_symmetric_nat(&self) -> bool {
        self.running_nat().is_some_and(|nat| nat.without_waking(|nat, _| nat.is_symmetric()))
    }

    /// Carries out an attempt through a relay. Dropping the future cancels it.
    pub(crate) async fn dial_circuit(
        &self,
        attempt: AttemptId,
        addr: &Multiaddr,
        (peer, scope, is_manual): (PeerId, Scope, bool),
    ) -> Result<(), DialFailure> {
        let nat = self.nat(Config::default);
        let nat = nat.map_err(|error| DialFailure::Relay { cause: format!("relays cannot be used: {error}") })?;

        nat.with(|nat, now| nat.dial(now, attempt, addr, peer, scope, is_manual));
        let dialing = Dialing(nat, attempt);
        dialing.0.until(|nat| !nat.is_dialing(attempt)).await;
        Ok(())
    }
}

struct Dialing(Running<Nat>, AttemptId);

impl Drop for Dialing {
    fn drop(&mut self) {
        self.0.with(|nat, now| nat.cancel(now, self.1));
    }
}

/// Keeps the machine's calendar current, because a system corrects its clock after it has started.
struct Calendar(Arc<dyn Runtime>);

impl Observer<Nat> for Calendar {
    fn before_turn(&mut self, nat: &mut Nat, now: Instant) {
        nat.set_unix_time(now, self.0.unix_time());
    }

    fn after_turn(&mut self, _: &mut Carrier<Nat>, _: Instant, _: &mut Woken) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }
}
