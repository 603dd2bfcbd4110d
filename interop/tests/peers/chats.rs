//! The chats in Rust, C and Python, each with a `septa chat` that it can reach only through a `septa relay`.

use std::{assert_matches, path::Path, process::Stdio};

use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines},
    process::{Child, ChildStdin, ChildStdout, Command},
    time::timeout,
};

use crate::{
    cli::{program, septa},
    netns::isolated_with,
    peer::{ANSWER, on, output},
};

/// A burst is more than a pipe holds, and two are more than a limited circuit carries.
const LINES: usize = 25;
const LINE_LEN: usize = 4000;

/// A program that is killed when this is dropped.
struct Process {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
    name: String,
}

impl Process {
    fn start(command: &mut Command) -> Self {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        Self { child, lines, name: format!("{:?}", command.as_std()) }
    }

    /// Skips to the next line that contains `part`.
    async fn find(&mut self, part: &str) -> String {
        loop {
            match timeout(ANSWER, self.lines.next_line()).await {
                Ok(Ok(Some(line))) if line.contains(part) => return line,
                Ok(Ok(Some(_))) => {}
                end => panic!("{} has not printed {:?}: {end:?}", self.name, &part[..part.len().min(20)]),
            }
        }
    }

    /// Takes the input, and returns it once the lines are written. The caller reads meanwhile, as pipes are small.
    fn say(&mut self, word: &'static str) -> impl Future<Output = ChildStdin> + use<> {
        let mut input = self.child.stdin.take().unwrap();
        async move {
            input.write_all(String::from_iter(lines(word).map(|line| line + "\n")).as_bytes()).await.unwrap();
            input
        }
    }

    async fn hear(&mut self, word: &'static str) {
        for line in lines(word) {
            self.find(&line).await;
        }
    }
}

fn lines(word: &'static str) -> impl Iterator<Item = String> {
    (0..LINES).map(move |number| format!("{:.<LINE_LEN$}", format!("{word} {number}")))
}

/// Runs `example RELAY_ADDRESS PEER_ADDRESS`.
///
/// The two chats are in different network namespaces, and `septa chat` listens only on the loopback of its own.
async fn talks_through_a_relay(example: Command, variables: &[(&str, &Path)]) {
    // Nothing can be built without a network, so the programs are passed on.
    let septa = septa().await;
    let variables = [variables, &[("SEPTA_PROGRAM", Path::new(septa.as_std().get_program()))]].concat();
    isolated_with(&variables, talks(&example)).await;
}

async fn talks(example: &Command) {
    let folder = tempfile::tempdir().unwrap();
    let (chat_key, relay_key) = (folder.path().join("chat.key"), folder.path().join("relay.key"));
    let id =
        String::from_utf8(output(septa().await.args(["id", "new", "--out"]).arg(&chat_key)).await.unwrap()).unwrap();
    let id = id.trim();
    let arguments = ["relay", "--listen", "/ip4/10.1.0.1/tcp/4001", "--allow", id, "--identity"];
    let mut relay = Process::start(septa().await.args(arguments).arg(relay_key));
    let addr = relay.find("LISTENING ").await.replace("LISTENING ", "");
    let arguments = ["--json", "chat", "--no-mdns", "--listen", "/ip4/127.0.0.1/tcp/0", "--relay", &addr, "--identity"];
    let mut chat = Process::start(&mut on("left", septa().await.args(arguments).arg(chat_key)));
    chat.find("/p2p-circuit").await;

    // Cargo's build folders must not stand in for the installed library.
    let mut example = on("right", example);
    example.env_remove("LD_LIBRARY_PATH").args([&addr, &format!("{addr}/p2p-circuit/p2p/{id}")]);
    let mut example = Process::start(&mut example);
    // The first lines are written before the example has a peer.
    example.child.stdin = Some(tokio::join!(example.say("there"), chat.hear("there")).0);
    let _input = tokio::join!(chat.say("back"), example.hear("back"));
    // The input ends right after the last lines.
    let last = example.say("last");
    tokio::join!(async { drop(last.await) }, chat.hear("last"));
    let status = timeout(ANSWER, example.child.wait()).await;
    assert_matches!(status, Ok(Ok(status)) if status.success(), "{}: {status:?}", example.name);
}

#[tokio::test]
async fn on_mio() {
    let chat = program("SEPTA_MIO_CHAT", &["-p", "chat", "--example", "mio_chat"]).await;
    talks_through_a_relay(Command::new(&chat), &[("SEPTA_MIO_CHAT", &chat)]).await;
}

mod bindings {
    use super::talks_through_a_relay;
    use crate::bindings::{installed, python};

    #[tokio::test]
    async fn in_c() {
        talks_through_a_relay(installed("c/chat", "capi/check"), &[]).await;
    }

    #[tokio::test]
    async fn in_python() {
        talks_through_a_relay(python("python/examples/chat.py"), &[]).await;
    }
}
