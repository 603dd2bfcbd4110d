//! Finding, shrinking and reporting failures over many seeds.

use std::{
    num::{NonZeroU32, NonZeroUsize},
    panic::catch_unwind,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use septa_sim::{
    Campaign, Failed, Failure, Menu, Referee, Run, Scenario, Summary, check,
    plan::{FaultKind, Plan},
    plan_of, play, play_recorded, suite,
};

fn host(number: u32) -> NonZeroU32 {
    NonZeroU32::new(number).unwrap()
}

/// Hosts that tick. They fail when a clock was stopped and another host has crashed.
struct Fragile {
    faults: &'static [FaultKind],
}

const BOTH: Fragile = Fragile { faults: &[FaultKind::Crash, FaultKind::ClockPause, FaultKind::LateTimers] };

impl Scenario for Fragile {
    fn name(&self) -> &str {
        "fragile"
    }

    fn nodes(&self) -> u32 {
        3
    }

    fn menu(&self, nodes: u32) -> Menu {
        let hosts: Vec<NonZeroU32> = (1..=nodes).map(host).collect();
        let pairs = vec![(hosts[0], hosts[1])];
        Menu {
            length: Duration::from_secs(10),
            faults: self.faults.to_vec(),
            most: 5,
            pairs,
            hosts,
            links: true,
            crypto: None,
        }
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        for number in 0..run.nodes {
            run.simulation.boot(&number.to_string(), |boot| async move {
                let mut timer = boot.runtime.timer();
                loop {
                    timer.reset(Some(boot.runtime.now().saturating_add(Duration::from_millis(10))));
                    std::future::poll_fn(|cx| timer.poll_expired(cx)).await;
                }
            });
        }
        run.chaos()?;
        run.eventually("nobody is ill", Duration::from_secs(1), || {
            let fired = run.simulation.faults_fired();
            let is_ill = [FaultKind::Crash, FaultKind::ClockPause].iter().all(|kind| fired.contains_key(kind));
            if is_ill { Err("everybody is".to_owned()) } else { Ok(()) }
        })
    }
}

#[test]
fn a_failing_seed_is_made_as_small_as_it_can_be() {
    let seed = (0..100).find(|seed| play(&BOTH, &plan_of(&BOTH, *seed, None)).result.is_err()).unwrap();
    let outcome = play(&BOTH, &plan_of(&BOTH, seed, None));
    let failure = Failure::shrink(&BOTH, outcome);
    let mut kinds: Vec<FaultKind> = failure.smallest.plan.faults.iter().map(|timed| timed.fault.kind()).collect();
    kinds.sort();
    assert_eq!(kinds, [FaultKind::Crash, FaultKind::ClockPause]);
    assert_eq!(failure.smallest.plan.link, septa_sim::LinkOptions::default());
    assert!(failure.plays < 100, "{}", failure.plays);
    // And the small plan, written and read, fails in the same way.
    let again: Plan = failure.smallest.plan.to_string().parse().unwrap();
    assert_eq!(play(&BOTH, &again), failure.smallest);
}

#[test]
fn a_test_that_checks_says_all_that_is_needed_to_see_it_again() {
    let panic = catch_unwind(|| check(0..100, &BOTH)).unwrap_err();
    let message = panic.downcast_ref::<String>().unwrap();
    for part in [
        "fragile fails with seed ",
        ": not met: nobody is ill: everybody is\n",
        "it ended after step ",
        "the smallest failing plan, with 2 of ",
        "\n  scenario fragile\n  seed ",
        " clock-pause ",
        "SEPTA_SEED=",
        "cargo test -p septa-sim campaign::a_test_that_checks_says_all_that_is_needed_to_see_it_again",
    ] {
        assert!(message.contains(part), "{part} is not in:\n{message}");
    }
}

#[test]
fn a_fault_that_never_changes_anything_fails_the_check() {
    // No host dials.
    let panic = catch_unwind(|| check(0..20, &Fragile { faults: &[FaultKind::DialHanging] })).unwrap_err();
    let message = panic.downcast_ref::<String>().unwrap();
    assert_eq!(message, "fragile: these faults never changed anything: reset, dial-hanging");
}

#[test]
fn a_fault_is_confirmed_as_idle_only_after_enough_plans() {
    let scenario = Fragile { faults: &[FaultKind::LateTimers, FaultKind::Stall] };
    let confirmed = |planned, deadline| {
        let faults = scenario.faults.iter().map(|kind| (*kind, (planned, 0))).collect();
        let summary = Summary { runs: 20, faults, ..Summary::default() };
        Campaign::new(0..20).confirm_never_fired(&scenario, &summary, deadline)
    };

    // The hosts have timers, but no connections.
    assert_eq!(confirmed(1, None), [FaultKind::Stall]);
    assert_eq!(confirmed(20, None), [FaultKind::Stall, FaultKind::LateTimers]);

    #[allow(clippy::disallowed_methods, reason = "the deadline is in real time")]
    let expired = Some(Instant::now());
    assert_eq!(confirmed(1, expired), []);
    assert_eq!(confirmed(20, expired), confirmed(20, None));
}

/// Meets one situation with this seed, and never the other.
struct Traveller(u64);

impl Scenario for Traveller {
    fn name(&self) -> &str {
        "traveller"
    }

    fn nodes(&self) -> u32 {
        1
    }

    fn menu(&self, _: u32) -> Menu {
        Menu::calm()
    }

    fn coverage(&self) -> &'static [&'static str] {
        &["a bridge", "a castle"]
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let coverage = run.coverage.clone();
        if run.plan.seed == self.0 {
            run.simulation.boot("on the way", move |_| {
                coverage.note("a bridge");
                std::future::ready(())
            });
        }
        Ok(())
    }
}

