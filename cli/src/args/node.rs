//! The settings of `septa node`, and their flags.

use std::ffi::OsString;

use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, value_parser};

/// A setting, which has one name as a flag, as a variable and in the file.
#[derive(Debug)]
pub(crate) struct Setting {
    pub(crate) name: &'static str,
    pub(crate) is_list: bool,
    value_name: &'static str,
    help: &'static str,
}

/// The value of a setting whose flag needs none.
const SWITCH: &str = "BOOL";

pub(super) const CONGESTION_HELP: &str =
    "Congestion control for sending: bbr, which fills a lossy line, or cubic. Default: cubic; over TCP, the system's";
pub(super) const SWARM_KEY_HELP: &str =
    "Connect only with the private network of this swarm.key. It turns QUIC off. Default: SEPTA_SWARM_KEY";
pub(super) const MAX_CONNECTIONS_HELP: &str = "Maximum number of connections. Default: 1024; grows with --max-inbound";
pub(super) const MAX_INBOUND_HELP: &str = "Maximum number of inbound connections. Default: 3/4 of --max-connections";
pub(super) const BOOK_PEERS_HELP: &str =
    "Maximum number of peers in the address book. Default: 100000; grows with --book-memory";
pub(super) const BOOK_MEMORY_HELP: &str = "Maximum size of the address book. Default: 64M; grows with --book-peers";

impl Setting {
    pub(crate) fn is_switch(&self) -> bool {
        self.value_name == SWITCH
    }

    /// Whether commas separate values in every layer. A label can contain one.
    pub(crate) fn has_addresses(&self) -> bool {
        self.is_list && matches!(self.value_name, "ADDRESS" | "ORIGIN" | "NETWORK")
    }
}

const fn one(name: &'static str, value_name: &'static str, help: &'static str) -> Setting {
    Setting { name, is_list: false, value_name, help }
}

const fn list(name: &'static str, value_name: &'static str, help: &'static str) -> Setting {
    Setting { name, is_list: true, value_name, help }
}

