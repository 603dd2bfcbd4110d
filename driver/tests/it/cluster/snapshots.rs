//! Snapshots on simulated disks.

use std::assert_matches;

use septa_driver::{
    Disk,
    cluster::{Error, JoinError, LeaveError, Problem, SnapshotDir},
};

use super::{Site, options};

#[test]
fn a_directory_keeps_the_state_and_its_failures_are_reported() {
    let site = Site::new([1]);
    let disk = Disk::new(site.nodes[0].runtime().clone());
    let join = || site.join(0, options(1).snapshots(SnapshotDir::new(&site.nodes[0], "state")));
    site.run(disk.create_dir_all("state")).unwrap();
    let state = join().unwrap().state();
    state.set("flushed", "1").unwrap();
    site.run(state.flush()).unwrap();
    drop(state);
    site.wait(1);
    let cluster = join().unwrap();
    cluster.state().set("left", "2").unwrap();
    site.run(cluster.leave()).unwrap();
    let cluster = join().unwrap();
    assert_eq!(cluster.state().keys(""), ["flushed", "left"]);

    site.run(disk.rename("state", "away")).unwrap();
    site.run(disk.write("state", "no directory")).unwrap();
    assert_matches!(site.run(cluster.state().flush()), Err(Error::NotSaved(_)));
    assert_eq!(site.run(cluster.leave()), Err(LeaveError::NotSaved));
    assert_matches!(join(), Err(JoinError::NotAdmitted(it)) if matches!(it[..], [Problem::SnapshotStore { .. }]));
    let without = site.join(0, options(1)).unwrap();
    assert_matches!(site.run(without.state().flush()), Err(Error::NotSaved(_)));
}
