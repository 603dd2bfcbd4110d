//! Stored plans whose faults need a process with files. The samples never change.
#![cfg(target_os = "linux")]

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Write},
    thread,
    time::Duration,
};

use septa::sim::{Context, FaultKind, Plan, Test, play};

/// With two spaces, which a plan must escape.
const LOG: &str = "my  log";

/// Makes each kind of call that a fault can name.
fn store() -> io::Result<()> {
    let mut log = File::create(LOG)?;
    log.write_all(b"a record")?;
    log.set_len(4)?;
    log.sync_all()?;
    fs::read(LOG)?;

    // A crash can have left the link.
    let _ = fs::hard_link(LOG, "link");
    fs::rename("link", "renamed")?;
    fs::remove_file("renamed")?;
    fs::remove_file(LOG)
}

#[allow(clippy::disallowed_methods, reason = "a simulated process sleeps in virtual time")]
fn keep_storing(cx: Context) {
    loop {
        if let Err(error) = store() {
            cx.shared(|errors: &mut Vec<io::ErrorKind>| errors.push(error.kind()));
        }
        thread::sleep(Duration::from_secs(1));
    }
}

/// Commit 3a0235d9 has written the sample.
#[test]
fn a_stored_plan_with_faults_at_calls_is_read_whole_and_played() {
    let text = include_str!("plan-1-calls.plan");
    let plan: Plan = text.parse().unwrap();
    assert_eq!(plan.to_string(), text);

    let test = Test::new().process("store", keep_storing).observer("judge", |cx| async move {
        cx.chaos().await;
        let errors = cx.shared(|errors: &mut Vec<io::ErrorKind>| errors.clone());
        assert_eq!(errors.len(), 3, "{errors:?}");
        assert_eq!(errors[2], io::ErrorKind::StorageFull);
        Ok(())
    });
    let outcome = play(&test, &plan);
    assert_eq!(outcome.result, Ok(()));

    // A power loss at a sync counts as a crash, and one after a call as a torn store.
    let fired = [
        (FaultKind::Crash, 2),
        (FaultKind::TornStore, 6),
        (FaultKind::Kill, 2),
        (FaultKind::DiskError, 3),
        (FaultKind::Sleep, 1),
    ];
    assert_eq!(outcome.fired, BTreeMap::from(fired));
}
