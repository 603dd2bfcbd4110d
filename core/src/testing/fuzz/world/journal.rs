//! Shows the current run after an abort.
//!
//! A failed allocation or a stack overflow runs no hook. So each step is written to a file before it is taken. A shell
//! waits on a pipe from this process, and prints the file if that pipe closes.

use alloc::{format, string::String};
use core::{
    fmt::{self, Write as _},
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
};
use std::{
    env,
    fs::{self, File},
    io::{self, Write},
    process::{self, Child, Command, Stdio},
};

/// The file has no name, so the shell gets it in the place of its standard output.
const SCRIPT: &str = "read line; cat <&1 >&2";

pub(super) struct Journal {
    file: File,
    shell: Child,
    pub(super) heading: String,
    /// Is reused, so that it does not disturb a count of the heap.
    buffer: String,
}

impl Journal {
    pub(super) fn start() -> io::Result<Self> {
        static COUNT: AtomicUsize = AtomicUsize::new(0);
        if cfg!(any(not(unix), miri)) {
            return Err(io::ErrorKind::Unsupported.into());
        }

        let path = env::temp_dir().join(format!("septa-fuzz-{}-{}", process::id(), COUNT.fetch_add(1, Relaxed)));
        let file = File::options().append(true).create_new(true).open(&path)?;
        let reader = File::open(&path);
        fs::remove_file(&path)?;

        let shell = Command::new("sh").args(["-c", SCRIPT]).stdin(Stdio::piped()).stdout(reader?).spawn()?;
        Ok(Self { file, shell, heading: String::new(), buffer: String::new() })
    }

    pub(super) fn begin_run(&mut self) -> io::Result<()> {
        self.file.set_len(0)?;
        self.file.write_all(self.heading.as_bytes())
    }

    pub(super) fn add(&mut self, line: impl fmt::Display) -> io::Result<()> {
        self.buffer.clear();
        writeln!(self.buffer, "  {line}").map_err(io::Error::other)?;
        self.file.write_all(self.buffer.as_bytes())
    }
}

impl Drop for Journal {
    fn drop(&mut self) {
        // These fail only if the shell has already ended.
        let _ = self.shell.kill();
        let _ = self.shell.wait();
    }
}
