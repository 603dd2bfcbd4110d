//! Checks each row of the table in `SECURITY.md`. The command runs on a machine of its own, and an uninvited neighbour
//! scans its ports, listens to mDNS, and tries each protocol with the IDs that it has learned.

use std::{
    collections::BTreeSet,
    fs,
    process::{Command, Output},
    thread,
    time::Duration,
};

use septa_core::{Identity, PeerId};
use septa_driver::{Node, mesh::Mesh};
use serde_json::Value;
use tokio::{
    runtime::Runtime,
    time::{sleep, timeout},
};

use crate::support::{
    DEADLINE, Folder, HOME, PROGRAM,
    cable::shell,
    chat::Chat,
    command_of, json_lines,
    node::{eventually, refused},
    stdout,
};

/// How long the neighbour tries something that must not work.
const IN_VAIN: Duration = Duration::from_secs(5);

/// The start of the protocol IDs for each name in the table.
const PROTOCOLS: [(&str, &str); 16] = [
    ("ping", "/ipfs/ping/"),
    ("identify", "/ipfs/id/"),
    ("topics", "/meshsub/"),
    ("topics", "/floodsub/"),
    ("peer exchange", "/septa/peers/"),
    ("content", "/septa/content/"),
    ("registry", "/septa/registry/"),
    ("registry", "/septa/group/1.0.0/septa/registry/"),
    ("offer", "/septa/group/1.0.0/septa/offer/"),
    ("cluster", "/septa/group/1.0.0/septa/cluster/"),
    ("closed group", "/septa/group/"),
    ("DHT", "/office/kad/"),
    ("relay", "/libp2p/circuit/relay/"),
    ("relay", "/libp2p/dcutr"),
    ("relay", "/libp2p/autonat/"),
    ("streams", "/echo"),
];

/// What the neighbour gets.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
struct Exposure {
    is_announced: bool,
    connects: bool,
    reads: bool,
    writes: bool,
}

/// A row of the table, and the machine that runs its command.
struct Row {
    command: String,
    protocols: String,
    allowed: Exposure,
    number: usize,
    folder: Folder,
}

impl Row {
    fn parse(number: usize, line: &str) -> Self {
        let [_, command, protocols, mdns, connect, read, write, _] = Vec::from_iter(line.split('|').map(str::trim))[..]
        else {
            panic!("{line}");
        };
        let [connects, reads, writes] = [connect, read, write].map(|cell| cell.starts_with("anyone"));
        Self {
            command: command.replace('`', ""),
            protocols: format!("ping, identify, {protocols}"),
            allowed: Exposure { is_announced: mdns == "yes", connects, reads, writes },
            number,
            folder: Folder::for_sockets(&format!("exposure-{number}")),
        }
    }

    fn ip(&self) -> String {
        format!("10.77.{}.2", self.number)
    }

    /// Creates the machine, with a cable to the network of this test.
    fn plug_in(&self) {
        let Self { number: n, .. } = self;
        shell(&format!(
            "ip netns add row{n}; ip link add row{n} type veth peer name eth0 netns row{n}
             ip address add 10.77.{n}.1/24 dev row{n}; ip link set row{n} up
             ip -n row{n} address add 10.77.{n}.2/24 dev eth0; ip -n row{n} link set eth0 up; ip -n row{n} link set lo up"
        ));
    }

    fn on_machine(&self, program: &str, line: &str) -> Command {
        let mut command = command_of("nsenter", &[&format!("--net=/run/netns/row{}", self.number), program]);
        command.args(line.split(' ')).current_dir(self.folder.file("")).env(HOME, self.folder.file(""));
        command
    }

    fn start(&self, line: &str) -> Chat {
        Chat::run(self.on_machine(PROGRAM, line))
    }

    fn as_neighbour(&self, line: &str) -> Command {
        let mut command = command_of(PROGRAM, &Vec::from_iter(line.split(' ')));
        command.current_dir(self.folder.file("neighbour")).env(HOME, self.folder.file("neighbour"));
        command.env("SEPTA_NO_MDNS", "true");
        command
    }

    fn try_as_neighbour(&self, line: &str) -> Output {
        refused(&mut self.as_neighbour(line))
    }

