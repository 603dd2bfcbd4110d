//! Stock peers take part in `septa chat` by subscribing to its topic.

use std::process::Stdio;

use tokio::{
    io::{AsyncBufRead, AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines},
    process::Command,
    time::timeout,
};

use super::steps::{TOPIC, publish, receive, subscriber};
use crate::{
    cli::septa,
    peer::{ANSWER, Program, output},
    wait::until,
};

mod go {
    #[tokio::test]
    async fn takes_part() {
        super::takes_part(super::Program::Go).await;
    }

    #[tokio::test]
    async fn reads_and_answers_a_guest() {
        super::reads_and_answers_a_guest(super::Program::Go).await;
    }
}

mod js {
    #[tokio::test]
    async fn takes_part() {
        super::takes_part(super::Program::Js).await;
    }
}

async fn takes_part(program: Program) {
    let mut stock = subscriber(program, 1, "").await;
    let mut command = septa().await;
    command.args(["chat", "--no-mdns", "--listen", "/ip4/127.0.0.1/tcp/0", "--topic", TOPIC, &stock.addr]);
    let mut chat = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut screen = BufReader::new(chat.stdout.take().unwrap()).lines();

    let mesh = format!("mesh {TOPIC}");
    until(&mut stock, &mesh, "the chat", |peers| peers.len() == 1).await;
    let author = stock.ask(&mesh).await;
    chat.stdin.as_mut().unwrap().write_all("grüezi\n".as_bytes()).await.unwrap();
    receive(&mut stock, TOPIC, &[format!("grüezi:7@{author}")]).await;

    let sender = format!("<#{}> ", &stock.id()[stock.id().len() - 8..]);
    let mut shown = async |message| {
        publish(&mut stock, TOPIC, message).await;
        timeout(ANSWER, screen.next_line()).await.expect("the chat shows nothing").unwrap().expect("the chat has ended")
    };
    assert_eq!(shown("hello:5").await, format!("{sender}hello"));
    let line = shown("\x1b[2Jwiped:9").await;
    assert!(line.starts_with(&sender) && line.ends_with("wiped") && !line.contains('\x1b'), "{line:?}");

    drop(chat.stdin.take());
    let output = timeout(ANSWER, chat.wait_with_output()).await.expect("the chat does not end").unwrap();
    assert!(output.status.success(), "{output:?}");
}

async fn reads_and_answers_a_guest(program: Program) {
    let (mut stock, folder) = (subscriber(program, 1, "").await, tempfile::tempdir().unwrap());
    let keygen =
        async |args: &[&str]| output(Command::new("ssh-keygen").args(args).current_dir(&folder)).await.unwrap();
    keygen(&["-q", "-N", "", "-t", "ed25519", "-f", "key"]).await;
    let listed = String::from_utf8(keygen(&["-lf", "key"]).await).unwrap();
    let mut command = septa().await;
    command.args(["chat", "--no-mdns", "--listen", "/ip4/127.0.0.1/tcp/0", "--topic", TOPIC, &stock.addr]);
    command.args(["--open", "--ssh", "0", "--authorized-keys", "key.pub", "--host-key", "host"]).current_dir(&folder);
    let mut hub =
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut notices = BufReader::new(hub.stderr.take().unwrap()).lines();
    let port = after(&mut notices, "SSH listens on 127.0.0.1:").await.split(',').next().unwrap().to_owned();
    let mesh = format!("mesh {TOPIC}");
    until(&mut stock, &mesh, "the chat", |peers| peers.len() == 1).await;
    let author = stock.ask(&mesh).await;

    let mut ssh = Command::new("ssh");
    ssh.args([
        "-F/dev/null",
        "-oUserKnownHostsFile=known",
        "-oStrictHostKeyChecking=accept-new",
        "-oIdentityAgent=none",
    ]);
    ssh.args(["-qT", "-ikey", "-p", &port, "alice@127.0.0.1"]).current_dir(&folder).kill_on_drop(true);
    let mut guest = ssh.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    guest.stdin.as_mut().unwrap().write_all(b"hello\n").await.unwrap();
    // The peer lists the words of its messages, and after the last one the length and the author.
    let prefix = format!("<alice#{}>", &listed.split_once("SHA256:").unwrap().1[..8]);
    receive(&mut stock, TOPIC, &[prefix, format!("hello:22@{author}")]).await;
    publish(&mut stock, TOPIC, "welcome:7").await;
    let sender = format!("<#{}> ", &stock.id()[stock.id().len() - 8..]);
    assert_eq!(after(&mut BufReader::new(guest.stdout.take().unwrap()).lines(), &sender).await, "welcome");
}

/// Waits for a line that contains `text`, and returns the rest of that line.
async fn after(lines: &mut Lines<impl AsyncBufRead + Unpin>, text: &str) -> String {
    loop {
        let line = timeout(ANSWER, lines.next_line()).await.expect(text).unwrap().expect(text);
        if let Some((_, rest)) = line.split_once(text) {
            return rest.to_owned();
        }
    }
}
