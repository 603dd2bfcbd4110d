//! `always!`, `sometimes!`, fail points, lockstep and the majority phase.
//!
//! This is a program of its own, because a fail point changes the plans of every test that is linked with it.

use std::{assert_matches, collections::BTreeSet, env, process::Command, time::Duration};

use septa::{
    always, fail_point,
    sim::{Context, Failed, Failure, FaultKind, Plan, Run, Scenario, Test, plan_of, play},
    sometimes,
};

const SECOND: Duration = Duration::from_secs(1);
const REPLICAS: [&str; 3] = ["a", "b", "c"];

async fn wait(cx: Context) -> septa::Result<()> {
    cx.chaos().await;
    Ok(())
}

/// Returns the error and the faults of the first failure in 20 seeds, after shrinking and a replay from text.
fn smallest(scenario: &dyn Scenario) -> (String, Vec<String>) {
    let mut outcomes = (0..20).map(|seed| play(scenario, &plan_of(scenario, seed, None)));
    let failure = Failure::shrink(scenario, outcomes.find(|outcome| outcome.result.is_err()).unwrap());
    println!("{failure}");

    let plan: Plan = failure.smallest.plan.to_string().parse().unwrap();
    assert_eq!(play(scenario, &plan), failure.smallest);
    (failure.why(), plan.faults.iter().map(|timed| timed.fault.to_string()).collect())
}

#[test]
fn nothing_is_evaluated_outside_a_run() {
    play(&Plain, &Plan::calm(0));
    let never = || -> bool { panic!("it was evaluated") };
    always!(never());
    always!(false, "{}", never());
    sometimes!(never());
    assert!(!fail_point!("first"));
}

/// Breaks once two fail points have fired.
struct Plain;

impl Scenario for Plain {
    fn name(&self) -> &str {
        "plain"
    }

    fn nodes(&self) -> u32 {
        1
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        run.simulation.boot("shop", |boot| async move {
            let mut has_failed = false;
            loop {
                boot.runtime.sleep(SECOND).await;
                let _ = fail_point!("harmless");
                has_failed |= fail_point!("first");
                if fail_point!("the \"second\"  one") {
                    always!(!has_failed, "{} errors\n", 2);
                }
            }
        });
        run.chaos()
    }
}

