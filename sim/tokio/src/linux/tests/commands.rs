//! The ways in which a host goes down: by a plan, and at a client's command.

use std::time::Instant;

use septa_core::AnyError;
use septa_driver::fs;
use septa_sim_engine::{
    plan::{FaultKind, Plan},
    play, play_explained, play_recorded,
};
use tokio::signal::unix::{SignalKind, signal};

use super::{SECOND, assert_contains, checked, failure, hosting, plan, with_process};
use crate::{Context, Test};

/// Writes without a sync in its first life, and needs the data in later ones.
async fn trusting(cx: Context) -> Result<(), AnyError> {
    if cx.restarts() == 0 {
        fs::write("data", "unsynced")?;
    } else if !fs::read("data").is_ok_and(|data| data == b"unsynced") {
        return Err("the write is lost".into());
    }
    std::future::pending().await
}

fn loses_writes(test: &Test, faults: &str) -> bool {
    (0..5).any(|seed| match play(test, &Plan { seed, ..plan(faults) }).result {
        Ok(()) => false,
        Err(failed) => {
            assert_contains(&failed.to_string(), "the write is lost");
            true
        }
    })
}

/// Returns the whole seconds at which each life of host 1 began and ended.
fn lives(test: &Test, faults: &str) -> Vec<(u64, Option<u64>)> {
    let (outcome, report) = play_recorded(test, &plan(faults), "");
    assert_eq!(outcome.result, Ok(()));
    let seconds = |at: septa_core::Instant| at.saturating_duration_since(report.begin).as_secs();
    report.hosts[0].lives.iter().map(|life| (seconds(life.from), life.to.map(seconds))).collect()
}

#[test]
fn only_a_power_loss_loses_unsynced_writes() {
    let test = hosting(trusting);
    assert!(!loses_writes(&test, "at 1s kill app\nat 2s terminate app"));
    assert!(loses_writes(&test, "at 1s kill app\nat 2s crash app same"));
    assert!(loses_writes(&test, "at 1s for 5s kill app\nat 2s crash app same"));
}

#[test]
fn a_client_chooses_between_a_kill_and_a_power_loss() {
    for is_crash in [false, true] {
        let test = Test::new().faults([]).host("app", trusting).client("admin", move |cx| async move {
            cx.sleep(SECOND).await;
            if is_crash {
                cx.crash("app").await;
            } else {
                cx.kill("app").await;
            }
            cx.restart("app").await;
            Ok(())
        });
        assert_eq!(loses_writes(&test, ""), is_crash);
    }
}

#[test]
fn kills_and_terminations_are_drawn_and_shrunk() {
    for kind in [FaultKind::Kill, FaultKind::Terminate] {
        let test = hosting(|cx| async move { if cx.restarts() > 0 { Err("restarted".into()) } else { Ok(()) } });
        let failure = checked(&test.faults([kind]), &[]);
        assert_contains(&failure, "the smallest failing plan, with 1 of");
        assert_contains(&failure, &format!("{kind} app"));
    }
}

#[test]
fn commands_and_planned_faults_do_not_undo_each_other() {
    let test = hosting(|_| std::future::pending()).client("admin", |cx| async move {
        cx.sleep(2 * SECOND).await;
        cx.restart("app").await;
        cx.sleep(8 * SECOND).await;
        cx.kill("app").await;
        cx.terminate("app").await;
        cx.sleep(30 * SECOND).await;
        cx.restart("app").await;
        Ok(())
    });
    assert_eq!(lives(&test, ""), [(0, Some(2)), (2, Some(10)), (40, None)]);
    let faults = "at 1s for 4s kill app\nat 12s for 1s crash app same";
    assert_eq!(lives(&test, faults), [(0, Some(1)), (5, Some(10)), (40, None)]);

    let timeline = play_explained(&test, &plan(""), "").1.text;
    for line in ["admin: kills app", "app: is killed", "app: starts again"] {
        assert_contains(&timeline, line);
    }
}

#[test]
fn a_killed_host_closes_its_connections_and_refuses_dials() {
    let test = hosting(|_| async { Ok(()) }).client("admin", |cx| async move {
        let connection = cx.node().connect_to(&cx.address("app")).await?;
        cx.kill("app").await;
        assert!(cx.timeout(SECOND, connection.ping()).await?.is_err());
        cx.sleep(SECOND).await;
        cx.node().connect_to(&cx.address("app")).await?;
        Ok(())
    });
    assert_contains(&failure(&test), "refused");
}

