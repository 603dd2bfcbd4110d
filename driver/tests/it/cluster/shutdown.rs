//! The shutdown of a member's node leaves the cluster.

use std::{assert_matches, convert::Infallible, time::Duration};

use futures_util::future::{join, join_all};
use septa_core::node::UndeliveredCause;
use septa_driver::{
    Disk,
    cluster::{CacheOptions, Cluster, LeaveError, LoadError, SnapshotDir},
};

use super::{SECOND, Site, options};

const DEADLINE: Duration = Duration::from_secs(60);

impl Site {
    fn join_with_store(&self, node: usize) -> Cluster {
        self.run(Disk::new(self.nodes[node].runtime().clone()).create_dir_all("state")).unwrap();
        self.join(node, options(1).snapshots(SnapshotDir::new(&self.nodes[node], "state"))).unwrap()
    }

    /// Shuts the first node down, and returns the causes of its error.
    fn shut_down(&self, deadline: Duration) -> Vec<UndeliveredCause> {
        let error = self.run(self.nodes[0].shutdown_gracefully(deadline)).err();
        error.into_iter().flat_map(|error| error.undelivered).map(|report| report.cause).collect()
    }

    /// Starts a cluster from the snapshots on the first node's disk, and returns its keys.
    fn saved_keys(&self) -> Vec<String> {
        let identity = septa_core::testing::identity(99);
        let node = septa_driver::Node::builder(identity).build(self.nodes[0].runtime().clone()).unwrap();
        let options = options(1).snapshots(SnapshotDir::new(&node, "state"));
        self.run(Cluster::join(&node, options)).unwrap().state().keys("")
    }

    fn break_store(&self) {
        let disk = Disk::new(self.nodes[0].runtime().clone());
        self.run(disk.rename("state", "away")).unwrap();
        self.run(disk.write("state", "no directory")).unwrap();
    }
}

#[test]
fn a_lone_member_saves_its_write_at_once_also_after_a_leave_or_without_a_handle() {
    for ending in ["kept", "left", "dropped"] {
        let site = Site::new([1]);
        let cluster = site.join_with_store(0);
        cluster.state().set("key", "on").unwrap();
        let began = site.simulation.now();
        if ending == "left" {
            site.run(cluster.leave()).unwrap();
        }
        let _cluster = (ending != "dropped").then_some(cluster);

        assert_eq!(site.shut_down(DEADLINE), [], "{ending}");
        assert!(site.simulation.now() < began + SECOND / 2, "{ending}");
        assert_eq!(site.saved_keys(), ["key"], "{ending}");
    }
}

#[test]
fn all_members_shut_down_at_once() {
    let site = Site::new(1..=4);
    let members = [0, 1, 2, 3].map(|node| site.join_with_store(node));
    for (number, member) in members.iter().enumerate() {
        member.state().set(&number.to_string(), "on").unwrap();
    }

    let began = site.simulation.now();
    for result in site.run(join_all(site.nodes.iter().map(|node| node.shutdown_gracefully(DEADLINE)))) {
        result.unwrap();
    }
    assert!(site.simulation.now() < began + 2 * SECOND);
    assert!(site.saved_keys().contains(&"0".to_owned()));
}

#[test]
fn a_running_load_is_awaited_and_its_write_is_saved_and_handed_over() {
    for deadline in [DEADLINE, SECOND] {
        let site = Site::new(1..=2);
        let [leaving, staying] = [0, 1].map(|node| site.join_with_store(node));
        let cache = leaving.cache("prices", CacheOptions::default()).unwrap();
        let load = cache.get_or_load("sku", || async {
            site.simulation.sleep(3 * SECOND).await;
            let _ = leaving.state().set("loaded", "yes");
            Ok::<_, Infallible>("9.99".to_owned())
        });

        let (loaded, ended): (Result<_, LoadError<_>>, _) =
            site.run(join(load, site.nodes[0].shutdown_gracefully(deadline)));
        assert_eq!(loaded.unwrap(), "9.99");
        if deadline == SECOND {
            assert_matches!(ended, Err(error) if error.undelivered[0].cause == UndeliveredCause::StillCalling);
            continue;
        }
        ended.unwrap();
        assert_eq!((staying.members().len(), staying.state().keys("")), (1, vec!["loaded".to_owned()]));
        assert_eq!(site.saved_keys(), ["loaded"]);
        let cache = staying.cache("prices", CacheOptions::default()).unwrap();
        assert_eq!(site.run(cache.get::<String>("sku")).unwrap().as_deref(), Some("9.99"));
    }
}

#[test]
fn a_failed_save_fails_the_shutdown_unless_leave_has_returned_it() {
    for has_left in [false, true] {
        let site = Site::new([1]);
        let cluster = site.join_with_store(0);
        site.break_store();
        cluster.state().set("key", "on").unwrap();
        if has_left {
            assert_eq!(site.run(cluster.leave()), Err(LeaveError::NotSaved));
        }
        assert_eq!(site.shut_down(DEADLINE), Vec::from_iter((!has_left).then_some(UndeliveredCause::NotSaved)));
    }
}

#[test]
fn a_hand_off_that_is_cut_off_fails_the_shutdown() {
    for (deadline, cause) in [(DEADLINE, UndeliveredCause::NotHandedOff), (SECOND, UndeliveredCause::Stopped)] {
        let site = Site::new(1..=2);
        let [leaving, _staying] = [0, 1].map(|node| site.join(node, options(1)).unwrap());
        site.simulation.cut_network();
        leaving.state().set("key", "only here").unwrap();
        assert_eq!(site.shut_down(deadline), [cause]);
    }
}
