//! Each habit of tokio programs works, and gives the same hash in two programs.

use std::{
    collections::HashSet,
    fmt::Debug,
    hash::BuildHasher,
    rc::Rc,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU32, Ordering},
        mpsc,
    },
    thread,
    time::{Instant, SystemTime},
};

use futures_util::FutureExt;
use septa_driver::Node;
use tokio::{
    sync::oneshot,
    task::{self, spawn_blocking},
    time::{self, sleep},
};

use super::*;

/// Returns the values that a habit gives with two seeds. The value is a note, and so part of the hash.
fn values<T: Debug, F: Future<Output = T> + 'static>(habit: fn(Context) -> F) -> [String; 2] {
    let test = hosting(move |cx| async move {
        let value = habit(cx.clone()).await;
        cx.note(&format!("{value:?}"));
        Ok(())
    });
    assert_same_in_two_programs(&test, &plan(""));
    [1, 2].map(|seed| lines(&test, &Plan { seed, ..plan("") }).join("\n"))
}

#[track_caller]
fn gives<T: Debug, F: Future<Output = T> + 'static>(expected: &str, habit: fn(Context) -> F) {
    assert_eq!(values(habit), [expected; 2]);
}

#[track_caller]
fn follows_the_seed<T: Debug, F: Future<Output = T> + 'static>(habit: fn(Context) -> F) {
    let [one, other] = values(habit);
    assert_ne!(one, other);
}

#[test]
fn start_on_any_port_and_tokio_in_a_handler() {
    let server = |_| async {
        let node = septa_tokio::start().await?;
        node.bind("127.0.0.1:0").await?;
        node.serve("/late/1", |_, mut stream| async move {
            sleep(SECOND).await;
            tokio::spawn(sleep(SECOND)).await?;
            stream.send(b"late").await?;
            Ok(())
        })?;
        Ok(tokio::signal::ctrl_c().await?)
    };
    let test = hosting(server).client("client", |cx| async move {
        let began = Instant::now();
        let node = septa_tokio::start().await?;
        let mut stream = node.open(cx.address("app"), "/late/1").await?;
        assert_eq!(tokio::spawn(async move { stream.read_all(9).await }).await??, "late");
        assert_eq!(began.elapsed().as_secs(), 2);
        Ok(())
    });
    assert_same_in_two_programs(&test, &plan(""));
}

#[test]
fn build_node_with_a_stored_identity() {
    gives("(Host(app), [true, false, false])", |cx| async move {
        let load = |path| septa_driver::adapter::load_or_create_identity(path).unwrap();
        let node = septa_tokio::build_node(Node::builder(load("/no/such/node.key"))).unwrap();
        let second = septa_tokio::start().await.unwrap();
        let peers = [node.peer_id(), load("/no/such/other.key").peer_id(), second.peer_id()];
        (node.runtime().clone(), peers.map(|peer| peer == cx.peer_id("app")))
    });
}

#[test]
fn timers() {
    gives("(Err(Elapsed(())), 6s, 6000000000)", |cx| async move {
        let began = time::Instant::now();
        sleep(3 * SECOND).await;
        let mut interval = time::interval(SECOND / 4);
        for _ in 0..9 {
            interval.tick().await;
        }
        let late = tokio::spawn(time::timeout(SECOND, cx.runtime().sleep(2 * SECOND))).await.unwrap();
        (late, began.elapsed(), cx.now().as_nanos())
    });
}

#[test]
fn a_host_that_waits_costs_no_steps() {
    let test = hosting(|_| async { Ok(tokio::spawn(sleep(3600 * SECOND)).await?) });
    let steps = play(&test, &plan("")).stats.steps;
    assert!(steps < 100, "{steps}");
}

#[test]
fn yielding_until_a_deadline() {
    async fn spin() {
        let began = Instant::now();
        while began.elapsed() < SECOND / 20 {
            task::yield_now().await;
        }
    }
    gives("Ok(())", |_| async {
        spin().await;
        tokio::spawn(spin()).await
    });
}

#[test]
fn a_hash_set_that_the_test_function_has_made() {
    let peers = HashSet::<u8>::from_iter(0..20);
    let test = hosting(move |cx| {
        cx.note(&format!("{peers:?}"));
        wait(cx)
    });
    assert_same_in_two_programs(&test, &plan(""));
}

#[test]
fn futures_that_are_not_send() {
    gives("Ok(7)", |_| async {
        let value = Rc::new(7);
        task::LocalSet::new().run_until(async { task::spawn_local(async { value }).await }).await
    });
}

