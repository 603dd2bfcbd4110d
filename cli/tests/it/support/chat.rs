//! A participant of a chat, with pipes: `septa chat`, or an `ssh` that enters one.
#![allow(clippy::disallowed_methods, reason = "a test that waits for a process needs threads and a clock")]

use std::{
    io::{BufRead, BufReader, PipeWriter, Write, pipe},
    process::Command,
    sync::mpsc::{Receiver, channel},
    thread,
};

use super::{DEADLINE, Running, command};

pub(crate) const LOCAL: [&str; 4] = ["chat", "--no-mdns", "--listen", "/ip4/127.0.0.1/tcp/0"];

pub(crate) struct Chat {
    pub(crate) process: Running,
    pub(crate) input: Option<PipeWriter>,
    pub(crate) stdout: Lines,
    pub(crate) stderr: Lines,
}

pub(crate) struct Lines(Receiver<String>);

impl Lines {
    fn new() -> (Self, PipeWriter) {
        let ((reader, writer), (sender, receiver)) = (pipe().unwrap(), channel());
        thread::spawn(move || {
            BufReader::new(reader).lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        (Self(receiver), writer)
    }

    /// Returns the next lines, up to the first that contains `part`.
    pub(crate) fn until(&self, part: &str) -> Vec<String> {
        let mut lines = Vec::<String>::new();
        while lines.last().is_none_or(|line| !line.contains(part)) {
            lines.push(self.0.recv_timeout(DEADLINE).unwrap_or_else(|_| panic!("no line has {part:?}: {lines:#?}")));
        }
        lines
    }

    /// Skips to the next line that contains `part`.
    pub(crate) fn find(&self, part: &str) -> String {
        self.until(part).pop().unwrap()
    }

    pub(crate) fn next(&self) -> String {
        self.find("")
    }

    /// Waits for the end of the output.
    #[cfg(target_os = "linux")]
    pub(crate) fn rest(&self) -> String {
        std::iter::from_fn(|| self.0.recv_timeout(DEADLINE).ok()).map(|line| line + "\n").collect()
    }
}

impl Chat {
    /// Starts a chat on loopback and without multicast.
    pub(crate) fn start(args: &[&str]) -> Self {
        Self::run(command(&[&LOCAL, args].concat()))
    }

    pub(crate) fn run(mut command: Command) -> Self {
        let ((stdin, input), (stdout, out), (stderr, err)) = (pipe().unwrap(), Lines::new(), Lines::new());
        let process = Running::start(command.stdin(stdin).stdout(out).stderr(err));
        Self { process, input: Some(input), stdout, stderr }
    }

    pub(crate) fn write(&self, text: &str) {
        self.input.as_ref().unwrap().write_all(text.as_bytes()).unwrap();
    }

    pub(crate) fn address(&self) -> String {
        self.write("/who\n");
        self.stderr.find("septa chat ").rsplit(' ').next().unwrap().to_owned()
    }

    pub(crate) fn end(&mut self) -> Option<i32> {
        self.input = None;
        self.process.wait().code()
    }
}

pub(crate) fn tag(id: &str) -> &str {
    &id[id.len() - 8..]
}
