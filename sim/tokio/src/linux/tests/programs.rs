//! A whole program starts, gets signals and ends as a process does.

use std::{
    io::Read,
    net::{TcpListener, TcpStream},
    process::{self, ExitCode},
    sync::{LazyLock, Mutex, OnceLock, mpsc},
    thread,
};

use rustix::process::{Signal, getpid, kill_process};
use septa_sim_engine::plan::FaultKind;
use tokio::signal::unix::{SignalKind, signal};

use super::{super::process::MAX_ERROR_LEN, *};

const REBOOT: &str = "at 2s for 1s crash 1 same";

/// Notes an event with the host, the number of its start, and the second.
fn mark(cx: &Context, event: &str) {
    cx.note(&format!("> {}{} {event} at {}", cx.name(), cx.restarts(), cx.now().as_nanos() / 1_000_000_000));
}

fn marks(test: &Test, faults: &str) -> Vec<String> {
    lines(test, &plan(faults)).iter().filter_map(|line| line.strip_prefix("> ")).map(str::to_owned).collect()
}

fn failure_under(test: &Test, faults: &str) -> String {
    play(test, &plan(faults)).result.unwrap_err().to_string()
}

#[test]
fn threads_stop_without_destructors_at_a_return_and_at_a_kill() {
    struct Noisy(Context);
    impl Drop for Noisy {
        fn drop(&mut self) {
            mark(&self.0, "drops");
        }
    }

    let test = with_process(|cx| {
        let noisy = Noisy(cx);
        thread::spawn(move || {
            loop {
                mark(&noisy.0, "ticks");
                thread::sleep(3 * SECOND);
            }
        });
        thread::sleep(4 * SECOND);
    });
    assert_eq!(marks(&test, "at 2s for 3s kill 1"), ["app0 ticks at 0", "app1 ticks at 5", "app1 ticks at 8"]);
}

#[test]
fn the_end_of_main_closes_the_sockets_of_all_threads() {
    let server = with_process(|_| -> std::io::Result<()> {
        let listener = TcpListener::bind("0.0.0.0:80")?;
        let (mut stream, _) = listener.accept()?;
        thread::spawn(move || stream.read(&mut [0]));
        thread::spawn(move || listener.accept());
        thread::sleep(2 * SECOND);
        Ok(())
    });
    let test = server.process("peer", |cx| -> std::io::Result<()> {
        let len = TcpStream::connect("app:80")?.read(&mut [0])?;
        mark(&cx, &format!("reads {len}, then {}", TcpStream::connect("app:80").unwrap_err().kind()));
        Ok(())
    });
    assert_eq!(marks(&test, ""), ["peer0 reads 0, then connection refused at 2"]);
}

#[test]
fn an_exit_with_a_failure_fails_the_run() {
    assert_contains(&failure(&with_process(|_| Err::<(), _>("no disk"))), "'app' failed: \"no disk\" (exit code 1)");
    assert_contains(&failure(&with_process(|_| ExitCode::from(7))), "'app' failed: it exits with code 7");
    let calls_exit = with_process(|_| -> ExitCode {
        eprintln!("starting\nbad flag");
        process::exit(2)
    });
    assert_contains(&failure(&calls_exit), "code 2: its last line on stderr is \"bad flag\"");
    assert_contains(&failure(&calls_exit), "hint: exit code 2 often means wrong arguments");

    let long = failure(&with_process(|_| Err::<(), _>("#".repeat(2 * MAX_ERROR_LEN))));
    assert_eq!(long.matches('#').count(), MAX_ERROR_LEN - "\"\n".len());
}

#[test]
fn a_process_can_be_restarted_after_each_exit() {
    let test = with_process(|cx| {
        mark(&cx, "starts");
        match cx.restarts() {
            0 => return Err("it gives up"),
            1 => process::exit(0),
            2 => drop(thread::spawn(|| process::exit(3))),
            _ => {}
        }
        thread::park();
        Ok(())
    });
    let expected = ["app0 starts at 0", "app1 starts at 1", "app2 starts at 2", "app3 starts at 3"];
    assert_eq!(marks(&test.restart_on_exit(), ""), expected);
    assert_contains(&failure(&hosting(wait).restart_on_exit()), "needs a `.process`");
}

#[test]
fn a_process_that_never_recovers_gets_one_warning() {
    if let Some(output) = output_of_second_program() {
        assert_eq!(output.matches("'app' was still down after a failure").count(), 1, "{output}");
        return;
    }
    for failures in [2, u32::MAX] {
        let test = with_process(move |cx| if cx.restarts() < failures { Err("no port") } else { Ok(()) });
        let test = test.restart_on_exit();
        for seed in 0..2 {
            assert_eq!(play(&test, &Plan { seed, ..plan("") }).result, Ok(()));
        }
    }
}

