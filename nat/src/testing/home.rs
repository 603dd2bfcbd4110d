//! A [`PortMapper`] in a home whose router is a model.

use alloc::{
    collections::BTreeMap,
    format,
    string::{String, ToString},
    vec::Vec,
};
use core::{
    iter::from_fn,
    net::{Ipv4Addr, SocketAddrV4},
    time::Duration,
};

use septa_core::{Instant, Multiaddr, Seed};

use crate::port_map::{Action, DefaultRoute, Event, PortMapper, nat_pmp, upnp};

pub(crate) const GATEWAY: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 1);
pub(crate) const ROUTE: DefaultRoute =
    DefaultRoute { local: Ipv4Addr::new(10, 0, 0, 2), prefix_len: 24, gateway: Some(GATEWAY) };

/// The first service is not connected.
const DESCRIPTION: &str = "<?xml version=\"1.0\"?><root><serviceList><service>\
    <serviceType>urn:schemas-upnp-org:service:WANPPPConnection:1</serviceType><controlURL>/ppp</controlURL></service>\
    <service><controlURL>ip</controlURL><serviceType>urn:schemas-upnp-org:service:WANIPConnection:1</serviceType>\
    </service></serviceList></root>";

#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Quirk {
    OnlyPermanent,
    #[cfg(test)]
    FailsTimedLeases,
    /// Fails this many requests to add a mapping.
    #[cfg(test)]
    FailsFirst(usize),
    RenewalConflicts,
    RefusesUdp,
    RefusesNatPmp,
}

pub(crate) struct Router {
    pub(crate) has_upnp: bool,
    pub(crate) has_nat_pmp: bool,
    pub(crate) quirk: Option<Quirk>,
    pub(crate) external_ip: Ipv4Addr,
    pub(crate) max_lease: u32,
    /// When its uptime began. With `None`, that is always zero.
    pub(crate) started: Option<Instant>,
    /// The target and the end of each mapping, by whether it is for UDP and by its external port.
    pub(crate) table: BTreeMap<(bool, u16), (SocketAddrV4, Instant)>,
    /// Number of requests to add a mapping.
    pub(crate) additions: usize,
    http_port: u16,
}

impl Router {
    pub(crate) fn restart(&mut self) {
        self.table.clear();
        self.http_port += 1;
    }

    fn respond_to_nat_pmp(&mut self, now: Instant, from: Ipv4Addr, request: &[u8]) -> Vec<u8> {
        let uptime = now.saturating_duration_since(self.started.unwrap_or(now));
        let [.., high, low] = uptime.as_secs().to_be_bytes();
        let head = |result| [0, 128 + request[1], 0, result, 0, 0, high, low];
        if request[1] == 0 {
            return [&head(0)[..], &self.external_ip.octets()].concat();
        }
        let is_udp = request[1] == 1;
        if self.quirk == Some(Quirk::RefusesNatPmp) || (is_udp && self.quirk == Some(Quirk::RefusesUdp)) {
            return head(2).to_vec();
        }

        let target = SocketAddrV4::new(from, u16::from_be_bytes([request[4], request[5]]));
        let mut port = u16::from_be_bytes([request[6], request[7]]);
        let lease = u32::from_be_bytes(request[8..].try_into().unwrap()).min(self.max_lease);
        self.table.retain(|key, entry| (key.0, entry.0) != (is_udp, target));
        if lease > 0 {
            while self.table.contains_key(&(is_udp, port)) {
                port = port.checked_add(1).unwrap_or(1);
            }
            self.additions += 1;
            self.table.insert((is_udp, port), (target, now.saturating_add(Duration::from_secs(lease.into()))));
        }
        [&head(0)[..], &request[4..6], &port.to_be_bytes(), &lease.to_be_bytes()].concat()
    }

    fn respond_to_http(&mut self, now: Instant, request: &str) -> Vec<u8> {
        let (status, body) = match self.call(now, request) {
            _ if request.starts_with("GET ") => (200, DESCRIPTION.to_string()),
            Ok(fields) => (200, format!("<s:Envelope>{fields}</s:Envelope>")),
            Err(code) => (500, format!("<s:Envelope><errorCode>{code}</errorCode></s:Envelope>")),
        };
        format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{body}", body.len()).into_bytes()
    }

