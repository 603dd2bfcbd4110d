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

const fn one(name: &'static str, value_name: &'static str, help: &'static str) -> Setting {
    Setting { name, is_list: false, value_name, help }
}

const fn list(name: &'static str, value_name: &'static str, help: &'static str) -> Setting {
    Setting { name, is_list: true, value_name, help }
}

/// All settings, in the order of the help.
pub(crate) const SETTINGS: &[Setting] = &[
    one("config", "FILE", "Read settings from this TOML file"),
    one("cluster", "NAME", "Join this cluster. Default: run a plain node"),
    one("key-file", "FILE", "The cluster's key; septa key new creates one"),
    one("second-key-file", "FILE", "Another valid key, while the key is being changed"),
    list("seed", "ADDRESS", "Where to find other members, as a multiaddr or HOST:PORT; can be repeated"),
    list("listen", "ADDRESS", "Address to listen on; can be repeated. Default: /ip4/127.0.0.1/tcp/0"),
    one("identity", "FILE", "The identity file. Default: a new identity for this run"),
    one("socket", "PATH", "Answer septa members, state, cache, ready and leave on this Unix socket"),
    one("http", "PORT", "Serve /metrics, /health and /ready on this loopback port"),
    one("zone", "NAME", "The failure domain. The two copies of a cache entry go to different zones"),
    list("meta", "KEY=VALUE", "A label for the other members to read; can be repeated"),
    one("cache-memory", "BYTES", "Memory for this node's share of the cache. Default: 64M"),
    one("join-timeout", "SECONDS", "Run alone if no seed answers within this time. Default: 10 s"),
    one("leave-timeout", "SECONDS", "Time for handing the cache to the others when leaving. Default: 25 s"),
    one("log", "FILTER", "What to log on standard error, such as warn or info,septa_cluster=debug. Default: info"),
];

/// The flags that were given, by name. They are not parsed here, because clap stops at the first mistake.
#[derive(Debug)]
pub(crate) struct NodeFlags(pub(crate) Vec<(&'static str, Vec<OsString>)>);

impl Args for NodeFlags {
    fn augment_args(command: Command) -> Command {
        command.args(SETTINGS.iter().map(|setting| {
            Arg::new(setting.name)
                .long(setting.name)
                .value_name(setting.value_name)
                .help(setting.help)
                .value_parser(value_parser!(OsString))
                .allow_negative_numbers(true)
                .action(ArgAction::Append)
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
