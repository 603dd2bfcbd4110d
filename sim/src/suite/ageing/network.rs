//! The hosts, and the four nodes that stay: two that age, and two DHT servers that restart.

use std::{fmt::Display, sync::Arc, time::Duration};

use septa_core::{Identity, yamux::KeepAlive};
use septa_driver::{Node, node::Intent, runtime::Runtime};

use super::{
    app::{App, Fallible, Role, SHUTDOWN_TIMEOUT},
    scale::Scale,
};
use crate::{
    Failed, Run, ip_of,
    plan::{Fault, Timed},
    suite::{
        coverage,
        security::Security,
        setup::{self, PORT},
        waiting::within,
    },
};

/// The names of the hosts, by place. Short-lived nodes share hosts, so that the simulator's own heap does not grow.
pub(super) const NAMES: [&str; 8] =
    ["old server", "old client", "server 1", "server 2", "visitors", "idle clients", "fresh node", "mover"];
pub(super) const HOSTS: u32 = NAMES.len() as u32;
/// The number of nodes that stay. They have the first places.
pub(super) const RESIDENTS: u32 = 4;
pub(super) const OLD_SERVER: usize = 0;
pub(super) const OLD_CLIENT: usize = 1;
const SERVERS: [usize; 2] = [2, 3];
pub(super) const VISITORS: usize = 4;
pub(super) const IDLE_CLIENTS: usize = 5;
pub(super) const FRESH: usize = 6;
pub(super) const MOVER: usize = 7;

const STEP_TIMEOUT: Duration = Duration::from_secs(120);
const MAX_OUTAGE_SECONDS: u64 = 400;
/// Enough for the longest backoff of a kept peer.
const RECOVERY: Duration = Duration::from_secs(600);
/// The time that a restarted server gets for each value that is handed to it, over the slowest link.
const HANDOVER_TIME: Duration = Duration::from_secs(2);

pub(super) struct Network<'r> {
    pub(super) run: &'r Run<'r>,
    pub(super) scale: Scale,
    /// Counts from 1.
    pub(super) day: u16,
    /// By place.
    pub(super) old: Vec<App>,
    servers: Vec<App>,
    hosts: Vec<Arc<dyn Runtime>>,
}

impl<'r> Network<'r> {
    pub(super) fn start(run: &'r Run<'r>, scale: Scale) -> Result<Self, Failed> {
        let mut network = Self { run, scale, day: 1, old: Vec::new(), servers: Vec::new(), hosts: Vec::new() };
        for name in NAMES {
            network.hosts.push(run.simulation.host(name));
        }

        for place in SERVERS {
            let server = network.join(place, setup::identity(place), PORT, Role::RestartingServer)?;
            network.servers.push(server);
        }
        for (place, role) in [(OLD_SERVER, Role::SmallServer), (OLD_CLIENT, Role::Client)] {
            let old = network.join(place, setup::identity(place), PORT, role)?;
            network.old.push(old);
        }
        Ok(network)
    }

    /// Runs the simulation until `step` ends. An error or a timeout fails the run.
    pub(super) fn expect<T>(&self, expectation: &str, step: impl Future<Output = Fallible<T>>) -> Result<T, Failed> {
        match self.run.simulation.block_on(within(&*self.hosts[FRESH], STEP_TIMEOUT, step))? {
            Some(result) => result.map_err(|error| self.unmet(expectation, error)),
            None => Err(self.unmet(expectation, "timed out")),
        }
    }

    pub(super) fn unmet(&self, expectation: &str, why: impl Display) -> Failed {
        Failed::Unmet { wish: expectation.to_owned(), why: format!("day {}: {why}", self.day) }
    }

    pub(super) fn new_identity(&self) -> Identity {
        self.run.coverage.note(coverage::NEW_KEY);
        Identity::from_ed25519_seed(self.run.simulation.draw_seed("identity").secret_stream().next_key())
    }

    /// Starts a node without an application.
    pub(super) fn bare_node(&self, place: usize, identity: Identity) -> Fallible<Node> {
        let mut connection = Security::of(self.run).config();
        Arc::make_mut(&mut connection.yamux).keep_alive =
            Some(KeepAlive { interval: self.scale.heartbeat, ..KeepAlive::default() });
        let builder = Node::builder(identity).config(self.scale.node()).connection_config(connection);
        Ok(builder.build(self.hosts[place].clone())?)
    }

    /// Starts an application that keeps the restarting servers, and waits until they are in its routing table.
    pub(super) fn join(&self, place: usize, identity: Identity, port: u16, role: Role) -> Result<App, Failed> {
        self.expect("a node joins", async {
            let addr = self.run.transport.at((ip_of(setup::number(place).get(), false), port).into());
            let app = App::start(self.bare_node(place, identity)?, addr, role, self.scale).await?;
            for server in &self.servers {
                server.introduce_to(&app.node, Intent::Persistent)?;
            }
            app.dht.wait_for_peers(self.servers.len()).await?;
            Ok(app)
        })
    }

    pub(super) fn shut_down(&self, node: &Node) -> Result<(), Failed> {
        let _ = self.run.simulation.block_on(node.shutdown_gracefully(SHUTDOWN_TIMEOUT))?;
        Ok(())
    }

    pub(super) fn isolate(&self, place: usize, length: Duration) -> Result<(), Failed> {
        let fault = Fault::Isolate { host: setup::number(place) };
        Ok(self.run.simulation.play(&[Timed { at: Duration::ZERO, length, fault }])?)
    }

    /// Cuts off one of the nodes that stay, and waits until the network has recovered.
    pub(super) fn play_outage(&self) -> Result<(), Failed> {
        let mut rng = self.run.simulation.draw_seed("outage").public_stream();
        let length = Duration::from_secs(1 + setup::draw(&mut rng, MAX_OUTAGE_SECONDS));
        self.isolate(usize::from(self.day - 1) % RESIDENTS as usize, length)?;
        self.run.simulation.run_for(length + self.scale.heartbeat)?;
        self.reconnect()
    }

    /// Restarts the servers in turn, without their records.
    pub(super) fn restart_servers(&mut self) -> Result<(), Failed> {
        for place in SERVERS {
            let stopped = self.servers.remove(0);
            self.shut_down(&stopped.node)?;
            let server = self.join(place, setup::identity(place), PORT, Role::RestartingServer)?;
            self.servers.push(server);

            self.reconnect()?;
            // The jobs have values too, and a handover begins with a delay.
            self.run.simulation.run_for(HANDOVER_TIME * (self.scale.visitors() as u32 + 10))?;
        }
        Ok(())
    }

    pub(super) fn dials_of_old_nodes(&self) -> u64 {
        self.old.iter().map(|old| old.node.stats().counters.dials_begun).sum()
    }

    fn reconnect(&self) -> Result<(), Failed> {
        self.run.eventually("kept peers reconnect", RECOVERY, || {
            for (app, name) in self.old.iter().chain(&self.servers).zip(NAMES) {
                let mut others = self.servers.iter().filter(|server| server.id() != app.id());
                if others.any(|server| app.node.connection(&server.id()).is_none()) {
                    return Err(format!("day {}: '{name}' lacks a server", self.day));
                }
            }
            Ok(())
        })
    }
}
