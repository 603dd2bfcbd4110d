//! A user with a machine of their own.

use std::{
    env,
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Command, Output},
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
    thread,
};

use serde_json::Value;
use tokio::net::TcpSocket;

use crate::support::{
    Folder, PROGRAM, Running, command_of, json_lines,
    node::{eventually, refused},
    stderr, stdout,
};

fn number() -> usize {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    NEXT.fetch_add(1, Relaxed)
}

pub(super) struct Person {
    name: String,
    pub(super) program: String,
    /// The user's home and working directory.
    folder: Folder,
    pub(super) address: String,
    /// Stays bound, so that a dial between two runs of the node cannot reach another test.
    _port: TcpSocket,
}

impl Person {
    pub(super) fn new(name: &str) -> Self {
        let port = TcpSocket::new_v4().unwrap();
        port.set_reuseaddr(true).unwrap();
        port.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let (folder, address) = (Folder::for_sockets(&format!("{name}-{}", number())), port.local_addr().unwrap());
        Self { name: name.to_owned(), program: PROGRAM.to_owned(), folder, address: address.to_string(), _port: port }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.folder.file(name).into()
    }

    pub(super) fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), content).unwrap();
    }

    #[track_caller]
    pub(super) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    /// Moves a command to this machine. Listening on loopback also switches mDNS off.
    pub(super) fn adopt(&self, mut command: Command) -> Command {
        command.current_dir(self.path("")).env("HOME", self.path("")).env_remove("XDG_CONFIG_HOME");
        command.env("USER", &self.name).env("SEPTA_LISTEN", &self.address);
        command
    }

    /// Without a running node, a change is accepted if it reaches no other node. [`obeys`](Self::obeys) adds nothing.
    pub(super) fn command(&self, line: &str) -> Command {
        let mut words = Vec::from_iter(line.split(' '));
        let is_change = ["publish", "yank", "owner", "admit", "remove"].contains(&words[0]);
        if is_change && !words.contains(&"--copies") && !self.path(".septa/node.sock").exists() {
            words.extend(["--copies", "0"]);
        }
        self.adopt(command_of(&self.program, &words))
    }

    pub(super) fn run(&self, line: &str) -> Output {
        refused(&mut self.command(line))
    }

    /// Runs a command that must succeed, and returns its result.
    #[track_caller]
    pub(super) fn ok(&self, line: &str) -> Value {
        result(self.run(&format!("{line} --json")))
    }

    #[track_caller]
    pub(super) fn fails(&self, line: &str, words: &str) {
        let output = self.run(line);
        assert!(matches!(output.status.code(), Some(1 | 2)) && stderr(&output).contains(words), "{line}: {output:?}");
    }

    #[track_caller]
    pub(super) fn warns(&self, line: &str, words: &str) {
        let output = self.run(line);
        assert!(output.status.success() && stderr(&output).contains(words), "{line}: {output:?}");
    }

    /// Runs a command that must fail, and returns the command at the end of its advice.
    #[track_caller]
    pub(super) fn advice(&self, line: &str) -> String {
        let output = self.run(line);
        assert!(!output.status.success(), "{line}: {output:?}");
        format!("septa {}", stderr(&output).trim_end().rsplit_once(" septa ").unwrap().1)
    }

    pub(super) fn shell(&self, line: &str) -> Command {
        let programs = Path::new(env!("CARGO_BIN_EXE_septa")).parent().unwrap().display();
        let mut shell = Command::new("sh");
        shell.args(["-ec", line]).env_clear().env("PATH", format!("{programs}:{}", env::var("PATH").unwrap()));
        self.adopt(shell)
    }

    /// Types a line into a shell, and returns its output. It must succeed.
    #[track_caller]
    pub(super) fn obeys(&self, line: &str) -> String {
        let output = refused(&mut self.shell(line));
        assert!(output.status.success(), "{line}: {output:?}");
        stdout(&output)
    }

    /// Waits until a command lists these releases.
    #[track_caller]
    pub(super) fn sees(&self, line: &str, expected: &[&str]) {
        eventually(line, || {
            let result = json_lines(&stdout(&self.run(&format!("{line} --json")))).pop().unwrap_or_default();
            let listed = Vec::from_iter(result["packages"].as_array().into_iter().flatten().map(label));
            if listed == expected { Ok(()) } else { Err(listed) }
        });
    }

    /// Publishes a folder whose file `data` holds `release`, such as `tool@1.0.0`.
    #[track_caller]
    pub(super) fn publish(&self, release: &str, flags: &str) -> Value {
        let (name, version) = release.split_once('@').unwrap();
        self.write(&format!("{name}/data"), release);
        self.ok(format!("publish ./{name} --version {version} {flags}").trim_end())
    }

    /// Types the line that a result has for others, and returns this person's key.
    #[track_caller]
    pub(super) fn follow(&self, result: &Value) -> String {
        text(&self.ok(&self.follow_command(result))["key"]).to_owned()
    }

    /// Returns the arguments of the line that a result has for others. Its read key goes into a file.
    pub(super) fn follow_command(&self, result: &Value) -> String {
        let (echo, arguments) = text(&result["follow"]).split_once("septa ").unwrap();
        let Some(read_key) = echo.split(' ').nth(1) else { return arguments.to_owned() };
        self.write("read.key", read_key);
        #[cfg(unix)]
        fs::set_permissions(self.path("read.key"), std::os::unix::fs::PermissionsExt::from_mode(0o600)).unwrap();
        arguments.replace("--read-key -", "--read-key read.key")
    }

    /// Runs `get` or `search`, and returns the releases.
    #[track_caller]
    pub(super) fn list(&self, line: &str) -> Vec<String> {
        self.ok(line)["packages"].as_array().unwrap().iter().map(label).collect()
    }

    pub(super) fn spawn(&self, mut command: Command) -> Background {
        let [out, err] = ["out", "err"].map(|ending| self.path(&format!("{}.{ending}", number())));
        let process = Running::start(command.stdout(File::create(&out).unwrap()).stderr(File::create(&err).unwrap()));
        Background { process, out, err }
    }

    #[track_caller]
    pub(super) fn node(&self, flags: &str) -> Background {
        let node = self.spawn(self.command(format!("node {flags}").trim_end()));
        node.wait_for("READY");
        node
    }

    #[track_caller]
    pub(super) fn subscribe(&self) -> Background {
        let subscriber = self.spawn(self.command("subscribe --json"));
        subscriber.wait_for("subscribed");
        subscriber
    }
}

