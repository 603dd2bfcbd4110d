//! This program has the simulator beside all other features. Its real nodes must still get unpredictable keys.

use std::{collections::BTreeSet, env, process::Command, thread};

const IS_CHILD: &str = "PRINT_PEER_IDS";

async fn print_new_peer_id() {
    println!("\npeer {}", septa::start().await.unwrap().peer_id());
}

#[tokio::test]
async fn keys_outside_a_simulated_run_differ_between_programs() {
    if env::var_os(IS_CHILD).is_some() {
        print_new_peer_id().await;
        septa::sim::Test::new().faults([]).client("client", |_| async { Ok(()) }).check(0..1);
        print_new_peer_id().await;
        return;
    }

    let mut peers = BTreeSet::new();
    for _ in 0..2 {
        let output = Command::new(env::current_exe().unwrap())
            .args([thread::current().name().unwrap(), "--exact", "--nocapture"])
            .env(IS_CHILD, "1")
            .output()
            .unwrap();
        let printed = String::from_utf8(output.stdout).unwrap();
        peers.extend(printed.lines().filter(|line| line.starts_with("peer ")).map(str::to_owned));
    }
    assert_eq!(peers.len(), 4, "{peers:?}");
}
