//! Threads take turns by the seed, and in virtual time.

use std::{
    collections::BTreeSet,
    os::unix::thread::JoinHandleExt,
    sync::{
        Arc, Barrier, Mutex,
        atomic::{AtomicU32, AtomicUsize, Ordering},
        mpsc,
    },
    thread,
    time::Instant,
};

use super::{
    super::{
        adoption::MAX_THREADS,
        run_queue::MAX_TURNS,
        threads::{MAX_POLLS, MAX_YIELDS, POLLS_PER_BUSY_TIME},
    },
    *,
};

#[test]
fn the_seed_draws_the_order_of_threads() {
    let test = with_process(|cx| {
        let order = Mutex::new(String::new());
        thread::scope(|scope| {
            for name in ['a', 'b', 'c'] {
                let order = &order;
                scope.spawn(move || order.lock().unwrap().push(name));
            }
        });
        cx.note(&order.lock().unwrap());
    });
    let orders = || Vec::from_iter((0..24).map(|seed| lines(&test, &Plan { seed, ..plan("") })));
    let first = orders();
    assert_eq!(first, orders());
    assert_eq!(BTreeSet::from_iter(first).len(), 6);
}

#[test]
fn a_join_waits_for_the_destructors_of_thread_locals() {
    struct Slow;
    impl Drop for Slow {
        fn drop(&mut self) {
            thread::sleep(2 * SECOND);
        }
    }
    thread_local!(static SLOW: Slow = const { Slow });

    fn join(cx: &Context) {
        let began = Instant::now();
        let result = thread::spawn(|| SLOW.with(|_| 7)).join().unwrap();
        cx.note(&format!("{result} after {:?}", began.elapsed()));
    }
    assert_eq!(lines(&with_process(|cx| join(&cx)), &plan(""))[0], "7 after 2s");
    let in_task = hosting(|cx| async move {
        join(&cx);
        Ok(())
    });
    assert_eq!(lines(&in_task, &plan("")), ["7 after 2s"]);
}

#[test]
fn threads_that_have_ended_are_freed() {
    let test = with_process(|cx| {
        // An ID is the address of a stack, which glibc reuses once it is free.
        let mut ids = BTreeSet::new();
        for _ in 0..500 {
            ids.insert(thread::spawn(|| {}).as_pthread_t());
            let detached_after_its_end = thread::spawn(|| {});
            let joined = thread::spawn(|| thread::sleep(SECOND / 100));
            ids.extend([detached_after_its_end.as_pthread_t(), joined.as_pthread_t()]);
            joined.join().unwrap();
        }
        cx.note(&ids.len().to_string());
    });
    let stacks: usize = lines(&test, &plan(""))[0].parse().unwrap();
    assert!(stacks < 10, "{stacks}");
}

#[test]
fn the_threads_of_a_run_are_limited() {
    if !std::env::var("SEPTA_SWARM").is_ok_and(|size| size == "full") {
        return;
    }
    let test = with_process(|cx| {
        for _ in 1..MAX_THREADS {
            thread::spawn(thread::park);
        }
        cx.note("at the limit");
        let _ = thread::Builder::new().spawn(|| {});
    });
    let (outcome, report) = septa_sim_engine::play_recorded(&test, &plan(""), "");
    assert_contains(
        &outcome.result.unwrap_err().to_string(),
        &format!("'app' started a thread beyond the {MAX_THREADS}"),
    );
    assert_eq!(report.notes[0].text, "at the limit");
}

#[test]
fn time_passes_while_threads_are_busy() {
    fn until_timer(mut work: impl FnMut()) {
        let timer = thread::spawn(|| thread::sleep(SECOND / 200));
        while !timer.is_finished() {
            work();
        }
    }

    let test = with_process(|cx| {
        until_timer(thread::yield_now);
        until_timer(|| _ = Instant::now());
        let (mut empty, _other) = std::os::unix::net::UnixStream::pair().unwrap();
        empty.set_nonblocking(true).unwrap();
        until_timer(|| _ = std::io::Read::read(&mut empty, &mut [0]));

        let barrier = Arc::new(Barrier::new(2));
        let partner = barrier.clone();
        thread::spawn(move || {
            loop {
                partner.wait();
            }
        });
        until_timer(|| _ = barrier.wait());
        cx.note("done");
    });
    assert_eq!(lines(&test, &plan(""))[0], "done");
}

#[test]
fn time_passes_exactly_at_the_limits_of_busy_work() {
    fn calls_in_one_instant(cx: &Context, work: impl Fn()) -> u32 {
        let began = cx.now();
        let mut calls = 0;
        while cx.now() == began {
            work();
            calls += 1;
        }
        calls
    }

    let test = with_process(|cx| {
        assert_eq!(calls_in_one_instant(&cx, thread::yield_now), MAX_YIELDS);
        assert_eq!(calls_in_one_instant(&cx, || _ = Instant::now()), MAX_POLLS);
        assert_eq!(calls_in_one_instant(&cx, || _ = Instant::now()), POLLS_PER_BUSY_TIME);

        thread::sleep(SECOND);
        let two_turns = || thread::spawn(|| {}).join().unwrap();
        assert_eq!(calls_in_one_instant(&cx, two_turns), MAX_TURNS / 2);
        cx.note("done");
    });
    let test = test.client("client", |cx| async move {
        let began = cx.now();
        for _ in 0..MAX_YIELDS {
            assert_eq!(cx.now(), began);
            tokio::task::yield_now().await;
        }
        assert!(cx.now() > began);
        Ok(())
    });
    assert_eq!(lines(&test, &plan(""))[0], "done");
}

