//! Lets a program end its own process, and strike other hosts outside the plan.

use std::{
    num::NonZeroU32,
    sync::{Arc, Weak},
    time::Duration,
};

use crate::{
    event::Event,
    host::{Boot, Callback, SimHost},
    ids::HostId,
    network::Stall,
    pipe::StallId,
    plan::{Fault, FaultKind, Restart},
    world::World,
};

/// A handle of one life of a host. Its calls take effect after the current step, since a running task cannot be dropped.
#[derive(Clone, Debug)]
pub struct Control {
    world: Weak<World>,
    host: HostId,
    life: u32,
}

/// An action of one host on another. It lasts until its opposite, whatever the plan does.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Command {
    /// Cuts the power.
    Crash,
    /// Kills the process.
    Kill,
    /// Sends SIGTERM. It is done when the process has ended.
    Terminate,
    /// Kills the process if it runs, and starts it as soon as no fault of the plan keeps it down.
    Restart,
    /// Holds back all traffic.
    Isolate,
    /// Ends the isolation.
    Reconnect,
}

impl Boot {
    #[doc(hidden)]
    pub fn control(&self) -> Control {
        Control { world: self.journal.world.clone(), host: self.journal.host, life: self.restarts }
    }
}

impl Control {
    /// Ends this life, unless it has ended. `how` is the line for the timeline.
    ///
    /// Without `restart_after`, only [`Command::Restart`] starts the host again. After SIGTERM, its sender decides that.
    pub fn exit(&self, how: &str, restart_after: Option<Duration>) {
        let how = how.to_owned();
        self.after_step(move |world, host| {
            match restart_after {
                _ if host.is_terminating() => {}
                Some(delay) => {
                    host.hold();
                    world.start_after(delay, host.id, Restart::Same);
                }
                None => host.disable(),
            }
            host.stop(world, &how);
        });
    }

    /// Lets faults strike the first start of a program from now on, although the plan is played later.
    pub fn allow_early_faults(&self) {
        if let Some(world) = self.world.upgrade() {
            world.call_faults.begin();
        }
    }

    /// Whether a fault has failed a call on a file in this life.
    pub fn has_met_disk_error(&self) -> bool {
        self.world.upgrade().is_some_and(|world| world.call_faults.has_failed_in(self.host, self.life))
    }

    /// Whether the faults of the run come from a search of its calls on files.
    pub fn is_searched(&self) -> bool {
        self.world.upgrade().is_some_and(|world| world.call_faults.has_search())
    }

    /// Carries out a command on the host `target`, which must exist, and then calls `done`.
    pub fn command(&self, target: NonZeroU32, command: Command, done: impl FnOnce() + Send + 'static) {
        self.after_step(move |world, _| carry_out(world, target, command, Box::new(done)));
    }

    fn after_step(&self, work: impl FnOnce(&Arc<World>, &SimHost) + Send + 'static) {
        let Some(world) = self.world.upgrade() else { return };
        let Self { host, life, .. } = *self;
        world.defer(Box::new(move |world| {
            let host = world.host(host);
            if host.life() == life {
                work(world, &host);
            }
        }));
    }
}

fn carry_out(world: &Arc<World>, target: NonZeroU32, command: Command, done: Callback) {
    let host = world.host(target.get());
    match command {
        Command::Crash => {
            host.disable();
            host.cut_power(world, None);
        }
        Command::Kill => {
            host.disable();
            host.kill(world);
        }
        Command::Terminate => {
            host.disable();
            host.terminate(world);
            return host.after_termination(done);
        }
        Command::Restart => {
            host.kill(world);
            host.enable(world);
        }
        Command::Isolate => isolate(world, target),
        Command::Reconnect => reconnect(world, target),
    }
    done();
}

fn isolate(world: &World, host: NonZeroU32) {
    if !world.host(host.get()).replace_isolated(true) {
        let stall = isolation(host);
        world.sink.emit(Event::FaultBegins { fault: stall.fault });
        world.network.stall(stall);
    }
}

fn reconnect(world: &World, host: NonZeroU32) {
    if world.host(host.get()).replace_isolated(false) {
        let stall = isolation(host);
        world.sink.emit(Event::FaultEnding { fault: stall.fault });
        world.network.resume(stall);
        world.sink.emit(Event::FaultEnded { fault: stall.fault });
    }
}

fn isolation(host: NonZeroU32) -> Stall {
    // The faults of plans are numbered upwards from 1, so the end of one never ends this stall.
    let number = u64::MAX - u64::from(host.get());
    Stall { fault: Fault::Isolate { host }, sender: None, why: StallId { number, kind: FaultKind::Partition } }
}
