//! Child processes that are asked line by line.

use std::{process::Stdio, time::Duration};

use septa_race_scenarios::Failure;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines},
    process::{Child, ChildStdout, Command},
    time::timeout,
};

const TIMEOUT: Duration = Duration::from_secs(180);

/// A child that is killed when this is dropped.
pub(crate) struct Process {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

/// Returns the command that starts this program in another role.
pub(crate) fn role(name: &str) -> Result<Command, Failure> {
    let mut command = Command::new(std::env::current_exe()?);
    command.arg(name);
    Ok(command)
}

impl Process {
    pub(crate) fn start(command: &mut Command) -> Result<Self, Failure> {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        let lines = BufReader::new(child.stdout.take().ok_or("no pipe")?).lines();
        Ok(Self { child, lines })
    }

    pub(crate) async fn write(&mut self, line: &str) -> Result<(), Failure> {
        Ok(self.child.stdin.as_mut().ok_or("no pipe")?.write_all(format!("{line}\n").as_bytes()).await?)
    }

    pub(crate) async fn read(&mut self) -> Result<String, Failure> {
        let line = timeout(TIMEOUT, self.lines.next_line()).await.map_err(|_| "a process does not answer")?;
        Ok(line?.ok_or("a process has ended early")?)
    }

    /// Waits for the end, so that the next round has the machine to itself.
    pub(crate) async fn kill(mut self) -> Result<(), Failure> {
        Ok(self.child.kill().await?)
    }
}
