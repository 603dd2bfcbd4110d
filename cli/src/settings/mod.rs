//! The settings of `septa node`, from a file, the environment and flags.

mod advice;
pub(crate) mod dht;
mod file;
#[cfg(test)]
pub(crate) mod fuzz;
mod layers;
pub(crate) mod limits;
mod names;
mod packages;
mod snapshots;

use std::{env, net::SocketAddr, path::PathBuf, time::Duration};

use septa_core::{Identity, Multiaddr, SwarmKey, connection::Congestion, group::Key, node, websocket};
use septa_driver::cluster::{Config, septa_cluster::MAX_MEMBERS};

use crate::{
    args::{
        NodeFlags, address, congestion, quantity,
        websocket::{WebSocketArgs, networks, origin},
    },
    control::Socket,
    failure::Failure,
    identity_file, key_file, log, otlp,
    output::warn,
    packages::Options,
};
pub(crate) use advice::{advice, limit_advice};
use layers::Layers;
use limits::BookStorage;
pub(crate) use snapshots::Snapshots;

/// The default of `leave-timeout`. With the time to close connections, it fits the 30 s that Kubernetes allows.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(25);

/// The settings that mean nothing to a plain node.
const OF_CLUSTER: [&str; 13] = [
    "key-file",
    "second-key-file",
    "zone",
    "meta",
    "cache-memory",
    "state-memory",
    "state-keys",
    "snapshots",
    "require-snapshot",
    "owners",
    "max-members",
    "join-timeout",
    "leave-timeout",
];

/// The checked settings of a node.
pub(crate) struct Settings {
    pub(crate) role: Role,
    pub(crate) announce: Vec<Multiaddr>,
    pub(crate) congestion: Option<Congestion>,
    pub(crate) socket: Option<PathBuf>,
    pub(crate) http: Option<SocketAddr>,
    pub(crate) cargo: Option<SocketAddr>,
    pub(crate) log: log::Filter,
    pub(crate) otlp: Option<otlp::Endpoint>,
}

/// The work of a node.
pub(crate) enum Role {
    Packages(Box<Options>),
    Stateless(Box<Stateless>),
}

/// The settings of a node without a home folder: a member of a cluster, or a plain node.
pub(crate) struct Stateless {
    pub(crate) cluster: Option<ClusterSettings>,
    /// The seeds of a plain node, to which it stays connected.
    pub(crate) peers: Vec<Multiaddr>,
    pub(crate) listen: Vec<address::Binding>,
    pub(crate) port_map: bool,
    pub(crate) limits: node::Config,
    pub(crate) websocket: websocket::Config,
    pub(crate) identity: Option<Identity>,
    pub(crate) swarm_key: Option<SwarmKey>,
    pub(crate) dht: Option<dht::DhtSettings>,
}

/// The settings of a member of a cluster.
pub(crate) struct ClusterSettings {
    pub(crate) name: String,
    pub(crate) key: Key,
    pub(crate) second_key: Option<Key>,
    pub(crate) leave_timeout: Duration,
    pub(crate) start_alone: bool,
    pub(crate) snapshots: Option<Snapshots>,
    pub(crate) owners: Option<usize>,
    pub(crate) max_members: usize,
    pub(crate) config: Config,
}

/// Reads the settings and the files that they name. Fails with all mistakes at once.
pub(crate) fn read(flags: NodeFlags) -> Result<Settings, Failure> {
    let mut layers = Layers::read(flags, env::vars_os());
    // First, because warnings and mistakes are lines of the log.
    log::line::set_format(layers.one("log-format", str::parse));
    layers.ignored.iter().for_each(warn);
    check(layers)
}