/// A process that is killed when it is dropped. A failing test prints its output.
pub(super) struct Background {
    pub(super) process: Running,
    out: PathBuf,
    err: PathBuf,
}

impl Background {
    fn log(&self) -> String {
        self.printed() + &fs::read_to_string(&self.err).unwrap_or_default()
    }

    pub(super) fn printed(&self) -> String {
        fs::read_to_string(&self.out).unwrap_or_default()
    }

    #[track_caller]
    pub(super) fn wait_for(&self, text: &str) {
        eventually(text, || self.log().contains(text).then_some(()).ok_or(&self.out));
    }

    /// Waits until a subscriber has printed exactly these releases, in any order.
    #[track_caller]
    pub(super) fn hears(&self, sorted: &[&str]) {
        eventually("releases", || {
            let lines = json_lines(self.printed().rsplit_once('\n').unwrap_or_default().0);
            let mut heard: Vec<_> = lines.iter().filter_map(|line| line.get("release")).map(label).collect();
            heard.sort();
            if heard == sorted { Ok(()) } else { Err((&self.out, heard)) }
        });
    }

    #[track_caller]
    pub(super) fn stop(mut self) {
        self.process.signal("TERM");
        assert_eq!(self.process.wait().code(), Some(0));
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("--- {:?}\n{}", self.out, self.log());
        }
    }
}

#[track_caller]
pub(super) fn result(output: Output) -> Value {
    assert!(output.status.success(), "{output:?}");
    json_lines(&stdout(&output)).pop().filter(|result| result["ok"] == true).unwrap()
}

#[track_caller]
pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

fn label(release: &Value) -> String {
    format!("{}@{}", text(&release["name"]), text(&release["version"]))
}

/// Runs `work` for all items at the same time.
pub(super) fn at_once<T: Sync>(items: &[T], work: impl Fn(&T) + Sync) {
    thread::scope(|scope| items.iter().for_each(|item| _ = scope.spawn(|| work(item))));
}
