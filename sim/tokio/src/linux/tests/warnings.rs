//! A run that passes warns where the simulator has been kinder than a real system can be.

use std::{
    fs::{self, File},
    future::pending,
    io::{self, Write},
    thread,
};

use septa_driver::{Node, adapter::load_or_create_identity};
use tokio::signal::unix::{SignalKind, signal};

use super::*;

const REBOOT: &str = "crypto fast\nat 2s for 1s crash 1 same";

/// Plays each test twice in a second program, and returns its warnings. There, this returns `None`.
fn warnings_of(tests: &[Test], faults: &str) -> Option<Vec<String>> {
    if let Some(output) = output_of_second_program() {
        assert_contains(&output, "test result: ok");
        let warnings = output.lines().filter_map(|line| line.split_once("warning: '"));
        return Some(warnings.map(|(_, warning)| format!("'{warning}")).collect());
    }
    for test in tests {
        for seed in 0..2 {
            assert_eq!(play(test, &Plan { seed, ..plan(faults) }).result, Ok(()));
        }
    }
    None
}

#[track_caller]
fn assert_begin(warnings: &[String], beginnings: &[&str]) {
    assert_eq!(warnings.len(), beginnings.len(), "{warnings:#?}");
    for (warning, beginning) in warnings.iter().zip(beginnings) {
        assert!(warning.starts_with(beginning), "{warnings:#?}");
    }
}

fn named<F: Future<Output = Result<(), AnyError>> + 'static>(
    name: &str,
    program: impl Fn(Context) -> F + Send + Sync + 'static,
) -> Test {
    Test::new().host(name, program).observer("judge", wait)
}

#[test]
fn a_host_that_is_reached_only_in_the_simulator() {
    fn server(name: &'static str, has_key_file: bool, address: &'static str) -> Test {
        let test = named(name, move |_| async move {
            let node = if has_key_file {
                septa_tokio::build_node(Node::builder(load_or_create_identity("node.key")?))?
            } else {
                septa_tokio::start().await?
            };
            node.bind(address).await?;
            pending().await
        });
        test.client("client", move |cx| async move {
            cx.node().connect_to(&cx.address(name)).await?;
            cx.chaos().await;
            septa_tokio::start().await?.connect_to(&cx.address(name)).await?;
            Ok(())
        })
    }

    let tests = [
        server("careful", true, "0.0.0.0:7000"),
        server("local", true, "127.0.0.1:7000"),
        server("keyless", false, "0.0.0.0:7000"),
        server("wandering", true, "0.0.0.0:0"),
        named("worker", |_| async {
            let _node = septa_tokio::start().await?;
            pending().await
        }),
    ];
    let Some(warnings) = warnings_of(&tests, REBOOT) else { return };
    let expected = [
        "'local' listens on its loopback",
        "'keyless' has kept its key",
        "'wandering' was reached at a new port",
        "'worker' has kept its key",
    ];
    assert_begin(&warnings, &expected);
}

#[test]
fn a_host_that_works_on_after_its_return() {
    let tests = [
        named("scripted", |cx| async move {
            cx.node();
            tokio::spawn(pending::<()>());
            Ok(())
        }),
        named("careful", |_| async {
            let node = septa_tokio::start().await?;
            node.bind("0.0.0.0:7000").await?;
            tokio::spawn(async move { node.shutdown_gracefully(SECOND).await }).await??;
            Ok(())
        }),
        named("with a task", |_| async {
            tokio::spawn(tokio::time::sleep(SECOND));
            Ok(())
        }),
        named("with a node", |_| async {
            septa_tokio::start().await?.bind("0.0.0.0:7000").await?;
            Ok(())
        }),
    ];
    let Some(warnings) = warnings_of(&tests, "crypto fast") else { return };
    assert_begin(&warnings, &["'with a task' has returned", "'with a node' has returned"]);
}

#[test]
fn a_host_that_waits_for_a_signal() {
    async fn until_sigterm() -> Result<(), AnyError> {
        signal(SignalKind::terminate())?.recv().await;
        Ok(())
    }
    #[tokio::main]
    async fn main() -> Result<(), AnyError> {
        until_sigterm().await
    }

    let tests = [with_process(|_| main()), named("task", |_| until_sigterm())];
    let Some(warnings) = warnings_of(&tests, "") else { return };
    assert_begin(&warnings, &["'task' waits for a signal"]);
}

#[test]
fn a_new_file_whose_folder_is_not_synced() {
    /// It is always between the two syncs when the run ends.
    fn store_files(folder: &str, synced_folder: &str) -> io::Result<()> {
        for number in 0.. {
            let mut file = File::create(format!("{folder}/{number}"))?;
            file.write_all(b"text")?;
            file.sync_all()?;
            thread::sleep(SECOND);
            File::open(synced_folder)?.sync_all()?;
        }
        Ok(())
    }
    if !has_trap() {
        return;
    }

    let tests = [
        with_process(|_| store_files("/tmp", "/tmp")),
        with_process(|_| fs::write("/tmp/cache", "text").map(|()| thread::park())),
        with_process(|_| store_files("/var/lib", "/var")),
    ];
    let Some(warnings) = warnings_of(&tests, REBOOT) else { return };
    assert_begin(&warnings, &[r#"'app' has synced "/var/lib/0", but not the folders ["/var/lib"]"#]);
}

#[test]
fn a_new_folder_whose_parent_is_not_synced() {
    /// Its file is always young, and has its name from a rename.
    fn replace_file(synced_folders: &[&str]) -> io::Result<()> {
        fs::create_dir_all("/var/lib/app/data")?;
        for folder in synced_folders {
            File::open(folder)?.sync_all()?;
        }
        loop {
            File::create("/var/lib/app/data/new")?.sync_all()?;
            fs::rename("/var/lib/app/data/new", "/var/lib/app/data/state")?;
            thread::sleep(SECOND);
        }
    }
    if !has_trap() {
        return;
    }

    let tests = [with_process(|_| replace_file(&["/var/lib/app", "/var/lib"])), with_process(|_| replace_file(&[]))];
    let Some(warnings) = warnings_of(&tests, REBOOT) else { return };
    let expected = r#"'app' has synced "/var/lib/app/data/state", but not the folders ["/var/lib/app", "/var/lib"]"#;
    assert_begin(&warnings, &[expected]);
}

#[test]
fn a_process_that_exits_without_a_folder_sync() {
    fn store_file(name: &str, final_name: Option<&str>) -> io::Result<()> {
        File::create(name)?.sync_all()?;
        final_name.map_or(Ok(()), |final_name| fs::rename(name, final_name))
    }
    if !has_trap() {
        return;
    }

    let tests = [
        with_process(|_| store_file("/tmp/new", Some("/tmp/renamed"))),
        with_process(|_| store_file("/tmp/created", None)),
    ];
    let Some(warnings) = warnings_of(&tests, "") else { return };
    assert_begin(&warnings, &[r#"'app' has synced "/tmp/created", but not the folders ["/tmp"]"#]);
}
