//! Checks work through the processes of their runs, also if those die.

use std::{fs, hint, process, sync::mpsc, thread};

use septa_sim_engine::{Campaign, plan::FaultKind};

use super::*;

/// Returns a test whose host does something after its first crash.
fn after_a_crash(deed: fn()) -> Test {
    let test = hosting(move |cx| async move {
        tracing::info!(target: "app", "has started");
        tokio::time::sleep(SECOND).await;
        if cx.restarts() > 0 {
            deed();
        }
        Ok(())
    });
    test.faults([FaultKind::Crash, FaultKind::Pause])
}

fn death(test: &Test) -> String {
    play(test, &plan("at 2s for 1s crash 1 same")).result.unwrap_err().to_string()
}

#[test]
fn an_abort_is_shrunk_and_has_a_timeline_an_export_and_a_replay() {
    let test = after_a_crash(|| process::abort());
    assert_contains(&death(&test), "'app' aborted");

    let folder = tempfile::tempdir().unwrap();
    let [plan, report, export] =
        ["plan", "report", "export"].map(|name| folder.path().join(name).display().to_string());
    let found = checked(&test, &[("SEPTA_SAVE_PLAN", &plan), ("SEPTA_REPORT", &report), ("SEPTA_EXPORT", &export)]);
    assert_contains(&found, "the smallest failing plan, with 1 of");
    assert_contains(&fs::read_to_string(report).unwrap(), "has started");
    assert_contains(&fs::read_to_string(export).unwrap(), "has started");
    assert_contains(&checked(&test, &[("SEPTA_PLAN", &plan)]), "'app' aborted");
}

#[test]
fn shrinking_that_runs_out_of_time_says_so_and_leaves_a_plan_that_replays() {
    let test = after_a_crash(|| panic!("has restarted"));
    let folder = tempfile::tempdir().unwrap();
    let plan = folder.path().join("plan").display().to_string();

    // The replay before the search takes longer than this.
    let found = checked(&test, &[("SEPTA_SAVE_PLAN", &plan), ("SEPTA_SHRINK_MINUTES", "1e-9")]);
    assert_contains(&found, "not proven smallest: gave up after 0 plays");
    assert_contains(&found, "shrinking stopped at its time limit of 60ns. To go on, play the saved plan");

    let continued = checked(&test, &[("SEPTA_PLAN", &plan)]);
    assert_contains(&continued, "has restarted");
    assert_contains(&continued, "the smallest failing plan, with 1 of");
    assert!(!continued.contains("time limit"), "{continued}");
}

#[test]
fn an_exit_is_no_success() {
    assert_contains(&death(&after_a_crash(|| process::exit(0))), "'app' exited with code 0");
    assert_contains(&failure(&hosting(wait).setup(|_| process::exit(3))), "the scenario exited with code 3");
}

#[test]
fn a_stack_overflow_is_named() {
    fn recurse() {
        hint::black_box(recurse as fn())();
        hint::black_box([0_u8; 4096]);
    }
    assert_contains(&death(&after_a_crash(recurse)), "stack overflow");
}

#[test]
fn a_loop_that_never_waits_is_a_hang() {
    let spin = || loop {
        hint::spin_loop();
    };
    assert_contains(&death(&after_a_crash(spin).step_timeout(SECOND / 2)), "'app' ran for 500ms of real time");
}

#[test]
fn a_deadlock_needs_no_timeout() {
    let block = || {
        let (_sender, receiver) = mpsc::channel::<()>();
        let _ = receiver.recv();
    };
    assert_contains(&death(&after_a_crash(block).step_timeout(Duration::MAX)), "'app' blocked the thread");
}

#[test]
fn shards_and_threads_give_the_same_runs() {
    let test = hosting(|cx| async move {
        cx.note(&rand::random::<u64>().to_string());
        Ok(())
    });
    let hashes = |shard, threads: usize| {
        let mut hashes = std::collections::BTreeMap::new();
        let campaign = Campaign { shard, threads: threads.try_into().unwrap(), ..Campaign::new(0..6) };
        campaign.run(&test, |outcome, _| hashes.insert(outcome.plan.seed, outcome.hash).is_none());
        hashes
    };
    let whole = hashes((0, 1), 3);
    let mut joined = hashes((0, 2), 1);
    joined.extend(hashes((1, 2), 1));
    assert_eq!(whole.len(), 6);
    assert_eq!(whole, joined);
}

/// Without inherited results, the last worker would start 2^29 processes.
#[test]
fn a_function_can_play_many_tests() {
    for number in 0..30 {
        let test = hosting(move |_| async move { Err(format!("number {number}").into()) });
        assert_eq!(failure(&test), format!("'app' failed: number {number}"));
    }
}

#[test]
fn a_check_shows_the_prints_of_one_passing_run() {
    if let Some(output) = output_of_second_program() {
        assert_eq!(output.matches("0.000s app: hello").count(), 1, "{output}");
        assert_contains(&output, ", which passes:\n0.000s app: hello");
        return;
    }
    let test = hosting(|_| async {
        println!("hello");
        Ok(())
    });
    test.faults([]).check(0..3);
}

#[tokio::test]
async fn a_check_works_within_a_real_runtime() {
    let test =
        Test::new().faults([]).client("client", |_| async { Ok(tokio::spawn(tokio::time::sleep(SECOND)).await?) });
    test.check(0..1);
}

#[test]
fn a_test_that_no_process_can_find_says_why() {
    for builder in [thread::Builder::new(), thread::Builder::new().name("no test".to_owned())] {
        let test = builder.spawn(|| hosting(wait)).unwrap().join().unwrap();
        assert_contains(&checked(&test, &[]), "on the thread of its `#[test]` function");
    }
}