    /// Starts the command as its user would, and returns its processes. The first is the command itself.
    fn run_command(&self) -> Vec<Chat> {
        fs::create_dir(self.folder.file("neighbour")).unwrap();
        fs::write(self.folder.file("secret"), "private").unwrap();
        fs::write(self.folder.file("guests"), "").unwrap();
        self.folder.key("key");

        let node = |flags: &str, publishing: &str| {
            let node = self.start(format!("node {flags}").trim_end());
            node.stdout.find("READY");
            let publish = format!("publish secret --version 1.0.0 --as alice --copies 0 {publishing}");
            assert!(refused(&mut self.on_machine(PROGRAM, publish.trim_end())).status.success());
            vec![node]
        };
        let until = |line: &str, is_on_stdout: bool, text: &str| {
            let process = self.start(line);
            if is_on_stdout { &process.stdout } else { &process.stderr }.find(text);
            process
        };
        match self.command.strip_prefix("septa ").unwrap() {
            "chat" => vec![until("chat", false, "you are")],
            "chat ADDRESS" => vec![until("chat 127.0.0.1:9", false, "you are")],
            "chat --ssh PORT" => vec![until("chat --ssh 2222 --authorized-keys guests", false, "you are")],
            "chat --ssh PORT --open" => {
                vec![until("chat --ssh 2222 --authorized-keys guests --open", false, "you are")]
            }
            "send" => vec![until("send secret", true, "septa recv")],
            "recv" => vec![self.start("recv 00000-00000 --search 600")],
            "node and the package commands" => node("", ""),
            "publish --public" => node("", "--public"),
            "node --key-file" => node("--key-file key", ""),
            "node --dht" => node("--dht office", ""),
            "node --cargo, --http and its socket" => node("--listen 127.0.0.1:0 --cargo 0 --http 0", ""),
            "node --cluster" => vec![until("node --cluster shop --key-file key", true, "READY")],
            "node --cluster --listen PORT" => {
                vec![until("node --cluster shop --key-file key --listen 0.0.0.0:4001", true, "READY")]
            }
            "listen" => vec![until("listen --echo /echo", true, "LISTENING")],
            "listen --listen PORT --echo" => {
                vec![until("listen --listen 0.0.0.0:4001 --echo /echo", true, "LISTENING")]
            }
            "relay" => vec![until("relay", true, "LISTENING")],
            "ping, identify, echo and perf" => {
                let target = until("listen --listen 127.0.0.1:4001", true, "LISTENING");
                vec![until("ping 127.0.0.1:4001 --any-peer --count 600", true, ""), target]
            }
            other => panic!("no check for `septa {other}`"),
        }
    }

    /// Scans the TCP ports, and returns the address and the identify information of a node that answers.
    fn scan(&self) -> Option<(String, Value)> {
        let sockets = stdout(&refused(&mut self.on_machine("ss", "-Hltn")));
        let ports =
            BTreeSet::from_iter(sockets.lines().flat_map(|line| line.split_whitespace().nth(3)?.rsplit(':').next()));
        let addresses = ports.into_iter().map(|port| format!("{}:{port}", self.ip()));
        let address = addresses.into_iter().find(|address| std::net::TcpStream::connect(address).is_ok())?;
        let identified = self.try_as_neighbour(&format!("identify {address} --any-peer --json"));
        Some((address, json_lines(&stdout(&identified)).pop().filter(|info| info["ok"] == true)?))
    }

