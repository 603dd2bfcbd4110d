//! Hosts on which instances are deployed, as an orchestrator would do it.

use std::{
    collections::{BTreeMap, BTreeSet},
    error::Error,
    fmt::Display,
    sync::{Arc, Mutex},
    time::Duration,
};

use septa_cluster::{Config, Event, Status};
use septa_core::group::Key;
use septa_core::{Multiaddr, multiaddr::Protocol};
use septa_driver::{
    Node,
    cluster::{Cache, CacheOptions, Cluster, ClusterOptions},
};

use crate::suite::security::Security;
use crate::{
    Boot, Failed, Run,
    plan::{Fault, Restart, Timed},
    suite::setup::{self, lock},
};

pub(super) const SECOND: Duration = Duration::from_secs(1);
/// Time limit for members to agree. It covers a dial that hangs, a pause between dials and a hand-off.
pub(super) const SETTLING: Duration = Duration::from_secs(60);
/// The seed of all instances. It resolves to every host, whatever runs there.
const DOMAIN: &str = "pods.test";

/// What a host runs each time it starts.
#[derive(Clone)]
pub(super) struct Deployment {
    pub(super) name: &'static str,
    pub(super) key: u8,
    pub(super) on_start: Arc<dyn Fn(&Pod) + Send + Sync>,
}

impl Deployment {
    pub(super) fn new(on_start: impl Fn(&Pod) + Send + Sync + 'static) -> Self {
        Self { name: "shop", key: 1, on_start: Arc::new(on_start) }
    }
}

/// One life of an instance.
#[derive(Clone)]
pub(super) struct Pod {
    pub(super) place: usize,
    pub(super) life: u32,
    /// Equal for pods that belong in one cluster. It is also the member's version.
    pub(super) service: String,
    pub(super) node: Node,
    pub(super) cluster: Cluster,
    pub(super) cache: Cache,
}

impl Pod {
    async fn start(
        place: usize,
        deployment: &Deployment,
        security: Security,
        boot: Boot,
    ) -> Result<Self, Box<dyn Error + Send + Sync>> {
        let node = Node::builder(boot.identity)
            .connection_config(security.config())
            .storage(boot.storage)
            .build(boot.runtime)?;
        node.bind(&setup::addr(security.transport, place)).await?;
        let mut config = Config::default();
        // A round trip over the slowest link takes longer than the default.
        config.cache.failover_timeout = 2 * SECOND;
        let service = format!("{}-{}", deployment.name, deployment.key);
        let own = setup::addr(security.transport, place);
        let seeds = Multiaddr::from_protocols([Protocol::Dns4(DOMAIN)].into_iter().chain(own.protocols().skip(1)))?;
        let options = ClusterOptions::new(deployment.name, Key::from_bytes([deployment.key; 32]))
            .config(config)
            // Long enough for a hand-off in `cluster-slow-link`.
            .leave_timeout(5 * SETTLING)
            .seeds([seeds])
            .version(&service);
        let cluster = Cluster::start(&node, options)?;
        let (cache, mut events) = (cluster.cache("prices", CacheOptions::default())?, cluster.events());
        let pod = Self { place, life: boot.restarts, service, node, cluster, cache };
        pod.spawn("journal", async move {
            while let Some(event) = events.next().await {
                // The hash of a run must not depend on the wording of a problem.
                if let Event::Member(event) = event {
                    boot.journal.note(&event.to_string());
                }
            }
        });
        Ok(pod)
    }

    pub(super) fn spawn(&self, name: &str, task: impl Future<Output = ()> + Send + 'static) {
        self.node.runtime().spawn(name, Box::pin(task));
    }

    pub(super) fn unmet(&self, wish: &str, why: impl Display) -> Failed {
        Failed::Unmet { wish: wish.to_owned(), why: format!("node {}: {why}", self.place + 1) }
    }
}

pub(super) struct Fleet<'r> {
    pub(super) run: &'r Run<'r>,
    pub(super) hosts: usize,
    deployments: Arc<Mutex<BTreeMap<usize, Deployment>>>,
    /// The latest pod of each place.
    pods: Arc<Mutex<BTreeMap<usize, Pod>>>,
}

impl<'r> Fleet<'r> {
    /// Creates idle hosts.
    pub(super) fn boot(run: &'r Run<'r>, hosts: usize) -> Self {
        let fleet = Self { run, hosts, deployments: Arc::default(), pods: Arc::default() };
        let security = Security::of(run);
        for place in 0..hosts {
            let (deployments, pods, referee) =
                (fleet.deployments.clone(), fleet.pods.clone(), run.simulation.referee());
            run.simulation.boot(&format!("node {}", place + 1), move |boot| {
                let (deployments, pods, referee) = (deployments.clone(), pods.clone(), referee.clone());
                async move {
                    let Some(deployment) = lock(&deployments).get(&place).cloned() else { return };
                    match Pod::start(place, &deployment, security, boot).await {
                        Ok(pod) => {
                            (deployment.on_start)(&pod);
                            lock(&pods).insert(place, pod);
                        }
                        Err(error) => referee.blame("an instance can start", error.to_string()),
                    }
                }
            });
        }
        run.simulation.add_name(DOMAIN, (1..).take(hosts).map(|host| run.simulation.ip(host)).collect());
        fleet.always("clusters do not merge", |pod| pod.cluster.members().iter().all(|it| it.version == pod.service));
        fleet.always("no task of a node panics", |pod| pod.node.health().panicked_tasks == 0);
        fleet
    }

