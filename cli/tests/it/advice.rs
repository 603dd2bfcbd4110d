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

    /// Runs a line that must start a node.
    #[track_caller]
    fn start(&self, line: &str) -> Node {
        Node::spawn(&self.0, "started", &mut self.shell(line))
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

    // The next time, the file exists.
    let again = user.advice(&["listen", "--listen", "localhost:0", "--relay", &strict.address], "septa id ");
    assert_eq!(user.paste(&again), peer);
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

/// What the user types, and where the option begins that the error recommends.
#[cfg(feature = "wss")]
const OPTIONS: [(&str, &str); 10] = [
    ("listen --allow-origin https://example.org", "--listen ws:"),
    ("relay --identity relay.key --trusted-proxy 127.0.0.1", "--listen ws:"),
    ("listen --tls-cert both.pem", "--listen wss:"),
    ("listen --listen wss://127.0.0.1:0", "--tls-cert FILE and"),
    ("node --socket a --listen wss://127.0.0.1:0 --tls-key both.pem", "add --tls-cert FILE"),
    ("relay --listen 127.0.0.1:0", "--identity FILE"),
    ("node --socket a --dht-records 5", "--dht NETWORK"),
    ("node --socket a --key-file key", "--cluster NAME"),
    ("node --socket a --key-file key --seed 127.0.0.1:CLOSED", "--cluster NAME"),
    ("node --socket a --key-file key --zone west", "--cluster NAME"),
];

#[test]
#[cfg(feature = "wss")]
fn a_command_starts_with_the_option_that_its_error_recommends() {
    let user = User::new("options");
    let closed = crate::support::ClosedPort::reserve();
    let pem = [include_str!("../certificates/first.crt"), include_str!("../certificates/first.key")].concat();
    fs::write(user.0.file("both.pem"), pem).unwrap();
    user.0.key("key");
    for (typed, start) in OPTIONS {
        let typed = format!("septa {}", typed.replace("CLOSED", &closed.number.to_string()));
        let advice = recommended(&stderr(&refused(&mut user.shell(&typed))), start);
        let file = if advice.contains("--tls") { "both.pem" } else { "new.key" };
        let values =
            [("0.0.0.0:PORT", "127.0.0.1:0"), ("FILE", file), ("NAME", "shop"), ("NETWORK", "shop"), (" and ", " ")];
        let option = values.iter().fold(advice, |advice, (name, value)| advice.replace(name, value));
        user.start(&format!("{typed} {}", option.trim_start_matches("add ").split(',').next().unwrap()));
    }
}

/// What the user types, where the command in the error begins, and a part of that command's output.
const COMMANDS: [(&str, &str, &str); 10] = [
    ("sim --scenario nothing", "septa sim --list", "partition-heal"),
    ("sim --minutes 1 --scenario restart --nodes 60000", "septa --help", "Run a cluster"),
    ("node --socket a --owners 9", "septa node --help", "--owners"),
    ("node --socket a --config unknown.toml", "septa node --help", "--owners"),
    ("relay --allow me.key", "septa id show", "12D3"),
    ("id show absent.key", "septa id new", "12D3"),
    ("id show unknown.toml", "septa id new", "12D3"),
    ("node --socket a --cluster shop --key-file unknown.toml", "septa key new", "created"),
    ("unban 192.0.2.1 --socket node.sock", "septa inspect", "healthy"),
    ("ban OWN --socket node.sock", "septa inspect", "healthy"),
];

#[test]
fn the_command_that_an_error_recommends_succeeds() {
    let user = User::new("commands");
    let node = Node::start(&user.0, "node", &[]);
    user.0.identity("me.key");
    fs::write(user.0.file("unknown.toml"), "zzz = 1").unwrap();
    for (number, (typed, start, expected)) in COMMANDS.into_iter().enumerate() {
        let error = stderr(&refused(&mut user.shell(&format!("septa {}", typed.replace("OWN", node.peer())))));
        let advice = recommended(&error, start);
        // The sentence can go on after the command.
        let line =
            [",", " names ", " lists ", " prints "].iter().fold(&*advice, |line, end| line.split(end).next().unwrap());
        let line = line.replace("--out FILE", &format!("--out {number}.key")).replace("FILE", "me.key");
        let quickly = if start == "septa inspect" { " --interval 1ms" } else { "" };
        assert!(user.paste(&(line + quickly)).contains(expected), "{error}");
    }
}

#[test]
fn no_identity_is_recommended_where_none_can_be_created() {
    let error = stderr(&User::new("no-folder").run(&["id", "show", "absent/me.key"]));
    assert!(error.contains("folder does not exist") && !error.contains("septa id new"), "{error}");
}

#[test]
fn a_node_gets_what_a_command_for_it_lacks() {
    let user = User::new("lacks");
    user.0.key("key");
    fs::create_dir(user.0.file("store")).unwrap();
    let mut options = String::new();
    for (typed, start, values) in [
        ("septa members", "--cluster NAME", &[("NAME", "shop"), ("FILE", "key")][..]),
        ("septa state flush", "--snapshots", &[("--snapshots", "--snapshots store")]),
    ] {
        let typed = format!("{typed} --socket a.sock");
        let before = user.start(&format!("septa node --socket a.sock {options}"));
        user.paste("septa ready --wait --socket a.sock");
        let advice = recommended(&stderr(&refused(&mut user.shell(&typed))), start);
        drop(before);

        options += &values.iter().fold(advice + " ", |advice, (name, value)| advice.replace(name, value));
        let _after = user.start(&format!("septa node --socket a.sock {options}"));
        user.paste("septa ready --wait --socket a.sock");
        user.paste(&typed);
    }
}

#[test]
fn an_invitation_lets_other_machines_in_with_a_key_log_too() {
    let user = User::new("other-machines");
    for typed in ["septa listen", "septa listen --keylog keys"] {
        let (screen, stdout) = terminal::open();
        let _listen = Running::start(user.shell(typed).stdout(stdout));
        let line = BufReader::new(screen).lines().map(Result::unwrap).find(|line| line.contains("start it with"));
        let options = line.as_ref().and_then(|line| line.split_once("with ")?.1.split_once(". ")).unwrap().0;
        user.start(&format!("{typed} {}", options.replace("0.0.0.0", "127.0.0.1").replace("4001", "0")));
    }
}

#[test]
fn a_listener_serves_perf_with_the_recommended_option() {
    let user = User::new("perf");
    let perf = |listen: &Listen| user.run(&["perf", &listen.address, "--upload", "1", "--download", "1"]);
    let option = recommended(&stderr(&perf(&Listen::start(&[]))), "--perf");
    assert!(perf(&Listen::start(&[&option])).status.success());
}

/// The step `ssh` runs this.
mod with_openssh {
    use super::User;

    #[test]
    #[ignore = "needs openssl and ssh-keygen"]
    fn a_key_with_a_password_is_imported_by_the_recommended_tool() {
        for (create, start, password) in [
            (
                "openssl genpkey -algorithm ed25519 -aes256 -pass pass:secret -out",
                "openssl pkey",
                "-passin pass:secret",
            ),
            ("ssh-keygen -q -t ed25519 -N secret -f", "install -m", "-P secret"),
        ] {
            let user = User::new("password");
            user.paste(&format!("{create} key"));
            let line = user.advice(&["id", "import", "key", "--out", "my id"], start);
            // The line can have several commands.
            user.paste(&format!("sh -c \"{line} {password}\""));
            user.paste("septa id import 'my id.copy' --out 'my id'");
        }
    }
}