/// Reads the settings of the node that a command for packages starts if none is running.
pub(crate) fn of_command(flags: NodeFlags) -> Result<(Options, Option<Congestion>), Failure> {
    let mut layers = Layers::read(flags, env::vars_os());
    layers.ignored.iter().for_each(warn);
    // The home folder would remember the cluster's key, and the node would take a member's port.
    layers.reject("cluster", "these are the settings of a cluster; packages need their own");
    let mut options = packages::options(&mut layers, true);
    options.websocket = websocket(&mut layers, &address::expand(&options.listen));
    let congestion = layers.one("congestion", congestion::parse);
    layers.finish().map(|()| (options, congestion))
}

/// Finds the socket of the node that has these settings.
pub(crate) fn socket(flags: NodeFlags, needs_cluster: bool) -> Result<PathBuf, Failure> {
    let mut layers = Layers::read(flags, env::vars_os());
    // Other mistakes do not count: an edit of the file must not fail the probes of a running node.
    if let Some(path) = layers.path("socket", |path| Ok(path.to_owned())) {
        return Ok(path);
    }
    let home = packages::home(&mut layers).filter(|_| layers.has("home") || !needs_cluster && !layers.has("cluster"));
    layers.finish()?;
    home.map(|home| home.socket())
        .ok_or_else(|| Failure::usage("pass the same --socket PATH as to septa node, or set SEPTA_SOCKET"))
}

fn check(mut layers: Layers) -> Result<Settings, Failure> {
    let mut role = role(&mut layers);
    let (listen, config) = match &mut role {
        Role::Packages(options) => (&options.listen, &mut options.websocket),
        Role::Stateless(settings) => (&settings.listen, &mut settings.websocket),
    };
    let listen = address::expand(listen);
    *config = websocket(&mut layers, &listen);
    let settings = Settings {
        announce: layers.list("announce", |text| announced(text, &listen)),
        role,
        congestion: layers.one("congestion", congestion::parse),
        socket: layers.path("socket", Socket::check),
        http: layers.one("http", address::to_serve_http),
        cargo: layers.one("cargo", address::to_serve_cargo),
        log: layers.one("log", str::parse).unwrap_or_default(),
        otlp: layers.one("otlp", str::parse),
    };
    layers.finish().map(|()| settings)
}

fn websocket(layers: &mut Layers, listen: &[Multiaddr]) -> websocket::Config {
    if !layers.has("tls-cert") {
        layers.reject("tls-key", "add --tls-cert FILE");
    }
    let [tls_cert, tls_key] = ["tls-cert", "tls-key"].map(|name| layers.path(name, |path| Ok(path.to_owned())));
    let (allow_origin, trusted_proxy) = (layers.list("allow-origin", origin), layers.list("trusted-proxy", networks));
    let config = crate::websocket::config(&WebSocketArgs { allow_origin, trusted_proxy, tls_cert, tls_key }, listen);
    config.map_err(|failure| layers.mistakes.push(failure.to_string())).unwrap_or_default()
}

fn role(layers: &mut Layers) -> Role {
    let serves_packages = packages::are_served(layers);
    let is_misplaced =
        |name: &&str| layers.has(name) && !(serves_packages && matches!(*name, "key-file" | "second-key-file"));
    if layers.has("cluster") {
        for name in packages::OF_PACKAGES {
            layers.reject(name, "a member of a cluster serves no packages; run a second node for them");
        }
    } else if let Some(name) = OF_CLUSTER.into_iter().find(is_misplaced) {
        layers.reject(name, "this setting needs a cluster; add --cluster NAME");
    }
    if serves_packages {
        return Role::Packages(Box::new(packages::options(layers, false)));
    }

    let cluster = cluster(layers);
    let max_members = cluster.as_ref().map_or(0, |cluster| cluster.max_members);
    Role::Stateless(Box::new(Stateless {
        cluster,
        peers: if layers.has("cluster") { Vec::new() } else { layers.list("seed", peer) },
        listen: layers.list("listen", address::to_listen_on_both),
        port_map: layers.one("port-map", packages::switch).unwrap_or_default(),
        websocket: websocket::Config::default(),
        identity: layers.path("identity", identity_file::load),
        swarm_key: layers.path("swarm-key", key_file::load_swarm_key),
        dht: dht::read(layers),
        limits: limits::read(layers, max_members, BookStorage::Memory),
    }))
}

