//! The commands that messages recommend, run by a shell as they are printed.

use std::{
    env,
    fs::{self, Permissions},
    io::{BufRead, BufReader},
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{Command, Output},
};

use crate::support::{
    Folder, HOME, Listen, Reader, Running, command,
    node::{Node, refused},
    relay::Relay,
    stderr, stdout, terminal,
};

/// A peer that runs nowhere.
const ABSENT: &str = "12D3KooWD3eckifWpRn9wQpMG9R9hX3sD158z7EqHWmweQAJU5SA";
/// A file name that needs quotes, and looks like an option.
const ODD: &str = "-it's my $key";

/// A user with a folder to work in.
struct User(Folder);

impl User {
    fn new(name: &str) -> Self {
        Self(Folder::for_sockets(&format!("advice-{name}")))
    }

    fn run(&self, args: &[&str]) -> Output {
        refused(command(args).current_dir(self.0.file("")))
    }

    /// Returns the last command in the errors that begins with `start`.
    #[track_caller]
    fn advice(&self, args: &[&str], start: &str) -> String {
        recommended(&stderr(&self.run(args)), start)
    }

    fn shell(&self, line: &str) -> Command {
        let programs = Path::new(env!("CARGO_BIN_EXE_septa")).parent().unwrap();
        let path = format!("{}:{}", programs.display(), env::var("PATH").unwrap());
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("exec {line}")]).current_dir(self.0.file(""));
        shell.env_clear().env("PATH", path).env(HOME, "/dev/null");
        shell
    }

    /// Runs a line that must succeed, and returns its output.
    #[track_caller]
    fn paste(&self, line: &str) -> String {
        let output = refused(&mut self.shell(line));
        assert!(output.status.success(), "{line}: {output:?}");
        stdout(&output).trim_end().to_owned()
    }
}

#[track_caller]
fn recommended(text: &str, start: &str) -> String {
    text[text.rfind(start).expect(text)..].split([';', '\n']).next().unwrap().to_owned()
}

#[test]
fn a_dial_is_repeated_with_all_its_options() {
    let (user, mut listen) = (User::new("dial"), Listen::start(&["--perf"]));
    let (identity, port) = (format!("--identity={ODD}"), listen.parts().0.rsplit('/').next().unwrap());
    // Each advice fixes one more mistake.
    let perf = ["perf", port, &identity, "--upload", "0"];
    let with_amounts = user.advice(&perf, "septa perf");
    let with_any_peer = recommended(&stderr(&refused(&mut user.shell(&with_amounts))), "septa perf");
    let peer = user.paste(&recommended(&stderr(&refused(&mut user.shell(&with_any_peer))), "septa id new"));
    assert!(user.paste(&with_any_peer).starts_with("sent "));
    assert!(listen.lines.after("connected ").starts_with(&peer));
}

#[test]
fn another_security_protocol_replaces_the_given_one() {
    let user = User::new("security");
    let noise_only = Listen::start(&["--keylog", &user.0.file("keys")]);
    user.paste(&user.advice(&["ping", &noise_only.address, "--security", "tls", "--count", "1"], "septa ping"));
}

#[test]
fn a_missing_peer_id_can_be_looked_up() {
    let user = User::new("peer-id");
    let relay = Relay::start(&user.0, &[]);
    let port = relay.address.split('/').nth(4).unwrap();
    for words in [&["listen", "--relay"][..], &["listen", "--peer"], &["node", "--socket", "a", "--seed"]] {
        let error = stderr(&user.run(&[words, &[port]].concat()));
        let identified = user.paste(&recommended(&error, "septa identify"));
        let peer = identified.split_whitespace().nth(2).unwrap();
        assert!(error.replace("PEER_ID", peer).contains(&format!("write {} ", relay.address)), "{error}");
    }
}

#[test]
fn a_peer_without_an_identity_gets_on_the_list_of_a_relay() {
    let user = User::new("allow");
    let strict = Relay::start(&user.0, &["--allow", ABSENT]);
    let error = stderr(&user.run(&["listen", "--listen", "localhost:0", "--relay", &strict.address]));
    let peer = user.paste(&recommended(&error, "septa id new"));
    let relay = Relay::start(&user.0, &["--allow", &peer]);
    let line = recommended(&error, "septa listen").replace(&strict.address, &relay.address);
    let (mut lines, stdout) = Reader::new();
    let _listen = Running::start(user.shell(&line).stdout(stdout));
    assert_eq!(lines.after("LISTENING "), relay.circuit(&peer));
}

#[test]
fn keys_are_converted_replaced_and_protected() {
    let (user, key) = (User::new("keys"), include_bytes!("../keys/ed25519.openssh"));
    fs::write(user.0.file(ODD), key).unwrap();
    user.paste(&user.advice(&["id", "show", "--", ODD], "septa id import"));

    fs::write(user.0.file("rsa"), "-----BEGIN RSA PRIVATE KEY-----\nAAAA\n-----END RSA PRIVATE KEY-----\n").unwrap();
    let peer = user.paste(&user.advice(&["id", "import", "rsa", "--out", "my id"], "septa id new"));
    assert_eq!(user.paste("septa id show 'my id'"), peer);

    user.0.key("my key");
    for (file, words) in [("my id", ["id", "show", "--"]), ("my key", ["node", "--log=?", "--key-file"])] {
        fs::set_permissions(user.0.file(file), Permissions::from_mode(0o644)).unwrap();
        let words = [&words[..], &[file]].concat();
        user.paste(&user.advice(&words, "chmod"));
        assert!(!stderr(&user.run(&words)).contains("chmod"));
    }
}

#[test]
fn a_cluster_gets_its_key_and_commands_keep_its_socket() {
    let user = User::new("cluster");
    let words = ["node", "--cluster", "shop", "--socket", "my node.sock", "--join-timeout", "1ms"];
    let error = stderr(&user.run(&words));
    user.paste(&recommended(&error, "septa key new"));
    let mut start = command(&words);
    start.args(recommended(&error, "--key-file").split(' ')).current_dir(user.0.file(""));
    let node = Node::spawn(&user.0, "my node", &mut start);
    node.after("READY");
    user.paste("septa state set color red --socket 'my node.sock'");
    fs::write(user.0.file("node.toml"), "socket = 'my node.sock'").unwrap();
    let list = user.advice(&["state", "get", "colour", "--config", "node.toml"], "septa state list");
    assert!(user.paste(&list).contains("color"));
}

#[test]
fn an_invitation_quotes_its_protocol() {
    let (user, (screen, stdout)) = (User::new("invitation"), terminal::open());
    let _listen = Running::start(command(&["listen", "--echo", "/my echo"]).stdout(stdout));
    let line = BufReader::new(screen).lines().map(Result::unwrap).find(|line| line.contains("septa echo"));
    user.paste(line.unwrap().trim());
}
