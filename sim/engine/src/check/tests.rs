use std::{cell::RefCell, collections::BTreeSet, fs, path::PathBuf, sync::Mutex, sync::atomic, time::Duration};

use septa_core::{Identity, Multiaddr};
use septa_driver::{Node, node::Intent};

use super::*;
use crate::{Failed, Menu, Run, plan::FaultKind};

/// A scenario of a menu and a function.
struct Of<F>(Menu, F);

impl<F: Fn(&Run<'_>) -> Result<(), Failed> + Sync> Scenario for Of<F> {
    fn name(&self) -> &str {
        "last"
    }

    fn nodes(&self) -> u32 {
        3
    }

    fn menu(&self, _: u32) -> Menu {
        self.0.clone()
    }

    fn play(&self, run: &Run<'_>) -> Result<(), Failed> {
        self.1(run)
    }
}

fn of(menu: Menu, play: impl Fn(&Run<'_>) -> Result<(), Failed> + Sync) -> impl Scenario {
    Of(menu, play)
}

/// Fails with the highest seed.
fn last() -> impl Scenario {
    of(Menu::calm(), |run| match run.plan.seed {
        u64::MAX => Err(Failed::Unmet { wish: "another seed".to_owned(), why: "it is the last".to_owned() }),
        _ => Ok(()),
    })
}

/// Three connected nodes.
fn nodes(run: &Run<'_>) -> Result<(), Failed> {
    let identity = |number| Identity::from_ed25519_seed([number; 32]);
    let addr = |number| Multiaddr::from_socket_addr(([10, 0, 0, number], 4001).into());
    for number in 1..=3 {
        run.simulation.boot("node", move |boot| async move {
            let node = Node::builder(identity(number)).build(boot.runtime).unwrap();
            node.bind(&addr(number)).await.unwrap();
            (1..number).for_each(|to| node.add_peer(identity(to).peer_id(), &[addr(to)], Intent::Persistent).unwrap());
            std::future::pending().await
        });
    }
    run.chaos()
}

/// Returns what a check prints, or its failure.
fn checked(seeds: Range<u64>, scenario: &dyn Scenario, variables: &[(&str, &str)]) -> Result<String, String> {
    let told = RefCell::new(String::new());
    let environment = |name: &str| variables.iter().find(|(it, _)| *it == name).map(|(_, value)| value.to_string());
    check_with(seeds, scenario, environment, &|text| told.borrow_mut().push_str(text)).map(|()| told.into_inner())
}

/// Returns the result of the program and its output.
fn program(scenarios: &[&dyn Scenario], line: &str) -> (Result<bool, String>, String) {
    let (told, arguments) = (RefCell::new(String::new()), Vec::from_iter(line.split(' ').map(str::to_owned)));
    (main_with(scenarios, &arguments, |_| None, &|text| told.borrow_mut().push_str(text)), told.into_inner())
}

fn file(folder: &tempfile::TempDir, name: &str, text: &str) -> String {
    fs::write(folder.path().join(name), text).unwrap();
    folder.path().join(name).to_str().unwrap().to_owned()
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    parts.iter().for_each(|part| assert!(text.contains(part), "'{part}' is not in:\n{text}"));
}

#[test]
fn the_last_seed_is_played_as_every_other() {
    let message = checked(0..1, &last(), &[(SEED_VARIABLE, "18446744073709551615")]).unwrap_err();
    assert_has(&message, &["another seed: it is the last", "\n  SEPTA_SEED=18446744073709551615 cargo test"]);
    assert!(checked(0..1, &last(), &[(SEED_VARIABLE, "7")]).is_ok());
    assert_eq!(checked(0..1, &last(), &[(SEED_VARIABLE, "x")]).unwrap_err(), "SEPTA_SEED must be a number, not 'x'");
}

#[test]
fn a_check_of_no_seeds_fails() {
    assert_eq!(checked(5..5, &last(), &[]).unwrap_err(), "last: there are no seeds in 5..5");
    assert!(checked(5..6, &last(), &[(SEED_VARIABLE, "")]).is_ok());
}

#[test]
fn a_plan_is_replayed_by_its_file_and_one_of_another_scenario_is_not() {
    let folder = tempfile::tempdir().unwrap();
    let good = file(&folder, "good", "scenario last\nseed 18446744073709551615\n");
    let message = checked(0..1, &last(), &[(PLAN_VARIABLE, &good), (SEED_VARIABLE, "1")]).unwrap_err();
    assert_has(&message, &[&format!("replay it with\n  SEPTA_PLAN={} cargo test", quoted(&good))]);
    let bad = file(&folder, "bad", "scenario first\nseed 1\n");
    let message = checked(0..1, &last(), &[(PLAN_VARIABLE, &bad)]).unwrap_err();
    assert_eq!(message, format!("{bad} is a plan of the scenario first, not of last"));
}

#[test]
fn a_failure_leaves_its_smallest_plan_and_its_timeline() {
    let crashes = of(Menu::standard(3), |run| {
        (0..3).for_each(|_| _ = run.simulation.boot("host", |boot| async move { assert_eq!(boot.restarts, 0) }));
        run.chaos()
    });
    let message = checked(100..120, &crashes, &[]).unwrap_err();
    let page = PathBuf::from(message.lines().find_map(|line| line.strip_prefix("the timeline is in ")).unwrap());
    assert_has(&fs::read_to_string(&page).unwrap(), &["<!doctype html>", "Failed: <b>a panic</b>"]);
    assert_has(&message, &["no task panics: host: assertion", &format!("a panic (at {}:", file!())]);
    let plan = page.with_extension("plan");
    assert_eq!(fs::read_to_string(&plan).unwrap().matches("\nat ").count(), 1);
    let edited = fs::read_to_string(&plan).unwrap() + "# mine\n";
    fs::write(&plan, &edited).unwrap();
    let again = checked(0..1, &crashes, &[(PLAN_VARIABLE, plan.to_str().unwrap())]).unwrap_err();
    assert_has(&again, &["with 1 of 1 faults"]);
    assert_eq!(fs::read_to_string(&plan).unwrap(), edited);
}

#[test]
fn a_passing_run_is_shown_on_request_but_replaces_no_other_file() {
    let folder = tempfile::tempdir().unwrap();
    let (key, page, events) = (file(&folder, "key", "secret"), file(&folder, "page", ""), file(&folder, "events", ""));
    assert_has(&checked(0..1, &last(), &[("SEPTA_REPORT", &key)]).unwrap_err(), &["exists and is not a report"]);
    checked(3..9, &last(), &[("SEPTA_REPORT", &page), ("SEPTA_EXPORT", &events)]).unwrap();
    let [key, page, events] = [key, page, events].map(|path| fs::read_to_string(path).unwrap());
    assert_eq!((&*key, page.contains("last, seed 3"), events.starts_with("# last, seed 3")), ("secret", true, true));
}

#[test]
fn the_export_and_the_timeline_name_the_files_that_a_crash_has_damaged() {
    let scenario = of(Menu::calm(), |run| {
        run.simulation.boot("host", |boot| async move {
            let disk = septa_driver::Disk::new(boot.runtime);
            disk.append("safe", "synced").await.unwrap();
            disk.sync("safe").await.unwrap();
            disk.append("log", "synced").await.unwrap();
            disk.sync("log").await.unwrap();
            disk.append("log", "unsynced").await.unwrap();
            disk.rename("log", "old").await.unwrap();
            disk.remove("missing").await.unwrap_err();
        });
        run.chaos()
    });
    let folder = tempfile::tempdir().unwrap();
    let (page, events) = (file(&folder, "page", ""), file(&folder, "events", ""));
    let shown = |seed| {
        let plan = file(&folder, "plan", &format!("seed {seed}\nat 1s for 1s crash 1 same"));
        checked(0..1, &scenario, &[(PLAN_VARIABLE, &plan), ("SEPTA_REPORT", &page), ("SEPTA_EXPORT", &events)])
            .unwrap();
        [&page, &events].map(|path| fs::read_to_string(path).unwrap())
    };
    let (pages, exports): (String, String) = (0..12).map(|seed| shown(seed).into()).unzip::<String, String, _, _>();
    assert_has(&exports, &["appends to log (6 bytes)", "syncs log", "renames log to old", "missing: entity not found"]);
    for text in [pages, exports] {
        assert_has(&text, &["unsynced writes to old", "brings back the earlier log", "loses the unsynced name old"]);
        assert!(!text.contains("writes to safe"));
    }
}

#[test]
fn shards_share_the_seeds_and_a_budget_ends_them() {
    let played = Mutex::new(BTreeSet::new());
    let scenario = of(Menu::calm(), |run| Ok(_ = played.lock().unwrap().insert(run.plan.seed)));
    checked(0..5, &scenario, &[("SEPTA_SEEDS", "10..=19"), ("SEPTA_SHARD", "1/4")]).unwrap();
    assert_eq!(std::mem::take(&mut *played.lock().unwrap()), [11, 15, 19].into());
    // Without the budget, these seeds have no end.
    checked(7..8, &scenario, &[("SEPTA_MINUTES", "0.0001")]).unwrap();
    assert_eq!(played.lock().unwrap().first(), Some(&7));
    for (name, value) in
        [("SEPTA_SHARD", "4/4"), ("SEPTA_MINUTES", "0"), ("SEPTA_MINUTES", "inf"), ("SEPTA_SEEDS", "9")]
    {
        assert_has(&checked(0..1, &scenario, &[(name, value)]).unwrap_err(), &[name, "must be"]);
    }
}

#[test]
fn a_program_chooses_scenarios_and_says_how_to_replay() {
    let (result, output) = program(&[&last()], "sim --seed=18446744073709551615");
    assert_eq!(result, Ok(false));
    assert_has(&output, &["\n  sim --scenario last --seed 18446744073709551615\n", "failed: last\n"]);
    let (result, output) = program(&[&last()], "sim --scenario last --seeds 0..30");
    assert_eq!(result, Ok(true));
    assert_has(&output, &["last: 30 seeds passed; 6 were played again"]);
    assert_eq!(program(&[&last()], "sim --list"), (Ok(true), "last\n".to_owned()));
    for line in ["sim --scenario first", "sim --seeds", "sim --seeds 9..3", "sim --sedes 0..1", "sim --plan missing"] {
        assert!(program(&[&last()], line).0.is_err(), "{line}");
    }
}

#[test]
fn a_check_prints_what_its_seeds_have_covered() {
    let menu = Menu { faults: vec![FaultKind::Partition], crypto: Some(crate::Crypto::Fast), ..Menu::standard(3) };
    let number = |text: &str, label: &str| -> f64 {
        let after = text.split_once(label).unwrap().1;
        after[..after.find(['s', ' ', '\n']).unwrap()].parse().unwrap()
    };
    let long = checked(0..8, &of(menu.clone(), nodes), &[]).unwrap();
    assert!(number(&long, "longest partition: ") > 20.0 && number(&long, "isolations: ") > 0.0, "{long}");
    assert!(number(&long, "lost: ") > 0.0 && number(&long, "crashes: ") == 0.0 && !long.contains("warning"), "{long}");

    let short = checked(0..8, &of(Menu { length: Duration::from_secs(5), ..menu.clone() }, nodes), &[]).unwrap();
    assert_has(&short, &["connections lost: 0 of 24;", "warning: no partition outlasted a connection"]);

    let crashes = checked(0..8, &of(Menu { faults: vec![FaultKind::Reboot], ..menu }, nodes), &[]).unwrap();
    assert!(number(&crashes, "lost: ") > 0.0 && number(&crashes, "crashes: ") > 0.0, "{crashes}");
}

#[test]
fn a_check_warns_of_faults_that_test_nothing() {
    let idle_hosts = |run: &Run<'_>| {
        (0..3).for_each(|_| _ = run.simulation.boot("host", |_| std::future::pending()));
        run.chaos()
    };
    let told =
        |menu, play: &(dyn Fn(&Run<'_>) -> Result<(), Failed> + Sync)| checked(0..30, &of(menu, play), &[]).unwrap();
    assert_has(&told(Menu::standard(3), &idle_hosts), &["warning: these faults never mattered: partition, reset"]);
    let fourth = |run: &Run<'_>| {
        run.simulation.boot("host", |_| std::future::pending());
        idle_hosts(run)
    };
    assert_has(&told(Menu::standard(3), &fourth), &["warning: the scenario creates 4 hosts, but `nodes` is 3"]);
    let no_hosts = Menu { faults: vec![FaultKind::Crash], hosts: Vec::new(), ..Menu::standard(3) };
    assert_has(&told(no_hosts, &idle_hosts), &["no seed had these faults: crash;", "`hosts`"]);
}

#[test]
fn a_scenario_that_passes_but_is_not_deterministic_is_shown_its_first_difference() {
    let runs = atomic::AtomicU32::new(0);
    let scenario = of(Menu::calm(), |run| {
        let branch = runs.fetch_add(1, atomic::Ordering::Relaxed);
        run.simulation.boot("chooser", move |boot| async move {
            boot.journal.note("both are ready");
            boot.journal.note(&format!("takes branch {branch}"));
        });
        Ok(run.simulation.run_for(Duration::from_secs(1))?)
    });
    let message = checked(0..1, &scenario, &[]).unwrap_err();
    assert_has(
        &message,
        &["not deterministic", "tokio::select!", "notes: both are ready\n  first ", "branch 2\n  second "],
    );
}

#[test]
fn a_crash_of_a_host_without_a_program_is_refused() {
    let scenario = of(Menu::standard(3), |run| {
        (0..3).for_each(|_| drop(run.simulation.host("host")));
        run.chaos()
    });
    assert_has(&checked(0..20, &scenario, &[]).unwrap_err(), &["has no program", "`Simulation::boot`"]);
}

#[test]
fn a_scenario_that_skips_its_faults_or_ignores_their_result_fails() {
    assert_has(&checked(0..3, &of(Menu::standard(3), |_| Ok(())), &[]).unwrap_err(), &["must call `run.chaos()`"]);
    let ignoring = of(Menu::calm(), |run| {
        run.simulation.referee().blame("one leader", "there are two");
        let _ = run.chaos();
        Ok(())
    });
    assert_has(&checked(0..1, &ignoring, &[]).unwrap_err(), &["one leader: there are two"]);
}
