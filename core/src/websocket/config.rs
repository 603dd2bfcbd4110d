//! The settings of WebSocket listeners and dialers.

use alloc::{format, string::String};
use core::net::IpAddr;

use super::{forwarded::parse_ip, framing::EntryPoints, tls::Tls};
use crate::{
    node::{Prefix, Scope},
    sync::Arc,
};

const ANY_ORIGIN: &str = "*";

/// Settings of WebSocket connections. Cheap to clone.
#[derive(Clone, Default, Debug)]
pub struct Config {
    allowed_origins: Option<Arc<[String]>>,
    trusted_proxies: Arc<[Prefix]>,
    tls: Option<Arc<dyn Tls>>,
    pub(super) entry_points: EntryPoints,
}

impl Config {
    /// Accepts only the web pages of these origins, such as `https://example.com`. The entry `*` accepts all pages.
    ///
    /// Without a list, only pages from loopback and pages from the IP address that they have dialed get in. An entry
    /// without a scheme stands for HTTP and HTTPS. Programs send no origin, or any, so the list does not keep them out.
    /// Default: none.
    #[must_use]
    pub fn allowed_origins(self, origins: impl IntoIterator<Item: AsRef<str>>) -> Self {
        let origins = origins.into_iter().flat_map(|text| ["https", "http"].map(|it| origin_of(text.as_ref(), it)));
        Self { allowed_origins: Some(origins.collect()), ..self }
    }

    /// Names the reverse proxies in front of a node.
    ///
    /// For their connections, limits, bans and scope go by the last entry of `X-Forwarded-For` that is no trusted proxy.
    /// Without that header, `Forwarded` is used. A proxy that passes `X-Forwarded-For` on unchanged lets its clients
    /// choose their IP, and so can a client inside one of these networks. Default: none.
    #[must_use]
    pub fn trusted_proxies(self, proxies: impl IntoIterator<Item = Prefix>) -> Self {
        Self { trusted_proxies: proxies.into_iter().collect(), ..self }
    }

    /// Adds `/tls/ws`. An async node with the feature `wss` brings its own. Default: none.
    #[must_use]
    pub fn with_tls(self, tls: Arc<dyn Tls>) -> Self {
        Self { tls: Some(tls), ..self }
    }

    /// Returns the argument of [`with_tls`](Self::with_tls).
    pub fn tls(&self) -> Option<&dyn Tls> {
        self.tls.as_deref()
    }

    pub(crate) fn is_proxy(&self, ip: IpAddr) -> bool {
        self.trusted_proxies.iter().any(|proxies| proxies.contains(ip))
    }

    /// Returns the narrowest scope that a page can have, or `None` if it is refused. `host` is the header of that name.
    ///
    /// A page connects from its visitor's machine, but acts for a site that can be anywhere. So only the page of a listed
    /// site can count as part of the local network, and none counts as this machine.
    pub(super) fn scope_of_page(&self, origin: &str, host: Option<&str>) -> Option<Scope> {
        match &self.allowed_origins {
            Some(listed) if listed.iter().any(|it| it.eq_ignore_ascii_case(origin)) => Some(Scope::Network),
            Some(listed) => listed.iter().any(|it| it == ANY_ORIGIN).then_some(Scope::Global),
            None => is_own_page(origin, host).then_some(Scope::Global),
        }
    }
}

/// Whether a page comes from its visitor's machine, or from the IP address that it has dialed.
///
/// The same name in both headers proves nothing, because a site can point its name at any address (DNS rebinding).
fn is_own_page(origin: &str, host: Option<&str>) -> bool {
    let Some((_, site)) = origin.split_once("://") else { return false };
    match parse_ip(site) {
        Some(ip) => ip.is_loopback() || host.and_then(parse_ip) == Some(ip),
        None => site.split(':').next().and_then(|name| name.rsplit('.').next()) == Some("localhost"),
    }
}

/// Reduces a URL to the origin that a browser sends for it: no path, and no default port.
fn origin_of(url: &str, default_scheme: &str) -> String {
    let url = url.trim().to_ascii_lowercase();
    // `null` is the origin of a file or a sandboxed frame.
    if url == "null" || url == ANY_ORIGIN {
        return url;
    }
    let (scheme, rest) = url.split_once("://").unwrap_or((default_scheme, &url));
    let host = rest.split(['/', '?', '#']).next().unwrap_or(rest);
    format!("{scheme}://{}", host.strip_suffix(if scheme == "https" { ":443" } else { ":80" }).unwrap_or(host))
}
