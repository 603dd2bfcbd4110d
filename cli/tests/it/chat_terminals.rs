//! `septa chat` in real terminals and with its defaults. `.ci/run multicast` provides tmux and a network namespace.
#![allow(clippy::disallowed_methods, reason = "a test that watches a screen needs a clock")]

use std::{
    env, fs,
    process::Command,
    thread,
    time::{Duration, Instant},
};

use crate::support::{DEADLINE, Folder, stderr, stdout};

/// A shell on a host of `interop/netns`, in a tmux server of its own.
struct Terminal(Folder);

impl Terminal {
    fn open(name: &str, host: Option<&str>) -> Self {
        assert!(env::var_os("SEPTA_NETNS").is_some(), "run this test under interop/netns");
        let terminal = Self(Folder::new(name));
        std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_septa"), terminal.0.file("septa")).unwrap();
        let enter = host.map(|host| format!("nsenter --net=/run/netns/{host}")).unwrap_or_default();
        terminal.tmux(&["new-session", "-d", "-x", "80", "-y", "50", &format!("{enter} env PS1='$ ' sh")]);
        terminal.shows("$");
        terminal
    }

    fn command(&self) -> Command {
        let mut command = Command::new("tmux");
        // The path is relative because that of a socket must be short.
        command.args(["-u", "-f", "/dev/null", "-S", "socket"]).current_dir(self.0.file("")).env("SHELL", "/bin/sh");
        command
    }

    fn tmux(&self, args: &[&str]) -> String {
        let output = self.command().args(args).output().expect("tmux is installed");
        assert!(output.status.success(), "{}", stderr(&output));
        stdout(&output)
    }

    fn enter(&self, line: &str) {
        self.tmux(&["send-keys", line, "Enter"]);
    }

    /// Starts a chat on an empty screen, and returns its label. When it ends, the shell reports how.
    fn chat(&self, args: &str) -> String {
        let script = format!(
            r#"trap : INT; mode=$(stty -g); printf '\033[H\033[2J'
            sh -c 'echo $$ >pid; exec ./septa chat {args}'
            code=$?; [ "$(stty -g)" = "$mode" ] && state=restored; stty "$mode"; echo "exit $code $state""#
        );
        fs::write(self.0.file("chat"), script).unwrap();
        self.enter("sh chat");
        let screen = self.until("a new chat", |screen| screen.contains("; try /help") && !screen.contains("exit "));
        screen.split_once("you are ").unwrap().1.split(' ').next().unwrap().to_owned()
    }

    fn signal(&self, name: &str) {
        let pid = fs::read_to_string(self.0.file("pid")).unwrap();
        assert!(Command::new("kill").args([name, pid.trim()]).status().unwrap().success());
    }

    fn shows(&self, text: &str) -> String {
        self.until(text, |screen| screen.contains(text))
    }

    fn until(&self, what: &str, condition: impl Fn(&str) -> bool) -> String {
        let start = Instant::now();
        loop {
            let screen =
                self.tmux(&["capture-pane", "-p", "-J"]).lines().map(str::trim_end).collect::<Vec<_>>().join("\n");
            if condition(screen.trim_end()) {
                return screen.trim_end().to_owned();
            }
            assert!(start.elapsed() < DEADLINE, "the screen lacks {what:?}:\n{}", screen.trim_end());
            thread::sleep(Duration::from_millis(50));
        }
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.command().arg("kill-server").output();
    }
}

#[test]
#[ignore = "needs tmux and sends multicast: run it under interop/netns"]
fn two_terminals_meet_by_multicast_and_again_after_a_kill() {
    let (near, far) = (Terminal::open("chat-near", None), Terminal::open("chat-far", Some("left")));
    far.0.identity("bob.key");
    let (alice, bob) = (near.chat("--nick alice"), far.chat("--nick bob --identity bob.key"));
    near.shows(&format!("* {bob} joined"));
    far.shows(&format!("* {alice} joined"));

    near.tmux(&["send-keys", "hello b"]);
    near.shows("> hello b");
    far.enter("anyone here?");
    near.until("the draft below the message", |screen| {
        screen.contains(&format!("\n<{bob}> anyone here?\n")) && screen.ends_with("\n> hello b")
    });
    near.enter("ob");
    far.shows(&format!("\n<{alice}> hello bob\n"));

    // With the same key, and then with a new one.
    for (args, text) in [("--nick bob --identity bob.key", "back after kill -9"), ("--nick bob", "with a new key")] {
        far.signal("-KILL");
        far.shows("exit 137");
        let bob = far.chat(args);
        far.shows(&format!("* {alice} joined"));
        far.enter(text);
        near.shows(&format!("\n<{bob}> {text}\n"));
        near.enter("welcome back");
        far.shows(&format!("\n<{alice}> welcome back\n"));
    }
    far.enter("/who");
    far.shows(&format!(" {alice}\n"));
    // The padding ends exactly with the row.
    far.enter(&format!("{:65}<{alice}> forged", "x"));
    println!("{}", near.shows(&format!("\n  | <{alice}> forged")));
}

#[test]
#[ignore = "needs tmux and tries multicast: run it under interop/netns"]
fn without_multicast_it_says_why_and_prints_an_address_that_works() {
    let [first, second] = ["chat-first", "chat-second"].map(|name| Terminal::open(name, Some("alone")));
    first.chat("--nick alice");
    first.shows("mDNS does not work: ");
    let screen = first.until("an address", |screen| screen.contains("/p2p/") && screen.ends_with("\n>"));
    println!("{screen}");
    let bob = second.chat(screen.lines().find_map(|line| line.strip_prefix("*   septa chat ")).unwrap());
    first.shows(&format!("* {bob} joined"));
}

#[test]
#[ignore = "needs tmux and tries multicast: run it under interop/netns"]
fn without_multicast_every_exit_restores_the_terminal() {
    let terminal = Terminal::open("chat-exits", Some("alone"));
    for keys in [&["/quit", "Enter"][..], &["C-d"], &["draft", "C-\\", "C-c"], &["-TERM"], &["-HUP"]] {
        terminal.chat("");
        match keys {
            [signal @ ("-TERM" | "-HUP")] => terminal.signal(signal),
            _ => drop(terminal.tmux(&[&["send-keys"], keys].concat())),
        }
        terminal.shows("\nexit 0 restored");
    }
}