    fn call(&mut self, now: Instant, request: &str) -> Result<String, u16> {
        let (head, body) = request.split_once("\r\n\r\n").unwrap();
        if !head.starts_with("POST /ip ") {
            return Err(501);
        }
        if head.contains("#GetExternalIPAddress") {
            return Ok(format!("<NewExternalIPAddress>{}</NewExternalIPAddress>", self.external_ip));
        }

        let field = |name| upnp::text_of(body, name).unwrap();
        let key = (field("NewProtocol") == "UDP", field("NewExternalPort").parse().unwrap());
        let owner = self.table.get(&key).map(|(target, _)| *target);
        if head.contains("#DeletePortMapping") {
            return self.table.remove(&key).map(|_| String::new()).ok_or(714);
        }
        if head.contains("#GetSpecificPortMappingEntry") {
            let owner = owner.ok_or(714_u16)?;
            let client = format!("<NewInternalClient>{}</NewInternalClient>", owner.ip());
            let (_, until) = self.table[&key];
            let left = if until == Instant::NEVER { 0 } else { until.saturating_duration_since(now).as_secs() };
            let lease = format!("<NewLeaseDuration>{left}</NewLeaseDuration>");
            return Ok(format!("<NewInternalPort>{}</NewInternalPort>{client}{lease}", owner.port()));
        }

        self.additions += 1;
        let target = format!("{}:{}", field("NewInternalClient"), field("NewInternalPort")).parse().unwrap();
        let lease = Duration::from_secs(field("NewLeaseDuration").parse().unwrap());
        match self.quirk {
            Some(Quirk::OnlyPermanent) if !lease.is_zero() => return Err(725),
            #[cfg(test)]
            Some(Quirk::FailsTimedLeases) if !lease.is_zero() => return Err(501),
            #[cfg(test)]
            Some(Quirk::FailsFirst(failures)) if self.additions <= failures => return Err(501),
            Some(Quirk::RefusesUdp) if key.0 => return Err(606),
            Some(Quirk::RenewalConflicts) if owner.is_some() => return Err(718),
            _ if owner.is_some_and(|owner| owner != target) => return Err(718),
            _ => {}
        }
        self.table.insert(key, (target, if lease.is_zero() { Instant::NEVER } else { now.saturating_add(lease) }));
        Ok(String::new())
    }
}

pub(crate) fn search_response(location: &str) -> Vec<u8> {
    let target = "urn:schemas-upnp-org:device:InternetGatewayDevice:1";
    format!("HTTP/1.1 200 OK\r\nST: {target}\r\nEXT:\r\nLocation: {location}\r\n\r\n").into_bytes()
}

pub(crate) struct Home {
    pub(crate) mapper: PortMapper,
    pub(crate) router: Router,
    pub(crate) route: Option<DefaultRoute>,
    pub(crate) now: Instant,
    pub(crate) mapped: Vec<String>,
    /// The failures and recoveries.
    pub(crate) reports: Vec<Event>,
}

impl Home {
    /// Creates a home whose router has only UPnP, or only NAT-PMP.
    pub(crate) fn new(has_upnp: bool) -> Self {
        let router = Router {
            has_upnp,
            has_nat_pmp: !has_upnp,
            quirk: None,
            external_ip: Ipv4Addr::new(11, 0, 0, 1),
            max_lease: u32::MAX,
            started: None,
            table: BTreeMap::new(),
            additions: 0,
            http_port: 5000,
        };
        let mapper = PortMapper::new(Seed::from_bytes([1; 32]));
        Self { mapper, router, route: Some(ROUTE), now: Instant::EPOCH, mapped: Vec::new(), reports: Vec::new() }
    }

    pub(crate) fn listen(&mut self, addrs: &[impl AsRef<str>]) {
        let addrs: Vec<Multiaddr> = addrs.iter().map(|addr| addr.as_ref().parse().unwrap()).collect();
        self.mapper.set_listen_addrs(self.now, &addrs);
    }

    /// Runs the machine and the router for some time.
    pub(crate) fn pass(&mut self, seconds: u64) {
        let end = self.now.saturating_add(Duration::from_secs(seconds));
        loop {
            self.router.table.retain(|_, (_, until)| self.now < *until);
            self.mapper.handle_timeout(self.now);
            while self.step(|_| {}) {}
            if self.now == end {
                return;
            }

            let next = self.mapper.poll_timeout().unwrap_or(end);
            assert!(next > self.now, "the machine does not come to rest");
            self.now = next.min(end);
        }
    }

    /// Carries out one action, and lets `tamper` change the response. False if there was none.
    pub(crate) fn step(&mut self, tamper: impl FnOnce(&mut Vec<u8>)) -> bool {
        for event in from_fn(|| self.mapper.poll_event()) {
            match event {
                Event::Mapped(addrs) => self.mapped = addrs.iter().map(Multiaddr::to_string).collect(),
                report => self.reports.push(report),
            }
        }

        let Self { mapper, router, .. } = self;
        match mapper.poll_action() {
            None => return false,
            Some(Action::Close) => {}
            Some(Action::FindRoute) => mapper.handle_route(self.now, self.route.ok_or_else(|| "offline".into())),
            Some(Action::Send { local, to, data }) => {
                assert!(*to.ip() == GATEWAY || to == upnp::SSDP, "a datagram goes to {to}");
                let mut response = if to.port() == nat_pmp::PORT && router.has_nat_pmp {
                    router.respond_to_nat_pmp(self.now, local, &data)
                } else if to == upnp::SSDP && router.has_upnp {
                    search_response(&format!("http://{GATEWAY}:{}/root.xml", router.http_port))
                } else {
                    return true;
                };
                tamper(&mut response);
                mapper.handle_datagram(self.now, (GATEWAY, to.port()).into(), &response);
            }
            Some(Action::Connect { to, data }) => {
                assert_eq!(*to.ip(), GATEWAY);
                if !router.has_upnp || to.port() != router.http_port {
                    mapper.handle_socket_error(self.now, "refused".into());
                    return true;
                }

                let mut response = router.respond_to_http(self.now, core::str::from_utf8(&data).unwrap());
                tamper(&mut response);
                for part in response.chunks(100) {
                    mapper.handle_recv(self.now, part);
                }
                mapper.handle_recv(self.now, &[]);
            }
        }
        true
    }
}
