//! The doc of every setting in the library crates ends with "Default: X.", and X is what the code uses.
//!
//! X is a number, a size (`16 KiB`), a time (`250 ms`, `10 s`, `5 min`, `1 h`), `none`, a literal, or a link to a
//! variant or a constructor. The `Debug` output of a builder must show each setting under the name of its method.
//! A field that the constructor takes as an argument ends with "Required." instead.

mod sources;
mod values;

use septa_core::{Host, ProtocolId, Seed, channel, connection, machine, node, testing, yamux};
use septa_driver::cluster;
use septa_sim::scenarios;
use sources::Documented;
use values::{Value, agrees};

/// Settings without a value to compare: `RateLimits` has two presets, a seed does not print its bytes, the
/// protocols of gossip are a list of constants, a cluster has two fields named `max_bytes`, TLS is opaque,
/// the provider of a host depends on a feature, and its heap is kept as the shares that follow from the setting.
const NOT_COMPARED: [&str; 10] = [
    "::HostBuilder::max_heap",
    "::HostBuilder::provider",
    "::HostBuilder::tls",
    "::Config::with_tls",
    "Builder::websocket_certificate",
    "gossip::config::Config::protocols",
    "::RateLimits::prefix",
    "::RateLimits::overall",
    "::PairConfig::seed",
    "::ClusterOptions::max_bytes",
];

fn defaults() -> Vec<Value> {
    let simulation = septa_sim::Simulation::new(1);
    let node = septa_driver::Node::builder(testing::identity(1)).build(simulation.host("node")).unwrap();
    let files = simulation.block_on(septa_driver::content::Content::builder(&node).open()).unwrap().unwrap();
    vec![
        Value::of::<channel::Config>(),
        Value::of::<channel::TotalLimits>(),
        Value::of::<channel::Watermarks>(),
        Value::of::<septa_core::requests::rpc::Config>(),
        Value::of::<septa_core::requests::rpc::answering::Limits>(),
        Value::of::<connection::Config>(),
        Value::new("new", &connection::OwnHandshake::new(ProtocolId::from_static("/own/1"))),
        Value::new("builder", &Host::builder(testing::identity(1), Seed::from_bytes([1; 32]))),
        Value::of::<machine::InboundLimits>(),
        Value::of::<machine::Limits>(),
        Value::of::<node::Backoff>(),
        Value::of::<node::BanConfig>(),
        Value::of::<node::BookLimits>(),
        Value::of::<node::Config>(),
        Value::new("handshakes", &node::RateLimits::handshakes()),
        Value::new("inbound_connects", &node::RateLimits::inbound_connects()),
        Value::of::<node::ScoreConfig>(),
        Value::of::<septa_core::requests::CircuitBreaker>(),
        Value::of::<septa_core::websocket::Config>(),
        Value::of::<testing::PairConfig>(),
        Value::of::<yamux::Config>(),
        Value::of::<yamux::KeepAlive>(),
        Value::of::<yamux::MemoryLimits>(),
        Value::of::<yamux::MemoryPool>(),
        Value::of::<septa_mesh::bootstrap::Config>(),
        Value::of::<septa_mesh::content::Config>(),
        Value::of::<septa_mesh::content::Request>(),
        Value::of::<septa_mesh::discovery::Config>(),
        Value::of::<septa_mesh::exchange::Config>(),
        Value::of::<septa_mesh::gossip::Config>(),
        Value::of::<septa_mesh::gossip::Scoring>(),
        Value::of::<septa_mesh::gossip::TopicConfig>(),
        Value::of::<septa_mesh::gossip::TopicScoring>(),
        Value::new("new", &septa_mesh::kad::Config::new("team").unwrap()),
        Value::of::<septa_mesh::mdns::Config>(),
        Value::of::<septa_mesh::offer::Config>(),
        Value::of::<septa_mesh::registry::Config>(),
        Value::of::<septa_mesh::topics::MeshBuilder>(),
        Value::of::<septa_mesh::topics::TopicOptions>(),
        Value::of::<septa_cluster::Config>(),
        Value::new("new", &septa_cluster::cache::Bucket::new("prices")),
        Value::of::<septa_cluster::cache::Config>(),
        Value::of::<septa_cluster::state::Config>(),
        Value::of::<septa_nat::Config>(),
        Value::of::<septa_nat::RelayConfig>(),
        Value::of::<septa_driver::channel::ChannelOptions>(),
        Value::of::<cluster::CacheOptions>(),
        Value::new("new", &cluster::ClusterOptions::new("shop", cluster::Key::from_bytes([1; 32]))),
        Value::new("builder", &septa_driver::content::Content::builder(&node)),
        Value::of::<septa_driver::mesh::TopicOptions>(),
        Value::new("builder", &septa_driver::mesh::Mesh::builder(&node)),
        Value::of::<septa_driver::node::NodeLimits>(),
        Value::new("builder", &septa_driver::registry::Registry::builder(&node, &files, node.peer_id())),
        Value::of::<septa_driver::requests::RequestOptions>(),
        Value::new("builder", &septa_driver::Node::builder(testing::identity(1))),
        Value::of::<septa_sim::LinkOptions>(),
        Value::of::<septa_sim::NatOptions>(),
        Value::new("new", &septa_sim::Campaign::new(0..1)),
        Value::new("calm", &septa_sim::Menu::calm()),
        Value::new("serving", &septa_sim::direct::Setup::serving(testing::identity(1), &[])),
        Value::of::<scenarios::idle::Options>(),
        Value::of::<scenarios::mesh::Options>(),
        Value::of::<scenarios::pair::Options>(),
    ]
}

