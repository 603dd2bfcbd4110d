//! Plans whose hosts have names.

use std::time::Duration;

use septa_sim_engine::{
    Menu, Simulation, check_with,
    plan::{FaultKind, Plan},
    play,
};

use super::{Test, tests::assert_contains};

/// Fails if its connection is lost.
fn fragile() -> Test {
    Test::new().faults([FaultKind::Reset]).host("server", |_| async { Ok(()) }).client("client", |cx| async move {
        let connection = cx.node().connect_to(&cx.address("server")).await?;
        while cx.chaos_for(Duration::from_secs(5)).await {
            connection.ping().await?;
        }
        Ok(())
    })
}

#[test]
fn the_plan_in_a_failure_replays_its_run() {
    let test = fragile();
    let failure = check_with(0..20, &test, |_| None, &|_| {}).unwrap_err();
    let (_, printed) = failure.split_once(" faults:\n").unwrap();
    let pasted = String::from_iter(printed.split_inclusive('\n').take_while(|line| line.starts_with("  ")));
    assert_contains(&pasted, "reset server <-> client after=");
    assert_contains(&pasted, "# after=N: ");

    let outcome = play(&test, &pasted.parse().unwrap());
    assert_contains(&failure, &format!("trace {}", outcome.hash));
}

#[test]
fn drawn_plans_are_read_again_whatever_the_names_are() {
    let names = ["node-1", "1", "a, b -> c", "two   \"words\"\\", "same", "é-", "", "10.0.0.1"];
    let mut menu = Menu::standard(8);
    menu.faults.extend(FaultKind::ALL);
    menu.faults.extend(FaultKind::paths());
    menu.faults.extend([FaultKind::Kill, FaultKind::Terminate, FaultKind::Loss, FaultKind::FailPoint]);

    let others = "at 0s for 1s lockstep 1-7 every=1s\nat 0s stay-down 2\nat 0s kill 3 after=1 point=0/2";
    for plan in (0..20).map(|seed| menu.draw(seed)).chain([others.parse().unwrap()]) {
        let text = plan.with_names(&names);
        let read: Plan = text.parse().unwrap();
        assert_eq!(read.to_string(), text);
        assert_eq!(read.with_numbers(&names), Ok(plan));
    }
}

#[test]
fn an_unknown_name_fails_the_run() {
    let failed = play(&fragile(), &"at 1s kill sever".parse().unwrap()).result.unwrap_err();
    assert_contains(&failed.to_string(), r#"no host is named "sever"; the names are ["server", "client"]"#);
}

#[test]
fn a_simulation_looks_up_the_names_of_its_own_hosts() {
    let simulation = Simulation::new(0);
    for name in ["twin", "twin", "single"] {
        simulation.boot(name, |_| async {});
    }
    for (name, is_playable) in [("twin", false), ("other", false), ("single", true)] {
        let plan: Plan = format!("at 0s kill {name}").parse().unwrap();
        assert_eq!(simulation.play(&plan.faults).is_ok(), is_playable);
    }
    simulation.run_for(Duration::from_secs(1)).unwrap();
    assert_eq!(simulation.faults_fired()[&FaultKind::Kill], 1);
}

#[test]
fn other_mistakes_are_found_when_the_plan_is_read() {
    for (fault, expected) in [
        ("stall a -> b", "needs a duration"),
        ("fin a->a", "the same host twice"),
        ("fin a ->", "the name of a host is missing"),
        ("kill \"a", "lacks the closing quote"),
        ("kill a b", "extra word 'b'"),
        ("explode a", "unknown fault"),
    ] {
        assert_contains(&format!("at 1s {fault}").parse::<Plan>().unwrap_err().to_string(), expected);
    }
}
