//! The store in the simulator, under the standard faults.

use std::{path::Path, time::Duration};

use raft::{Client, Mistake};
use septa::{
    Multiaddr,
    sim::{self, Context, Failure, Test, history::Register},
};

const SERVERS: [&str; 3] = ["a", "b", "c"];
const KEY: &str = "x";
const VIOLATION: &str = "broken: the history is linearizable";

fn cluster(mistake: Option<Mistake>) -> Test {
    let mut test = Test::new();
    for name in SERVERS {
        test = test.host(name, move |cx| async move { raft::serve(Path::new("data"), &servers(&cx), mistake).await });
    }
    test.client("alice", writer).client("bob", writer).client("carol", reader).client("dave", reader)
}

fn servers(cx: &Context) -> [Multiaddr; 3] {
    SERVERS.map(|name| cx.address(name))
}

/// Reads the key and replaces its value, while faults strike. The run fails unless the history is linearizable.
async fn writer(cx: Context) -> septa::Result<()> {
    let history = cx.history::<Register<String>>().key(KEY);
    let mut client = Client::start(&servers(&cx)).await?;

    let mut count = 0;
    while cx.chaos_for(Duration::from_millis(rand::random_range(0..4000))).await {
        let Ok(old) = read(&cx, &mut client).await else { continue };
        count += 1;
        let new = format!("{}-{count}", cx.name());

        if let Some(old) = old {
            let write = history.compare_and_set(Some(old.clone()), new.clone());
            match client.compare_and_set(KEY, &old, &new).await {
                Ok(was_written) => write.ok(was_written),
                Err(_) => write.unknown(),
            }
        } else {
            let write = history.write(new.clone());
            match client.put(KEY, &new).await {
                Ok(()) => write.ok(()),
                Err(_) => write.unknown(),
            }
        }
    }

    // After the faults, the store must work again.
    read(&cx, &mut client).await?;
    client.put(cx.name(), "done").await
}

/// Only reads, so it would stay with a deposed leader that still answers.
async fn reader(cx: Context) -> septa::Result<()> {
    let mut client = Client::start(&servers(&cx)).await?;
    while cx.chaos_for(Duration::from_secs(2)).await {
        let _ = read(&cx, &mut client).await;
    }
    Ok(())
}

async fn read(cx: &Context, client: &mut Client) -> septa::Result<Option<String>> {
    let read = cx.history::<Register<String>>().key(KEY).read();
    let value = client.get(KEY).await?;
    read.ok(value.clone());
    Ok(value)
}

#[test]
fn the_store_is_linearizable() {
    cluster(None).check(0..200);
}

#[test]
fn finds_local_reads() {
    assert_found(Mistake::LocalReads);
}

#[test]
fn finds_a_missing_sync() {
    assert_found(Mistake::NoSync);
}

#[test]
fn finds_a_write_that_is_applied_twice() {
    assert_found(Mistake::NoDeduplication);
}

/// Asserts that one of 20 seeds is not linearizable, and that its plan shrinks to at most three faults.
fn assert_found(mistake: Mistake) {
    let test = cluster(Some(mistake));
    for seed in 0..20 {
        let outcome = sim::play(&test, &sim::plan_of(&test, seed, None));
        if outcome.result.as_ref().is_err_and(|failed| failed.to_string().contains(VIOLATION)) {
            let failure = Failure::shrink(&test, outcome);
            println!("{failure}");
            assert!(failure.why().contains(VIOLATION));
            assert!((1..=3).contains(&failure.smallest.plan.faults.len()));
            return;
        }
    }
    panic!("20 seeds are linearizable with {mistake:?}");
}