#[test]
fn what_is_never_met_fails_the_check_as_soon_as_that_proves_something() {
    check(0..19, &Traveller(3));
    let panic = catch_unwind(|| check(0..20, &Traveller(3))).unwrap_err();
    assert_eq!(panic.downcast_ref::<String>().unwrap(), "traveller: never occurred: a castle");
    let panic = catch_unwind(|| check(0..20, &Traveller(20))).unwrap_err();
    assert_eq!(panic.downcast_ref::<String>().unwrap(), "traveller: never occurred: a bridge, a castle");
    let outcome = play(&Traveller(3), &plan_of(&Traveller(3), 3, None));
    assert_eq!(outcome.seen.into_iter().collect::<Vec<_>>(), [("a bridge", 1), ("a castle", 0)]);
}

#[test]
fn what_passes_passes() {
    check(0..20, &Fragile { faults: &[FaultKind::LateTimers, FaultKind::Crash] });
}

#[test]
fn one_thread_or_two_see_the_same() {
    let runs = if crate::is_full() { 10 } else { 3 };
    let hashes = |threads: usize| {
        let mut hashes = Vec::new();
        let threads = NonZeroUsize::new(threads).unwrap();
        let campaign = Campaign { threads, keep_going: true, ..Campaign::new(3..3 + runs) };
        let scenario = suite::find("simultaneous-dial").unwrap();
        let summary = campaign.run(&*scenario, |outcome, _| {
            hashes.push((outcome.plan.seed, outcome.hash, outcome.stats, outcome.fired.clone()));
            true
        });
        assert_eq!((summary.runs, summary.failed.len()), (runs, 0));
        hashes.sort_by_key(|(seed, ..)| *seed);
        hashes
    };
    assert_eq!(hashes(1), hashes(2));
}

#[test]
fn a_campaign_ends_at_the_first_seed_that_fails_or_when_it_is_told_to() {
    let campaign = Campaign { threads: NonZeroUsize::MIN, ..Campaign::new(0..1000) };
    let summary = campaign.run(&BOTH, |_, _| true);
    assert_eq!(summary.failed.len(), 1);
    assert_eq!(summary.failed.first(), Some(&(summary.runs - 1)));
    let played = Arc::new(AtomicU64::new(0));
    let counted = played.clone();
    let summary =
        Campaign { keep_going: true, ..campaign }.run(&BOTH, move |_, _| counted.fetch_add(1, Ordering::Relaxed) < 9);
    assert_eq!((summary.runs, played.load(Ordering::Relaxed)), (10, 10));
}

/// An application that waits for its peers in the order of a `HashSet`, and then fails.
struct Unordered;

