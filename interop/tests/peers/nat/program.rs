//! The program `septa` in two homes, with the commands that it prints.

use std::{fs, path::Path, process::Stdio};

use tempfile::tempdir;
use tokio::{
    io::{AsyncBufRead, AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines},
    process::{Child, ChildStderr, ChildStdout, Command},
    time::timeout,
};

use super::RELAY_IP;
use crate::{
    cli::septa,
    peer::{ANSWER, on, output},
};

pub(super) const HOMES: [&str; 2] = ["restricted", "restricted"];
pub(super) const SYMMETRIC: [&str; 2] = ["symmetric", "symmetric"];

/// Runs a case in the lab, where no program can be built.
pub(super) async fn in_lab(kinds: [&str; 2], case: impl AsyncFnOnce(&Path)) {
    let program = septa().await.as_std().get_program().to_owned();
    let mut lab = super::lab(kinds);
    crate::netns::rerun(lab.env("SEPTA_PROGRAM", program), async { case(tempdir().unwrap().path()).await }).await;
}

/// Returns the command for a line as people type it, without its first word.
async fn typed(host: &str, folder: &Path, line: &str) -> Command {
    let mut command = on(host, septa().await.args(line.split_whitespace()));
    command.current_dir(folder).env("HOME", folder).env_remove("SEPTA_HOME");
    command
}

pub(super) struct Running {
    pub(super) child: Child,
    out: Lines<BufReader<ChildStdout>>,
    errors: Lines<BufReader<ChildStderr>>,
}

impl Running {
    async fn start(host: &str, folder: &Path, line: &str) -> Self {
        let mut command = typed(host, folder, line).await;
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let (out, errors) = (child.stdout.take().unwrap(), child.stderr.take().unwrap());
        Self { child, out: BufReader::new(out).lines(), errors: BufReader::new(errors).lines() }
    }
}

/// Waits for a line that contains `text`, and returns the rest of that line.
async fn after(lines: &mut Lines<impl AsyncBufRead + Unpin>, text: &str) -> String {
    let mut seen = String::new();
    while let Ok(Ok(Some(line))) = timeout(ANSWER, lines.next_line()).await {
        match line.split_once(text) {
            Some((_, rest)) => return rest.to_owned(),
            None => seen += &format!("{line}\n"),
        }
    }
    panic!("`{text}` was not printed, only:\n{seen}")
}

pub(super) async fn relay(folder: &Path, options: &str) -> (Running, String) {
    let mut relay = Running::start("relay", folder, &format!("relay {options}")).await;
    let addr = after(&mut relay.out, "LISTENING ").await;
    assert!(addr.starts_with(&format!("/ip4/{RELAY_IP}/tcp/4001/p2p/")), "{addr}");
    (relay, addr)
}

/// Pings a listener in the other home, and returns the lines about the path.
async fn paths_of_ping(folder: &Path) -> Vec<String> {
    let (_relay, relay) = relay(folder, "").await;
    let mut listener = Running::start("b", folder, &format!("listen --relay {relay}")).await;
    let addr = after(&mut listener.out, "LISTENING ").await;
    let printed = output(&mut typed("a", folder, &format!("ping {addr}")).await).await.unwrap();
    let printed = String::from_utf8(printed).unwrap().replace(relay.rsplit('/').next().unwrap(), "RELAY");
    assert!(printed.contains(" pings: min "), "{printed}");
    let of_peer = printed.lines().filter_map(|line| line.strip_prefix(addr.rsplit('/').next()?)?.strip_prefix(": "));
    of_peer.filter(|line| !line.starts_with("ping")).map(str::to_owned).collect()
}

#[tokio::test]
async fn ping_says_relayed_and_then_direct() {
    in_lab(HOMES, async |folder| assert_eq!(paths_of_ping(folder).await, ["relayed by RELAY", "direct"])).await;
}

#[tokio::test]
async fn ping_says_when_the_punch_has_failed() {
    let stays = "stays relayed: hole punching has failed, and the relay carries only pings";
    in_lab(SYMMETRIC, async |folder| assert_eq!(paths_of_ping(folder).await, ["relayed by RELAY", stays])).await;
}

/// Sends a file that exceeds the limit of a relay to the other home. Returns the sender, and the receiver's error.
async fn send(folder: &Path, relay: &str) -> (Running, Result<(), String>) {
    let (content, inbox) = (septa_interop::exchange::pattern(1_000_000), tempdir().unwrap());
    fs::write(folder.join("photo"), &content).unwrap();
    let mut sender = Running::start("b", folder, &format!("send photo --identity me.key --relay {relay}")).await;
    let pasted = after(&mut sender.out, "  echo ").await;
    let (code, addr) = pasted.split_once(" | septa recv ").unwrap();
    let outcome = output(&mut typed("a", inbox.path(), &format!("recv {code} {addr}")).await).await;
    (sender, outcome.map(|_| assert!(fs::read(inbox.path().join("photo")).unwrap() == content)))
}

