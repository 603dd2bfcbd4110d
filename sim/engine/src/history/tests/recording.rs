//! Uses histories through their public calls.

use std::time::Duration;

use super::workload::Counter;
use crate::{
    Broken, Failed, Run, Scenario, Simulation,
    history::{
        Checkable, History, Log, Model, Register, Set,
        collection::{NONE_INVENTED, NONE_LOST},
        linearizable::LINEARIZABLE,
        log::{NONE_REPEATED, ONE_ORDER},
        record::CHECKABLE,
        store::{MAX_OPERATIONS, MEANINGFUL},
        text::MAX_TEXT,
    },
    plan::Plan,
    play, play_explained,
};

const SECOND: Duration = Duration::from_secs(1);

fn checked<C: Checkable>(record: impl FnOnce(History<C>)) -> Result<(), Broken> {
    let simulation = Simulation::new(0);
    record(simulation.history("client"));
    simulation.check_histories()
}

struct StaleRead;

impl Scenario for StaleRead {
    fn name(&self) -> &str {
        "stale-read"
    }

    fn nodes(&self) -> u32 {
        1
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        run.simulation.boot("alice", |boot| async move {
            for value in 1..=9 {
                let write = boot.history::<Register<u64>>().key("x").write(value);
                boot.runtime.sleep(SECOND).await;
                write.ok(());
            }
            boot.runtime.sleep(5 * SECOND).await;
            boot.journal.note("long after the stale read");
        });
        run.simulation.run_for(10 * SECOND)?;
        run.simulation.history::<Register<u64>>("bob").key("x").read().ok(Some(8));
        Ok(run.simulation.run_for(10 * SECOND)?)
    }
}

#[test]
fn a_run_checks_its_history_and_shows_the_contradiction() {
    let failed = play(&StaleRead, &Plan::calm(0)).result.unwrap_err();
    assert_eq!(failed.cause(), LINEARIZABLE);
    let expected = r#"key "x": no order of the operations gives these results
    7.000000s to   8.000000s  alice  write(8) -> ok
    8.000000s to   9.000000s  alice  write(9) -> ok
   10.000000s to  10.000000s  bob    read -> Some(8)
  these are 3 of 10 operations"#;
    assert!(failed.to_string().contains(expected), "{failed}");
}

#[test]
fn the_explanation_ends_at_the_violation() {
    let (_, explanation) = play_explained(&StaleRead, &Plan::calm(0), "");
    assert!(explanation.text.ends_with("write(9) -> ok\n"), "{}", explanation.text);
}

#[test]
fn an_unknown_write_takes_effect_at_any_time_but_only_once() {
    let with_reads = |reads| {
        checked::<Register<u64>>(|history| {
            drop(history.write(0));
            for _ in 0..reads {
                for value in 1..600 {
                    history.write(value).ok(());
                }
                history.read().ok(Some(0));
            }
        })
    };
    with_reads(1).unwrap();
    let broken = with_reads(2).unwrap_err();
    assert!(broken.why.contains("write(0) -> unknown") && broken.why.contains("4 of 1201"), "{broken}");
}

#[test]
fn keys_are_separate_and_failed_writes_have_no_effect() {
    let broken = checked::<Register<u64>>(|history| {
        history.key(1).write(1).ok(());
        history.key(2).read().ok(None);
        history.key(3).write(3).failed();
        history.key(3).read().ok(Some(3));
    });
    let why = broken.unwrap_err().why;
    assert!(why.starts_with("key 3") && why.contains("write(3) -> failed"), "{why}");
}

#[test]
fn forty_writes_can_be_open_at_once() {
    let result = checked::<Register<u64>>(|history| {
        for write in Vec::from_iter((0..40).map(|value| history.write(value))) {
            write.ok(());
        }
        history.read().ok(Some(0));
    });
    result.unwrap();
}

#[test]
fn a_history_that_proves_nothing_fails() {
    let histories: [fn(History<Register<u64>>); 3] = [
        |_| {},
        |history| {
            history.write(1).unknown();
            history.compare_and_set(Some(2), 3).ok(false);
            history.read().ok(None);
        },
        |history| {
            history.read().ok(None);
            history.write(1).ok(());
            history.remove().ok(());
            history.read().unknown();
        },
    ];
    for record in histories {
        assert_eq!(checked(record).unwrap_err().invariant, MEANINGFUL);
    }
}

#[test]
fn a_search_that_reaches_its_limit_fails() {
    let result = checked::<Counter>(|history| {
        for add in Vec::from_iter((0..30).map(|bit| history.invoke(Some(1 << bit)))) {
            add.ok(None);
        }
    });
    assert_eq!(result.unwrap_err().invariant, CHECKABLE);
}

#[test]
fn one_operation_too_many_fails() {
    let simulation = Simulation::new(0);
    let history = simulation.history::<Set<u8>>("client");
    for _ in 1..MAX_OPERATIONS {
        history.insert(1).ok(());
    }
    history.read().ok([1].into());
    simulation.check_histories().unwrap();

    history.insert(1).ok(());
    assert_eq!(simulation.check_histories().unwrap_err().invariant, CHECKABLE);
}

#[test]
fn each_mistake_of_a_log_has_its_own_cause() {
    let cases: [(&[u8], &[u8], _); 5] = [
        (&[1, 2], &[1], NONE_LOST),
        (&[1, 2], &[1, 2, 3], NONE_INVENTED),
        (&[1, 2], &[1, 2, 2], NONE_REPEATED),
        (&[1, 2], &[2, 1], ONE_ORDER),
        (&[1, 1], &[1, 1], CHECKABLE),
    ];
    for (appended, read, invariant) in cases {
        let result = checked::<Log<u8>>(|history| {
            for value in appended {
                history.append(*value).ok(());
            }
            history.read().ok(read.to_vec());
        });
        assert_eq!(result.unwrap_err().invariant, invariant);
    }
}

#[test]
fn texts_are_escaped_and_cut() {
    let simulation = Simulation::new(0);
    let history = simulation.history::<Register<String>>("\x1b[2J").key(format_args!("\x1b[H"));
    history.read().ok(Some("é".repeat(10_000)));
    let why = simulation.check_histories().unwrap_err().why;
    assert!(!why.contains('\x1b') && why.contains("é...") && why.len() < 3 * MAX_TEXT, "{why}");
}

#[test]
#[should_panic = "changes the state"]
fn a_read_that_changes_the_model_is_refused() {
    #[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
    struct Toggle(bool);

    impl Model for Toggle {
        type Input = ();
        type Output = ();

        fn apply(&mut self, (): &()) {
            self.0 = !self.0;
        }

        fn is_read((): &()) -> bool {
            true
        }
    }

    let _ = checked::<Toggle>(|history| history.invoke(()).ok(()));
}