#[test]
fn traffic_waits_for_the_end_of_both_a_commanded_and_a_planned_isolation() {
    let test = hosting(|_| async { Ok(()) }).client("admin", |cx| async move {
        let connection = cx.node().connect_to(&cx.address("app")).await?;
        cx.isolate("app").await;
        cx.isolate("app").await;

        let start = Instant::now();
        let later = cx.clone();
        cx.spawn(async move {
            later.sleep(3 * SECOND).await;
            later.reconnect("app").await;
            Ok(())
        });
        connection.ping().await?;
        Err(format!("waited {} s", start.elapsed().as_secs()).into())
    });
    for (faults, waited) in [("at 1s for 1s isolate app", "waited 3 s"), ("at 1s for 4s isolate app", "waited 5 s")] {
        assert_contains(&play(&test, &plan(faults)).result.unwrap_err().to_string(), waited);
    }
}

#[test]
fn a_command_needs_the_name_of_a_host() {
    for (name, expected) in [("ap", "no host named \"ap\""), ("judge", "\"judge\" is a client")] {
        let test = hosting(move |cx| async move {
            cx.crash(name).await;
            Ok(())
        });
        assert_contains(&failure(&test), expected);
    }
}

/// Returns a test of a process whose shutdown takes this many seconds.
fn stopping_in(seconds: u32) -> Test {
    #[tokio::main(flavor = "current_thread")]
    async fn program(seconds: u32) -> Result<(), AnyError> {
        let mut signals = signal(SignalKind::terminate())?;
        signals.recv().await;
        match tokio::time::timeout(seconds * SECOND, signals.recv()).await {
            Ok(_) => Err("a second SIGTERM".into()),
            Err(_) => Ok(()),
        }
    }
    with_process(move |_| program(seconds))
}

#[test]
fn a_terminated_process_restarts_when_both_it_and_the_fault_have_ended() {
    let test = stopping_in(5);
    assert_eq!(lives(&test, "at 1s for 9s terminate app"), [(0, Some(6)), (10, None)]);
    assert_eq!(lives(&test, "at 1s terminate app\nat 2s terminate app"), [(0, Some(6)), (6, None)]);
    // The grace period of the first life ends in the second.
    assert_eq!(lives(&test, "heal 40s\nat 1s terminate app\nat 2s crash app same"), [(0, Some(2)), (2, None)]);
}

#[test]
fn a_shutdown_that_a_paused_clock_holds_up_is_not_called_overdue() {
    let is_overdue = |seconds, faults: &str| {
        let outcome = play(&stopping_in(seconds), &plan(&format!("heal 60s\nat 1s terminate app\n{faults}")));
        outcome.seen.keys().any(|situation| situation.contains("after SIGTERM"))
    };
    assert!(is_overdue(99, ""));
    assert!(!is_overdue(5, "at 2s for 40s clock-pause app"));
}

#[test]
fn the_end_of_the_faults_waits_for_the_grace_period() {
    let test = stopping_in(99);
    assert_eq!(lives(&test, "at 29s terminate app"), [(0, Some(59)), (59, None)]);
    assert_contains(&play_explained(&test, &plan("at 29s terminate app"), "").1.html, "still runs 30s after SIGTERM");
}

#[test]
fn a_client_waits_for_the_shutdown_that_it_asks_for() {
    let test = stopping_in(5).client("admin", |cx| async move {
        cx.sleep(SECOND).await;
        cx.terminate("app").await;
        cx.sleep(SECOND).await;
        cx.restart("app").await;
        Ok(())
    });
    assert_eq!(lives(&test, ""), [(0, Some(6)), (7, None)]);
}

#[test]
fn only_a_client_restarts_a_process_that_has_exited_for_good() {
    let test = with_process(|_| std::thread::sleep(SECOND)).client("admin", |cx| async move {
        cx.sleep(9 * SECOND).await;
        cx.restart("app").await;
        Ok(())
    });
    assert_eq!(lives(&test, "at 3s kill app\nat 5s crash app same"), [(0, Some(1)), (9, Some(10))]);
}
