//! Plays the faults of a host's path.

use std::{num::NonZeroU32, time::Duration};

use super::{Network, Stall, State};
use crate::{
    ids::HostId,
    link::Throttle,
    nat::{Router, addresses::Owner},
    pipe::StallId,
    plan::{Fault, PathFault},
};

impl Network {
    pub(crate) fn begin_path_fault(&self, number: u64, host: NonZeroU32, how: PathFault, length: Duration) {
        let id = host.get();
        let now = self.now();
        let owner = self.topology(|topology| topology.outermost(id));

        match how {
            PathFault::BlockUdp | PathFault::BlockUdpFrom | PathFault::BlockTcp => self.stall(block(number, host, how)),
            PathFault::NewIp => {
                if self.topology(|topology| topology.addresses.begin_new_ip(now, owner)) {
                    self.forget_flows(owner);
                    self.sink.fired(how.kind(), id);
                }
            }
            PathFault::ExtraIp => {
                self.topology(|topology| topology.addresses.begin_extra_ip(now, id));
                self.sink.fired(how.kind(), id);
            }
            PathFault::RouterRestart => {
                if self.forget_flows(owner) {
                    self.sink.fired(how.kind(), id);
                }
            }
            PathFault::SlowLink(bandwidth) => {
                let throttle = Throttle { bandwidth: bandwidth.into(), until: now.saturating_add(length) };
                self.lock(|state| state.throttles.insert(number, (id, throttle)));
                self.update_throttles(id);
            }
        }
    }

    pub(crate) fn end_path_fault(&self, number: u64, host: NonZeroU32, how: PathFault) {
        let id = host.get();
        match how {
            PathFault::BlockUdp | PathFault::BlockUdpFrom | PathFault::BlockTcp => {
                self.resume(block(number, host, how))
            }
            PathFault::NewIp => {
                let owner = self.topology(|topology| topology.outermost(id));
                if self.topology(|topology| topology.addresses.end_new_ip(self.now(), owner)) {
                    self.forget_flows(owner);
                }
            }
            PathFault::ExtraIp => self.topology(|topology| topology.addresses.end_extra_ip(id)),
            PathFault::RouterRestart => {}
            PathFault::SlowLink(_) => {
                self.lock(|state| state.throttles.remove(&number));
                self.update_throttles(id);
            }
        }
    }

    /// Returns whether the router had a mapping.
    pub(crate) fn restart_router(&self, router: Router) -> bool {
        let flows = self.topology(|topology| topology.restart(router));
        for wire in flows.iter().flatten() {
            wire.go_silent();
        }
        !flows.is_empty()
    }

    /// Lets the connections of a host, or all flows through a router, die silently. Returns whether there were any.
    fn forget_flows(&self, owner: Owner) -> bool {
        match owner {
            Owner::Router(router) => self.restart_router(router),
            Owner::Host(host) => {
                let outputs = self.directions(|(from, to)| from == host && to != host);
                for output in outputs.iter() {
                    output.silence_connection();
                }
                !outputs.is_empty()
            }
        }
    }

    fn update_throttles(&self, host: HostId) {
        for direction in self.directions(|(from, to)| from == host || to == host) {
            let (from, to) = direction.with(|pipe| (pipe.sender(), pipe.receiver()));
            let throttle = self.lock(|state| state.throttle(from, to));
            direction.with(|pipe| pipe.throttle(throttle));
        }
    }
}

impl State {
    /// Returns the tightest throttle between two hosts, if it is slower than the link.
    pub(super) fn throttle(&self, from: HostId, to: HostId) -> Option<Throttle> {
        let on_path = self.throttles.values().filter(|(host, _)| from != to && [from, to].contains(host));
        let tightest = on_path.map(|(_, throttle)| *throttle).min_by_key(|throttle| throttle.bandwidth)?;
        self.common.options.bandwidth.is_none_or(|link| tightest.bandwidth < link).then_some(tightest)
    }
}

/// A blocked transport is an isolation whose kind spares the other transport.
fn block(number: u64, host: NonZeroU32, how: PathFault) -> Stall {
    let sender = (how == PathFault::BlockUdpFrom).then_some(host.get());
    Stall { fault: Fault::Isolate { host }, sender, why: StallId { number, kind: how.kind() } }
}
