//! Turns an application into a scenario.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use septa_sim::{Failed, Run, Scenario};

use crate::host::{Host, Shared};

/// How long recovery can take. After a minute of failed dials, a node waits about as long again before the next one.
const RECOVERY: Duration = Duration::from_secs(120);

/// An application.
///
/// All hosts share the value, and it survives their crashes. So it holds only `is_fixed` and the records that the check
/// of the promise needs. The state of a host is in the variables of [`run`](Self::run), and on its disk.
pub(crate) trait App: Send + Sync + 'static {
    const NAME: &str;
    const HOSTS: u32;
    /// The promise that the bug breaks.
    const PROMISE: &str;

    fn new(is_fixed: bool) -> Self;

    /// Runs on each host, and again after each of its crashes.
    fn run(&self, host: &Host) -> impl Future<Output = ()> + Send;

    /// Checks a promise that only has to hold some time after the faults and the workload have ended.
    fn settled(&self) -> Result<(), String> {
        Ok(())
    }
}

/// An application with its bug, or its fixed twin. It has no menu of its own, so it gets the standard faults.
#[derive(Debug)]
pub struct Exhibit {
    /// The promise that the bug breaks, as [`Failed::cause`] reports it.
    pub promise: &'static str,
    name: String,
    hosts: u32,
    is_fixed: bool,
    play: fn(bool, &Run<'_>) -> Result<(), Failed>,
}

impl Exhibit {
    pub(crate) fn twins<A: App>() -> [Self; 2] {
        [(false, ""), (true, "-fixed")].map(|(is_fixed, suffix)| Self {
            promise: A::PROMISE,
            name: format!("{}{suffix}", A::NAME),
            hosts: A::HOSTS,
            is_fixed,
            play: play::<A>,
        })
    }
}

impl Scenario for Exhibit {
    fn name(&self) -> &str {
        &self.name
    }

    fn nodes(&self) -> u32 {
        self.hosts
    }

    fn max_nodes(&self) -> u32 {
        self.hosts
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        (self.play)(self.is_fixed, run)
    }
}

fn play<A: App>(is_fixed: bool, run: &Run<'_>) -> Result<(), Failed> {
    let app = Arc::new(A::new(is_fixed));
    let shared = Arc::new(Shared::new(&run.simulation, A::HOSTS, A::PROMISE));
    for number in 1..=A::HOSTS {
        let (app, shared) = (app.clone(), shared.clone());
        run.simulation.boot(&format!("host {number}"), move |boot| {
            let (app, shared) = (app.clone(), shared.clone());
            async move { app.run(&Host::start(number, boot, shared).await).await }
        });
    }

    run.chaos()?;
    shared.has_users.store(false, Relaxed);
    // An application that does nothing breaks no promise, so it must also prove that it works.
    shared.progress.store(0, Relaxed);
    run.eventually("the application works again", RECOVERY, || match shared.progress.load(Relaxed) {
        3.. => Ok(()),
        steps => Err(format!("it made {steps} of 3 steps")),
    })?;
    run.eventually(A::PROMISE, RECOVERY, || app.settled())
}
