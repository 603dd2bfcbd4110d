//! Cuts, stalls and failing dials.

use std::{
    collections::BTreeSet,
    net::SocketAddr,
    task::{Poll, Waker},
};

use super::Network;
use crate::{
    ids::HostId,
    pipe::{Pipe, StallId},
    plan::{DialFault, Fault, FaultKind},
};

/// An active fault that blocks data in the directions that it [cuts](Fault::cuts).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stall {
    pub(crate) fault: Fault,
    /// The only host whose datagrams it drops, if there is one.
    pub(crate) sender: Option<HostId>,
    pub(crate) why: StallId,
}

impl Stall {
    pub(super) fn cuts_tcp(&self, from: HostId, to: HostId) -> bool {
        self.why.kind != FaultKind::BlockUdp && self.fault.cuts(from, to)
    }

    pub(super) fn cuts_udp(&self, from: HostId, to: HostId) -> bool {
        self.why.kind != FaultKind::BlockTcp
            && self.sender.is_none_or(|sender| sender == from)
            && self.fault.cuts(from, to)
    }
}

/// The network's state of a dial that may be blocked.
#[derive(Default)]
pub(crate) struct Held {
    /// Its entry among the blocked dials.
    pub(crate) place: Option<u64>,
    /// The kinds of faults that blocked it and were counted.
    counted: BTreeSet<FaultKind>,
}

impl Network {
    /// Silently cuts all connections, including future ones, or restores them.
    pub(crate) fn set_cut(&self, is_cut: bool) {
        if self.lock(|state| std::mem::replace(&mut state.is_cut, is_cut)) == is_cut {
            return;
        }
        for direction in self.directions(|_| true) {
            direction.with(|pipe| if is_cut { pipe.stall(None) } else { pipe.resume(None, self.now()) });
        }
        self.wake_held_dials();
    }

    /// Silences the machine of a process. Other hosts close their connections when they crash.
    pub(crate) fn power_off(&self, host: HostId) {
        if self.lock(|state| state.ports.processes.contains(&host) && state.powered_off.insert(host)) {
            for input in self.directions(|(_, to)| to == host) {
                input.power_off_receiver();
            }
        }
    }

    /// Lets a machine answer again. It resets its former connections when they carry something.
    pub(crate) fn power_on(&self, host: HostId) {
        if self.lock(|state| state.powered_off.remove(&host)) {
            for input in self.directions(|(_, to)| to == host) {
                input.power_on_receiver();
            }
            self.wake_held_dials();
        }
    }

    pub(crate) fn has_power(&self, host: HostId) -> bool {
        self.lock(|state| !state.powered_off.contains(&host))
    }

    /// Resets every connection.
    pub(crate) fn reset_all(&self) {
        for way in self.directions(|_| true).iter() {
            way.with(|pipe| pipe.reset_at_once(self.now()));
        }
    }

    /// Blocks the directions of a fault, including dials, until [`resume`](Self::resume) is called.
    pub(crate) fn stall(&self, stall: Stall) {
        self.lock(|state| state.stalls.push(stall));
        self.directions(|(from, to)| stall.cuts_tcp(from, to))
            .iter()
            .for_each(|way| way.with(|pipe| pipe.stall(Some(stall.why))));
    }

    pub(crate) fn resume(&self, stall: Stall) {
        let was_stalled = self.lock(|state| {
            let place = state.stalls.iter().position(|other| *other == stall)?;
            Some(state.stalls.remove(place))
        });
        if was_stalled.is_some() {
            let directions = self.directions(|(from, to)| stall.cuts_tcp(from, to));
            for way in directions.iter() {
                way.with(|pipe| pipe.resume(Some(stall.why), self.now()));
            }
            self.wake_held_dials();
        }
    }

    /// Makes all dials to a host fail until [`heal_dials`](Self::heal_dials) is called.
    pub(crate) fn fail_dials(&self, to: HostId, how: DialFault) {
        self.lock(|state| state.dial_faults.push((to, how)));
    }

    pub(crate) fn heal_dials(&self, to: HostId, how: DialFault) {
        self.lock(|state| {
            if let Some(place) = state.dial_faults.iter().position(|fault| *fault == (to, how)) {
                state.dial_faults.remove(place);
            }
        });
    }

    /// Cancels everything that faults were still to do to connections.
    pub(crate) fn cancel_faults(&self) {
        for way in self.directions(|_| true).iter() {
            way.with(Pipe::cancel_faults);
        }
    }

    /// Lets a dial pass in these directions, or wakes it when it can ask again.
    ///
    /// Counts each kind of fault that blocks it, whether the fault was active from the start or began later.
    pub(crate) fn pass(&self, ways: &[(HostId, HostId)], held: &mut Held, waker: &Waker) -> Poll<()> {
        self.lock(|state| {
            let cut_way =
                |stall: &Stall| Some((stall.why.kind, *ways.iter().find(|way| stall.cuts_tcp(way.0, way.1))?));
            let mut held_by = state.stalls.iter().filter_map(cut_way).peekable();
            let has_power = ways.iter().all(|(_, to)| !state.powered_off.contains(to));
            if held_by.peek().is_none() && !state.is_cut && has_power {
                if let Some(place) = held.place.take() {
                    state.held_dials.remove(&place);
                }
                return Poll::Ready(());
            }
            held_by
                .filter(|(kind, _)| held.counted.insert(*kind))
                .for_each(|(kind, (from, to))| self.sink.fired_between(kind, from, to));
            let place = held.place.get_or_insert_with(|| {
                state.last_held_dial += 1;
                state.last_held_dial
            });
            state.held_dials.insert(*place, waker.clone());
            Poll::Pending
        })
    }

    /// Removes a blocked dial that was abandoned.
    pub(crate) fn forget_dial(&self, place: u64) {
        drop(self.lock(|state| state.held_dials.remove(&place)));
    }

    /// Wakes the blocked dials, because a fault has ended.
    fn wake_held_dials(&self) {
        let held = self.lock(|state| std::mem::take(&mut state.held_dials));
        held.into_values().for_each(Waker::wake);
    }

    /// Returns the fault that a dial meets, if any. Counts the fault if it changes the result of the dial.
    pub(crate) fn dial_fault(&self, host: HostId, to: HostId, remote: SocketAddr) -> Option<DialFault> {
        let (fault, is_accepting) = self.lock(|state| {
            // Faults do not affect connections of a host to itself.
            let affects = |(faulty, _): &&(HostId, DialFault)| *faulty == to && host != to;
            let fault = state.dial_faults.iter().find(affects).map(|(_, how)| *how);
            (fault, state.is_accepting(to, remote))
        });
        let fault = fault?;
        match fault {
            // The dial would be refused anyway.
            DialFault::Refused | DialFault::BacklogFull if !is_accepting => {}
            _ => self.sink.fired_between(fault.kind(), host, to),
        }
        Some(fault)
    }
}
