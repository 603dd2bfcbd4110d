//! Starts a measured process and talks to it.

use std::{
    env,
    io::{BufRead, BufReader, Lines, Write},
    process::{Child, ChildStdin, ChildStdout, Command, Stdio},
};

use septa_race_scenarios::Failure;

/// A running [`subject`](crate::subject), killed when dropped.
pub(crate) struct Process {
    child: Child,
    commands: ChildStdin,
    answers: Lines<BufReader<ChildStdout>>,
}

impl Process {
    /// Starts `program`, which lies beside this one.
    pub(crate) fn start(program: &str, implementation: &str) -> Result<Self, Failure> {
        let mut command = Command::new(env::current_exe()?.with_file_name(program));
        let mut child =
            command.args(["subject", implementation]).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let (commands, answers) = child.stdin.take().zip(child.stdout.take()).ok_or("the process has no pipes")?;
        Ok(Self { child, commands, answers: BufReader::new(answers).lines() })
    }

    /// Blocks until the command is done. The process has the timeout.
    pub(crate) fn ask<const N: usize>(&mut self, command: &str) -> Result<[f64; N], Failure> {
        self.commands.write_all(format!("{command}\n").as_bytes())?;
        let answer = self.answers.next().ok_or_else(|| format!("the process ended during `{command}`"))??;
        let numbers: Vec<f64> = answer.split_whitespace().map(str::parse).collect::<Result<_, _>>()?;
        Ok(numbers[..].try_into()?)
    }

    pub(crate) fn tell(&mut self, command: &str) -> Result<(), Failure> {
        self.ask(command).map(|[]| ())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
