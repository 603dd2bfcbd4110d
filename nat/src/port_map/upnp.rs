//! The messages of a UPnP Internet Gateway Device: the search by SSDP, the description, and the actions of SOAP.

use alloc::{format, string::String, vec::Vec};
use core::{
    iter::from_fn,
    net::{Ipv4Addr, SocketAddrV4},
    time::Duration,
};

use xmlparser::{ElementEnd, Token, Tokenizer};

use super::{
    http::{self, Url},
    message::{LEASE_SECONDS, Mapping, Request, Response},
};

pub(crate) const SSDP: SocketAddrV4 = SocketAddrV4::new(Ipv4Addr::new(239, 255, 255, 250), 1900);
/// Devices of version 2 respond to a search for version 1, too.
pub(super) const DEVICE_TARGET: &str = "urn:schemas-upnp-org:device:InternetGatewayDevice:1";
/// Some routers respond only to a search for their service.
pub(super) const SERVICE_TARGETS: [&str; 2] =
    ["urn:schemas-upnp-org:service:WANIPConnection:1", "urn:schemas-upnp-org:service:WANPPPConnection:1"];

/// Maximum number of a device's services that are tried. Stops a device from prolonging a round.
pub(crate) const MAX_SERVICES: usize = 4;
const SERVICE_TYPES: [&str; 3] = [
    "urn:schemas-upnp-org:service:WANIPConnection:2",
    "urn:schemas-upnp-org:service:WANIPConnection:1",
    "urn:schemas-upnp-org:service:WANPPPConnection:1",
];

/// `OnlyPermanentLeasesSupported`, and `InvalidArgs`, which some routers send in its place.
pub(super) const LEASE_ERRORS: [u16; 2] = [725, 402];
/// Usually a passing failure, but some routers refuse every timed lease with it.
pub(super) const ACTION_FAILED: u16 = 501;
pub(super) const NOT_AUTHORIZED: u16 = 606;
const NO_SUCH_ENTRY: u16 = 714;

pub(super) fn encode_search(target: &str) -> Vec<u8> {
    format!("M-SEARCH * HTTP/1.1\r\nHOST: {SSDP}\r\nMAN: \"ssdp:discover\"\r\nMX: 1\r\nST: {target}\r\n\r\n")
        .into_bytes()
}

/// Returns the URL of the description, if `message` is a router's response to the search.
pub(crate) fn decode_location(message: &[u8], from: Ipv4Addr) -> Option<Url> {
    let mut headers = [httparse::EMPTY_HEADER; http::MAX_HEADERS];
    let mut head = httparse::Response::new(&mut headers);
    head.parse(message).ok()?;

    // Some other devices respond to every search.
    let target = http::header(head.headers, "st")?;
    if !target.contains(":InternetGatewayDevice:") && !SERVICE_TYPES.contains(&target) {
        return None;
    }
    Url::parse_onto(http::header(head.headers, "location")?, from)
}

/// Returns the services that can map ports. A router can list several, of which only one is connected.
pub(crate) fn decode_services(description: &str, location: &Url) -> Vec<Service> {
    // A base with the router's name, or its address in another network, is ignored.
    let base = text_of(description, "URLBase").and_then(|base| Url::parse(base, *location.addr.ip()));
    let base = base.as_ref().unwrap_or(location);

    let mut services = Vec::new();
    let mut kind = None;
    let mut url = None;
    for (name, text) in elements(description) {
        match name {
            "serviceType" => kind = SERVICE_TYPES.into_iter().find(|known| *known == text),
            "controlURL" => url = base.join(&text.replace("&amp;", "&")),
            "service" if services.len() < MAX_SERVICES => {
                if let (Some(kind), Some(url)) = (kind.take(), url.take()) {
                    services.push(Service { kind, url, is_permanent: false });
                }
            }
            _ => {}
        }
    }
    services
}

/// A service that maps ports.
#[derive(Debug)]
pub(crate) struct Service {
    kind: &'static str,
    pub(crate) url: Url,
    /// Whether it has refused a lease that ends.
    pub(super) is_permanent: bool,
}