#[test]
fn tokio_select() {
    follows_the_seed(|_| {
        tokio::spawn(async {
            let mut winners = String::new();
            for _ in 0..40 {
                winners.push(tokio::select! { () = async {} => 'a', () = async {} => 'b' });
            }
            winners
        })
    });
}

#[test]
fn futures_select() {
    let [winners, _] = values(|_| async {
        let mut winners = String::new();
        for _ in 0..40 {
            winners.push(futures_util::select! { () = async {}.fuse() => 'a', () = async {}.fuse() => 'b' });
        }
        winners
    });
    assert_contains(&winners, "ab");
}

#[test]
fn the_clocks_of_std() {
    gives("(5s, true)", |cx| async move {
        let began = Instant::now();
        sleep(5 * SECOND).await;
        (began.elapsed(), SystemTime::now() == SystemTime::UNIX_EPOCH + cx.unix_time())
    });
}

#[test]
fn rand() {
    follows_the_seed(|_| async { rand::random::<u64>() });
}

#[test]
fn an_old_getrandom() {
    follows_the_seed(|_| async {
        let mut bytes = [0; 8];
        old_getrandom::getrandom(&mut bytes).unwrap();
        bytes
    });
}

#[test]
fn a_new_identity() {
    follows_the_seed(|_| async { septa_driver::adapter::new_identity().unwrap().peer_id() });
}

#[test]
fn the_order_of_a_hash_set() {
    follows_the_seed(|_| async { HashSet::<u8>::from_iter(0..20) });
}

/// Two programs agree only if the system lets them have the same addresses, so this compares the runs of one.
#[test]
fn a_hasher_that_is_seeded_by_addresses() {
    let test = hosting(|cx| async move {
        cx.note(&foldhash::fast::RandomState::default().hash_one(1).to_string());
        Ok(())
    });
    assert_eq!(play(&test, &plan("")), septa_sim_engine::play_recorded(&test, &plan(""), "").0);
}

#[test]
fn a_static() {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    gives("0", |_| async { NEXT.fetch_add(1, Ordering::Relaxed) });
}

#[test]
fn blocking_work_with_randomness() {
    follows_the_seed(|_| spawn_blocking(rand::random::<u64>));
}

#[test]
fn blocking_work_that_sleeps_and_waits_for_tasks() {
    gives("(Ok(2s), Ok((Err(Timeout), 4s)))", |_| async {
        let began = Instant::now();
        let sleeper = spawn_blocking(move || {
            thread::sleep(2 * SECOND);
            began.elapsed()
        });
        let (sender, receiver) = oneshot::channel();
        let (_silent, nothing) = mpsc::channel::<()>();
        let waiter = spawn_blocking(move || {
            receiver.blocking_recv().unwrap();
            (nothing.recv_timeout(SECOND), began.elapsed())
        });
        sleep(3 * SECOND).await;
        sender.send(()).unwrap();
        (sleeper.await, waiter.await)
    });
}

#[test]
fn a_task_that_blocks() {
    gives("(1, 4s, 5000000000)", |cx| async move {
        let began = Instant::now();
        let counter = Arc::new(Mutex::new(0));
        let shared = counter.clone();
        spawn_blocking(move || {
            let mut count = shared.lock().unwrap();
            thread::sleep(3 * SECOND);
            *count += 1;
        });
        sleep(SECOND).await;
        let count = *counter.lock().unwrap();
        thread::sleep(SECOND);
        let elapsed = began.elapsed();
        sleep(SECOND).await;
        (count, elapsed, cx.now().as_nanos())
    });
}

#[test]
fn logs_and_prints() {
    gives("INFO app: elected term=2\nWARN app: slow\nplain 1\n()", |_| async {
        tracing::debug!(target: "app", "hidden");
        tracing::info!(target: "app", term = 2, "elected");
        spawn_blocking(|| tracing::warn!(target: "app", "slow")).await.unwrap();
        eprintln!("plain {:?}", 1);
    });
}

#[test]
fn the_order_in_which_a_crash_drops_tasks() {
    struct Noted(u32, Context);
    impl Drop for Noted {
        fn drop(&mut self) {
            self.1.note(&self.0.to_string());
        }
    }

    let test = hosting(|cx| async move {
        for number in 0..9 {
            let noted = Noted(number, cx.clone());
            tokio::spawn(std::future::pending::<()>().map(|()| drop(noted)));
        }
        Ok(())
    });
    let plan = plan("at 2s for 1s crash 1 same");
    assert_same_in_two_programs(&test, &plan);
    assert_eq!(lines(&test, &plan).len(), 9);
}
