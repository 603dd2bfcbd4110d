//! `septa chat --ssh` with OpenSSH's client, on loopback. `.ci/run ssh` installs it and runs these tests.
#![allow(clippy::disallowed_methods, reason = "a test that waits for a process needs threads and a clock")]

mod access;
mod advice;
mod limits;
mod room;

use std::{assert_matches, cell::Cell, fs, process::Command};

use crate::support::{
    Folder, HOME,
    chat::{Chat, LOCAL, tag},
    command, stdout,
};

/// A chat with an SSH server. The keys `a` and `b` are authorized.
struct Hub {
    chat: Chat,
    folder: Folder,
    port: String,
    address: String,
    /// Each client comes from a new loopback address, so that the limits of one apply only where they are tested.
    clients: Cell<u8>,
}

impl Hub {
    fn start(name: &str, args: &[&str]) -> Self {
        let folder = Folder::new(name);
        let keys = ["a", "b"].map(|key| keygen(&folder, key, "ed25519"));
        fs::write(folder.file("keys"), keys.concat()).unwrap();
        Self::start_in(folder, args)
    }

    fn start_in(folder: Folder, args: &[&str]) -> Self {
        let mut septa = command(&[&LOCAL, args].concat());
        septa
            .args(["--nick", "hub", "--open", "--ssh", "0", "--authorized-keys", &folder.file("keys")])
            .env(HOME, folder.file(""));
        let chat = Chat::run(septa);
        let listening = chat.stderr.find("SSH listens on 127.0.0.1:");
        let port = listening.split([':', ',']).nth(1).unwrap().to_owned();
        let known =
            stdout(&Command::new("ssh-keygen").args(["-lf", &folder.file(".septa/ssh_host.key")]).output().unwrap());
        assert!(known.contains(listening.rsplit(' ').next().unwrap()), "{listening}: {known}");
        Self { address: chat.address(), chat, folder, port, clients: Cell::new(1) }
    }

    /// The options for `ssh` and `sftp`. They ignore the user's settings and agent.
    fn options(&self, key: &str) -> Vec<String> {
        self.clients.set(self.clients.get() + 1);
        let options = [
            format!("Port={}", self.port),
            format!("IdentityFile={}", self.folder.file(key)),
            format!("UserKnownHostsFile={}", self.folder.file("known_hosts")),
            format!("BindAddress=127.0.1.{}", self.clients.get()),
        ];
        let fixed =
            "HostKeyAlias=hub StrictHostKeyChecking=accept-new IdentitiesOnly=yes IdentityAgent=none BatchMode=yes";
        let options = options.into_iter().chain(fixed.split(' ').map(String::from));
        ["-F/dev/null".to_owned()].into_iter().chain(options.map(|option| format!("-o{option}"))).collect()
    }

    /// Options in `args` override the usual ones.
    fn client(&self, nick: &str, key: &str, args: &[&str]) -> Command {
        let mut ssh = Command::new("ssh");
        ssh.args(args).args(self.options(key)).args(["-l", nick, "127.0.0.1"]);
        ssh
    }

    /// Enters the room without a terminal.
    fn enter(&self, nick: &str, key: &str, args: &[&str]) -> Chat {
        let guest = Chat::run(self.client(nick, key, args));
        assert_eq!(guest.stdout.next(), format!("* you are {} in septa-chat; try /help", self.name(nick, key)));
        guest
    }

    /// Returns the errors of a client that must fail.
    fn refuse(&self, client: Command) -> String {
        let mut client = Chat::run(client);
        assert_matches!(client.process.wait().code(), Some(1 | 255));
        client.stderr.rest()
    }

    /// Returns `NICK#TAG`, with the tag as OpenSSH computes it.
    fn guest(&self, nick: &str, key: &str) -> String {
        let listed = stdout(&Command::new("ssh-keygen").args(["-lf", &self.folder.file(key)]).output().unwrap());
        format!("{nick}#{}", &listed.split_once("SHA256:").unwrap().1[..8])
    }

    fn name(&self, nick: &str, key: &str) -> String {
        format!("{}@{}", self.guest(nick, key), tag(&self.address))
    }
}

/// Creates a key, and returns its public line.
fn keygen(folder: &Folder, name: &str, kind: &str) -> String {
    let mut keygen = Command::new("ssh-keygen");
    keygen.args(["-q", "-N", "", "-f", &folder.file(name), "-t"]).args(kind.split(' '));
    assert!(keygen.status().expect("OpenSSH is installed").success());
    fs::read_to_string(folder.file(&format!("{name}.pub"))).unwrap()
}