fn cluster(layers: &mut Layers) -> Option<ClusterSettings> {
    let name = layers.one("cluster", name);
    let mut config = Config::default();
    if layers.has("cluster") {
        if !layers.has("key-file") {
            layers.reject(
                "cluster",
                "add --key-file cluster.key; for a new cluster, first run: septa key new --out cluster.key",
            );
        }
        config.seeds = layers.list("seed", address::of_seed);
    }
    let (key, second_key) = (layers.path("key-file", key_file::load), layers.path("second-key-file", key_file::load));
    config.zone = layers.one("zone", self::name).unwrap_or_default();
    config.meta = layers.list("meta", label).into_iter().collect();
    config.cache.max_bytes = layers.one("cache-memory", memory).unwrap_or(config.cache.max_bytes);
    config.state.max_bytes = layers.one("state-memory", memory).unwrap_or(config.state.max_bytes);
    config.state.max_keys = layers.one("state-keys", count).unwrap_or(config.state.max_keys);
    config.join_timeout = layers.one("join-timeout", quantity::seconds).unwrap_or(config.join_timeout);
    let leave_timeout = layers.one("leave-timeout", quantity::seconds).unwrap_or(LEAVE_TIMEOUT);
    let (snapshots, owners) = (snapshots::read(layers), layers.one("owners", |text| count_up_to(text, 5)));
    let max_members = layers.one("max-members", |text| count_up_to(text, 1024)).unwrap_or(MAX_MEMBERS);
    if let Err(invalid) = config.validate() {
        layers.mistakes.extend(invalid.iter().map(str::to_owned));
    }
    Some(ClusterSettings {
        name: name?,
        key: key?,
        second_key,
        leave_timeout,
        start_alone: layers.has("join-timeout"),
        snapshots,
        owners,
        max_members,
        config,
    })
}

/// Parses a name that members compare byte by byte. Docker's `--env-file` keeps the quotes around a value.
fn name(text: &str) -> Result<String, String> {
    let bare = text.trim().trim_matches(['"', '\'']);
    if bare == text { Ok(text.to_owned()) } else { Err("remove the spaces or quotes around the name".to_owned()) }
}

fn peer(text: &str) -> Result<Multiaddr, String> {
    let seed = address::of_seed(text)?;
    let unnamed = || format!("add --cluster NAME, or for a plain node {}", address::how_to_name(&seed));
    seed.peer_id().ok_or_else(unnamed).map(|_| seed)
}

fn announced(text: &str, listen: &[Multiaddr]) -> Result<Multiaddr, String> {
    let address = address::to_announce(text, listen)?.without_peer();
    let is_wildcard =
        |address: &Multiaddr| address.socket().is_some_and(|(_, at)| at.ip().is_unspecified() || at.port() == 0);
    let address = address.filter(|address| !is_wildcard(address));
    address.ok_or_else(|| "write the host and the port that other nodes dial, such as 10.0.0.1:4001".to_owned())
}

fn label(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').filter(|(key, _)| !key.trim().is_empty()).ok_or("write KEY=VALUE")?;
    Ok((key.trim().to_owned(), value.trim().to_owned()))
}

pub(crate) fn count(text: &str) -> Result<usize, String> {
    text.parse().ok().filter(|count| *count > 0).ok_or_else(|| "write a whole number above 0".to_owned())
}

fn count_up_to(text: &str, max: usize) -> Result<usize, String> {
    count(text).ok().filter(|count| *count <= max).ok_or_else(|| format!("write a whole number from 1 to {max}"))
}

pub(crate) fn memory(text: &str) -> Result<usize, String> {
    let bytes = usize::try_from(quantity::bytes(text)?).ok().filter(|bytes| *bytes >= 64 << 10);
    bytes.ok_or_else(|| "write at least 64k, with its unit, such as 256M".to_owned())
}
