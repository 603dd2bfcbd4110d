//! The settings of a command's WebSocket listeners.

use std::path::PathBuf;

use septa_core::{Multiaddr, multiaddr::Transport, websocket::Config};

use crate::{args::websocket::WebSocketArgs, failure::Failure};

/// Returns the settings for a node with these listeners. Fails for one that would silently have no effect.
pub(crate) fn config<'a>(
    args: &WebSocketArgs,
    listen: impl IntoIterator<Item = &'a Multiaddr>,
) -> Result<Config, Failure> {
    let served = Vec::from_iter(listen.into_iter().filter_map(Multiaddr::transport).filter(|it| it.is_websocket()));
    if served.is_empty() && !(args.allow_origin.is_empty() && args.trusted_proxy.is_empty()) {
        return Err(Failure::usage(
            "--allow-origin and --trusted-proxy need a WebSocket; add --listen ws://0.0.0.0:PORT",
        ));
    }
    let mut config = Config::default().trusted_proxies(args.trusted_proxy.concat());
    if !args.allow_origin.is_empty() {
        config = config.allowed_origins(&args.allow_origin);
    }
    match (args.tls_cert.clone(), served.contains(&Transport::SecureWebSocket)) {
        (None, false) => Ok(config),
        (None, true) => Err(Failure::usage(
            "/tls/ws needs --tls-cert FILE and --tls-key FILE; behind a proxy with TLS, listen on /ws",
        )),
        (Some(_), false) => Err(Failure::usage("--tls-cert needs a secure WebSocket; add --listen wss://0.0.0.0:PORT")),
        (Some(chain), true) => with_certificate(config, chain.clone(), args.tls_key.clone().unwrap_or(chain)),
    }
}

#[cfg(feature = "wss")]
fn with_certificate(config: Config, chain: PathBuf, key: PathBuf) -> Result<Config, Failure> {
    use septa_core::websocket::Tls;

    use crate::output::warn;

    let tls = septa_driver::websocket::SystemTls::with_certificate(chain, key).on_reload(|outcome| match outcome {
        Ok(()) => warn("the files of the certificate have changed, and new connections use them"),
        Err(cause) => warn(format_args!("{cause}; the previous certificate stays in use")),
    });
    let tls = tls.on_expiring(|warning| warn(warning));
    tls.check_certificate().map_err(|cause| Failure::new(cause, "check --tls-cert and --tls-key"))?;
    Ok(config.with_tls(std::sync::Arc::new(tls)))
}

#[cfg(not(feature = "wss"))]
fn with_certificate(_: Config, _: PathBuf, _: PathBuf) -> Result<Config, Failure> {
    Err(Failure::new("this build has no /tls/ws", "install septa with its feature wss"))
}
