//! Tokio runs at the right instant, whatever has given it work.

use std::{
    pin::Pin,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::Instant,
};

use tokio::{
    runtime::Handle,
    sync::{Notify, oneshot},
    task::{self, spawn_blocking},
    time::{Sleep, sleep},
};

use super::*;

/// Returns the virtual time at which the program of the client ends, while the host runs `neighbour`.
fn end_of<F, G>(program: fn(Context) -> F, neighbour: fn(Context) -> G) -> String
where
    F: Future<Output = ()> + 'static,
    G: Future<Output = ()> + 'static,
{
    let test = Test::new()
        .faults([])
        .host("neighbour", move |cx| async move {
            neighbour(cx.clone()).await;
            // Before a longer jump of time the simulator wakes all hosts, which would hide a lost wake.
            cx.sleep(5 * SECOND).await;
            std::future::pending().await
        })
        .client("app", move |cx| async move {
            let began = Instant::now();
            // Tokio has nothing to do by then, so only a wake lets it run again.
            cx.sleep(SECOND).await;
            program(cx.clone()).await;
            cx.note(&format!("{:?}", began.elapsed()));
            Ok(())
        });
    lines(&test, &plan("")).join("\n")
}

async fn idle(_: Context) {}

#[test]
fn the_program_spawns_a_task() {
    assert_eq!(end_of(|_| async { tokio::spawn(async {}).await.unwrap() }, idle), "1s");
}

#[test]
fn the_program_sets_a_timer_before_an_earlier_one() {
    let program = |cx: Context| async move {
        tokio::spawn(sleep(3600 * SECOND));
        cx.sleep(SECOND).await;
        sleep(SECOND / 1000).await;
    };
    assert_eq!(end_of(program, idle), "2.001s");
}

#[test]
fn the_simulator_wakes_a_task() {
    let program = |cx: Context| async move { tokio::spawn(cx.runtime().sleep(SECOND)).await.unwrap() };
    assert_eq!(end_of(program, idle), "2s");
}

#[test]
fn another_host_wakes_a_task() {
    static BELL: Notify = Notify::const_new();
    let ring = |cx: Context| async move {
        cx.sleep(3 * SECOND).await;
        BELL.notify_one();
    };
    assert_eq!(end_of(|_| async { tokio::spawn(BELL.notified()).await.unwrap() }, ring), "3s");
}

#[test]
fn a_blocking_thread_of_another_host_wakes_a_task() {
    static BELL: Notify = Notify::const_new();
    let ring = |_| async {
        spawn_blocking(|| {
            thread::sleep(3 * SECOND);
            BELL.notify_one();
        });
    };
    assert_eq!(end_of(|_| async { tokio::spawn(BELL.notified()).await.unwrap() }, ring), "3s");
}

#[test]
fn a_blocking_thread_wakes_a_task_and_sets_a_timer() {
    let program = |_| async {
        let (sender, receiver) = oneshot::channel();
        let task = tokio::spawn(receiver);
        spawn_blocking(|| {
            thread::sleep(SECOND);
            Handle::current().block_on(sleep(SECOND));
            sender.send(()).unwrap();
        });
        task.await.unwrap().unwrap();
    };
    assert_eq!(end_of(program, idle), "3s");
}

#[test]
fn a_host_waits_for_a_timer_that_another_has_created() {
    static TIMER: Mutex<Option<Pin<Box<Sleep>>>> = Mutex::new(None);
    let create = |_| async {
        *TIMER.lock().unwrap() = Some(Box::pin(sleep(3 * SECOND)));
        std::future::pending().await
    };
    let program = |_| TIMER.lock().unwrap().take().unwrap();
    assert_eq!(end_of(program, create), "3s");
}

#[test]
fn a_task_runs_while_one_of_the_simulator_yields() {
    let program = |cx: Context| async move {
        let has_run = Arc::new(AtomicBool::new(false));
        let flag = has_run.clone();
        tokio::spawn(async move { flag.store(true, Ordering::Relaxed) });
        // Unlike the program itself, such a task lets no time pass while it yields.
        let spinner = cx.spawn(async move {
            while !has_run.load(Ordering::Relaxed) {
                task::yield_now().await;
            }
            Ok(())
        });
        spinner.await;
    };
    assert_eq!(end_of(program, idle), "1s");
}

#[test]
fn a_task_waits_for_the_end_of_a_sleep_that_blocks_its_host() {
    let program = |cx: Context| async move {
        let task = tokio::spawn(async move { cx.now() });
        thread::sleep(SECOND);
        assert_eq!(task.await.unwrap().as_nanos(), 2_000_000_000);
    };
    assert_eq!(end_of(program, idle), "2s");
}

#[test]
fn a_panic_in_a_task_that_a_server_spawns_late_is_found() {
    let test = hosting(|_| async {
        sleep(SECOND).await;
        sleep(SECOND).await;
        tokio::spawn(async { panic!("planted") });
        std::future::pending().await
    });
    assert_contains(&checked(&test, &[]), "app: planted");
}

#[test]
fn a_simulator_that_loses_wakes_fails_a_test_that_would_pass() {
    if septa_sim_libc::is_worker() {
        ARE_WAKES_LOST.store(true, Ordering::Relaxed);
    }
    let error = checked(&hosting(wait), &[]);
    assert_contains(&error, "failed its self-check");
    assert_contains(&error, "a task from `tokio::spawn` does not run");
    assert_contains(&error, "cargo update tokio");
}