#[test]
fn the_smallest_plan_names_the_fail_points_that_it_needs() {
    let (why, faults) = smallest(&Plain);
    assert!(why.contains(concat!("always!(!has_failed) at ", file!())), "{why}");
    assert!(why.contains(r"2 errors\n, on 'shop'"), "{why}");

    let points = BTreeSet::from_iter(faults.iter().map(|fault| fault.split_once("point=").unwrap().1));
    assert_eq!(points, BTreeSet::from([r#""first""#, r#""the \"second\"  one""#]));
}

#[test]
fn a_fail_point_fires_only_during_its_fault() {
    let test = Test::new().client("client", |cx| async move {
        assert!(!fail_point!("first"));
        cx.chaos_for(SECOND).await;
        assert!(fail_point!("first"));
        assert!(tokio::task::spawn_blocking(|| fail_point!("first")).await?);
        assert!(!fail_point!("harmless"));
        cx.chaos().await;
        assert!(!fail_point!("first"));
        Ok(())
    });
    let outcome = play(&test, &"heal 5s\nat 0s for 60s fail percent=100 point=\"first\"".parse().unwrap());
    assert_eq!(outcome.result, Ok(()));
    assert_eq!(outcome.fired[&FaultKind::FailPoint], 2);
}

/// The release 6db5465c has written the sample, which never changes. It needs the names of its two points.
#[test]
fn a_stored_plan_with_named_points_and_unhealed_faults_is_read_whole_and_played() {
    let text = include_str!("plan-1-points.plan");
    let plan: Plan = text.parse().unwrap();
    assert_eq!(plan.with_legend(&["bank", "branch", "judge"]), text);

    let test = Test::new().observer("judge", wait).host("branch", wait).host("bank", |cx| async move {
        loop {
            cx.sleep(SECOND).await;
            sometimes!(true, "money moves");
            let _ = fail_point!("the \"second\"  one");
        }
    });
    let outcome = play(&test, &plan);
    assert_eq!(outcome.result, Ok(()));
    assert_eq!(outcome.fired[&FaultKind::Crash], 2);
    assert_eq!(outcome.fired[&FaultKind::FailPoint], 3);
}

/// The release b887abe3 has written the sample, which never changes.
#[test]
fn a_stored_plan_with_named_hosts_is_read_whole_and_played() {
    let names = ["bank", "branch \"no.  2\"", "shop-1", "judge"];
    let text = include_str!("plan-1-names.plan");
    let plan: Plan = text.parse().unwrap();
    assert_eq!(plan.to_string(), text);

    let numbered = plan.with_numbers(&names).unwrap();
    let faults = Vec::from_iter(numbered.faults.iter().map(|timed| timed.fault.to_string()));
    assert_eq!(faults, ["stall 1>2", "partition 2-3", "split 1,3|2", "reset 1-3 after=100", "kill 2", "terminate 3"]);

    let test = Test::new().host(names[0], wait).host(names[1], wait).host(names[2], wait).observer(names[3], wait);
    let outcome = play(&test, &plan);
    assert_eq!(outcome.result, Ok(()));
    assert_eq!(outcome.fired[&FaultKind::Kill], 1);
    assert_eq!(outcome.fired[&FaultKind::Terminate], 1);
}

#[test]
fn a_crash_is_aimed_at_a_rare_point_beside_a_frequent_one() {
    let test = Test::new().observer("judge", wait).host("bank", |cx| async move {
        always!(!cx.shared(|is_moving: &mut bool| *is_moving));
        loop {
            sometimes!(true, "a tick");
            cx.sleep(SECOND).await;
            if cx.random(0..10) == 0 {
                cx.shared(|is_moving: &mut bool| *is_moving = true);
                sometimes!(true, "money moves");
                cx.sleep(Duration::from_nanos(1)).await;
                cx.shared(|is_moving: &mut bool| *is_moving = false);
            }
        }
    });
    let (_, faults) = smallest(&test.faults([FaultKind::Reboot]));
    assert_eq!(faults, [r#"crash 1 same point="money moves""#]);
}

#[test]
#[should_panic = "never occurred: a false condition"]
fn a_required_point_must_hold() {
    let test = Test::new().faults([]).client("client", |_| async {
        sometimes!(true, "a true condition");
        sometimes!(false, "a false condition");
        Ok(())
    });
    test.must_reach(&["a true condition", "a false condition"]).check(0..20);
}

#[test]
fn a_check_warns_of_points_that_never_held_or_never_ran() {
    let output = Command::new(env::current_exe().unwrap()).arg("a_required_point_must_hold").output().unwrap();
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(text.contains(concat!("\"a false condition\" at ", file!())), "{text}");
    assert!(text.contains("\"money moves\""), "{text}");
    assert!(!text.contains("a true condition"), "{text}");
}

#[test]
fn plans_are_read_as_they_were_written_and_keep_to_the_menu() {
    let standard = replicated();
    let resets = replicated().faults([FaultKind::Reset]);
    for seed in 0..30 {
        let plan = plan_of(&standard, seed, None);
        assert_eq!(plan.to_string().parse(), Ok(plan));

        for timed in plan_of(&resets, seed, None).faults {
            let fault = timed.fault.to_string();
            assert!(["reset", "uneven-links", "stay-isolated"].iter().any(|verb| fault.starts_with(verb)), "{fault}");
        }
    }
}

#[test]
fn faults_without_an_effect_are_refused() {
    for (fault, why) in [
        ("fail percent=5 point=\"a tick\"", "no `fail_point!` named \"a tick\""),
        ("pause 1 point=\"first\"", "no `sometimes!` named"),
        ("pause 1 point=0/0", "no share"),
        ("fail percent=0 point=0/1", "no effect"),
        ("lockstep 1,2 every=0s", "at least 1ms"),
        ("stay-down 1", "'for' has no effect"),
    ] {
        let error = format!("at 0s for 1s {fault}").parse::<Plan>().unwrap_err();
        assert!(error.why.contains(why), "{error}");
    }
}

#[test]
fn timers_coincide_in_lockstep_until_the_plan_heals() {
    let sleeper = |cx: Context| async move {
        for _ in 0..2 {
            cx.sleep(Duration::from_millis(cx.random(1_100..2_000))).await;
            cx.shared(|wakes: &mut Vec<u64>| wakes.push(cx.now().as_nanos() / 1_000_000));
        }
        Ok(())
    };
    let test = Test::new().host("a", sleeper).host("b", sleeper).client("judge", |cx| async move {
        cx.chaos().await;
        assert_eq!(cx.shared(|wakes: &mut Vec<u64>| wakes.clone()), [3_100, 3_100, 5_600, 5_600]);
        Ok(())
    });
    assert_eq!(play(&test, &"heal 5.5s\nat 0s for 60s lockstep 1,2 every=4s".parse().unwrap()).result, Ok(()));
}

fn replicated() -> Test {
    let mut test = Test::new().heal_majority_of(REPLICAS).chaos_length(10 * SECOND).timeout(30 * SECOND);
    for name in REPLICAS {
        test = test.host(name, |cx| async move {
            cx.node();
            Ok(())
        });
    }
    test
}

async fn unreachable(cx: &Context) -> Vec<&'static str> {
    let mut names = Vec::new();
    for name in REPLICAS {
        if !matches!(cx.timeout(5 * SECOND, cx.node().connect_to(&cx.address(name))).await, Ok(Ok(_))) {
            names.push(name);
        }
    }
    names
}

#[test]
fn a_minority_stays_away_until_it_is_healed() {
    let test = replicated().client("client", |cx| async move {
        cx.chaos().await;
        assert_eq!(cx.minority().len(), 1);
        assert_eq!(unreachable(&cx).await, cx.minority());

        cx.heal().await;
        assert!(cx.minority().is_empty());
        assert!(unreachable(&cx).await.is_empty());
        Ok(())
    });
    test.check(1..8);
}

#[test]
fn a_client_that_needs_every_replica_is_found() {
    let test = replicated().faults([]).client("client", |cx| async move {
        cx.chaos().await;
        while !unreachable(&cx).await.is_empty() {
            cx.sleep(SECOND).await;
        }
        Ok(())
    });
    let (why, faults) = smallest(&test);
    assert!(why.contains("after all hosts but ["), "{why}");
    assert_matches!(&faults[..], [fault] if fault.starts_with("stay-isolated"), "{faults:?}");
}

#[test]
fn a_majority_needs_three_hosts() {
    for (hosts, why) in [(["a", "b", "b"], "at least three"), (["a", "b", "client"], "no `.host`")] {
        let test = replicated().client("client", wait).heal_majority_of(hosts);
        let error = play(&test, &Plan::calm(0)).result.unwrap_err().to_string();
        assert!(error.contains(why), "{error}");
    }
}