/// Returns a line for each setting whose default is missing or wrong.
fn mistakes(config: &Documented, values: &[Value]) -> Vec<String> {
    let own: Vec<&Value> = values.iter().filter(|value| value.path == config.path).collect();
    if own.is_empty() {
        return vec![format!("{}: add it to `defaults`", config.path)];
    }
    let check = |(name, doc): &(String, String)| {
        let setting = format!("{}::{name}", config.path);
        let Some(stated) = doc.rsplit_once("Default: ").and_then(|(_, rest)| rest.strip_suffix('.')) else {
            // An argument of the constructor has no default.
            return (!doc.ends_with("Required.")).then(|| format!("{setting}: states no default"));
        };
        if NOT_COMPARED.iter().any(|end| setting.ends_with(end)) {
            return None;
        }
        let mut actual = own.iter().map(|value| value.field(name).unwrap_or("missing from `Debug`"));
        let actual = actual.find(|actual| !agrees(stated, actual, values))?;
        Some(format!("{setting}: states {stated}, but is {actual}"))
    };
    config.settings.iter().filter_map(check).collect()
}

#[test]
fn every_setting_states_the_default_that_the_code_uses() {
    let (configs, values) = (sources::of_workspace(), defaults());
    let mistakes: Vec<String> = configs.iter().flat_map(|config| mistakes(config, &values)).collect();
    assert!(mistakes.is_empty(), "{}", mistakes.join("\n"));
    // A pool has no settings; it is only the default of some.
    for value in values.iter().filter(|value| !value.path.ends_with("::MemoryPool")) {
        let is_found = configs.iter().any(|config| config.path == value.path && !config.settings.is_empty());
        assert!(is_found, "found no settings of {} in the sources", value.path);
    }
    let settings: usize = configs.iter().map(|config| config.settings.len()).sum();
    println!("{settings} settings in {} structs", configs.len());
}

#[test]
fn wrong_and_missing_defaults_are_reported() {
    let values = defaults();
    let (module, _) = Value::of::<yamux::Config>().path.rsplit_once("::").unwrap();
    for (name, field, doc, expected) in [
        ("Config", "max_streams", "Default: 255.", "but is 256"),
        ("Config", "max_streams", "Streams.", "states no default"),
        ("Config", "max_streams", "Default: 256. More text.", "but is 256"),
        ("Config", "send_quota", "Default: 256 MiB.", "but is 262144"),
        ("Config", "linger_timeout", "Default: 8 ms.", "but is 8s"),
        ("Config", "keep_alive", "Default: none.", "but is Some"),
        ("Config", "keep_alive", "Default: [`Backoff::default`].", "but is Some"),
        ("Config", "hidden", "Default: none.", "missing from `Debug`"),
        ("NewLimits", "max_streams", "Default: 256.", "add it"),
    ] {
        let as_field = format!("pub struct {name} {{\n    /// {doc}\n    pub {field}: T,\n}}");
        let setter = format!("    /// {doc}\n    #[must_use]\n    pub fn {field}(mut self, value: T) -> Self {{");
        let as_setter = format!("pub struct {name} {{\n}}\nimpl {name} {{\n{setter}\n    }}\n}}");
        for source in [as_field, as_setter] {
            let reported = mistakes(&sources::of_file(&source, module)[0], &values).concat();
            assert!(reported.contains(expected), "{source}\n{reported}");
        }
    }
}
