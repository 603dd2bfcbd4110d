use std::{assert_matches, fs, future::pending, time::Duration};

use septa_core::{AnyError, Identity, ProtocolId, multiaddr::Transport};
use septa_driver::Node;

use super::{Context, Test};
use septa_sim_engine::{
    Scenario, check_with,
    plan::{FaultKind::*, Plan},
    plan_of, play,
};

const SECOND: Duration = Duration::from_secs(1);

async fn idle(_cx: Context) -> Result<(), AnyError> {
    Ok(())
}

async fn wait(cx: Context) -> Result<(), AnyError> {
    cx.chaos().await;
    Ok(())
}

async fn ping(cx: &Context) -> Result<(), AnyError> {
    cx.node().connect_to(&cx.address("server")).await?.ping().await?;
    Ok(())
}

fn with_server() -> Test {
    Test::new().host("server", idle)
}

/// Returns the failure of a check of 20 seeds, with these environment variables.
fn checked(test: &Test, variables: &[(&str, &str)]) -> String {
    let environment = |name: &str| variables.iter().find(|(it, _)| *it == name).map(|(_, value)| value.to_string());
    check_with(0..20, test, environment, &|_| {}).unwrap_err()
}

/// Returns the failure of one run without faults.
fn failure(test: Test) -> String {
    play(&test, &Plan::calm(1)).result.unwrap_err().to_string()
}

#[track_caller]
pub(super) fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in:\n{text}");
}

#[test]
fn a_bug_is_shrunk_named_and_replayed() {
    let test = with_server().faults([Partition, Reset]).client("client", |cx| async move {
        let connection = cx.node().connect_to(&cx.address("server")).await?;
        cx.chaos().await;
        connection.ping().await?;
        Ok(())
    });
    let folder = tempfile::tempdir().unwrap();
    let plan = folder.path().join("plan").display().to_string();
    let report = folder.path().join("report").display().to_string();

    let found = checked(&test, &[("SEPTA_SAVE_PLAN", &plan), ("SEPTA_REPORT", &report)]);
    println!("{found}");
    assert_contains(&found, "'client' failed: ");
    assert_contains(&found, "with 1 of");
    assert_contains(found.lines().find(|line| line.starts_with("  at ")).unwrap(), "server");
    assert_contains(&fs::read_to_string(&plan).unwrap(), "# 2 is \"client\"");

    let replayed = checked(&test, &[("SEPTA_PLAN", &plan)]);
    assert_eq!(Vec::from_iter(replayed.lines().take(2)), Vec::from_iter(found.lines().take(2)));
}

#[test]
fn a_client_works_during_the_faults_and_after_them() {
    let test = with_server().client("client", |cx| async move {
        let mut attempts = 0;
        while cx.chaos_for(10 * SECOND).await {
            let _ = cx.timeout(SECOND, ping(&cx)).await;
            attempts += 1;
        }
        assert_matches!(attempts, 16..=18, "{attempts}");
        assert_eq!(cx.restarts(), 0);
        ping(&cx).await
    });
    test.check(0..10);
}

#[test]
fn a_client_can_reconnect_after_the_faults() {
    let test = with_server().client("client", |cx| async move {
        ping(&cx).await?;
        cx.chaos().await;
        ping(&cx).await
    });
    test.check(0..10);
}

#[test]
fn a_server_is_ready_in_time_in_either_order() {
    const PROTOCOL: ProtocolId = ProtocolId::from_static("/test/1");
    let server = |cx: Context| async move {
        cx.disk().sync(".").await?;
        let _streams = cx.node().accept(PROTOCOL)?;
        pending().await
    };
    let client = |cx: Context| async move {
        let connection = cx.node().connect_to(&cx.address("server")).await?;
        assert!(connection.identify().await?.info.protocols.contains(&PROTOCOL));
        Ok(())
    };
    let one = Test::new().faults([]).host("server", server).client("client", client);
    let other = Test::new().faults([]).client("client", client).host("server", server);

    for plan in [Plan::calm(0), plan_of(&one, 1, None)] {
        let outcome = play(&one, &plan);
        assert_eq!(outcome.result, Ok(()));
        assert_eq!(outcome, play(&other, &plan));
    }
}

