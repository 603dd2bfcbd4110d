//! Finds programs of the product's workspace, for the test binaries that run them.

use std::{path::PathBuf, process::Stdio};

use tokio::{process::Command, sync::OnceCell};

/// The program that `SEPTA_PROGRAM` names. Without that variable it is built, once, in the product's own workspace.
pub(crate) async fn septa() -> Command {
    static PROGRAM: OnceCell<PathBuf> = OnceCell::const_new();
    let mut command = Command::new(PROGRAM.get_or_init(|| program("SEPTA_PROGRAM", &["-p", "septa-cli"])).await);
    command.kill_on_drop(true);
    command
}

/// The path in `variable`, or else the program that Cargo builds with the options `selection`.
pub(crate) async fn program(variable: &str, selection: &[&str]) -> PathBuf {
    if let Some(program) = std::env::var_os(variable) {
        return program.into();
    }
    // Not bounded: a first build may take minutes.
    let built = Command::new(env!("CARGO"))
        .args(["build", "--locked", "--message-format", "json-render-diagnostics"])
        .args(selection)
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
        .stderr(Stdio::inherit())
        .output()
        .await
        .unwrap();
    assert!(built.status.success(), "{selection:?} does not build");
    let messages = String::from_utf8(built.stdout).unwrap();
    let executable = messages.lines().find_map(|message| {
        let (_, rest) = message.split_once(r#""executable":""#)?;
        Some(rest.split_once('"')?.0.to_owned())
    });
    PathBuf::from(executable.expect("cargo names the program"))
}
