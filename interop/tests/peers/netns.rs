//! Runs a case in a network of its own.

use std::{env, path::Path, thread, time::Duration};

use tokio::{
    net::TcpStream,
    process::{Child, Command},
    time::{Instant, sleep},
};

use crate::peer::ANSWER;

/// Runs the current test again under `netns`, where it runs `case`.
pub(crate) async fn isolated(case: impl Future<Output = ()>) {
    isolated_with(&[], case).await;
}

/// The same, with further environment variables.
pub(crate) async fn isolated_with(variables: &[(&str, &Path)], case: impl Future<Output = ()>) {
    rerun(Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/netns")).envs(variables.iter().copied()), case).await;
}

/// Runs the current test again as the last arguments of `command`, where it runs `case`. Passes its figures on.
pub(crate) async fn rerun(command: &mut Command, case: impl Future<Output = ()>) {
    if env::var_os("SEPTA_ISOLATED_CASE").is_some() {
        return case.await;
    }
    let name = thread::current().name().unwrap().to_owned();
    command.arg(env::current_exe().unwrap()).args(["--show-output", "--exact", &name]).env("SEPTA_ISOLATED_CASE", "1");
    let output = command.current_dir(env!("CARGO_MANIFEST_DIR")).kill_on_drop(true).output().await.unwrap();
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && text.contains("1 passed"), "{text}");
    text.lines().filter_map(|line| line.strip_prefix("measured: ")).for_each(|figure| println!("{name}: {figure}"));
}

/// Starts a server in the network of a case, and waits until it accepts connections on `port`.
pub(crate) async fn server(command: &mut Command, port: u16) -> Child {
    let (mut server, start) = (command.kill_on_drop(true).spawn().unwrap(), Instant::now());
    while TcpStream::connect(("127.0.0.1", port)).await.is_err() {
        assert!(server.try_wait().unwrap().is_none() && start.elapsed() < ANSWER, "{command:?} does not listen");
        sleep(Duration::from_millis(10)).await;
    }
    server
}
