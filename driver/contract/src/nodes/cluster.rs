//! Clusters whose members are of both kinds.

use std::time::Duration;

use septa_driver::cluster::{ClusterOptions, Config, Key, Problem, Status, Tag, Value};
use serde::{Deserialize, Serialize};

use super::{
    pair::{each_pair, end},
    subject::{Cluster, Setup, Subject},
};
use crate::{ends::Ends, world::LONG};

#[derive(PartialEq, Debug, Serialize, Deserialize)]
struct Price<const VERSION: u32> {
    cents: u64,
}

impl<const VERSION: u32> Value for Price<VERSION> {
    const TAG: Tag = Tag::new("Price", VERSION);
}

fn options(key: u8, seed: Option<&Subject>) -> ClusterOptions {
    // A busy machine must not look like a failure.
    let join_timeout = if seed.is_some() { LONG } else { Duration::ZERO };
    let mut config = Config { loss_timeout: LONG, join_timeout, ..Config::default() };
    (config.cache.request_timeout, config.cache.failover_timeout) = (2 * LONG, LONG);
    let options = ClusterOptions::new("shop", Key::from_bytes([key; 32])).config(config).leave_timeout(LONG);
    options.seeds(seed.map(|seed| seed.addr.clone()))
}

fn active(cluster: &Cluster) -> usize {
    cluster.inspect(|instance| instance.members().iter().filter(|member| member.status == Status::Active).count())
}

/// Each member reads the other's state and cache entries, with their own type and version only.
pub fn members_read_each_others_typed_values(ends: &Ends) {
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.apart(Setup::default()).await;
        let far = bob.join(options(7, None)).await.unwrap();
        let near = alice.join(options(7, Some(&bob))).await.unwrap();
        for (writer, reader, key, cents) in [(&near, &far, "near", 1), (&far, &near, "far", 2)] {
            writer.set_state(key, &Price::<1> { cents }).unwrap();
            pair.eventually(|| reader.inspect(|instance| instance.state().get(key).is_some())).await;
            assert_eq!(reader.get_state(key), Ok(Some(Price::<1> { cents })));
            assert!(reader.get_state::<Price<2>>(key).is_err() && reader.get_state::<String>(key).is_err());

            writer.put(key, &Price::<1> { cents }).await;
            assert_eq!(reader.get(key).await, Ok(Some(Price::<1> { cents })));
            assert_eq!(reader.get::<Price<2>>(key).await, Ok(None));
        }
        end([&alice, &bob]).await;
    });
}

/// Cache and state survive a rolling update from the listener's kind to the dialer's.
pub fn replacing_every_instance_loses_nothing(ends: &Ends) {
    each_pair(ends, async |pair| {
        let mut all: Vec<(Subject, Cluster)> = Vec::new();
        for number in 1..=6 {
            let setup = Setup::default();
            let node = if number <= 3 {
                pair.start_listener(number, setup).await
            } else {
                pair.start_dialer(number, setup).await
            };
            let cluster = node.join(options(7, all.last().map(|(seed, _)| seed))).await.unwrap();
            all.push((node, cluster));
            pair.eventually(|| all.iter().all(|(_, cluster)| active(cluster) == all.len())).await;
            if number == 3 {
                for number in 0..30_u32 {
                    all[0].1.put(&number.to_string(), &number).await;
                }
                all[0].1.set_state("feature/checkout", "on").unwrap();
            } else if number > 3 {
                let (node, cluster) = all.remove(0);
                assert_eq!(cluster.leave().await, Ok(()));
                node.shutdown().await;
            }
        }
        for (_, cluster) in &all {
            pair.eventually(|| cluster.inspect(|instance| instance.members().len()) == 3).await;
            for number in 0..30_u32 {
                assert_eq!(cluster.get(&number.to_string()).await, Ok(Some(number)));
            }
            assert_eq!(cluster.get_state::<String>("feature/checkout"), Ok(Some("on".into())));
            let stats = cluster.inspect(|instance| instance.stats());
            assert_eq!((stats.cache.hits, stats.members.lost), (30, 0));
        }
        end(all.iter().map(|(node, _)| node)).await;
    });
}

/// An instance with another key does not join, and both ends report the other.
pub fn a_wrong_key_keeps_an_instance_out(ends: &Ends) {
    let refuses = |problems: &[Problem], other: &Subject| {
        problems.iter().any(|problem| matches!(problem, Problem::Refused { peer, .. } if *peer == other.id))
    };
    each_pair(ends, async |pair| {
        let [alice, bob] = pair.apart(Setup::default()).await;
        let far = bob.join(options(7, None)).await.unwrap();
        let config =
            Config { seeds: vec![bob.addr.clone()], join_timeout: Duration::from_millis(500), ..Config::default() };
        let problems = alice.join(options(8, None).config(config)).await.err().unwrap();
        assert!(refuses(&problems, &bob), "{problems:?}");
        pair.eventually(|| refuses(&far.problems(), &alice)).await;
        assert_eq!(far.inspect(|instance| instance.members().len()), 1);
        end([&alice, &bob]).await;
    });
}
