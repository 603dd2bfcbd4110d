//! Finds a router by both protocols at once. The first that responds is used, and the next if that one fails.

use core::net::SocketAddrV4;

use super::{PortMapper, Renewals, Router, Step};
use crate::port_map::{error::PortMapError, exchange::Action, message::Request, nat_pmp, upnp};

/// Maximum number of responders that a round tries. Stops a device with many addresses from prolonging it.
const MAX_RESPONDERS: usize = 4;
/// Maximum number of one responder's root devices that a round tries. Stops a device with many URLs from prolonging it.
const MAX_ROOT_DEVICES: usize = 4;

impl PortMapper {
    /// Tries the next service of the last responder, or searches for another.
    pub(super) fn next_router(&mut self) {
        if let Some(service) = self.round.services.pop_front() {
            return self.use_router(Router::Upnp(service));
        }
        let Some(route) = self.route.filter(|_| self.round.tried.len() < MAX_RESPONDERS) else {
            return self.fail_search();
        };

        let send = |to, data| Action::Send { local: route.local, to, data };
        let gateway = route.likely_gateway();
        let searches = [
            send(SocketAddrV4::new(gateway, nat_pmp::PORT), nat_pmp::encode(Request::ExternalIp)),
            // A stateful firewall on this machine lets in only the responses of an address that was asked.
            send(SocketAddrV4::new(gateway, upnp::SSDP.port()), upnp::encode_search(upnp::DEVICE_TARGET)),
            send(upnp::SSDP, upnp::encode_search(upnp::DEVICE_TARGET)),
        ];
        self.begin_step(Step::Search, &searches);

        for target in upnp::SERVICE_TARGETS {
            for to in [SocketAddrV4::new(gateway, upnp::SSDP.port()), upnp::SSDP] {
                self.exchange.add_fallback(send(to, upnp::encode_search(target)));
            }
        }
    }

    pub(super) fn handle_responder(&mut self, from: SocketAddrV4, data: &[u8]) {
        let Some(route) = self.route.filter(|route| route.can_be_router(*from.ip())) else { return };
        let is_nat_pmp = from == SocketAddrV4::new(route.likely_gateway(), nat_pmp::PORT);
        // Responses of SSDP can come from any port.
        let responder = if is_nat_pmp { from } else { SocketAddrV4::new(*from.ip(), upnp::SSDP.port()) };
        let is_new = !self.round.tried.contains(&responder);

        if is_nat_pmp && is_new && nat_pmp::decode(Request::ExternalIp, data).is_some() {
            self.round.tried.push(responder);
            self.use_router(Router::NatPmp(from));
        } else if let Some(location) = upnp::decode_location(data, *from.ip()) {
            let devices = self.round.locations.iter().filter(|tried| tried.addr.ip() == from.ip()).count();
            if devices >= MAX_ROOT_DEVICES || self.round.locations.contains(&location) {
                return;
            }

            if is_new {
                self.round.tried.push(responder);
            }
            self.round.locations.push(location.clone());
            let request = Action::Connect { to: location.addr, data: location.request("GET", "", "") };
            self.begin_step(Step::Describe(location), &[request]);
        }
    }

    fn use_router(&mut self, router: Router) {
        self.router = Some(router);
        self.renewals = Renewals::default();
        self.round.error = None;
        self.next_request();
    }

    pub(super) fn fail_search(&mut self) {
        self.fail_round(match self.route {
            Some(route) if route.gateway.is_none() => PortMapError::UnknownGateway(route.likely_gateway()),
            _ => PortMapError::NoRouter,
        });
    }

    /// Gives up the current responder or service.
    pub(super) fn fail_step(&mut self, error: PortMapError) {
        if matches!(self.step, Step::FindRoute | Step::Search) {
            return self.fail_round(error);
        }

        // The router of an earlier round may have restarted on another port, so the search decides what is wrong.
        self.round.error = if self.round.tried.is_empty() { None } else { Some(error) };
        self.round.external_ip = None;
        self.round.done.clear();
        self.router = None;
        self.next_router();
    }
}
