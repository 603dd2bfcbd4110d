//! Runs a case in a network of its own.

use std::{env, path::Path, thread};

use tokio::process::Command;

/// Runs the current test again under `netns`, where it runs `case`.
pub(crate) async fn isolated(case: impl Future<Output = ()>) {
    isolated_with(&[], case).await;
}

/// The same, with further environment variables.
pub(crate) async fn isolated_with(variables: &[(&str, &Path)], case: impl Future<Output = ()>) {
    if env::var_os("SEPTA_ISOLATED_CASE").is_some() {
        return case.await;
    }
    let name = thread::current().name().unwrap().to_owned();
    let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/netns"));
    command.arg(env::current_exe().unwrap()).args(["--exact", &name]).env("SEPTA_ISOLATED_CASE", "1");
    command.envs(variables.iter().copied());
    let output = command.current_dir(env!("CARGO_MANIFEST_DIR")).kill_on_drop(true).output().await.unwrap();
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && text.contains("1 passed"), "{text}");
}