async fn new_identity(folder: &Path) -> String {
    let printed = output(&mut typed("b", folder, "id new --out me.key").await).await.unwrap();
    String::from_utf8(printed).unwrap().split_whitespace().find(|word| word.starts_with("12D3")).unwrap().to_owned()
}

#[tokio::test]
async fn a_file_reaches_another_home() {
    in_lab(HOMES, async |folder| {
        let ((_relay, relay), _) = (relay(folder, "").await, new_identity(folder).await);
        let (mut sender, outcome) = send(folder, &relay).await;
        assert_eq!(outcome, Ok(()));
        after(&mut sender.out, "Sent photo").await;
    })
    .await;
}

#[tokio::test]
async fn a_file_reaches_a_home_that_blocks_udp() {
    in_lab(["restricted", "no-udp"], async |folder| {
        let ((_relay, relay), _) = (relay(folder, "").await, new_identity(folder).await);
        assert_eq!(send(folder, &relay).await.1, Ok(()));
    })
    .await;
}

#[tokio::test]
async fn a_file_reaches_another_home_although_only_the_relay_is_reached_over_tcp() {
    in_lab(["restricted", "tcp-to-relay"], async |folder| {
        let ((_relay, relay), _) = (relay(folder, "").await, new_identity(folder).await);
        assert_eq!(send(folder, &relay).await.1, Ok(()));
    })
    .await;
}

#[tokio::test]
async fn without_a_punch_a_file_needs_a_relay_that_allows_the_sender() {
    in_lab(SYMMETRIC, async |folder| {
        let ((mut open, addr), id) = (relay(folder, "").await, new_identity(folder).await);
        let (mut sender, outcome) = send(folder, &addr).await;
        let advice = format!("septa relay --allow {id}");
        assert!(outcome.as_ref().is_err_and(|error| error.contains(&advice)), "{outcome:?}");
        after(&mut sender.errors, &advice).await;
        for program in [&mut sender, &mut open] {
            program.child.kill().await.unwrap();
        }

        let (_allowing, addr_again) = relay(folder, &format!("--allow {id}")).await;
        assert_eq!(addr_again, addr);
        assert_eq!(send(folder, &addr).await.1, Ok(()));
    })
    .await;
}

#[tokio::test]
async fn two_homes_chat() {
    in_lab(HOMES, async |folder| {
        let (_relay, relay) = relay(folder, "").await;
        let mut first = Running::start("b", folder, &format!("chat --nick first --relay {relay}")).await;
        let pasted = after(&mut first.errors, "septa chat").await;
        let mut second = Running::start("a", folder, &format!("chat --nick second {pasted}")).await;
        after(&mut second.errors, "joined").await;
        second.child.stdin.as_mut().unwrap().write_all(b"hello\n").await.unwrap();
        assert_eq!(after(&mut first.out, "> ").await, "hello");
    })
    .await;
}

#[tokio::test]
async fn guests_in_two_homes_keep_each_other_when_their_host_leaves() {
    in_lab(HOMES, async |folder| {
        let (_relay, relay) = relay(folder, "").await;
        let mut host = Running::start("relay", folder, &format!("chat --no-mdns --nick host --relay {relay}")).await;
        let pasted = after(&mut host.errors, "septa chat").await;
        let mut first = Running::start("a", folder, &format!("chat --nick first {pasted}")).await;
        let mut second = Running::start("b", folder, &format!("chat --nick second {pasted}")).await;
        after(&mut first.errors, "* second#").await;
        after(&mut second.errors, "* first#").await;
        host.child.stdin = None;
        host.child.wait().await.unwrap();
        second.child.stdin.as_mut().unwrap().write_all(b"still here\n").await.unwrap();
        assert_eq!(after(&mut first.out, "> ").await, "still here");
    })
    .await;
}

mod go {
    use super::*;
    use crate::peer::{Peer, Program};

    #[tokio::test]
    async fn dht_provide_fails_behind_a_router_until_it_announces_an_address() {
        in_lab(["mapped", "restricted"], async |folder| {
            let mut go = Peer::start_in_lab("relay", Program::Go, 1, "dht server lab").await;
            let line = format!("dht provide name:printer {RELAY_IP}:4001 --network septa-interop --no-mdns --client");
            let error = output(&mut typed("a", folder, &line).await).await.unwrap_err();
            assert!(error.contains("septa: this node has no address") && error.contains("--announce"), "{error}");
            assert_eq!(go.ask("holders printer").await, "");

            let line = format!("{line} --listen /ip4/0.0.0.0/tcp/4001 --announce 192.0.0.110:4001");
            let mut provider = Running::start("a", folder, &line).await;
            assert_eq!(after(&mut provider.out, "servers told: ").await, "1");
            assert!(go.ask("holders printer").await.contains("/ip4/192.0.0.110/tcp/4001/"));
        })
        .await;
    }
}
