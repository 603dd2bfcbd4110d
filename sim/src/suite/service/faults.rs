//! Clusters that recover from every kind of fault.

use super::{
    fleet::{Deployment, Fleet, Pod, SECOND, require},
    workload::{CACHE_KEYS, CONTENDED, Workload},
};
use crate::{
    Failed,
    plan::Fault,
    suite::{coverage, setup},
};

/// A difference of wall clocks, in seconds, that is beyond the limit whatever the links delay.
const FAR_OFF: u64 = 2 * septa_cluster::MAX_SKEW.as_secs();

/// The faults begin while the instances are still looking for each other.
pub(super) fn one_cluster(fleet: &Fleet<'_>) -> Result<(), Failed> {
    let workload = Workload::new(fleet.run);
    (0..fleet.hosts).for_each(|place| fleet.assign(place, &workload.deployment()));
    recover(fleet, &workload)
}

/// A member is killed, and its address goes to a cluster that differs only in its name or only in its key.
pub(super) fn two_clusters(fleet: &Fleet<'_>) -> Result<(), Failed> {
    let workload = Workload::new(fleet.run);
    let ours = workload.deployment();
    let theirs = match fleet.run.plan.seed % 2 {
        0 => Deployment { name: "blog", ..ours.clone() },
        _ => Deployment { key: 2, ..ours.clone() },
    };
    (0..fleet.hosts).for_each(|place| fleet.assign(place, [&ours, &theirs][place % 2]));
    fleet.settle()?;
    fleet.replace(0, &theirs)?;
    recover(fleet, &workload)
}

fn recover(fleet: &Fleet<'_>, workload: &Workload) -> Result<(), Failed> {
    fleet.run.chaos()?;
    fleet.settle_after_faults()?;
    if fleet.pods().iter().any(|pod| pod.cluster.stats().members.lost > 0) {
        fleet.run.coverage.note(coverage::MEMBER_LOST);
    }
    correct_clocks(fleet)?;
    workload.finish(fleet)?;
    fleet.pods().iter().zip(CACHE_KEYS).try_for_each(|(writer, key)| overwrite(fleet, writer, key))
}

fn wall_clock(pod: &Pod) -> i64 {
    pod.node.runtime().unix_time().as_secs().cast_signed()
}

/// Checks that wrong clocks are noticed, and then sets all clocks to their median.
fn correct_clocks(fleet: &Fleet<'_>) -> Result<(), Failed> {
    fleet.eventually("an instance with a wrong clock refuses writes", |pod, service| {
        if service.iter().filter(|other| wall_clock(other).abs_diff(wall_clock(pod)) < FAR_OFF).count() == 1 {
            pod.cluster.state().set(CONTENDED, "untimely").err().ok_or("it writes")?;
            fleet.run.coverage.note(coverage::WRITE_REFUSED);
        }
        Ok(())
    })?;
    let mut pods = fleet.pods();
    pods.sort_by_key(wall_clock);
    for pod in &pods {
        let seconds = wall_clock(&pods[pods.len() / 2]) - wall_clock(pod);
        fleet.inject(Fault::CalendarJump { host: setup::number(pod.place), seconds })?;
    }
    // Heartbeats carry the new times.
    Ok(fleet.run.simulation.run_for(5 * SECOND)?)
}

/// Checks that new writes win over everything that was written during the faults.
fn overwrite(fleet: &Fleet<'_>, writer: &Pod, key: &str) -> Result<(), Failed> {
    let (simulation, value) = (&fleet.run.simulation, format!("final {key}"));
    let failed = |error| writer.unmet("writes succeed after the faults", error);
    let all_read = |value| {
        let mut readers = fleet.pods().into_iter().filter(|pod| pod.service == writer.service);
        readers.try_for_each(|pod| fleet.expect("a read sees the last write", &pod, key, value))
    };
    simulation.block_on(writer.cache.put(key, &value))?.map_err(failed)?;
    all_read(Some(&value))?;
    simulation.block_on(writer.cache.remove(key))?.map_err(failed)?;
    all_read(None)?;
    writer.cluster.state().set(CONTENDED, &value).map_err(failed)?;
    fleet.eventually("the last write of the state wins", |pod, _| {
        let read = pod.cluster.state().get::<String>(CONTENDED).ok().flatten();
        require(pod.service != writer.service || read.as_ref() == Some(&value), || format!("it has {read:?}"))
    })
}