#[test]
fn a_host_restarts_with_its_identity_and_disk_and_runs_share_nothing() {
    let test = Test::new()
        .faults([Crash])
        .host("server", |cx| async move {
            cx.shared(|starts: &mut Vec<u32>| starts.push(cx.restarts()));
            if cx.restarts() == 0 {
                cx.disk().write("file", "kept").await?;
                cx.disk().sync("file").await?;
            }
            assert_eq!(cx.disk().read("file").await?, b"kept");
            Ok(())
        })
        .client("client", |cx| async move {
            cx.chaos().await;
            let starts = cx.shared(|starts: &mut Vec<u32>| starts.clone());
            assert_eq!(starts, [0, 1, 2]);
            ping(&cx).await
        });
    assert_eq!(test.menu(2).faults, [Reboot]);

    let plan = "heal 9s\nat 1s crash 1 same\nat 2s for 60s crash 1 same".parse().unwrap();
    for _ in 0..2 {
        assert_eq!(play(&test, &plan).result, Ok(()));
    }
}

#[test]
fn shared_values_are_dropped_even_if_they_hold_a_context() {
    struct Kept(Context);
    impl Drop for Kept {
        fn drop(&mut self) {
            panic!("dropped for {}", self.0.name());
        }
    }

    let test = Test::new().faults([]).client("client", |cx| {
        cx.shared(|kept: &mut Vec<_>| kept.push(Kept(cx.clone())));
        idle(cx)
    });
    assert_contains(&failure(test), "dropped for client");
}

#[test]
fn settings_reach_the_nodes() {
    const TRANSPORTS: &[Transport] = &[Transport::WebSocket, Transport::Quic];
    let test = with_server()
        .faults([])
        .listen_on(TRANSPORTS)
        .configure(|cx, builder| builder.agent_version(cx.name()))
        .configure(|cx, builder| builder.storage(cx.storage()))
        .client("client", |cx| async move {
            let address = cx.address("server");
            assert!(TRANSPORTS.contains(&address.socket().unwrap().0));
            let connection = cx.node().connect_to(&address).await?;
            assert_eq!(connection.identify().await?.info.agent_version.as_deref(), Some("server"));
            Ok(())
        });
    test.check(2..4);

    let replaced = test.configure(|_, _| Node::builder(Identity::from_ed25519_seed([1; 32])));
    assert_contains(&failure(replaced), "must return the builder");
}

#[test]
fn errors_and_panics_fail_the_run_by_name() {
    let test = || Test::new().client("client", wait);
    assert_eq!(failure(test().host("db", |_| async { Err("no room".into()) })), "'db' failed: no room");
    assert_contains(&failure(test().host("db", |_| async { panic!("no room") })), "db: no room");

    let spawning = test().host("db", |cx| async move {
        cx.spawn(async { Ok(()) }).await;
        cx.spawn(async { Err("no room".into()) });
        Ok(())
    });
    assert_eq!(failure(spawning), "'db' failed: no room");
}

#[test]
fn a_client_that_hangs_is_named() {
    let test = || with_server().timeout(5 * SECOND).client("slow", |_| pending());
    assert_contains(&failure(test()), ": 'slow' did not, within 5s (`Test::timeout`) after the start");
    assert_contains(
        &failure(test().client("quick", wait)),
        ": 'slow' did not, within 5s (`Test::timeout`) after the f",
    );
}

#[test]
fn a_test_that_proves_nothing_fails() {
    let client = || Test::new().client("client", wait);
    assert_contains(&failure(with_server()), "has no client");
    assert_contains(&failure(with_server().client("client", idle)), "must call `cx.chaos().await`");
    assert_contains(&failure(client()), "no fault can strike");
    assert_contains(&failure(client().host("server", idle).chaos_length(Duration::ZERO)), "no fault can strike");
    assert_contains(&failure(client().client("other", wait).faults([Reset, Pause])), "'pause' can never strike");
    assert_contains(&failure(with_server().observer("judge", wait).faults([Reset])), "'reset' can never strike");

    let without_files = client().host("server", idle).faults([DiskFull]);
    assert_contains(&checked(&without_files, &[]), "never changed anything: disk-full");
}

#[test]
fn mistakes_in_a_program_are_explained() {
    let test = || Test::new().faults([]);
    let unknown = test().client("client", |cx| async move { ping(&cx).await });
    assert_contains(&failure(unknown), r#"no host named "server"; its names are ["client"]"#);

    let nested = test().client("client", |cx| async move { cx.shared(|_: &mut u8| cx.shared(|_: &mut u8| Ok(()))) });
    assert_contains(&failure(nested), "nested calls of `cx.shared` both use u8");

    let endless = test().setup(|simulation| simulation.set_max_steps(100)).client("client", |cx| async move {
        loop {
            cx.spawn(async { Ok(()) }).await;
        }
    });
    assert_contains(&checked(&endless, &[]), "a loop must sleep");
}

#[test]
#[should_panic = "already has a host or a client named \"server\""]
fn a_name_is_used_once() {
    let _ = with_server().client("server", idle);
}
