//! Links that are full of values, each of which takes longer than the loss timeout.

use septa_cluster::Config;

use super::fleet::{Deployment, Fleet, SETTLING, require};
use crate::{
    Cut, Failed, LinkOptions,
    suite::{coverage, setup::draw},
};

/// In bytes per second. Bytes are a sign of life once their Noise record is whole, which here takes up to 3.3 s.
const MIN_BANDWIDTH: u64 = 20_000;
/// Time that one value takes on a link.
const VALUE_SECONDS: u64 = 15;
const VALUES: usize = 3;

pub(super) fn play(fleet: &Fleet<'_>) -> Result<(), Failed> {
    let simulation = &fleet.run.simulation;
    let mut rng = simulation.draw_seed("slow link").public_stream();
    let bandwidth = MIN_BANDWIDTH + draw(&mut rng, MIN_BANDWIDTH);
    // Reads and writes of single bytes would take millions of steps.
    let link = LinkOptions { read_cut: Cut::Whole, write_cut: Cut::Whole, ..fleet.run.plan.link };
    simulation.set_link(LinkOptions { bandwidth: Some(bandwidth), capacity: link.capacity.max(16 << 10), ..link });
    (0..fleet.hosts).for_each(|place| fleet.assign(place, &Deployment::new(|_| {})));
    fleet.settle()?;
    fleet.always("a full link removes no member", |pod| pod.cluster.stats().members.lost == 0);

    let (pods, began) = (fleet.pods(), simulation.now());
    for key in 0..VALUES {
        // Some runs fill one direction, and some both.
        let pod = &pods[draw(&mut rng, 2) as usize];
        let (cache, value) = (pod.cache.clone(), vec![0_u8; (bandwidth * VALUE_SECONDS) as usize]);
        // The caller's time limit passes long before the value has arrived.
        pod.spawn("writer", async move { _ = cache.put(key.to_string(), &value).await });
    }
    fleet.run.chaos()?;
    let copies = || pods.iter().map(|pod| pod.cluster.stats().cache.entries).sum::<usize>();
    if copies() < 2 * VALUES && simulation.now().saturating_duration_since(began) > Config::default().loss_timeout {
        fleet.run.coverage.note(coverage::SLOW_VALUE);
    }
    fleet.run.eventually("values reach both owners", 3 * SETTLING, || {
        require(copies() >= 2 * VALUES, || format!("there are {} copies", copies()))
    })?;
    fleet.settle()
}