impl Service {
    pub(super) fn encode(&self, request: Request, forces_permanent: bool) -> Vec<u8> {
        let (action, arguments) = match request {
            Request::ExternalIp => ("GetExternalIPAddress", String::new()),
            Request::Add(mapping) => ("AddPortMapping", Self::entry(mapping, self.is_permanent || forces_permanent)),
            Request::Check(mapping, _) => ("GetSpecificPortMappingEntry", key(mapping)),
            Request::Remove(mapping) => ("DeletePortMapping", key(mapping)),
        };

        let kind = self.kind;
        let body = format!(
            "<?xml version=\"1.0\"?>\r\n<s:Envelope xmlns:s=\"http://schemas.xmlsoap.org/soap/envelope/\" \
             s:encodingStyle=\"http://schemas.xmlsoap.org/soap/encoding/\"><s:Body>\
             <u:{action} xmlns:u=\"{kind}\">{arguments}</u:{action}></s:Body></s:Envelope>\r\n"
        );
        let headers = format!(
            "Content-Type: text/xml; charset=\"utf-8\"\r\nContent-Length: {}\r\nSOAPAction: \"{kind}#{action}\"\r\n",
            body.len()
        );
        self.url.request("POST", &headers, &body)
    }

    /// The arguments that describe a mapping. Routers depend on their order.
    fn entry(mapping: Mapping, is_permanent: bool) -> String {
        let key = key(mapping);
        let port = mapping.internal.addr.port();
        let ip = mapping.internal.addr.ip();
        let lease = if is_permanent { 0 } else { LEASE_SECONDS };
        format!(
            "{key}<NewInternalPort>{port}</NewInternalPort><NewInternalClient>{ip}</NewInternalClient>\
             <NewEnabled>1</NewEnabled><NewPortMappingDescription>septa</NewPortMappingDescription>\
             <NewLeaseDuration>{lease}</NewLeaseDuration>"
        )
    }
}

/// The arguments that identify a mapping.
fn key(Mapping { internal, external }: Mapping) -> String {
    let protocol = if internal.is_udp { "UDP" } else { "TCP" };
    format!(
        "<NewRemoteHost></NewRemoteHost><NewExternalPort>{external}</NewExternalPort>\
         <NewProtocol>{protocol}</NewProtocol>"
    )
}

/// Returns `None` unless `response` is a valid one to `request`.
pub(crate) fn decode(request: Request, response: &http::Response) -> Option<Response> {
    let field = |name| text_of(&response.body, name);
    if let Some(code) = field("errorCode") {
        let code = code.parse().ok()?;
        return Some(if code == NO_SUCH_ENTRY { Response::Absent } else { Response::Refused(code) });
    }
    if !response.is_ok {
        return None;
    }

    Some(match request {
        Request::ExternalIp => {
            let ip = field("NewExternalIPAddress").and_then(|ip| ip.parse().ok());
            Response::ExternalIp(ip.unwrap_or(Ipv4Addr::UNSPECIFIED))
        }
        Request::Add(Mapping { external, .. }) => Response::Held { external, lease: None },
        Request::Check(Mapping { internal, external }, _) => {
            let is_own = field("NewInternalClient")?.parse() == Ok(*internal.addr.ip())
                && field("NewInternalPort")?.parse() == Ok(internal.addr.port())
                && field("NewEnabled") != Some("0");
            // Zero stands for a permanent lease.
            let seconds = field("NewLeaseDuration").and_then(|text| text.parse().ok()).filter(|seconds| *seconds != 0);
            if is_own { Response::Held { external, lease: seconds.map(Duration::from_secs) } } else { Response::Absent }
        }
        Request::Remove(_) => Response::Absent,
    })
}

pub(crate) fn text_of<'a>(xml: &'a str, element: &str) -> Option<&'a str> {
    elements(xml).find(|(name, _)| *name == element).map(|(_, text)| text)
}

/// Yields the local name and the last text of each element at its end tag, up to the first error.
///
/// It builds no tree and expands no entity, so hostile XML costs neither stack nor heap.
fn elements(xml: &str) -> impl Iterator<Item = (&str, &str)> {
    let mut tokens = Tokenizer::from(xml.trim_start());
    from_fn(move || {
        let mut content = "";
        loop {
            match tokens.next()?.ok()? {
                Token::ElementStart { .. } => content = "",
                Token::Text { text } | Token::Cdata { text, .. } => content = text.as_str().trim(),
                Token::ElementEnd { end: ElementEnd::Close(_, name), .. } => return Some((name.as_str(), content)),
                _ => {}
            }
        }
    })
}
