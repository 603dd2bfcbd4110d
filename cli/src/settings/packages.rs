//! The settings of a node with a home folder.

use super::{
    Layers,
    limits::{self, BookStorage},
};
use crate::{
    args::{address, quantity},
    identity_file, key_file,
    packages::{Home, Options},
};

/// The settings that mean nothing to a member of a cluster.
pub(super) const OF_PACKAGES: [&str; 3] = ["keep", "mirror", "cargo"];

/// Whether `septa node` serves packages. One with only a socket of its own does not, so that many can run side by side.
pub(super) fn are_served(layers: &Layers) -> bool {
    !layers.has("cluster")
        && (!layers.has("socket") || layers.has("home") || OF_PACKAGES.iter().any(|name| layers.has(name)))
}

pub(super) fn home(layers: &mut Layers) -> Option<Home> {
    let given = layers.path("home", |path| Ok(path.to_owned()));
    given.map(Home).or_else(Home::usual)
}

pub(super) fn options(layers: &mut Layers, is_temporary: bool) -> Options {
    let listen = layers.list("listen", address::to_listen_on_both);
    let is_local =
        !listen.is_empty() && listen.iter().filter_map(|it| it.address.socket()).all(|(_, at)| at.ip().is_loopback());
    Options {
        home: home(layers).unwrap_or_else(|| {
            layers.mistakes.push("this user has no home folder; pass --home FOLDER".to_owned());
            Home::default()
        }),
        identity: layers.path("identity", |path| identity_file::check(path).map(|()| path.to_owned())),
        key: layers.path("key-file", key_file::load),
        second_key: layers.path("second-key-file", key_file::load),
        swarm_key: layers.path("swarm-key", key_file::load_swarm_key),
        seeds: layers.list("seed", address::of_seed),
        dht: super::dht::read(layers),
        mdns: !layers.one("no-mdns", switch).unwrap_or(is_local),
        keep: layers.one("keep", keep),
        mirror: layers.one("mirror", switch).unwrap_or_default(),
        port_map: layers.one("port-map", switch).unwrap_or_default(),
        limits: limits::read(layers, 0, BookStorage::File),
        listen,
        websocket: Default::default(),
        announce: Vec::new(),
        is_temporary,
    }
}

fn keep(text: &str) -> Result<u64, String> {
    // A forgotten unit would empty the store.
    let bytes = Some(quantity::bytes(text)?).filter(|bytes| !(1..64 << 10).contains(bytes));
    bytes.ok_or_else(|| "write 0 or at least 64k, with its unit, such as 100G".to_owned())
}

pub(super) fn switch(text: &str) -> Result<bool, String> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Ok(true),
        "false" | "no" | "off" | "0" => Ok(false),
        _ => Err("write true or false".to_owned()),
    }
}