#[test]
fn only_supervised_panics_of_hosts_can_be_allowed() {
    async fn supervise(_: Context) -> Result<(), AnyError> {
        tokio::spawn(async { panic!("a bad job") }).await.unwrap_err();
        Ok(())
    }
    let supervised = || with_process(|_| drop(thread::spawn(|| panic!("a bad job")).join()));
    assert_contains(&failure(&supervised()), "app: a bad job");
    assert_eq!(play(&supervised().host("host", supervise).allow_panics(), &plan("")).result, Ok(()));

    assert_contains(&failure(&hosting(wait).client("client", supervise).allow_panics()), "client: a bad job");
    assert_contains(&failure(&hosting(|_| async { panic!("fatal") }).allow_panics()), "fatal");
    assert_contains(&failure(&with_process::<()>(|_| panic!("fatal")).allow_panics()), "fatal (exit code 101)");
}

#[test]
fn each_life_has_its_own_panic_hook() {
    let test = with_process(|cx| {
        if cx.restarts() < 2 {
            let cx = cx.clone();
            std::panic::set_hook(Box::new(move |_| {
                mark(&cx, "exits");
                process::exit(1);
            }));
        }
        thread::spawn(|| panic!("a bad job")).join().unwrap_err();
        mark(&cx, "goes on");
        thread::park();
    });
    assert_contains(&failure(&test), "app: a bad job");
    let expected = ["app0 exits at 0", "app1 exits at 1", "app2 goes on at 2"];
    assert_eq!(marks(&test.allow_panics().restart_on_exit(), ""), expected);
}

#[test]
fn sigterm_reaches_one_life_of_one_host() {
    async fn serve(cx: Context) -> Result<(), AnyError> {
        if cx.restarts() == 2 {
            std::future::pending::<()>().await;
        }
        if cx.restarts() == 3 {
            mark(&cx, "starts");
        }
        signal(SignalKind::terminate())?.recv().await;
        mark(&cx, "stops");
        Ok(())
    }
    #[tokio::main]
    async fn program(cx: Context) -> Result<(), AnyError> {
        serve(cx).await
    }

    // The test function has used the signal tables of tokio before.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async { drop(signal(SignalKind::window_change())) });

    let test = with_process(program).process("b", program).host("c", serve);
    let faults = [(2, 1), (6, 2), (10, 1), (14, 1)].map(|(at, host)| format!("at {at}s for 1s terminate {host}\n"));
    // The third life has no handler, so it dies at once.
    assert_eq!(
        marks(&test, &faults.concat()),
        ["app0 stops at 2", "b0 stops at 6", "app1 stops at 10", "app3 starts at 15"]
    );
}

#[test]
fn a_process_can_signal_itself() {
    if !has_trap() {
        return;
    }
    #[tokio::main(flavor = "current_thread")]
    async fn program(_: Context) -> Result<(), AnyError> {
        let mut reloads = signal(SignalKind::hangup())?;
        kill_process(getpid(), Signal::HUP)?;
        reloads.recv().await;
        kill_process(getpid(), Signal::WINCH)?;
        Ok(kill_process(getpid(), Signal::QUIT)?)
    }
    assert_contains(&failure(&with_process(program)), "it ends itself with signal 3");
}

#[test]
fn the_default_faults_find_a_bug_in_the_shutdown() {
    #[tokio::main]
    async fn program(_: Context) -> Result<(), AnyError> {
        signal(SignalKind::terminate())?.recv().await;
        Err("it loses its queue".into())
    }
    let report = checked(&with_process(program), &[]);
    assert_contains(&report, "it loses its queue");
    assert_contains(&report, "with 1 of");
    assert!(with_process(program).menu(1).faults.contains(&FaultKind::Kill));
    assert!(!hosting(wait).menu(1).faults.contains(&FaultKind::Kill));
}

#[test]
fn a_restart_excuses_a_failed_shutdown_only_on_a_faulty_disk() {
    const TERMINATE: &str = "at 2s for 1s terminate 1";
    #[tokio::main(flavor = "current_thread")]
    async fn on_sigterm<T>(stop: fn() -> T) -> T {
        signal(SignalKind::terminate()).unwrap().recv().await;
        stop()
    }

    let fails = with_process(|_| on_sigterm(|| ExitCode::FAILURE)).restart_on_exit();
    assert_contains(&failure_under(&fails, TERMINATE), "it failed after SIGTERM");
    let reports_signal = with_process(|_| on_sigterm(|| ExitCode::from(143)));
    assert_eq!(play(&reports_signal, &plan(TERMINATE)).result, Ok(()));

    if has_trap() {
        let faults = format!("at 1s for 5s disk-full 1\n{TERMINATE}");
        let saves = with_process(|_| on_sigterm(|| std::fs::write("state", [0; 100_000])));
        assert_contains(&failure_under(&saves, &faults), "restart_on_exit");
        assert_eq!(play(&saves.restart_on_exit(), &plan(&faults)).result, Ok(()));
    }
}