impl Scenario for Unordered {
    fn name(&self) -> &str {
        "unordered"
    }

    fn nodes(&self) -> u32 {
        1
    }

    fn menu(&self, _: u32) -> Menu {
        Menu::calm()
    }

    #[allow(clippy::disallowed_types, reason = "the mistake that is to be found")]
    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let peers: std::collections::HashSet<u64> = (0..1000).collect();
        let waits: u64 = peers.iter().take(3).fold(0, |waits, peer| waits * 1000 + peer);
        run.simulation.run_for(Duration::from_micros(waits))?;
        Err(Failed::Unmet { wish: "order".to_owned(), why: format!("it took {waits} us") })
    }
}

#[test]
fn an_application_that_is_not_deterministic_is_told_so_instead_of_a_smallest_plan() {
    let panic = catch_unwind(|| check(0..1, &Unordered)).unwrap_err();
    let message = panic.downcast_ref::<String>().unwrap();
    for part in [
        "unordered fails with seed 0: the application is not deterministic: the same plan first ended with 'not met: order: ",
        "the order of std's HashMap and HashSet",
        "Instant::now",
        "randomness",
        "threads",
        "SEPTA_SEED=0 cargo test",
    ] {
        assert!(message.contains(part), "{part} is not in:\n{message}");
    }
    assert!(!message.contains("smallest plan"), "{message}");
}

/// Deterministic with the faults of its seed, but not without them: only the search for a smaller plan gets there.
struct SmallPlansDiffer;

impl Scenario for SmallPlansDiffer {
    fn name(&self) -> &str {
        "small-plans-differ"
    }

    fn nodes(&self) -> u32 {
        BOTH.nodes()
    }

    fn menu(&self, nodes: u32) -> Menu {
        BOTH.menu(nodes)
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        if run.plan.faults.is_empty() {
            Unordered.play(run)?;
        }
        Err(Failed::Unmet { wish: "order".to_owned(), why: "as always".to_owned() })
    }
}

#[test]
fn the_smallest_plan_is_replayed_too() {
    let plan = (0..).map(|seed| plan_of(&SmallPlansDiffer, seed, None)).find(|plan| !plan.faults.is_empty()).unwrap();
    let failure = Failure::shrink(&SmallPlansDiffer, play(&SmallPlansDiffer, &plan));
    assert!(failure.smallest.plan.faults.is_empty() && !failure.is_minimal);
    assert!(failure.why().starts_with("the application is not deterministic"), "{}", failure.why());
}

/// A task panics when the simulation is dropped.
struct Grumpy;

struct Grenade;

impl Drop for Grenade {
    fn drop(&mut self) {
        panic!("on purpose");
    }
}

impl Scenario for Grumpy {
    fn name(&self) -> &str {
        "grumpy"
    }

    fn nodes(&self) -> u32 {
        1
    }

    fn menu(&self, _: u32) -> Menu {
        Menu::calm()
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let seed = run.plan.seed;
        run.simulation.boot("host", move |_| {
            let grenade = if seed == 3 { Some(Grenade) } else { None };
            async move {
                let _grenade = grenade;
                std::future::pending().await
            }
        });
        run.simulation.run_for(Duration::from_secs(1))?;
        let grenade = if seed == 4 { Some(Grenade) } else { None };
        run.simulation.add_invariant("none", 1, move |_| {
            let _ = &grenade;
            Ok(())
        });
        Ok(())
    }
}

#[test]
fn a_panic_at_the_end_of_a_run_is_its_failure_and_not_that_of_the_campaign() {
    let campaign = Campaign { threads: NonZeroUsize::MIN, keep_going: true, ..Campaign::new(0..6) };
    let mut failures = Vec::new();
    let summary = campaign.run(&Grumpy, |outcome, _| {
        failures.extend(outcome.result.as_ref().err().map(|failed| (outcome.plan.seed, failed.cause())));
        true
    });
    assert_eq!(summary.runs, 6);
    let causes = [(3, "no task panics: host, when dropped: on purpose"), (4, "no task panics: on purpose")];
    assert_eq!(failures, causes.map(|(seed, cause)| (seed, cause.to_owned())));
    let plan = plan_of(&Grumpy, 3, None);
    let (outcome, report) = play_recorded(&Grumpy, &plan, "");
    assert_eq!(outcome, play(&Grumpy, &plan));
    assert_eq!(report.failure.unwrap().message, "host, when dropped: on purpose");
}

