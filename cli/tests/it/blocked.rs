//! The program on a real kernel that drops TCP or UDP. `.ci/run multicast` provides the namespaces.

use std::{fs, thread};

use crate::support::{
    Folder,
    cable::{Cable, shell},
    chat::Chat,
};

/// A host that prints an address and a guest that types it, with a firewall for one IP protocol between them.
struct Firewall {
    cable: Cable,
    protocol: &'static str,
    folder: Folder,
}

impl Firewall {
    fn new(name: &str, protocol: &'static str) -> Self {
        let hosts = ["host", "guest"].map(|host| format!("{name}-{host}"));
        let cable = Cable::between(hosts, ["10.9.2.1/24", "10.9.2.2/24"]);
        for host in &cable.0 {
            shell(&format!("until ip -n {host} link show eth0 | grep -q state.UP; do sleep 0.05; done"));
            // Packets of established connections would bypass the routing rules.
            shell(&format!("nsenter --net=/run/netns/{host} sh -c 'echo 0 >/proc/sys/net/ipv4/ip_early_demux'"));
            shell(&format!("ip -n {host} rule add pref 2 lookup local; ip -n {host} rule del pref 0"));
        }
        Self { cable, protocol, folder: Folder::new(name) }
    }

    /// Drops packets as they arrive, so that their sender gets no error.
    fn close(&self) {
        for host in &self.cable.0 {
            shell(&format!("ip -n {host} rule add pref 1 iif eth0 ipproto {} blackhole", self.protocol));
        }
    }

    fn host(&self, args: &[&str]) -> Chat {
        self.cable.septa(&self.cable.0[0], args)
    }

    fn guest(&self, args: &[&str]) -> Chat {
        self.cable.septa(&self.cable.0[1], args)
    }

    /// How the host's addresses with the blocked protocol begin.
    fn blocked(&self) -> String {
        format!("/ip4/10.9.2.1/{}/", self.protocol)
    }

    /// Starts a chat, and joins it by the line of its invitation that has the blocked protocol.
    fn chats(&self) -> [Chat; 2] {
        let host = self.host(&["chat", "--no-mdns"]);
        host.write("/who\n");
        let line = host.stderr.find(&format!("septa chat {}", self.blocked()));
        let guest = self.guest(&["chat", "--no-mdns", last_word(&line)]);
        host.stderr.find(" joined");
        guest.stderr.find(" joined");
        [host, guest]
    }
}

fn last_word(line: &str) -> &str {
    line.rsplit(' ').next().unwrap()
}

fn succeeds(mut command: Chat) {
    assert_eq!(command.end(), Some(0), "{}", command.stderr.rest());
}

/// The cases run side by side, because each waits for timers.
#[test]
#[ignore = "changes routing rules: run it under interop/netns"]
fn either_transport_suffices_without_multicast() {
    let cases = [
        a_connection_is_replaced,
        a_ping_continues,
        a_chat_is_joined,
        a_relay_is_used,
        a_registry_is_followed,
        a_seed_is_reached,
        a_dht_is_joined,
    ];
    thread::scope(|scope| {
        for (number, case) in cases.into_iter().enumerate() {
            for protocol in ["tcp", "udp"] {
                let name = format!("blocked-{protocol}-{number}");
                let run = thread::Builder::new().name(name.clone());
                run.spawn_scoped(scope, move || case(&Firewall::new(&name, protocol))).unwrap();
            }
        }
    });
}

fn a_connection_is_replaced(firewall: &Firewall) {
    let [host, guest] = firewall.chats();
    firewall.close();
    guest.write("into the void\n");

    // A connection that is only replaced after its keep-alive has failed makes the host leave first.
    let notices = guest.stderr.until("broke").concat();
    guest.write("back\n");
    host.stdout.find("> back");
    assert!(!notices.contains("left") && !notices.contains("lost"), "{notices}");
}

fn a_ping_continues(firewall: &Firewall) {
    let listener = firewall.host(&["listen", "--listen", "tcp://10.9.2.1:4001", "--listen", "quic://10.9.2.1:4002"]);
    let line = listener.stdout.find(&firewall.blocked());
    let ping = firewall.guest(&["ping", last_word(&line), "--count", "1000", "--interval", "100ms"]);
    ping.stdout.find("ping 4:");

    firewall.close();
    ping.stdout.find(if firewall.protocol == "tcp" { "(QUIC)" } else { "(TCP)" });
}

fn a_chat_is_joined(firewall: &Firewall) {
    firewall.close();
    firewall.chats();
}

fn a_relay_is_used(firewall: &Firewall) {
    firewall.close();
    let relay = firewall.host(&["relay", "--identity", &firewall.folder.file("key")]);
    let line = relay.stdout.find(&firewall.blocked());
    let ping = firewall.guest(&["ping", last_word(&line), "--count", "1"]);

    let listener = firewall.guest(&["listen", "--relay", last_word(&line)]);
    let circuit = listener.stdout.find(&firewall.blocked());
    succeeds(firewall.guest(&["identify", last_word(&circuit)]));
    succeeds(ping);
}

fn a_registry_is_followed(firewall: &Firewall) {
    firewall.close();
    let [owner, follower, file] = ["owner", "follower", "tool"].map(|name| firewall.folder.file(name));
    fs::write(&file, "text").unwrap();
    let node = firewall.host(&["node", "--home", &owner, "--no-mdns"]);
    node.stdout.find("LISTENING");

    let publish =
        firewall.host(&["publish", &file, "--version", "1.0.0", "--home", &owner, "--copies", "0", "--public"]);
    let line = publish.stdout.find("septa follow ");
    let mut words: Vec<_> = line.split_whitespace().skip(1).collect();
    words.extend(["--home", &follower]);
    succeeds(firewall.guest(&words));
}

fn a_seed_is_reached(firewall: &Firewall) {
    firewall.close();
    let key = firewall.folder.file("key");
    succeeds(firewall.host(&["key", "new", "--out", &key]));
    let member = [
        "node",
        "--cluster",
        "shop",
        "--key-file",
        &key,
        "--listen",
        "0.0.0.0:4001",
        "--listen",
        "quic://0.0.0.0:4001",
    ];

    let seed = firewall.host(&member);
    let line = seed.stdout.find(&format!("/{}/", firewall.protocol)).replace("0.0.0.0", "10.9.2.1");
    firewall.guest(&[&member[..], &["--seed", last_word(&line)]].concat()).stdout.find("READY");
}

fn a_dht_is_joined(firewall: &Firewall) {
    firewall.close();
    let listen = ["--listen", "10.9.2.1:4001", "--listen", "quic://10.9.2.1:4001"];
    let server =
        firewall.host(&[&["dht", "provide", "name:tool", "--no-mdns", "--network", "test"][..], &listen].concat());
    let line = server.stdout.find(&firewall.blocked());
    succeeds(firewall.guest(&["dht", "find", "name:tool", last_word(&line), "--no-mdns", "--network", "test"]));
}
