//! Transfers with mDNS, firewalls and small disks. `.ci/run multicast` provides the namespaces in which they are made.

use std::{env, fs, process::Command};

use super::ends::{End, Folders, MIB, Stalled};
use crate::support::{HOME, Reader, Running};

fn shell(script: &str) {
    assert!(env::var_os("SEPTA_NETNS").is_some(), "run this test under interop/netns");
    assert!(Command::new("bash").args(["-euc", script]).status().unwrap().success(), "{script}");
}

/// The hosts `from` (10.9.0.1) and `to` (10.9.0.2), with a cable between them and no other network.
struct Room(Folders);

impl Room {
    fn new(name: &str) -> Self {
        shell("ip netns add from; ip netns add to; ip link add eth0 netns from type veth peer name eth0 netns to");
        let room = Self(Folders::new(name, MIB));
        for (host, ip) in [("from", "10.9.0.1"), ("to", "10.9.0.2")] {
            room.on(host, &format!("ip link set lo up; ip address add {ip}/24 dev eth0; ip link set eth0 up"));
        }
        for host in ["from", "to"] {
            room.on(host, "until ip link show eth0 | grep -q state.UP; do sleep 0.05; done");
        }
        room
    }

    fn on(&self, host: &str, script: &str) {
        shell(&format!("nsenter --net=/run/netns/{host} timeout 60 bash -euc '{script}'"));
    }

    /// Lets a host refuse (`prohibit`) or drop (`blackhole`) connections to port 4001. Routing rules need no netfilter.
    fn firewall(&self, host: &str, action: &str) {
        self.on(host, "ip rule add pref 2 lookup local; ip rule del pref 0");
        self.on(host, &format!("ip rule add pref 1 iif eth0 ipproto tcp dport 4001 {action}"));
        // Only a router reports a refusal.
        self.on(host, "echo 1 >/proc/sys/net/ipv4/ip_forward");
    }

    fn septa(&self, host: &str, args: &[&str]) -> End {
        End::start(self.command(host, args), &self.0.0.file(host))
    }

    fn command(&self, host: &str, args: &[&str]) -> Command {
        let mut command = Command::new("nsenter");
        command.args([&format!("--net=/run/netns/{host}"), env!("CARGO_BIN_EXE_septa")]).args(args);
        command
    }
}

impl Drop for Room {
    fn drop(&mut self) {
        shell("ip netns delete from; ip netns delete to");
    }
}

#[test]
#[ignore = "sends multicast: run it under interop/netns"]
fn the_code_alone_finds_its_sender_among_others() {
    let room = Room::new("send-room");
    let [other, sender] = ["trip/film", "trip"].map(|path| room.septa("from", &["send", path]));
    let [_, [code, _]] = [&other, &sender].map(End::offered);
    // On a loaded machine, a short search can end before it has met a sender.
    let guess = |search| room.septa("to", &["recv", "00000-00000", "--search", search]).failure();
    assert!(["2", "30"].into_iter().any(|search| guess(search).contains("wrong code")));
    room.septa("to", &["recv", &code, "--search", "50"]).succeeds();
    sender.succeeds();
    room.0.assert_equal();
}

#[test]
#[ignore = "sends multicast: run it under interop/netns"]
fn a_firewall_on_either_end_does_no_harm() {
    const LISTEN: &str = "--listen=/ip4/0.0.0.0/tcp/4001";
    for (host, action) in [("from", "prohibit"), ("to", "prohibit"), ("from", "blackhole"), ("to", "blackhole")] {
        let room = Room::new("send-firewall");
        room.firewall(host, action);
        let sender = room.septa("from", &["send", "trip", LISTEN]);
        let [code, address] = &sender.offered();
        if (host, action) == ("from", "prohibit") {
            room.septa("to", &["recv", code, address, "--no-mdns"]).fails_with("firewall");
        }
        room.septa("to", &["recv", code, LISTEN, "--search", "50"]).succeeds();
        sender.succeeds();
        room.0.assert_equal();
    }
}

#[test]
#[ignore = "sends multicast: run it under interop/netns"]
fn without_an_answer_by_mdns_it_says_what_to_type() {
    let room = Room::new("send-filtered");
    let sender = room.septa("from", &["send", "trip", "--no-mdns"]);
    let [code, address] = &sender.offered();
    room.septa("to", &["recv", code]).fails_with(&format!("echo {code} | septa recv HOST:PORT"));
    room.septa("to", &["recv", code, address]).succeeds();
    room.0.assert_equal();
}

#[test]
#[ignore = "changes addresses: run it under interop/netns"]
fn quic_keeps_its_source_address_until_the_machine_loses_it() {
    let room = Room::new("quic-source");
    let start = |host, args: &[&str]| {
        let (lines, stdout) = Reader::new();
        (Running::start(room.command(host, args).env(HOME, room.0.0.file(host)).stdout(stdout)), lines)
    };
    let (_listener, mut listening) = start("to", &["listen", "--listen", "quic://10.9.0.2:4001"]);
    listening.after("LISTENING");
    let (_dialer, mut pings) = start("from", &["ping", "quic://10.9.0.2:4001", "--any-peer", "--count", "60"]);
    assert!(pings.line().contains("(QUIC)"));

    // The system now prefers an address to which the listener has no route.
    room.on("from", "ip address add 10.8.0.1/32 dev eth0; ip route add 10.9.0.2 dev eth0 src 10.8.0.1");
    assert!(pings.line().contains("(QUIC)"));

    room.on("to", "ip route add 10.8.0.1 dev eth0");
    room.on("from", "ip address delete 10.9.0.1/24 dev eth0");
    assert!(pings.line().contains("(QUIC)"));
}

#[test]
#[ignore = "mounts a disk: run it under interop/netns"]
fn a_disk_that_is_or_becomes_full_is_named_and_the_transfer_resumes() {
    let folders = Folders::new("send-full", 16 * MIB);
    let (disk, ballast) = (folders.0.file("to"), folders.0.file("to/ballast"));
    shell(&format!("mount -t tmpfs -o size=20m none '{disk}'"));
    let Stalled { sender, receiver, code, address, link } = Stalled::new(&folders, &[]);
    fs::write(&ballast, vec![1; 10 << 20]).unwrap();
    link.send(()).unwrap();
    receiver.fails_with("the disk is full");
    folders.recv(&[&code, &address, "--out", "new/"]).fails_with("the disk is full");
    shell(&format!("rm -rf '{ballast}' '{disk}/new'"));
    assert!(folders.recv(&[&code, &address]).succeeds()["resumed_bytes"].as_u64() > Some(MIB));
    sender.succeeds();
    folders.assert_equal();
    shell(&format!("umount '{disk}'"));
}