/// Breaks an invariant after the last step: in the scenario itself, or in a task that is dropped.
struct Tattler;

struct Whistle(Referee);

impl Drop for Whistle {
    fn drop(&mut self) {
        self.0.blame("nobody whistles", "somebody does");
    }
}

impl Scenario for Tattler {
    fn name(&self) -> &str {
        "tattler"
    }

    fn nodes(&self) -> u32 {
        1
    }

    fn menu(&self, _: u32) -> Menu {
        Menu::calm()
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let whistle = Whistle(run.simulation.referee());
        let is_task = run.plan.seed == 0;
        if is_task {
            run.simulation.spawn("holder", async move {
                let _whistle = whistle;
                std::future::pending().await
            });
        }
        run.simulation.run_for(Duration::from_secs(1))?;
        Ok(())
    }
}

#[test]
fn who_is_blamed_behind_the_last_step_is_blamed() {
    for seed in [0, 1] {
        let Err(failed) = play(&Tattler, &plan_of(&Tattler, seed, None)).result else { panic!("seed {seed}") };
        assert_eq!(failed.cause(), "nobody whistles");
    }
}

/// Panics in one way after both a crash and a clock pause, and in another after only one of them.
struct TwoBugs {
    in_a_task: bool,
}

impl Scenario for TwoBugs {
    fn name(&self) -> &str {
        "two-bugs"
    }

    fn nodes(&self) -> u32 {
        BOTH.nodes()
    }

    fn menu(&self, nodes: u32) -> Menu {
        BOTH.menu(nodes)
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        let _ = BOTH.play(run);
        let fired = run.simulation.faults_fired();
        let has = |kind| fired.contains_key(&kind);
        let (crashed, paused, number) = (has(FaultKind::Crash), has(FaultKind::ClockPause), run.plan.faults.len());
        let bug = move || match (crashed, paused) {
            (true, true) => panic!("crashed and paused, of {number} faults"),
            (true, false) | (false, true) => panic!("one of the two, of {number} faults"),
            (false, false) => {}
        };
        if self.in_a_task {
            run.simulation.spawn("bug", async move { bug() });
        } else {
            bug();
        }
        run.simulation.run_for(Duration::from_secs(1))?;
        Ok(())
    }
}

#[test]
fn a_panic_is_not_taken_for_another_one() {
    for in_a_task in [false, true] {
        let scenario = TwoBugs { in_a_task };
        let mut outcomes = (0..100).map(|seed| play(&scenario, &plan_of(&scenario, seed, None)));
        let found = outcomes.find(|outcome| {
            let cause = outcome.result.as_ref().err().map(Failed::cause);
            cause.is_some_and(|cause| cause.contains("crashed and paused, of  faults"))
        });
        let smallest = Failure::shrink(&scenario, found.unwrap()).smallest;
        assert_eq!(smallest.plan.faults.len(), 2, "{:?}", smallest.result);
    }
}

#[test]
fn a_search_that_gives_up_says_so() {
    let seed = (0..100).find(|seed| play(&BOTH, &plan_of(&BOTH, *seed, None)).result.is_err()).unwrap();
    let outcome = play(&BOTH, &plan_of(&BOTH, seed, None));
    let failure = Failure::shrink_within(3, &BOTH, outcome.clone());
    assert_eq!((failure.plays, failure.is_minimal), (3, false));
    assert!(failure.to_string().contains("faults, not proven smallest: gave up after 3 plays:"), "{failure}");
    assert!(Failure::shrink(&BOTH, outcome).is_minimal);
}

/// The plan strikes node 3, and there are two.
#[test]
fn a_plan_for_more_nodes_than_there_are_fails_and_says_so() {
    let plan: Plan = "nodes 2\nheal 5s\nat 1s crash 3 new".parse().unwrap();
    let Err(failed) = play(&BOTH, &plan).result else { panic!() };
    assert_eq!(failed.to_string(), "'crash 3 new' names a host that does not exist");
}
