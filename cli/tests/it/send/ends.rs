//! The two ends of a transfer, and a link between them that a test can stall and cut.

use std::{
    fs,
    io::{self, BufRead, BufReader, Read},
    net::{Shutdown, TcpListener, TcpStream},
    process::Command,
    sync::mpsc,
    thread,
    time::Instant,
};

use septa_core::Seed;
use serde_json::Value;

use crate::support::{DEADLINE, Folder, Reader, Running, command};

pub(super) const MIB: u64 = 1 << 20;
pub(super) const LOOPBACK: [&str; 3] = ["--no-mdns", "--listen", LISTEN];
/// Each end redials the other after its death. Another IP keeps that from a test that has got the same port since.
const LISTEN: &str = if cfg!(target_os = "linux") { "/ip4/127.0.0.24/tcp/0" } else { "/ip4/127.0.0.1/tcp/0" };

/// A running `send` or `recv` with `--json`.
pub(super) struct End {
    pub(super) process: Running,
    lines: mpsc::Receiver<String>,
    errors: Reader,
}

impl End {
    pub(super) fn start(mut command: Command, folder: &str) -> Self {
        let ((output, stdout), (errors, stderr)) = (io::pipe().unwrap(), Reader::new());
        let process = Running::start(command.arg("--json").current_dir(folder).stdout(stdout).stderr(stderr));
        let (sender, lines) = mpsc::channel();
        thread::spawn(move || {
            BufReader::new(output).lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        Self { process, lines, errors }
    }

    pub(super) fn until(&self, condition: impl Fn(&Value) -> bool) -> Value {
        let (start, mut last) = (Instant::now(), Value::Null);
        while let Ok(line) = self.lines.recv_timeout(DEADLINE.saturating_sub(start.elapsed())) {
            last = line.parse().unwrap();
            if condition(&last) {
                return last;
            }
        }
        panic!("the expected event has not come; the last was {last}");
    }

    pub(super) fn event(&self, name: &str) -> Value {
        self.until(|line| line["event"] == name)
    }

    /// Returns the code and the address of a sender.
    pub(super) fn offered(&self) -> [String; 2] {
        let offered = self.event("offered");
        [&offered["code"], &offered["addresses"][0]].map(|text| text.as_str().unwrap().to_owned())
    }

    pub(super) fn succeeds(mut self) -> Value {
        let result = self.until(|line| line["ok"] == true);
        assert_eq!((self.process.wait().code(), self.errors.rest()), (Some(0), String::new()));
        result
    }

    /// Waits for a success, and returns what it has printed on standard error.
    #[cfg(target_os = "linux")]
    pub(super) fn succeeds_with_warnings(mut self) -> String {
        assert!(self.until(|line| line["ok"].is_boolean())["ok"] == true && self.process.wait().success());
        self.errors.rest()
    }

    /// Waits for a failure, and returns its only line.
    pub(super) fn failure(mut self) -> String {
        self.until(|line| line["ok"] == false);
        let (code, error) = (self.process.wait().code(), self.errors.rest());
        assert!(matches!(code, Some(1 | 2)) && error.lines().count() == 1, "{code:?}: {error}");
        error
    }

    pub(super) fn fails_with(self, cause: &str) {
        let error = self.failure();
        assert!(error.contains(cause), "{error}");
    }
}

/// The folder `from` of the sender, which has the folder `trip`, and the empty folder `to` of the receiver.
pub(super) struct Folders(pub(super) Folder);

impl Folders {
    pub(super) fn new(name: &str, size: u64) -> Self {
        let folder = Folder::new(name);
        for path in ["to", "from/trip/empty", "from/trip/día 1"] {
            fs::create_dir_all(folder.file(path)).unwrap();
        }
        let mut film = vec![0; size as usize];
        Seed::from_bytes([1; 32]).public_stream().fill(&mut film);
        for (path, bytes) in [("film", &film[..]), ("día 1/notes", b"rain"), (".hidden", b"")] {
            fs::write(folder.file(&format!("from/trip/{path}")), bytes).unwrap();
        }
        Self(folder)
    }

    pub(super) fn send(&self, path: &str) -> End {
        End::start(command(&[&["send", path][..], &LOOPBACK].concat()), &self.0.file("from"))
    }

    pub(super) fn recv(&self, args: &[&str]) -> End {
        End::start(command(&[&["recv"], args, &LOOPBACK].concat()), &self.0.file("to"))
    }

    /// Asserts that the receiver has `trip` and nothing else.
    pub(super) fn assert_equal(&self) {
        assert!(
            Command::new("diff").args(["-r", &self.0.file("from"), &self.0.file("to")]).status().unwrap().success()
        );
    }
}

/// A transfer that has stalled, by default after at least 2 MiB and at most 8.
pub(super) struct Stalled {
    pub(super) sender: End,
    pub(super) receiver: End,
    pub(super) code: String,
    pub(super) address: String,
    /// A message lets the connection continue, and dropping this cuts it.
    pub(super) link: mpsc::Sender<()>,
}

impl Stalled {
    pub(super) fn new(folders: &Folders, args: &[&str]) -> Self {
        Self::between(2 * MIB, 8 * MIB, folders, args)
    }

    pub(super) fn between(least: u64, most: u64, folders: &Folders, args: &[&str]) -> Self {
        let (sender, relay) = (folders.send("trip"), TcpListener::bind("127.0.0.1:0").unwrap());
        let [code, address] = sender.offered();
        let receiver = folders.recv(&[&[&*code, &relay.local_addr().unwrap().to_string()], args].concat());
        let ((link, released), target) = (mpsc::channel(), address.clone());
        thread::spawn(move || {
            let (near, far) = (relay.accept().unwrap().0, TcpStream::connect(target).unwrap());
            thread::scope(|scope| {
                scope.spawn(|| (io::copy(&mut &near, &mut &far), far.shutdown(Shutdown::Write)));
                if io::copy(&mut (&far).take(most), &mut &near).is_ok() && released.recv().is_ok() {
                    let _ = io::copy(&mut &far, &mut &near);
                }
                let _ = near.shutdown(Shutdown::Both);
            });
            // The port stays bound, so that redials cannot reach another test.
            relay.incoming().for_each(drop);
        });
        receiver.until(|line| line["step"] == "receiving" && line["bytes"].as_u64() >= Some(least));
        Self { sender, receiver, code, address, link }
    }
}