#[test]
fn the_rarer_operations_of_futexes_work() {
    if !has_trap() {
        return;
    }
    use rustix::{
        io::Errno,
        thread::futex::{self, Flags},
    };
    static WORD: AtomicU32 = AtomicU32::new(0);

    let test = with_process(|cx| -> Result<(), Errno> {
        let waiter = thread::spawn(|| futex::wait(&WORD, Flags::PRIVATE, 0, None));
        thread::sleep(SECOND);
        let requeue = |expected| futex::cmp_requeue(&WORD, Flags::PRIVATE, 1, 0, &AtomicU32::new(0), expected);
        assert_eq!([requeue(1), requeue(0)], [Err(Errno::AGAIN), Ok(1)]);
        waiter.join().unwrap()?;

        let lock = || futex::lock_pi(&WORD, Flags::PRIVATE, None);
        assert_eq!([lock(), lock()], [Ok(()), Err(Errno::DEADLK)]);
        let rival = thread::spawn(lock);
        thread::sleep(SECOND);
        assert!(!rival.is_finished());
        futex::unlock_pi(&WORD, Flags::PRIVATE)?;
        rival.join().unwrap()?;
        assert_eq!(futex::unlock_pi(&WORD, Flags::PRIVATE), Err(Errno::PERM));
        cx.note("done");
        Ok(())
    });
    assert_eq!(lines(&test, &plan(""))[0], "done");
}

#[test]
fn a_loop_of_yields_in_block_on_is_named_with_remedies_that_work() {
    async fn until_timer(pause: impl AsyncFn()) {
        let timer = tokio::spawn(tokio::time::sleep(SECOND));
        while !timer.is_finished() {
            pause().await;
        }
    }
    #[tokio::main]
    async fn yielding() {
        until_timer(tokio::task::yield_now).await;
    }
    #[tokio::main]
    async fn sleeping() {
        until_timer(async || tokio::time::sleep(Duration::from_millis(1)).await).await;
        println!("done");
    }
    #[tokio::main(flavor = "current_thread")]
    async fn on_one_thread() {
        until_timer(tokio::task::yield_now).await;
        println!("done");
    }

    assert_eq!(lines(&with_process(|_| sleeping()), &plan(""))[0], "done");
    assert_eq!(lines(&with_process(|_| on_one_thread()), &plan(""))[0], "done");
    let hang = failure(&with_process(|_| yielding()).step_timeout(SECOND / 2));
    assert_contains(&hang, "`yield_now` in the `block_on`");
    assert_contains(&hang, "`tokio::time::sleep`");
}

#[test]
fn a_runtime_with_several_threads_replays() {
    #[tokio::main(worker_threads = 3)]
    async fn program(cx: Context) {
        let began = Instant::now();
        let count = Arc::new(AtomicUsize::new(0));
        let mut tasks = tokio::task::JoinSet::new();
        for _ in 0..8 {
            let count = count.clone();
            tasks.spawn(async move {
                tokio::time::sleep(SECOND).await;
                tokio::task::block_in_place(|| thread::sleep(SECOND));
                tokio::task::yield_now().await;
                (count.fetch_add(1, Ordering::Relaxed), thread::current().id())
            });
        }
        let order = tasks.join_all().await;
        cx.sleep(SECOND).await;
        cx.note(&format!("{} tasks in {} s", order.len(), began.elapsed().as_secs()));
        cx.note(&format!("{order:?}"));
    }

    let test = with_process(program);
    assert_eq!(lines(&test, &plan(""))[0], "8 tasks in 3 s");
    assert_same_in_two_programs(&test, &plan(""));
}

#[test]
fn a_hang_names_places_tasks_and_threads() {
    let server = |_| {
        let (_silent, nothing) = mpsc::channel::<()>();
        let reader = thread::Builder::new().name("reader".to_owned()).spawn(move || nothing.recv()).unwrap();
        let _ = reader.join();
    };
    #[tokio::main(flavor = "current_thread")]
    async fn stuck(_: Context) {
        tokio::spawn(std::future::pending::<()>()).await.unwrap();
    }

    let line = line!() + 1;
    let test = Test::new().process("server", server).process("stuck", stuck).process("job", |_| {});
    let report = failure(&test.client("client", |_| async {
        tokio::spawn(std::future::pending::<()>());
        Ok(tokio::spawn(std::future::pending()).await?)
    }));
    let place = format!("(added at {}:{line})", file!());
    assert_contains(&report, &format!("'client' (added at {}:{}) has 2 live tokio tasks", file!(), line + 1));
    assert_contains(&report, &format!("'job' {place} is down\n    its last exit: it exits with code 0"));
    assert_contains(&report, "thread 'main': in join, without a timeout\n    thread 'reader': in a wait for a channel");
    assert_contains(&report, &format!("'stuck' {place} has 1 live tokio task\n    thread 'main': in epoll_wait"));
}

#[test]
fn the_report_of_a_hang_is_limited() {
    let mut test = Test::new().client("client", |_| std::future::pending()).process("a", |_| {
        for number in 0..9 {
            thread::Builder::new().name(number.to_string()).spawn(thread::park).unwrap();
            crate::hints::add(number.to_string());
        }
        thread::park();
    });
    for number in 0..11 {
        test = test.process(&format!("job{number}"), |_| {});
    }
    let report = failure(&test);
    assert_contains(&report, "\n    and 2 more\n");
    assert!(report.ends_with("\n  and 1 more\nhint: 0\nhint: 1\nhint: 2\nhint: 3"), "{report}");
}
