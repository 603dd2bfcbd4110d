//! mDNS with stock peers and on real interfaces. Each case runs in a network of its own, which `netns` describes.

use std::process::Stdio;

use tokio::{
    io::{AsyncBufReadExt as _, BufReader, Lines},
    process::{Child, ChildStdout, Command},
    time::timeout,
};

use crate::{netns::isolated, peer::ANSWER};

const MDNS_PEER: &str = env!("CARGO_BIN_EXE_mdns-peer");
const GO: &[&str] = &["target/peers/go", "mdns", "_p2p._udp"];
const JS: &[&str] = &["node", "js/mdns.js"];
const RUST: &[&str] = &[MDNS_PEER, "rust", "/ip4/0.0.0.0/tcp/0"];
const SEPTA: &[&str] = &[MDNS_PEER, "septa", "/ip4/0.0.0.0/tcp/0"];
const SEPTA_IPV6: &[&str] = &[MDNS_PEER, "septa", "/ip6/::/tcp/0"];

/// The host with two interfaces.
const MIDDLE: &str = "/proc/self/ns/net";
const LEFT: &str = "/run/netns/left";
const RIGHT: &str = "/run/netns/right";
const ALONE: &str = "/run/netns/alone";

fn on(host: &str, words: &[&str]) -> Command {
    let mut command = Command::new("nsenter");
    command.arg(format!("--net={host}")).args(words).kill_on_drop(true);
    command
}

async fn shell(host: &str, script: &str) {
    assert!(on(host, &["sh", "-ec", script]).status().await.unwrap().success(), "{script}");
}

struct Process {
    _child: Child,
    lines: Lines<BufReader<ChildStdout>>,
    unmatched: Vec<String>,
    /// The peer ID, for Septa at the end of its listener's address.
    name: String,
}

impl Process {
    async fn start(host: &str, program: &[&str]) -> Self {
        let mut child = on(host, program).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut process = Self { _child: child, lines, unmatched: Vec::new(), name: String::new() };
        process.name = process.prints("ready ").await;
        process
    }

    /// Takes a line that begins with `start`, and returns its rest.
    async fn prints(&mut self, start: &str) -> String {
        let search = async {
            loop {
                if let Some(index) = self.unmatched.iter().position(|line| line.starts_with(start)) {
                    return Some(self.unmatched.remove(index).split_off(start.len()));
                }
                self.unmatched.push(self.lines.next_line().await.unwrap()?);
            }
        };
        let rest = timeout(ANSWER, search).await.ok().flatten();
        rest.unwrap_or_else(|| panic!("`{start}` was not printed, only {:?}", self.unmatched))
    }

    async fn connects_to(&mut self, other: &Self) {
        self.prints(&format!("connected {}", other.name.rsplit('/').next().unwrap())).await;
    }

    async fn finds(&mut self, septa: &Self, ip: &str) {
        self.prints(&format!("found {ip}/tcp/{}", septa.name.split_once("/tcp/").unwrap().1)).await;
    }
}

/// The stock peers do not dial, so a connection shows that Septa has found them. One starts before Septa, one after.
async fn on_two_networks(stock: &[&str], septa: &[&str], [left_ip, right_ip]: [&str; 2]) {
    // Otherwise go could be found over the other IP version.
    let other = if left_ip.starts_with("/ip4") { "-6" } else { "-4" };
    shell(MIDDLE, &format!("ip {other} address flush dev left; ip {other} address flush dev right")).await;
    let left = Process::start(LEFT, stock).await;
    let mut septa = Process::start(MIDDLE, septa).await;
    septa.connects_to(&left).await;
    let right = Process::start(RIGHT, stock).await;
    septa.connects_to(&right).await;
    for (mut stock, ip, other_ip) in [(left, left_ip, right_ip), (right, right_ip, left_ip)] {
        stock.finds(&septa, ip).await;
        assert!(!stock.unmatched.concat().contains(other_ip), "{:?}", stock.unmatched);
    }
}

/// Both processes bind port 5353.
async fn on_one_machine(stock: &[&str], septa: &[&str]) {
    let mut septa = Process::start(LEFT, septa).await;
    let mut stock = Process::start(LEFT, stock).await;
    septa.connects_to(&stock).await;
    stock.finds(&septa, "/ip4/10.1.0.2").await;
}

macro_rules! stock {
    ($($peer:ident: $program:ident $({ $($more:item)* })?)*) => {$(
        mod $peer {
            use super::*;

            #[tokio::test]
            async fn both_find_each_other_on_two_networks() {
                isolated(on_two_networks($program, SEPTA, ["/ip4/10.1.0.1", "/ip4/10.2.0.1"])).await;
            }

            #[tokio::test]
            async fn both_find_each_other_on_one_machine() {
                isolated(on_one_machine($program, SEPTA)).await;
            }

            $($($more)*)?
        }
    )*};
}

stock! {
    go: GO {
        #[tokio::test]
        async fn both_find_each_other_without_ipv4() {
            isolated(on_two_networks(GO, SEPTA_IPV6, ["/ip6/fd01::1", "/ip6/fd02::1"])).await;
        }

        #[tokio::test]
        async fn both_find_each_other_under_another_service() {
            isolated(on_one_machine(&[GO[0], "mdns", "my-chat"], &[SEPTA, &["my-chat"]].concat())).await;
        }
    }
    js: JS {
        #[tokio::test]
        async fn both_find_each_other_under_another_service() {
            let [js, septa] = [JS, SEPTA].map(|program| [program, &["_chat._udp.local"]].concat());
            isolated(on_one_machine(&js, &septa)).await;
        }
    }
    rust: RUST
}

mod py {
    use super::*;

    #[tokio::test]
    async fn septa_finds_its_second_address() {
        isolated(async {
            let py = ["target/peers/py/bin/python", "py/mdns.py", "/ip4/127.0.0.1/tcp/4001", "/ip4/10.1.0.2/tcp/4002"];
            let py = Process::start(LEFT, &py).await;
            Process::start(MIDDLE, SEPTA).await.connects_to(&py).await;
        })
        .await;
    }
}

#[tokio::test]
async fn septa_finds_both_sides_and_its_own_machine() {
    isolated(async {
        let mut septa = Process::start(MIDDLE, SEPTA).await;
        for host in [LEFT, RIGHT, MIDDLE] {
            septa.connects_to(&Process::start(host, SEPTA).await).await;
        }
        assert!(!septa.unmatched.concat().contains("failing"), "{:?}", septa.unmatched);
    })
    .await;
}

#[tokio::test]
async fn septa_follows_an_interface_that_comes_and_goes() {
    isolated(async {
        let mut septa = Process::start(ALONE, SEPTA).await;
        septa.prints("failing no network has multicast").await;
        for subnet in [3, 4] {
            shell(MIDDLE, "ip link add name cable type veth peer name cable netns alone").await;
            for (host, number) in [(MIDDLE, 1), (ALONE, 2)] {
                shell(host, &format!("ip address add 10.{subnet}.0.{number}/24 dev cable; ip link set cable up")).await;
            }
            septa.prints("recovered").await;
            septa.connects_to(&Process::start(MIDDLE, SEPTA).await).await;
            shell(MIDDLE, "ip link delete cable").await;
            septa.prints("failing").await;
        }
        assert!(septa.unmatched.iter().all(|line| line.starts_with("connected")), "{:?}", septa.unmatched);
    })
    .await;
}
