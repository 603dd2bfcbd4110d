//! The commands for packages.

use std::{ffi::OsString, path::PathBuf, time::Duration};

use clap::{Args, Subcommand};
use septa_core::{Multiaddr, PeerId};
use septa_driver::registry::{Label, Name, Spec, Version};

use super::{NodeFlags, address, quantity};

/// The folder into which `get` puts packages by default.
pub(crate) const PACKAGES_FOLDER: &str = "septa_packages";

/// A command that uses the node of a home folder, or starts it.
#[derive(Subcommand, Debug)]
pub(crate) enum PackageCommand {
    /// Publish a folder or file as a package. The first publication creates your registry.
    Publish(WithNode<PublishArgs>),
    /// Withdraw a release of a package that you own, for good. Lock files that name it still work.
    Yank(WithNode<YankArgs>),
    /// List, add or remove the owners of a package, who alone can publish under its name.
    Owner(WithNode<OwnerArgs>),
    /// Let a key publish in your registry.
    Admit(WithNode<AdmitArgs>),
    /// Remove a key from your registry for good, and hide its releases from all but lock files. Its yanks stay.
    Remove(WithNode<RemoveArgs>),
    /// Follow a registry. Without a key, list the followed registries and their publishers.
    Follow(WithNode<FollowArgs>),
    /// Stop following a registry.
    Unfollow(WithNode<KeyArgs>),
    /// Search the packages of the followed registries.
    Search(WithNode<SearchArgs>),
    /// List the versions of a package.
    Versions(WithNode<VersionsArgs>),
    /// Fetch packages with their dependencies, and write septa.lock. Without a package, fetch those in septa.lock.
    Get(WithNode<GetArgs>),
    /// Print each new release until Ctrl-C.
    Subscribe(WithNode<RegistryArgs>),
}

// The arguments of one command, and those that all share.
#[derive(Args, Debug)]
pub(crate) struct WithNode<T: Args> {
    #[command(flatten)]
    pub(crate) own: T,
    #[command(flatten)]
    pub(crate) node: HomeArgs,
}

/// How to find or start the node.
#[derive(Args, Debug)]
#[command(next_help_heading = "Node")]
pub(crate) struct HomeArgs {
    /// The folder with your key, registries and store. Default: SEPTA_HOME, or ~/.septa.
    #[arg(long, value_name = "FOLDER", overrides_with = "home")]
    home: Option<OsString>,
    /// Share packages only with nodes that have this key. The home folder remembers it.
    #[arg(long, value_name = "FILE")]
    key_file: Option<OsString>,
    /// A file with the settings of septa node. Default: SEPTA_CONFIG.
    #[arg(long, value_name = "FILE")]
    config: Option<OsString>,
    #[arg(long, value_name = "NAME", help = super::node::CONGESTION_HELP)]
    congestion: Option<OsString>,
    /// Connect only with the private network of this swarm.key. The home folder remembers it.
    #[arg(long, value_name = "FILE")]
    swarm_key: Option<OsString>,
    /// Give up after waiting this long for other nodes.
    #[arg(long, default_value = "30", value_name = "TIME", value_parser = quantity::seconds)]
    pub(crate) timeout: Duration,
}

impl HomeArgs {
    /// Returns the flags that `septa node` has, too.
    pub(crate) fn flags(&self) -> NodeFlags {
        NodeFlags::given([
            ("home", &self.home),
            ("key-file", &self.key_file),
            ("config", &self.config),
            ("congestion", &self.congestion),
            ("swarm-key", &self.swarm_key),
        ])
    }
}

/// The choice of a registry.
#[derive(Args, Debug)]
pub(crate) struct RegistryArgs {
    /// Use only this registry, if you follow several.
    #[arg(long = "registry", id = "registry", value_name = "KEY", value_parser = key)]
    pub(crate) only: Option<PeerId>,
}

/// How far a change of a registry must spread.
#[derive(Args, Debug)]
pub(crate) struct SpreadArgs {
    /// With 1, fail unless another node hears of the change. With 0, do not. Default: 1, unless septa node runs.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(..=1))]
    pub(crate) copies: Option<u8>,
}

