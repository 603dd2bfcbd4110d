//! A rolling update with one spare host, while every ready instance writes.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use septa_cluster::Status;

use super::fleet::{Deployment, Fleet, Pod, SECOND, require};
use crate::{
    Coverage, Failed,
    suite::{
        coverage,
        setup::{draw, lock},
    },
};

/// The keys whose writes have succeeded. Each is its own value. `None` once the writers must stop.
type Written = Arc<Mutex<Option<Vec<String>>>>;

pub(super) fn play(fleet: &Fleet<'_>) -> Result<(), Failed> {
    let (simulation, hosts) = (&fleet.run.simulation, fleet.hosts);
    let written: Written = Arc::new(Mutex::new(Some(Vec::new())));
    let (log, coverage) = (written.clone(), fleet.run.coverage.clone());
    let deployment = Deployment::new(move |pod| pod.spawn("writer", write(pod.clone(), log.clone(), coverage.clone())));
    (1..hosts).for_each(|place| fleet.assign(place, &deployment));
    fleet.settle()?;
    simulation.run_for(2 * SECOND)?;

    let (plan, began) = (fleet.run.plan, simulation.now());
    let run_until = |at| simulation.run_for(began.saturating_add(at).saturating_duration_since(simulation.now()));
    simulation.play(&plan.faults)?;
    for place in 1..hosts {
        // On fast links a step is so short that it would rarely meet a fault by chance.
        run_until(plan.faults.get(place * plan.faults.len() / hosts).map_or(Duration::ZERO, |fault| fault.at))?;
        fleet.replace(place - 1, &deployment)?;
        // Readiness is all that an orchestrator sees.
        fleet.eventually("a new instance gets ready", |pod, _| {
            require(pod.cluster.is_ready(), || format!("{:?}", pod.cluster.problems()))
        })?;
        fleet.retire(place)?;
    }
    run_until(plan.heal)?;
    simulation.heal();
    let keys = lock(&written).take().unwrap_or_default();
    fleet.settle_after_faults()?;

    fleet.eventually("a rolling update keeps the state", |pod, _| {
        let missing = keys.iter().find(|key| !matches!(pod.cluster.state().get::<String>(key), Ok(Some(_))));
        missing.map_or(Ok(()), |key| Err(format!("{key} is missing")))
    })?;
    let pods = fleet.pods();
    let mut reads = keys.iter().zip(pods.iter().cycle());
    reads.try_for_each(|(key, pod)| fleet.expect("a rolling update keeps the cache", pod, key, Some(key)))
}

async fn write(pod: Pod, written: Written, coverage: Coverage) {
    let mut rng = pod.node.runtime().seed().public_stream();
    for turn in (0_u64..).take_while(|_| pod.node.health().is_running && lock(&written).is_some()) {
        let (key, members) = (format!("{}.{}.{turn}", pod.place + 1, pod.life), pod.cluster.members());
        if pod.cluster.is_ready()
            && pod.cluster.state().set(&key, &key).is_ok()
            && pod.cache.put(&key, &key).await.is_ok()
            && let Some(keys) = &mut *lock(&written)
        {
            keys.push(key);
            if members.iter().any(|member| member.status != Status::Active) {
                coverage.note(coverage::WRITTEN_IN_HAND_OFF);
            }
        }
        // All pods together write about ten keys a second.
        let pause = draw(&mut rng, 200 * members.len().max(1) as u64);
        pod.node.runtime().sleep(Duration::from_millis(pause)).await;
    }
}
