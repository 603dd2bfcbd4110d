//! Stock peers take part in `septa chat` by subscribing to its topic.

use std::process::Stdio;

use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    time::timeout,
};

use super::steps::{TOPIC, publish, receive, subscriber};
use crate::{
    cli::septa,
    peer::{ANSWER, Program},
    wait::until,
};

mod go {
    #[tokio::test]
    async fn takes_part() {
        super::takes_part(super::Program::Go).await;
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
