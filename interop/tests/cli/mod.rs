//! Finds the `septa` program, for the test binaries that run it.

use std::{path::PathBuf, process::Stdio};

use tokio::{process::Command, sync::OnceCell};

/// The program that `SEPTA_PROGRAM` names. Without that variable it is built, once, in the product's own workspace.
pub(crate) async fn septa() -> Command {
    static PROGRAM: OnceCell<PathBuf> = OnceCell::const_new();
    let program = PROGRAM.get_or_init(|| async {
        if let Some(program) = std::env::var_os("SEPTA_PROGRAM") {
            return program.into();
        }
        // Not bounded: a first build may take minutes.
        let built = Command::new(env!("CARGO"))
            .args(["build", "--locked", "-p", "septa-cli", "--message-format", "json-render-diagnostics"])
            .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
            .stderr(Stdio::inherit())
            .output()
            .await
            .unwrap();
        assert!(built.status.success(), "septa-cli does not build");
        let messages = String::from_utf8(built.stdout).unwrap();
        let executable = messages.lines().find_map(|message| {
            let (_, rest) = message.split_once(r#""executable":""#)?;
            Some(rest.split_once('"')?.0.to_owned())
        });
        PathBuf::from(executable.expect("cargo names the program"))
    });
    let mut command = Command::new(program.await);
    command.kill_on_drop(true);
    command
}
