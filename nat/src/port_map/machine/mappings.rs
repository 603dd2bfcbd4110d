//! The requests that make a router's mappings match the listeners.

use alloc::vec::Vec;
use core::time::Duration;

use super::{PortMapper, Router, Step};
use crate::{
    port_map::{
        error::PortMapError,
        exchange::Action,
        message::{LEASE_SECONDS, Mapping, Port, Purpose, Request, Response},
        nat_pmp, upnp,
    },
    public::is_public,
};

/// Maximum number of external ports that a round tries for one port. Stops a router that refuses all from prolonging it.
const MAX_PORT_TRIES: usize = 4;
/// The first of the dynamic ports (RFC 6335), from which one is drawn if the listener's own is taken.
const FIRST_DYNAMIC_PORT: u16 = 0xc000;
/// Pause after a refused renewal of a mapping that the router still holds. Leaves several tries before the lease ends.
const RENEWAL_RETRY: Duration = Duration::from_secs(60);

impl PortMapper {
    /// Sends the next request of the round, or ends it.
    pub(super) fn next_request(&mut self) {
        let wanted: Vec<Port> = self.listeners.iter().filter_map(|listener| self.port_of(listener)).collect();
        self.round.done.retain(|port| wanted.contains(port));
        self.round.refused.clear();
        self.round.forces_permanent = false;

        if let Some(&unwanted) = self.mappings.iter().find(|mapping| !wanted.contains(&mapping.internal)) {
            return match self.router {
                Some(Router::Upnp(_)) => self.send(Request::Check(unwanted, Purpose::Removal)),
                _ => self.send(Request::Remove(unwanted)),
            };
        }
        let Some(&port) = wanted.iter().find(|port| !self.round.done.contains(port)) else {
            return match &self.round.error {
                // The other protocol may be allowed.
                Some(error) if self.mappings.is_empty() && !wanted.is_empty() => self.fail_step(error.clone()),
                _ => self.end_round(),
            };
        };

        let is_due = self.renewals.time_of(port).is_none_or(|time| time <= self.now);
        // NAT-PMP has no check. The uptime that came with the external IP has shown that the mapping stands.
        if !is_due && self.round.external_ip.is_some() && matches!(self.router, Some(Router::NatPmp(_))) {
            self.round.done.push(port);
            return self.next_request();
        }

        self.send(match self.mapping_of(port) {
            _ if self.round.external_ip.is_none() => Request::ExternalIp,
            Some(mapping) if self.has_only_permanent_leases() || !is_due => Request::Check(mapping, Purpose::Renewal),
            Some(mapping) => Request::Add(mapping),
            None => Request::Add(Mapping { internal: port, external: port.addr.port() }),
        });
    }

    fn has_only_permanent_leases(&self) -> bool {
        matches!(&self.router, Some(Router::Upnp(service)) if service.is_permanent)
    }

    fn send(&mut self, request: Request) {
        let action = match (&self.router, self.route) {
            (Some(Router::Upnp(service)), _) => {
                Action::Connect { to: service.url.addr, data: service.encode(request, self.round.forces_permanent) }
            }
            (Some(Router::NatPmp(router)), Some(route)) => {
                Action::Send { local: route.local, to: *router, data: nat_pmp::encode(request) }
            }
            _ => return self.next_router(),
        };

        // The router may carry the request out although its response is lost.
        if let Request::Add(mapping) = request {
            self.remember(mapping);
        }
        self.begin_step(Step::Request(request), &[action]);
        if let (Some(Router::Upnp(_)), Request::Add(_) | Request::Remove(_)) = (&self.router, request) {
            self.exchange.extend_timeout(self.now);
        }
    }

