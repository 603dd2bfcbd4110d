//! The built-in scenarios, which `septa sim` runs.

mod ageing;
mod bans;
mod calls;
mod channels;
mod cluster;
mod coverage;
mod delivery;
mod direct;
mod events;
mod exchange;
mod failover;
mod flows;
mod gossip;
mod handshakes;
mod hosted;
mod hostile;
mod label;
mod levels;
mod networks;
mod packages;
mod relays;
mod requests;
mod security;
mod service;
mod setup;
mod waiting;

use crate::Scenario;

/// Returns all built-in scenarios.
pub fn all() -> Vec<Box<dyn Scenario>> {
    let mut all = networks::all();
    all.push(Box::new(channels::Channels));
    all.push(Box::new(requests::RequestTraffic));
    all.push(Box::new(handshakes::HandshakeRaces));
    all.push(Box::new(hostile::Hostile));
    all.push(Box::new(direct::Transfer));
    all.push(Box::new(direct::IdlePeers));
    all.push(Box::new(levels::BothLevels));
    all.push(Box::new(gossip::Gossip));
    all.push(Box::new(gossip::HostileGossip));
    all.extend(service::all());
    all.push(Box::new(packages::Packages));
    all.push(Box::new(relays::Relays));
    all.push(Box::new(relays::HostileRelays));
    all.push(Box::new(delivery::Delivery));
    all.push(Box::new(failover::Failover));
    all.push(Box::new(calls::Calls));
    all.push(Box::new(ageing::Ageing::SHORT));
    all
}

/// Returns the built-in scenario with this name.
///
/// It also finds `ageing-weeks`, the long form of `ageing`, which is too slow to be among [`all`].
pub fn find(name: &str) -> Option<Box<dyn Scenario>> {
    let mut scenarios = all();
    scenarios.push(Box::new(ageing::Ageing::WEEKS));
    scenarios.into_iter().find(|scenario| scenario.name() == name)
}
