//! A running `septa relay`.

use super::{Folder, HOME, Reader, Running, command};

pub(crate) const ANY_PORT: [&str; 2] = ["--listen", "/ip4/127.0.0.1/tcp/0"];

pub(crate) struct Relay {
    pub(crate) process: Running,
    pub(crate) errors: Reader,
    pub(crate) address: String,
}

impl Relay {
    /// Starts a relay on loopback, whose user has `home` as the home folder.
    pub(crate) fn start(home: &Folder, args: &[&str]) -> Self {
        let ((mut lines, stdout), (errors, stderr)) = (Reader::new(), Reader::new());
        let mut command = command(&["relay"]);
        command.args(ANY_PORT).args(args).env(HOME, home.file("")).stdout(stdout).stderr(stderr);
        let process = Running::start(&mut command);
        // The command holds the pipes open, so without this a relay that fails would block the test.
        drop(command);
        Self { process, errors, address: lines.after("LISTENING ") }
    }

    pub(crate) fn id(&self) -> &str {
        self.address.rsplit('/').next().expect("the address names the relay")
    }

    /// The address of `peer` through this relay.
    pub(crate) fn circuit(&self, peer: &str) -> String {
        format!("{}/p2p-circuit/p2p/{peer}", self.address)
    }
}