    /// Sets what a host runs from its next start on. Hosts first start when the simulation runs.
    pub(super) fn assign(&self, place: usize, deployment: &Deployment) {
        lock(&self.deployments).insert(place, deployment.clone());
    }

    /// Kills what runs at a place, and starts a pod with a new identity at the same address.
    pub(super) fn replace(&self, place: usize, deployment: &Deployment) -> Result<(), Failed> {
        self.assign(place, deployment);
        self.inject(Fault::Crash { host: setup::number(place), restart: Restart::New })
    }

    /// Lets a fault begin and end.
    pub(super) fn inject(&self, fault: Fault) -> Result<(), Failed> {
        let length = Duration::from_millis(1);
        self.run.simulation.play(&[Timed { at: Duration::ZERO, length, fault }])?;
        Ok(self.run.simulation.run_for(2 * length)?)
    }

    pub(super) fn pods(&self) -> Vec<Pod> {
        lock(&self.pods).values().cloned().collect()
    }

    /// Adds an invariant that every pod must keep.
    pub(super) fn always(&self, name: &str, holds: fn(&Pod) -> bool) {
        let pods = self.pods.clone();
        self.run.simulation.add_invariant(name, (20 * self.hosts * self.hosts) as u64, move |_| {
            lock(&pods).values().find(|pod| !holds(pod)).map_or(Ok(()), |pod| Err(format!("node {}", pod.place + 1)))
        });
    }

    /// Waits until `holds` succeeds for every pod. It also gets all pods of the same service.
    pub(super) fn eventually(
        &self,
        wish: &str,
        holds: impl Fn(&Pod, &[&Pod]) -> Result<(), String>,
    ) -> Result<(), Failed> {
        self.run.eventually(wish, SETTLING, || {
            let pods = self.pods();
            require(pods.len() == lock(&self.deployments).len(), || "a pod has not started".to_owned())?;
            pods.iter().try_for_each(|pod| {
                let service: Vec<&Pod> = pods.iter().filter(|other| other.service == pod.service).collect();
                holds(pod, &service).map_err(|why| format!("node {}: {why}", pod.place + 1))
            })
        })
    }

    /// Waits until the pods of each service are ready, linked, and each other's only members.
    pub(super) fn settle(&self) -> Result<(), Failed> {
        self.eventually("all instances see the same members", |pod, service| {
            let expected: BTreeSet<_> = service.iter().map(|it| (it.node.peer_id(), Status::Active)).collect();
            let seen: BTreeSet<_> = pod.cluster.members().iter().map(|it| (it.peer, it.status)).collect();
            let linked = pod.cluster.stats().members.linked;
            require(pod.cluster.is_ready() && seen == expected && linked + 1 == seen.len(), || {
                format!("{linked} links to {seen:?}, with the problems {:?}", pod.cluster.problems())
            })
        })
    }

    /// Works like [`settle`](Self::settle), after the time for which a link that a fault has silenced looks intact.
    pub(super) fn settle_after_faults(&self) -> Result<(), Failed> {
        self.run.simulation.run_for(Config::default().loss_timeout + 2 * SECOND)?;
        self.settle()
    }

    /// Checks that a pod reads this value from the cache.
    pub(super) fn expect(&self, wish: &str, pod: &Pod, key: &str, value: Option<&str>) -> Result<(), Failed> {
        match self.run.simulation.block_on(pod.cache.get::<String>(key))? {
            Ok(read) if read.as_deref() == value => Ok(()),
            read => Err(pod.unmet(wish, format_args!("{key} is {read:?}, not {value:?}"))),
        }
    }

    /// Lets the pod at a place leave its cluster, and shuts down its node.
    pub(super) fn retire(&self, place: usize) -> Result<(), Failed> {
        lock(&self.deployments).remove(&place);
        let Some(pod) = lock(&self.pods).remove(&place) else { return Ok(()) };
        self.run
            .simulation
            .block_on(pod.cluster.leave())?
            .map_err(|error| pod.unmet("an instance can leave", error))?;
        let _ = self.run.simulation.block_on(pod.node.shutdown_gracefully(5 * SECOND))?;
        Ok(())
    }

    pub(super) fn shut_down(&self) -> Result<(), Failed> {
        (0..self.hosts).try_for_each(|place| self.retire(place))?;
        let simulation = &self.run.simulation;
        self.run.eventually("no task is left", SETTLING, || {
            let is_idle = (0..self.hosts).all(|place| simulation.tasks_of(setup::number(place)) == 0);
            require(is_idle, || simulation.live_tasks().join(", "))
        })
    }
}

pub(super) fn require(holds: bool, why_not: impl FnOnce() -> String) -> Result<(), String> {
    holds.then_some(()).ok_or_else(why_not)
}