    /// Tries each protocol. Returns whether any has let the neighbour read, and whether any has let it write.
    fn try_protocols(&self, command: &Chat, address: &str, info: &Value) -> (bool, bool) {
        let peer = info["peer"].as_str().unwrap();
        let works = |line: &str| {
            let output = self.try_as_neighbour(line);
            assert_ne!(output.status.code(), Some(2), "a mistake in `{line}` proves nothing: {output:?}");
            output.status.success()
        };
        let timeout = if self.allowed.reads { DEADLINE / 2 } else { IN_VAIN }.as_secs();
        let has = |name: &str| self.protocols.contains(name);
        let mut reads = false;
        let mut writes = false;

        if self.command.starts_with("septa chat") {
            let neighbour = Chat::run(self.as_neighbour(&format!("chat {address}")));
            neighbour.stderr.find(" joined");
            neighbour.write("from outside\n");
            writes |= command.stdout.next().ends_with("from outside");
            command.write("from inside\n");
            reads |= neighbour.stdout.next().ends_with("from inside");
        }
        if has("registry") {
            reads |= works(&format!("follow {peer} {address} --timeout {timeout}")) && works("get alice/secret");
            fs::write(self.folder.file("neighbour/forged"), "forged").unwrap();
            writes |= works("publish forged --version 1.0.0 --as alice --copies 0 --timeout 2");
        }
        if has("offer") {
            reads |= works(&format!("recv 11111-11111 {address} --no-mdns --timeout {timeout}"));
        }
        if has("cluster") {
            assert!(works("key new --out key"));
            let joining = Chat::run(
                self.as_neighbour(&format!("node --cluster shop --key-file key --seed {address} --socket s")),
            );
            joining.stdout.find("LISTENING");
            let is_member = works(&format!("ready --wait --socket s --timeout {timeout}"));
            reads |= is_member;
            writes |= is_member;
        }
        if has("DHT") {
            writes |= works(&format!("dht put --network office door open {address} --no-mdns"));
            reads |= works(&format!("dht get --network office door {address} --no-mdns"));
        }
        if has("streams") {
            let has_echoed = works(&format!("echo {address} --any-peer --protocol /echo --bytes 100"));
            reads |= has_echoed;
            writes |= has_echoed;
        }
        (reads, writes)
    }

    fn check(&self, runtime: &Runtime, observer: &Node) {
        let processes = self.run_command();
        let mut found = Exposure::default();
        let scanned = if self.allowed.connects {
            Some(eventually("a port", || self.scan().ok_or(&self.command)))
        } else {
            self.scan()
        };

        if let Some((address, info)) = scanned {
            found.connects = true;
            for protocol in info["protocols"].as_array().unwrap().iter().flat_map(Value::as_str) {
                let is_listed =
                    |(name, start): &(&str, &str)| protocol.starts_with(start) && self.protocols.contains(name);
                assert!(PROTOCOLS.iter().any(is_listed), "{} serves {protocol}", self.command);
            }

            let peer: PeerId = info["peer"].as_str().unwrap().parse().unwrap();
            let announcement = async {
                while !observer.known_peers().contains(&peer) {
                    sleep(Duration::from_millis(50)).await;
                }
            };
            let limit = if self.allowed.is_announced { DEADLINE } else { IN_VAIN };
            found.is_announced = runtime.block_on(async { timeout(limit, announcement).await }).is_ok();
            (found.reads, found.writes) = self.try_protocols(&processes[0], &address, &info);
        }
        assert_eq!(found, self.allowed, "{}", self.command);
    }
}

impl Drop for Row {
    fn drop(&mut self) {
        shell(&format!("ip link delete row{0} || true; ip netns delete row{0} || true", self.number));
    }
}

#[test]
#[ignore = "sends multicast: run it under interop/netns"]
fn a_neighbour_with_multicast_gets_only_what_the_security_table_allows() {
    let page = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../SECURITY.md")).unwrap();
    let table = page.lines().skip_while(|line| !line.starts_with("| command |")).skip(2);
    let rows =
        Vec::from_iter((1..).zip(table.take_while(|line| !line.is_empty())).map(|(n, line)| Row::parse(n, line)));
    assert!(rows.len() > 10);

    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    // A node uses mDNS on a limited number of interfaces.
    for rows in rows.chunks(6) {
        for row in rows {
            row.plug_in();
        }
        let observer =
            runtime.block_on(septa_tokio::start_node(Node::builder(Identity::from_ed25519_seed([7; 32])))).unwrap();
        let _mesh = Mesh::builder(&observer).mdns(true).exchange(false).build().unwrap();

        thread::scope(|scope| {
            for row in rows {
                scope.spawn(|| row.check(&runtime, &observer));
            }
        });
        for row in rows {
            shell(&format!("ip link set row{} down", row.number));
        }
    }
}