/// Arguments of `publish`.
#[derive(Args, Debug)]
#[command(disable_version_flag = true)]
pub(crate) struct PublishArgs {
    /// The folder or file. A septa.toml in the folder can hold the next seven options; a .crate file has its own.
    pub(crate) path: PathBuf,
    /// The version, such as 1.2.0.
    #[arg(long, value_parser = version)]
    pub(crate) version: Option<Version>,
    /// The name of the package. Default: that of the folder or file.
    #[arg(long)]
    pub(crate) name: Option<Name>,
    /// One line about the package.
    #[arg(long, value_name = "TEXT")]
    pub(crate) description: Option<String>,
    /// Further words by which a search finds it, separated by commas.
    #[arg(long, value_delimiter = ',')]
    pub(crate) words: Vec<String>,
    /// A category by which a search can filter, such as web::http; can be repeated.
    #[arg(long = "category", alias = "categories", value_name = "CATEGORY", value_delimiter = ',')]
    pub(crate) categories: Vec<Label>,
    /// A tag by which a search can filter; can be repeated.
    #[arg(long = "tag", alias = "tags", value_name = "TAG", value_delimiter = ',')]
    pub(crate) tags: Vec<Label>,
    /// A dependency, such as bob/json@1.4; can be repeated.
    #[arg(long, value_name = "PACKAGE", value_delimiter = ',')]
    pub(crate) needs: Vec<Spec>,
    /// Your name in a new registry. Default: your login name.
    #[arg(long = "as", value_name = "NAME", value_parser = publisher)]
    pub(crate) publisher: Option<Name>,
    /// Wait until this many other nodes have the whole package, and fail otherwise. Default: 1, unless septa node runs.
    #[arg(long, value_name = "N")]
    pub(crate) copies: Option<usize>,
    /// Let anybody who can connect read your registry from now on, without its read key.
    #[arg(long)]
    pub(crate) public: bool,
    /// List the files that would be published and check the release, but publish nothing.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// Also publish the files that git ignores, hidden files that it does not track, and keys and passwords.
    #[arg(long)]
    pub(crate) no_ignore: bool,
    #[command(flatten)]
    pub(crate) registry: RegistryArgs,
}

/// Arguments of `yank`.
#[derive(Args, Debug)]
pub(crate) struct YankArgs {
    /// The release, such as tool@1.2.0.
    #[arg(value_parser = release)]
    pub(crate) release: (Spec, Version),
    #[command(flatten)]
    pub(crate) spread: SpreadArgs,
    #[command(flatten)]
    pub(crate) registry: RegistryArgs,
}

/// Arguments of `owner`.
#[derive(Args, Debug)]
pub(crate) struct OwnerArgs {
    /// The package, such as tool.
    pub(crate) package: Spec,
    /// Let this publisher publish and yank the package, and change its owners; can be repeated.
    #[arg(long, value_name = "PUBLISHER", value_delimiter = ',')]
    pub(crate) add: Vec<Name>,
    /// End that for a publisher, whose releases and yanks so far stay; can be repeated.
    #[arg(long, value_name = "PUBLISHER", value_delimiter = ',')]
    pub(crate) remove: Vec<Name>,
    #[command(flatten)]
    pub(crate) spread: SpreadArgs,
    #[command(flatten)]
    pub(crate) registry: RegistryArgs,
}

/// Arguments of `admit`.
#[derive(Args, Debug)]
pub(crate) struct AdmitArgs {
    /// The publisher's name, as in NAME/tool. Several keys can share it.
    #[arg(value_parser = publisher)]
    pub(crate) name: Name,
    /// The key that septa follow has printed on the publisher's machine.
    #[arg(value_parser = key)]
    pub(crate) key: PeerId,
    #[command(flatten)]
    pub(crate) spread: SpreadArgs,
}

/// Arguments of `remove`.
#[derive(Args, Debug)]
pub(crate) struct RemoveArgs {
    /// The key, as septa follow lists it.
    #[arg(value_parser = key)]
    pub(crate) key: PeerId,
    /// Also undo the key's yanks, and those of its changes of owners that your node has not confirmed yet.
    #[arg(long)]
    pub(crate) stolen: bool,
    #[command(flatten)]
    pub(crate) spread: SpreadArgs,
}

