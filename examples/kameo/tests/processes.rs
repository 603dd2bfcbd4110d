//! Both programs as real processes, on two hosts of a network of their own.

use std::{env, process::Stdio, time::Duration};

use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::Command,
    time::timeout,
};

const DEADLINE: Duration = Duration::from_secs(60);

async fn ask(name: &str, amount: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_ask"));
    let output = timeout(DEADLINE, command.args([name, amount]).output()).await.unwrap().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[tokio::test]
#[ignore = "sends multicast; `.ci/run kameo` runs it in a network of its own"]
async fn a_stock_actor_is_found_and_answers() {
    assert!(env::var_os("SEPTA_NETNS").is_some(), "run this under interop/netns");
    let mut actor = Command::new("nsenter")
        .args(["--net=/run/netns/left", env!("CARGO_BIN_EXE_actor")])
        .stdout(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(actor.stdout.take().unwrap()).lines();
    timeout(DEADLINE, lines.next_line()).await.unwrap().unwrap().expect("the actor has ended");

    assert_eq!(ask("counter", "40").await, "the total is 40\n");
    assert_eq!(ask("counter", "2").await, "the total is 42\n");
    assert_eq!(ask("printer", "1").await, "Error: no actor has this name\n");
}
