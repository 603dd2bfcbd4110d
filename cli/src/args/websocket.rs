//! The arguments of listeners on `/ws` and `/tls/ws`.

use std::path::PathBuf;

use clap::Args;
use septa_core::node::Prefix;

/// Settings of WebSocket listeners.
#[derive(Args, Debug)]
pub(crate) struct WebSocketArgs {
    /// Accept WebSockets only from the web pages of this site, such as https://example.com; can be repeated.
    ///
    /// '*' accepts every site, as a relay does by default. Other commands accept only pages from loopback, and pages
    /// from the IP address that they have dialed.
    #[arg(long, value_name = "ORIGIN", value_delimiter = ',', value_parser = origin)]
    #[allow(rustdoc::bare_urls, reason = "it is the text of --help")]
    pub(crate) allow_origin: Vec<String>,
    /// Take the client's IP from X-Forwarded-For on WebSockets from this IP or network; can be repeated.
    #[arg(long, value_name = "NETWORK", value_delimiter = ',', value_parser = networks)]
    pub(crate) trusted_proxy: Vec<Networks>,
    /// The certificate chain for listening on wss://, in PEM. A renewed one is picked up.
    #[arg(long, value_name = "FILE")]
    pub(crate) tls_cert: Option<PathBuf>,
    /// The private key of --tls-cert, in PEM. Default: the same file.
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    pub(crate) tls_key: Option<PathBuf>,
}

/// One value of `--trusted-proxy`. `localhost` stands for two networks.
type Networks = Vec<Prefix>;

pub(crate) fn origin(text: &str) -> Result<String, String> {
    match text.trim().trim_matches(['"', '\'']) {
        "*" => Ok("*".to_owned()),
        site if site.is_empty()
            || site.contains(['*', ' '])
            || !site.is_ascii()
            || site.starts_with("ws:")
            || site.starts_with("wss:") =>
        {
            Err("name each site as its browser does in location.origin, such as https://example.com".to_owned())
        }
        site => Ok(site.to_owned()),
    }
}

pub(crate) fn networks(text: &str) -> Result<Networks, String> {
    let networks = match text.trim() {
        "localhost" => ["127.0.0.1", "::1"].into_iter().map(Prefix::parse_or_ip).collect(),
        text => Prefix::parse_or_ip(text).map(|network| vec![network]),
    };
    networks.map_err(|error| format!("{error}; write the proxy's IP, or a network such as 10.0.0.0/8"))
}