#[test]
fn a_check_warns_of_a_shutdown_that_hangs() {
    #[tokio::main(flavor = "current_thread")]
    async fn program(shutdown: Duration) {
        signal(SignalKind::terminate()).unwrap().recv().await;
        tokio::time::sleep(shutdown).await;
    }

    if let Some(output) = output_of_second_program() {
        assert_eq!(output.matches("in seed 0, a process still ran 30 s after SIGTERM").count(), 1, "{output}");
        return;
    }
    for seconds in [29, 31] {
        let test = Test::new().process("app", move |_| program(seconds * SECOND)).client("operator", |cx| async move {
            cx.sleep(SECOND).await;
            cx.terminate("app").await;
            Ok(())
        });
        test.faults([]).check(0..1);
    }
}

#[test]
fn each_life_can_set_the_global_loggers() {
    struct Logger(Context);
    impl log::Log for Logger {
        fn enabled(&self, _: &log::Metadata<'_>) -> bool {
            true
        }
        fn log(&self, record: &log::Record<'_>) {
            mark(&self.0, &record.args().to_string());
        }
        fn flush(&self) {}
    }

    let program = |cx: Context| {
        tracing::subscriber::set_global_default(tracing_subscriber::registry()).unwrap();
        log::set_logger(Box::leak(Box::new(Logger(cx)))).unwrap();
        log::set_max_level(log::LevelFilter::Info);
        thread::sleep(5 * SECOND);
        log::info!("logs");
    };
    assert_eq!(marks(&with_process(program).process("b", program), REBOOT), ["b0 logs at 5", "app1 logs at 8"]);
}

#[test]
fn a_second_setup_of_a_static_is_named() {
    static PORT: OnceLock<u16> = OnceLock::new();
    let program = |_| {
        PORT.set(80).unwrap();
        thread::park();
    };
    assert_contains(&failure_under(&with_process(program), REBOOT), "share all statics");
    assert_contains(&failure(&with_process(program).process("b", program)), "share all statics");
    assert!(!failure(&with_process(|_| ExitCode::FAILURE)).contains("static"));
    let refused = with_process(|_| process::Command::new("true").status().map(drop));
    assert!(!failure(&refused.process("b", |_| {})).contains("static"));

    let host = hosting(|_| async { Ok(PORT.set(80).map_err(|_| "it is set")?) });
    assert_contains(&checked(&host.faults([FaultKind::Reboot]), &[]), "share all statics");
}

#[test]
fn a_global_thread_of_another_life_is_named() {
    static POOL: LazyLock<mpsc::Sender<()>> = LazyLock::new(|| {
        let (sender, jobs) = mpsc::channel();
        thread::spawn(move || jobs.iter().count());
        sender
    });
    let program = |_| {
        POOL.send(()).unwrap();
        thread::park();
    };
    assert_contains(&failure_under(&with_process(program), REBOOT), "'app' woke a thread of an ended life of 'app'");
    assert_contains(&failure(&with_process(program).process("b", program)), "share all statics");
}

#[test]
fn a_global_lock_works_until_its_owner_is_killed() {
    static LOCK: Mutex<()> = Mutex::new(());
    let program = |cx: Context| {
        let _held = LOCK.lock();
        thread::sleep(5 * SECOND);
        cx.shared(|is_done: &mut bool| *is_done = true);
    };
    let judge = |cx: Context| async move {
        cx.chaos().await;
        if cx.shared(|is_done: &mut bool| *is_done) { Ok(()) } else { Err("not done".into()) }
    };
    let test = || Test::new().process("app", program).observer("judge", judge);
    assert_eq!(play(&test().process("b", program), &plan("")).result, Ok(()));

    let failed = play(&test(), &plan(REBOOT)).result.unwrap_err();
    assert_contains(&failed.to_string(), "a global lock stays locked");
    assert_eq!(failed.cause(), "not done");

    let own_deadlock = Test::new().observer("judge", judge).process("app", |_| {
        let lock = Mutex::new(());
        let _twice = [lock.lock(), lock.lock()];
    });
    assert_eq!(failure_under(&own_deadlock, REBOOT), "'judge' failed: not done");
}

#[test]
fn a_global_event_loop_of_an_ended_life_is_named() {
    if !has_trap() {
        return;
    }
    let test = with_process(|cx| {
        smol::block_on(smol::Timer::after(5 * SECOND));
        mark(&cx, "wakes");
    });
    assert_eq!(marks(&test, ""), ["app0 wakes at 5"]);
    assert_contains(&failure_under(&test, REBOOT), "statics");
}
