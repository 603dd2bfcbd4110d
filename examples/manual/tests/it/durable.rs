//! The stores of Septa give the simulator no cause to warn of a folder that is not synced.

use std::{env, error::Error, fs, future::pending, process::Command, thread};

use septa::{
    Node,
    content::{Content, Package, Registry},
    sim::{Plan, Test, play},
};

const IS_CHILD: &str = "PRINT_WARNINGS";

#[tokio::main]
async fn keep_packages(is_used: bool) -> Result<(), Box<dyn Error>> {
    let node = septa::build_node(Node::builder(septa::load_or_create_identity("node.key")?))?;
    let content = Content::open(&node, "/var/lib/app/data/store").await?;
    let registry = Registry::follow(&node, &content, node.peer_id()).await?;
    if is_used && registry.search("notes").is_empty() {
        registry.admit("owner".parse()?, node.peer_id()).await?;
        fs::write("notes", "text")?;
        registry.publish("notes", Package::new("notes".parse()?, "1.0.0".parse()?)).await?;
    }
    pending().await
}

#[test]
fn the_stores_sync_their_new_folders() {
    if env::var_os("SEPTA_TRAP").is_some_and(|value| value == "off") {
        return;
    }

    if env::var_os(IS_CHILD).is_some() {
        let reboot: Plan = "seed 1\norder seeded\nheal 30s\ncrypto fast\nat 2s for 1s crash 1 same".parse().unwrap();
        for is_used in [false, true] {
            let test = Test::new().process("app", move |_| keep_packages(is_used)).observer("judge", |cx| async move {
                cx.chaos().await;
                Ok(())
            });
            assert_eq!(play(&test, &reboot).result, Ok(()));
        }
        return;
    }

    let output = Command::new(env::current_exe().unwrap())
        .args([thread::current().name().unwrap(), "--exact", "--nocapture"])
        .env(IS_CHILD, "1")
        .output()
        .unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(printed.contains("1 passed") && !printed.contains("warning: '"), "{printed}");
}