    pub(super) fn handle_response(&mut self, request: Request, response: Response) {
        use Request::{Add, Check, ExternalIp, Remove};
        use Response::{Absent, Held, Refused};

        match (request, response) {
            (ExternalIp, Response::ExternalIp(ip)) if is_public(ip.into()) => {
                self.round.external_ip = Some(ip);
                self.renewals.handle_external_ip(ip);
                self.next_request();
            }
            (ExternalIp, Response::ExternalIp(ip)) if !ip.is_unspecified() => {
                self.fail_step(PortMapError::DoubleNat(ip));
            }
            (ExternalIp, Refused(nat_pmp::NOT_AUTHORIZED | upnp::NOT_AUTHORIZED)) => {
                self.fail_step(PortMapError::NotAllowed);
            }
            (ExternalIp, _) => self.fail_step(PortMapError::NoExternalIp),

            // The mapping may belong to another of the router's services.
            (Remove(mapping), Refused(_)) if !self.round.services.is_empty() => {
                self.fail_step(PortMapError::NotRemoved(mapping.external));
            }
            (Check(mapping, Purpose::Removal), Absent) | (Remove(mapping), _) => {
                if response != Absent {
                    self.round.error = Some(PortMapError::NotRemoved(mapping.external));
                }
                self.forget(mapping.internal);
                self.next_request();
            }
            (Check(mapping, Purpose::Removal), _) => self.send(Remove(mapping)),

            (Add(mapping) | Check(mapping, _), Held { external, lease }) => {
                self.handle_held(request, Mapping { external, ..mapping }, lease);
            }
            (Add(mapping), Refused(code)) => self.handle_refused(mapping, code),
            (Add(_), _) => self.fail_step(PortMapError::invalid_response()),
            (Check(mapping, Purpose::Renewal), _) => self.send(Add(mapping)),
            (Check(mapping, Purpose::Refusal(code)), _) => self.try_another_port(mapping, code),
        }
    }

    fn handle_held(&mut self, request: Request, mapping: Mapping, lease: Option<Duration>) {
        if let Request::Add(_) = request {
            self.remember(mapping);
        }

        let requested = Duration::from_secs(LEASE_SECONDS.into());
        let pause = match request {
            // The next round tries to replace the lease with a timed one.
            _ if self.round.forces_permanent => Duration::ZERO,
            Request::Check(_, Purpose::Refusal(_)) => RENEWAL_RETRY,
            // Half of the lease (RFC 6886, section 3.3).
            _ => lease.unwrap_or(requested).min(requested).checked_div(2).unwrap_or_default(),
        };
        if self.has_only_permanent_leases() {
            self.renewals.remove(mapping.internal);
        } else {
            self.renewals.schedule(mapping.internal, self.now.saturating_add(pause));
        }

        self.round.done.push(mapping.internal);
        self.next_request();
    }

    fn handle_refused(&mut self, mapping: Mapping, code: u16) {
        match &mut self.router {
            Some(Router::Upnp(service)) if upnp::LEASE_ERRORS.contains(&code) && !service.is_permanent => {
                service.is_permanent = true;
                self.send(Request::Add(mapping));
            }
            // Routers differ in their codes for a port that is taken or reserved.
            Some(Router::Upnp(_)) => self.send(Request::Check(mapping, Purpose::Refusal(code))),
            // With NAT-PMP, the router itself chooses another port.
            _ => self.give_up(mapping.internal, code),
        }
    }

    fn try_another_port(&mut self, Mapping { internal, external }: Mapping, code: u16) {
        if self.round.forces_permanent {
            return self.try_permanent_lease(internal, code);
        }

        self.round.refused.push_back(external);
        if self.round.refused.len() >= MAX_PORT_TRIES {
            return match code {
                upnp::ACTION_FAILED => self.try_permanent_lease(internal, code),
                _ => self.give_up(internal, code),
            };
        }

        let [low, high, ..] = self.rng.next_u64().to_le_bytes();
        let external = FIRST_DYNAMIC_PORT | u16::from_le_bytes([low, high]);
        self.send(Request::Add(Mapping { internal, external }));
    }

    /// Asks for the next refused port without a time limit. This comes last, because such a mapping outlasts a crash.
    ///
    /// The router's failure may be a passing one, so renewals still ask for a timed lease.
    fn try_permanent_lease(&mut self, internal: Port, code: u16) {
        self.round.forces_permanent = true;
        match self.round.refused.pop_front() {
            Some(external) => self.send(Request::Add(Mapping { internal, external })),
            None => self.give_up(internal, code),
        }
    }

    fn give_up(&mut self, port: Port, code: u16) {
        self.forget(port);
        self.round.error = Some(PortMapError::Refused { port: port.addr.port(), code });
        self.round.done.push(port);
        self.next_request();
    }

    pub(super) fn mapping_of(&self, port: Port) -> Option<Mapping> {
        self.mappings.iter().copied().find(|mapping| mapping.internal == port)
    }

    fn remember(&mut self, mapping: Mapping) {
        self.forget(mapping.internal);
        self.mappings.push(mapping);
    }

    fn forget(&mut self, port: Port) {
        self.mappings.retain(|mapping| mapping.internal != port);
        self.renewals.remove(port);
    }
}
