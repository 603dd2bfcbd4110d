//! Gives the same jobs to a fresh node and to the old ones, and compares their times.

use std::time::Duration;

use septa_driver::{Node, dht::Key, node::Intent};

use super::{
    app::{App, Fallible, Role, handover_key},
    network::{FRESH, IDLE_CLIENTS, MOVER, NAMES, Network},
    scale::TRIM_GRACE,
    visitors::{DIAL_PAUSE, fill_inbound},
};
use crate::{
    Failed,
    suite::setup::{self, PORT},
};

/// An old node can take twice as long as the fresh one, and this much more.
const SLACK: Duration = Duration::from_secs(3);
/// Time for the lookups with which a node joins the DHT.
const JOIN_TIME: Duration = Duration::from_secs(15);
const CLOSE_TIME: Duration = Duration::from_secs(3);

const JOBS: [Job; 8] = [Job::Accept, Job::Dial, Job::Call, Job::Send, Job::Publish, Job::Put, Job::Get, Job::Provide];

#[derive(Clone, Copy)]
enum Job {
    Accept,
    Dial,
    Call,
    Send,
    Publish,
    Put,
    Get,
    Provide,
}

impl Job {
    fn expectation(self) -> &'static str {
        match self {
            Self::Accept => "accepts a newcomer",
            Self::Dial => "reaches a peer that has moved",
            Self::Call => "makes a call",
            Self::Send => "sends a message",
            Self::Publish => "publishes a message",
            Self::Put => "puts a value",
            Self::Get => "gets a value after a rolling restart",
            Self::Provide => "provides a key",
        }
    }

    fn slack(self) -> Duration {
        match self {
            // A full node starts to look for idle connections only when it has refused a newcomer.
            Self::Accept => SLACK + TRIM_GRACE,
            _ => SLACK,
        }
    }
}

pub(super) fn compare(network: &Network<'_>) -> Result<(), Failed> {
    let simulation = &network.run.simulation;
    let mover = network.join(MOVER, setup::identity(MOVER), PORT + network.day, Role::Client)?;
    // A lookup waits for silent servers until three have responded. The fresh node is a server and stays to the end, so
    // that the old server also has three others.
    let fresh = network.join(FRESH, network.new_identity(), PORT, Role::SmallServer)?;
    simulation.run_for(JOIN_TIME)?;

    separate(network, &mover, &fresh)?;
    let fresh_times = time_jobs(network, &fresh, NAMES[FRESH], &mover)?;

    for (old, name) in network.old.iter().zip(NAMES) {
        separate(network, &mover, old)?;
        let idle_clients = network.expect("idle clients take all inbound places", fill_inbound(network, old))?;

        let old_times = time_jobs(network, old, name, &mover)?;
        for ((job, old_time), fresh_time) in JOBS.into_iter().zip(old_times).zip(&fresh_times) {
            if old_time > 2 * *fresh_time + job.slack() {
                let why = format!("the {name} {} in {old_time:?}, a fresh node in {fresh_time:?}", job.expectation());
                return Err(network.unmet("an old node is about as fast as a fresh one", why));
            }
        }

        for client in &idle_clients {
            network.shut_down(client)?;
        }
    }

    network.shut_down(&fresh.node)?;
    network.shut_down(&mover.node)
}

/// Closes the connection that the mover's lookups have made to a server, which would otherwise have nothing to dial.
fn separate(network: &Network<'_>, mover: &App, app: &App) -> Result<(), Failed> {
    network.expect("the mover disconnects", async {
        mover.node.disconnect(app.id())?;
        network.run.simulation.sleep(CLOSE_TIME).await;
        Ok(())
    })
}

/// Returns the time that `app` takes for each of the [`JOBS`].
fn time_jobs(network: &Network<'_>, app: &App, name: &str, mover: &App) -> Result<Vec<Duration>, Failed> {
    let simulation = &network.run.simulation;
    let newcomer =
        network.expect("a node starts", async { network.bare_node(IDLE_CLIENTS, network.new_identity()) })?;
    let worker = Worker { app, name, day: network.day, mover, newcomer: &newcomer };

    let mut times = Vec::new();
    for job in JOBS {
        let expectation = format!("the {name} {}", job.expectation());
        let start = simulation.now();
        network.expect(&expectation, worker.perform(job))?;
        times.push(simulation.now().saturating_duration_since(start));
        network.expect(&expectation, worker.confirm(job))?;
    }

    network.shut_down(&newcomer)?;
    Ok(times)
}

/// A node that does the jobs, and its peers in them.
struct Worker<'a> {
    app: &'a App,
    name: &'a str,
    day: u16,
    mover: &'a App,
    newcomer: &'a Node,
}

impl Worker<'_> {
    async fn perform(&self, job: Job) -> Fallible {
        let Self { app, mover, newcomer, .. } = self;
        match job {
            Job::Accept => {
                app.introduce_to(newcomer, Intent::Dormant)?;
                // A full node can refuse after the handshake, when the dialer already counts as connected.
                while app.node.connection(&newcomer.peer_id()).is_none() {
                    let _ = newcomer.connect(app.id()).await;
                    newcomer.runtime().sleep(DIAL_PAUSE).await;
                }
            }
            Job::Dial => {
                if app.node.connection(&mover.id()).is_some() {
                    return Err("the peer is connected already, so the job would test nothing".into());
                }
                app.dht.find_peer(mover.id()).await?.ok_or("the peer was not found")?;
                app.node.connect(mover.id()).await?;
                // Otherwise visitors would push the mover out of the small book, with all its former addresses.
                app.node.protect(mover.id(), true)?;
            }
            Job::Call => app.call(mover, &self.text()).await?,
            Job::Send => app.send(mover, &self.text()).await?,
            Job::Publish => app.publish(mover, &self.text()).await?,
            Job::Put => {
                app.dht.put(self.value_key(), self.text()).await?;
            }
            Job::Get => app.expect_value(handover_key(), &self.day.to_string()).await?,
            Job::Provide => {
                app.dht.provide(self.provided_key()).await?;
            }
        }
        Ok(())
    }

    /// Checks that another node finds the record of a job, and ends its renewal.
    async fn confirm(&self, job: Job) -> Fallible {
        match job {
            Job::Put => {
                self.mover.expect_value(self.value_key(), &self.text()).await?;
                self.app.dht.unpublish(&self.value_key());
            }
            Job::Provide => {
                let providers = self.mover.dht.find_holders(self.provided_key(), 1).await?;
                if !providers.iter().any(|provider| provider.id == self.app.id()) {
                    return Err("no server names the provider".into());
                }
                self.app.dht.withdraw(&self.provided_key());
            }
            _ => {}
        }
        Ok(())
    }

    fn text(&self) -> String {
        format!("{} on day {}", self.name, self.day)
    }

    /// The same on each day, so that a put has to replace an older value.
    fn value_key(&self) -> Key {
        Key::sha256(self.name.as_bytes())
    }

    /// New on each day, so that an older record cannot hide a failure.
    fn provided_key(&self) -> Key {
        Key::sha256(self.text().as_bytes())
    }
}
