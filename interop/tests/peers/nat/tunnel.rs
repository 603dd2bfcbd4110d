//! The example `tunnel` in two homes. Its ends know only the relay's address and each other's ID.

use std::{env, path::Path, process::Stdio};

use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    process::{Child, Command},
    time::timeout,
};

use super::program::{HOMES, SYMMETRIC, in_lab, relay};
use crate::peer::{ANSWER, on, output};

/// Echoes lines on port 7000, beside the server.
const SERVICE: &str = "
import socket
listener = socket.create_server(('127.0.0.1', 7000))
print('listening', flush=True)
client = listener.accept()[0]
while data := client.recv(4096):
    client.sendall(data)
";
/// Sends each line of its input to port 8000 over one connection, and prints the reply.
const SESSION: &str = "
import socket, sys
session = socket.create_connection(('127.0.0.1', 8000)).makefile('rw')
print('connected', flush=True)
for line in sys.stdin:
    print(line, end='', file=session, flush=True)
    print(session.readline(), end='', flush=True)
";

fn tunnel(host: &str, folder: &Path, line: &str) -> Command {
    let program = env::var_os("SEPTA_TUNNEL").expect("SEPTA_TUNNEL names the example, as in `.ci/run interop`");
    let mut command = on(host, Command::new(program).args(line.split_whitespace()));
    command.current_dir(folder);
    command
}

fn python(host: &str, program: &str) -> Command {
    on(host, Command::new("python3").args(["-c", program]))
}

async fn next_line(child: &mut Child) -> String {
    let mut line = String::new();
    timeout(ANSWER, BufReader::new(child.stdout.as_mut().unwrap()).read_line(&mut line)).await.unwrap().unwrap();
    line
}

/// Starts a program, and waits for its first line.
async fn start(mut command: Command) -> Child {
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    assert_ne!(next_line(&mut child).await, "", "{command:?} has ended");
    child
}

async fn assert_echoes(session: &mut Child, line: &str) {
    session.stdin.as_mut().unwrap().write_all(line.as_bytes()).await.unwrap();
    assert_eq!(next_line(session).await, line);
}

/// Opens a session as soon as the programs have started. If `stops_relay`, it goes on without the relay.
async fn session(folder: &Path, stops_relay: bool) {
    let id = async |key: &str| String::from_utf8(output(&mut tunnel("a", folder, &format!("id {key}"))).await.unwrap());
    let (server, client) = (id("server.key").await.unwrap(), id("client.key").await.unwrap());
    let (mut running, relay) = relay(folder, &format!("--allow {server} --allow {client}")).await;

    let _service = start(python("b", SERVICE)).await;
    let serve = format!("serve server.key 0.0.0.0:4001 127.0.0.1:7000 {client} {relay}");
    let _server = start(tunnel("b", folder, &serve)).await;
    let _client = start(tunnel("a", folder, &format!("forward client.key 127.0.0.1:8000 {server} {relay}"))).await;

    let mut session = start(python("a", SESSION)).await;
    assert_echoes(&mut session, "first\n").await;
    if stops_relay {
        running.child.kill().await.unwrap();
    }
    assert_echoes(&mut session, "second\n").await;
}

#[tokio::test]
async fn its_session_outlives_the_relay() {
    in_lab(HOMES, async |folder| session(folder, true).await).await;
}

#[tokio::test]
async fn it_works_through_the_relay_behind_symmetric_routers() {
    in_lab(SYMMETRIC, async |folder| session(folder, false).await).await;
}