/// All settings, in the order of the help.
pub(crate) const SETTINGS: &[Setting] = &[
    one("config", "FILE", "Read settings from this TOML file"),
    one("cluster", "NAME", "Join this cluster. Default: serve packages, or with only --socket run a plain node"),
    one("key-file", "FILE", "The key of the cluster, or of a closed team; septa key new creates one"),
    one("second-key-file", "FILE", "Another valid key, while the key is being changed"),
    list("seed", "ADDRESS", "Where to find other nodes, as a multiaddr or HOST:PORT; can be repeated"),
    list(
        "listen",
        "ADDRESS",
        "Address to listen on; can be repeated. HOST:PORT stands for both TCP and QUIC. \
         Default: tcp://127.0.0.1:0; for packages 0.0.0.0:0",
    ),
    list("announce", "ADDRESS", "Where others reach this node, if that is a forwarded HOST:PORT; can be repeated"),
    one("port-map", SWITCH, "Ask the router, by UPnP or NAT-PMP, to forward the ports. --listen defaults to 0.0.0.0:0"),
    list("allow-origin", "ORIGIN", "Accept WebSockets only from the web pages of this site; can be repeated"),
    list("trusted-proxy", "NETWORK", "Believe X-Forwarded-For on WebSockets from this IP or network; can be repeated"),
    one("tls-cert", "FILE", "The certificate chain for listening on wss://, in PEM. A renewed one is picked up"),
    one("tls-key", "FILE", "The private key of --tls-cert, in PEM. Default: the same file"),
    one("congestion", "NAME", CONGESTION_HELP),
    one("swarm-key", "FILE", SWARM_KEY_HELP),
    one("identity", "FILE", "The identity file. Default: the home folder's, or a new one for this run"),
    one(
        "socket",
        "PATH",
        "Answer septa inspect, ban, members, state, cache, topic, ready and leave on this Unix socket",
    ),
    one("http", "ADDRESS", "Serve /metrics, /health and /ready at IP:PORT. A port alone is on loopback"),
    one("max-connections", "COUNT", MAX_CONNECTIONS_HELP),
    one("max-inbound", "COUNT", MAX_INBOUND_HELP),
    one("book-peers", "COUNT", BOOK_PEERS_HELP),
    one("book-memory", "BYTES", BOOK_MEMORY_HELP),
    one("home", "FOLDER", "The folder with your key, registries and store. Default: ~/.septa"),
    one("keep", "BYTES", "Disk space for packages to pass on. Default: the last value, at first 10G"),
    one("mirror", SWITCH, "Fetch every release of the followed registries, to serve it while its publisher is away"),
    one("cargo", "PORT", "Serve the crates of the followed registries to cargo on this loopback port"),
    one("no-mdns", SWITCH, "Neither search the local network for packages nor announce this node there"),
    one("dht", "NETWORK", "Serve this Kademlia DHT (of ipfs, be a client), and find registries through it"),
    one("dht-records", "COUNT", "Maximum number of provider records that the DHT stores for peers. Default: 100000"),
    one("dht-memory", "BYTES", "Memory for the values that the DHT stores for peers; 0 refuses them. Default: 32M"),
    one("zone", "NAME", "The failure domain. The copies of a cache entry go to different zones"),
    list("meta", "KEY=VALUE", "A label for the other members to read; can be repeated"),
    one("cache-memory", "BYTES", "Memory for this node's share of the cache. Default: 64M"),
    one("state-memory", "BYTES", "Maximum size of the state's keys and values. Default: 16M"),
    one("state-keys", "COUNT", "Maximum number of the state's keys, including deleted ones. Default: 100000"),
    one("snapshots", "STORE", "Keep the state across a full stop, in a folder or in s3://BUCKET/PREFIX"),
    one("require-snapshot", SWITCH, "Start only if the store has state of this cluster. Set it after the first write"),
    one("owners", "COUNT", "Copies of each cache entry, 1 to 5. The greatest value of all members applies. Default: 2"),
    one("max-members", "COUNT", "Admit up to 1024 members. The least value of all members applies. Default: 64"),
    one("join-timeout", "TIME", "Run alone if no seed answers within this time. Default: 10 s for a seed, else never"),
    one("leave-timeout", "TIME", "Time for handing the cache to the others when leaving. Default: 25 s"),
    one("log", "FILTER", "What to log on standard error, such as warn or info,septa_cluster=debug. Default: info"),
    one("log-format", "FORMAT", "text, or json for one object a line. Default: text"),
    one("otlp", "URL", "Export spans to this OpenTelemetry collector, over HTTP. Default: OTEL_EXPORTER_OTLP_ENDPOINT"),
];

/// The flags that were given, by name. They are not parsed here, because clap stops at the first mistake.
#[derive(Debug)]
pub(crate) struct NodeFlags(pub(crate) Vec<(&'static str, Vec<OsString>)>);

impl NodeFlags {
    /// Collects the flags of another command that have a value.
    pub(crate) fn given<const N: usize>(flags: [(&'static str, &Option<OsString>); N]) -> Self {
        Self(flags.into_iter().filter_map(|(name, value)| Some((name, vec![value.clone()?]))).collect())
    }
}

impl Args for NodeFlags {
    fn augment_args(command: Command) -> Command {
        command.args(SETTINGS.iter().map(|setting| {
            let flag = Arg::new(setting.name)
                .long(setting.name)
                .value_name(setting.value_name)
                .help(setting.help)
                .value_parser(value_parser!(OsString))
                .allow_negative_numbers(true)
                .action(ArgAction::Append);
            if setting.is_switch() { flag.num_args(0..=1).default_missing_value("true") } else { flag }
        }))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for NodeFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let given = |setting: &Setting| Some((setting.name, matches.get_many(setting.name)?.cloned().collect()));
        Ok(Self(SETTINGS.iter().filter_map(given).collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}