/// Arguments of `unfollow`.
#[derive(Args, Debug)]
pub(crate) struct KeyArgs {
    /// The key, as septa follow lists it.
    #[arg(value_parser = key)]
    pub(crate) key: PeerId,
}

/// Arguments of `follow`.
#[derive(Args, Debug)]
pub(crate) struct FollowArgs {
    /// The registry's key, which septa publish prints.
    #[arg(value_parser = key)]
    pub(crate) key: Option<PeerId>,
    /// Where its nodes are, as HOST:PORT or multiaddrs. Default: search the local network.
    #[arg(value_delimiter = ',', value_parser = address::of_seed)]
    pub(crate) address: Vec<Multiaddr>,
    /// A file with the registry's read key, or - for standard input. The home folder remembers the key.
    #[arg(long, value_name = "FILE", requires = "key")]
    pub(crate) read_key: Option<PathBuf>,
    /// Stop using a read key. Anybody who can connect to this node can then read the registry.
    #[arg(long, requires = "key", conflicts_with = "read_key")]
    pub(crate) public: bool,
}

/// Arguments of `search`.
#[derive(Args, Debug)]
pub(crate) struct SearchArgs {
    /// Words, or their beginnings. Default: list all packages.
    pub(crate) words: Vec<String>,
    /// Only packages in this category, or in one below it; if repeated, in all of them.
    #[arg(long = "category", alias = "categories", value_name = "CATEGORY", value_delimiter = ',')]
    pub(crate) categories: Vec<Label>,
    /// Only packages with this tag; if repeated, with all of them.
    #[arg(long = "tag", alias = "tags", value_name = "TAG", value_delimiter = ',')]
    pub(crate) tags: Vec<Label>,
    #[command(flatten)]
    pub(crate) registry: RegistryArgs,
}

/// Arguments of `versions`.
#[derive(Args, Debug)]
pub(crate) struct VersionsArgs {
    /// Such as tool, alice/tool or tool@1 (only 1.x).
    pub(crate) package: Spec,
    #[command(flatten)]
    pub(crate) registry: RegistryArgs,
}

/// Arguments of `get`.
#[derive(Args, Debug)]
pub(crate) struct GetArgs {
    /// Such as tool, alice/tool@1 (the newest 1.x) or alice/tool@=1.2.0.
    pub(crate) packages: Vec<Spec>,
    /// The folder for the packages.
    #[arg(long, default_value = PACKAGES_FOLDER, value_name = "FOLDER")]
    pub(crate) into: PathBuf,
    /// Restore each package of septa.lock that differs, named or not. This deletes your changes and added files in it.
    #[arg(long)]
    pub(crate) repair: bool,
    #[command(flatten)]
    pub(crate) registry: RegistryArgs,
}

fn key(text: &str) -> Result<PeerId, &'static str> {
    let key = text.trim().parse::<PeerId>().ok().filter(|key| key.to_string().starts_with("12D3KooW"));
    key.ok_or("a key has 52 letters and digits, and begins with 12D3KooW")
}

/// Parses the name of a publisher. Only a package gets a stand-in for a name such as `_x`.
pub(crate) fn publisher(text: &str) -> Result<Name, String> {
    let name = text.parse::<Name>().map_err(|error| error.to_string())?;
    let is_stand_in = !name.as_str().eq_ignore_ascii_case(text);
    if is_stand_in { Err("the name of a publisher has a letter or a digit at each end".into()) } else { Ok(name) }
}

/// Parses a version. A git tag, such as `v1.2.0`, is one, too.
pub(crate) fn version(text: &str) -> Result<Version, &'static str> {
    text.trim().trim_start_matches('v').parse().map_err(|_| "a version has three numbers, such as 1.2.0 or 2.0.0-rc.1")
}

fn release(text: &str) -> Result<(Spec, Version), String> {
    let (name, number) = text.split_once('@').ok_or("name the version, as in tool@1.2.0")?;
    Ok((
        name.parse::<Spec>().map_err(|error| error.to_string())?,
        Version { build: Default::default(), ..version(number.trim_start_matches('='))? },
    ))
}
