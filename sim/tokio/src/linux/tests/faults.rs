//! Faults reach tokio's tasks, its threads and std's clocks.

use std::{
    sync::Arc,
    thread,
    time::{Instant, SystemTime},
};

use septa_driver::{FileStorage, Node, Storage, storage::Loaded};
use septa_sim_engine::{Failed, Menu, Run};
use tokio::{task::spawn_blocking, time::sleep};

use super::*;
use crate::Isolated;

/// Returns the true second in which a sleep of 10 s ends, and the seconds that `Instant` and `SystemTime` have counted.
fn sleep_under(fault: &str) -> (u64, String) {
    let test = hosting(|_| async {
        tokio::spawn(async {
            let instant = Instant::now();
            let system_time = SystemTime::now();
            sleep(10 * SECOND).await;
            println!("{} {}", instant.elapsed().as_secs(), system_time.elapsed().unwrap().as_secs());
        });
        Ok(())
    });
    let (_, report) = septa_sim_engine::play_recorded(&test, &plan(fault), "");
    let [note] = report.notes.try_into().unwrap();
    (note.at.as_nanos() / 1_000_000_000, note.text)
}

#[test]
fn crashes_pauses_and_wrong_clocks_reach_a_task() {
    assert_eq!(sleep_under(""), (10, "10 10".to_owned()));
    assert_eq!(sleep_under("at 2s for 1s crash 1 same"), (13, "10 10".to_owned()));
    assert_eq!(sleep_under("at 2s for 15s pause 1"), (17, "17 17".to_owned()));
    assert_eq!(sleep_under("at 2s calendar-jump 1 seconds=100"), (10, "10 110".to_owned()));
    assert_eq!(sleep_under("at 0s for 20s clock-drift 1 ppm=500000").0, 6);
}

#[test]
fn a_crash_ends_blocking_work() {
    let test = hosting(|cx| async move {
        spawn_blocking(move || {
            thread::sleep(5 * SECOND);
            cx.note(&format!("life {}", cx.restarts()));
        });
        Ok(())
    });
    assert_eq!(lines(&test, &plan("at 2s for 1s crash 1 same")), ["life 1"]);
}

#[test]
fn destructors_do_not_fail_a_host_that_is_killed() {
    struct Guard;
    impl Drop for Guard {
        fn drop(&mut self) {
            println!("goodbye");
            panic!("the receiver is gone");
        }
    }
    async fn guarded() -> Result<(), AnyError> {
        let _guard = Guard;
        spawn_blocking(|| {}).await?;
        std::future::pending().await
    }

    let test = hosting(|_| async {
        tokio::spawn(guarded());
        guarded().await
    });
    assert_eq!(lines(&test, &plan("at 2s for 1s crash 1 same")), [""; 0]);
}

#[test]
fn the_files_of_a_node_are_simulated_and_survive_a_crash() {
    let test = hosting(|cx| async move {
        let identity = septa_driver::adapter::load_or_create_identity("/no/such/node.key")?;
        let storage = Arc::new(FileStorage::open("/no/such/peers.json")?);
        let has_peers = matches!(storage.load()?, Loaded::Snapshot(_));
        let node = septa_tokio::start_node(Node::builder(identity).storage(storage)).await?;
        cx.note(&format!("{} {has_peers}", node.peer_id() == cx.peer_id("app")));
        node.keep(cx.address("judge"))?;
        std::future::pending().await
    });
    assert_eq!(lines(&test, &plan("at 20s for 1s crash 1 same")), ["true false", "true true"]);
}

#[test]
fn the_bug_behind_an_expired_lease_is_found_and_shrunk() {
    let test = hosting(|_| async {
        loop {
            let expiry = Instant::now() + 10 * SECOND;
            sleep(SECOND).await;
            assert!(Instant::now() < expiry, "it writes without a lease");
        }
    });
    let found = checked(&test, &[]);
    assert_contains(&found, "it writes without a lease (at sim/tokio/src/linux/tests/faults.rs:");
    assert_contains(&found, "the smallest failing plan, with 1 of");
}

struct OfTheOlderKind;

impl Scenario for OfTheOlderKind {
    fn name(&self) -> &str {
        "older"
    }

    fn nodes(&self) -> u32 {
        1
    }

    fn menu(&self, _: u32) -> Menu {
        Menu::calm()
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        run.simulation.boot("host", |boot| async move {
            let began = Instant::now();
            sleep(SECOND).await;
            boot.journal.note(&format!("{:?} {}", began.elapsed(), rand::random::<u64>()));
        });
        let began = Instant::now();
        run.simulation.run_for(60 * SECOND)?;
        assert_eq!(began.elapsed(), 60 * SECOND);
        Ok(())
    }
}

#[test]
fn a_scenario_can_ask_for_the_same() {
    let scenario = Isolated::new(OfTheOlderKind);
    septa_sim_engine::check(0..2, &scenario);
    assert!(lines(&scenario, &plan(""))[0].starts_with("1s "));
    assert_contains(&checked(&OfTheOlderKind, &[]), "Isolated::new");
}
