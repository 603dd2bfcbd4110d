//! A host sees the same machine wherever the test runs, with the trap and without it.

use std::{
    collections::BTreeSet,
    env,
    fs::{self, File},
    io::{self, IoSlice, Read, Write},
    os::fd::AsFd,
    path::Path,
    process, thread,
    time::Instant,
};

use rustix::{
    fs::{Access, AtFlags, Mode, OFlags, access, openat, statat},
    io::Errno,
    thread::{CpuSet, sched_getcpu, sched_setaffinity},
};

use super::*;

/// Returns a test that fails with the text that a host has made.
fn telling(text: fn() -> io::Result<String>) -> Test {
    hosting(move |_| async move { Err(text()?.into()) })
}

fn device_randomness() -> io::Result<String> {
    let mut bytes = [0; 16];
    File::open("/dev/urandom")?.read_exact(&mut bytes)?;
    Ok(format!("{bytes:?}"))
}

#[test]
fn a_seed_replays_with_another_affinity() {
    let test = telling(|| {
        let cores = thread::available_parallelism()?;
        let files =
            ["/proc/stat", "/proc/meminfo", "/proc/uptime", "/proc/sys/kernel/random/uuid"].map(fs::read_to_string);
        Ok(format!("{cores} cores, {files:?} {} {} {}", process::id(), fastrand::u64(..), device_randomness()?))
    });
    let facts = failure(&test);
    assert_contains(&facts, "2 cores");

    // The second program inherits the affinity of this thread.
    let mut one_core = CpuSet::new();
    one_core.set(sched_getcpu());
    sched_setaffinity(None, &one_core).unwrap();
    let Some(output) = output_of_second_program() else { return println!("{facts}") };
    assert_contains(&output, &facts);
}

#[test]
fn no_call_finds_the_real_cores() {
    fn program() -> io::Result<()> {
        let cpu = Path::new("/sys/devices/system/cpu");
        assert!(cpu.is_dir() && cpu.join("cpu1").is_dir() && cpu.join("online").is_file());
        assert_eq!(fs::read_to_string("/sys/devices/system/cpu/../cpu//online")?, "0-1\n");

        // Linux has these with any number of cores.
        let system = File::open("/sys/devices/system")?;
        for path in ["cpu/kernel_max", "cpu/cpu0/topology", "../../bus/cpu/devices", "../../fs/cgroup"] {
            assert_eq!(statat(&system, path, AtFlags::empty()).err(), Some(Errno::NOENT), "{path}");
            assert_eq!(openat(&system, path, OFlags::RDONLY, Mode::empty()).err(), Some(Errno::NOENT), "{path}");

            let path = Path::new("/sys/devices/system").join(path);
            assert_eq!(access(&path, Access::EXISTS), Err(Errno::NOENT), "{path:?}");
            assert!(!path.exists() && fs::read_dir(&path).is_err(), "{path:?}");
        }
        assert!(fs::read_link(cpu.join("cpu0/subsystem")).is_err());
        Ok(())
    }
    if has_trap() {
        lines(&with_process(|_| program()), &plan(""));
        lines(&hosting(|_| async { Ok(program()?) }), &plan(""));
    }
}

#[test]
fn sources_of_entropy_differ_between_seeds() {
    let test = telling(|| Ok(format!("|{}|{}|{}|", fastrand::u64(..), process::id(), device_randomness()?)));
    let mut values = BTreeSet::new();
    for seed in 0..4 {
        let text = play(&test, &Plan::calm(seed)).result.unwrap_err().to_string();
        values.extend(text.split('|').skip(1).take(3).map(str::to_owned));
    }
    assert_eq!(values.len(), 12, "{values:?}");
}

#[test]
fn each_life_has_a_process_id_of_its_own() {
    let test = hosting(|_| async {
        assert_eq!(tokio::task::spawn_blocking(process::id).await?, process::id());
        println!("pid {}", process::id());
        Ok(())
    });
    let lines = lines(&test, &plan("at 5s for 1s crash 1 same"));
    assert_eq!(BTreeSet::from_iter(lines.iter().filter(|line| line.contains("pid "))).len(), 2);
}

#[test]
fn all_ways_to_the_standard_streams_reach_the_log() {
    let test = hosting(|_| async {
        assert_eq!(io::read_to_string(io::stdin())?, "");
        assert_eq!(io::stderr().write_vectored(&[IoSlice::new(b"in "), IoSlice::new(b"parts\n")])?, 9);
        writeln!(File::from(io::stdout().as_fd().try_clone_to_owned()?), "by a duplicate")?;
        Ok(fs::write("/dev/stderr", "by its path\n")?)
    });
    assert_contains(&lines(&test, &plan("")).join("|"), "in parts|by a duplicate|by its path");
}

#[test]
fn a_direct_system_call_is_refused_with_its_name_and_a_remedy() {
    if !has_trap() {
        return;
    }
    let test = hosting(|_| async {
        let _ = rustix::fs::inotify::init(rustix::fs::inotify::CreateFlags::empty());
        Ok(())
    });
    assert_contains(&failure(&test), "'app' called `inotify_init1`, which is not simulated. Poll the files");
}

#[test]
fn a_pipe_from_before_the_run_is_refused() {
    let (_reader, writer) = io::pipe().unwrap();
    let test = hosting(move |_| {
        let _ = (&writer).write(&[1]);
        async { Ok(()) }
    });
    assert_contains(&failure(&test), "'app' called `write` on a real socket, pipe or event loop");
}

#[test]
fn a_copy_within_linux_does_not_reach_a_real_pipe() {
    let (_reader, writer) = io::pipe().unwrap();
    let test = hosting(move |_| {
        let sent = rustix::fs::sendfile(&writer, File::open("Cargo.toml").unwrap(), None, 1);
        assert_eq!(sent, Err(rustix::io::Errno::INVAL));
        async { Ok(()) }
    });
    if has_trap() {
        lines(&test, &plan(""));
    }
}

#[test]
fn a_random_device_from_before_the_run_follows_the_seed() {
    let device = File::open("/dev/urandom").unwrap();
    let test = hosting(move |_| {
        let mut bytes = [0; 16];
        (&device).read_exact(&mut bytes).unwrap();
        async move { Err(format!("drew {bytes:?}").into()) }
    });
    let first = failure(&test);
    assert_contains(&first, "drew [");
    assert_eq!(failure(&test), first);
}

#[test]
fn a_runtime_from_before_the_run_does_no_harm() {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    lines(&hosting(wait), &plan(""));
}

#[test]
fn a_file_about_the_real_machine_gets_one_warning() {
    if let Some(output) = output_of_second_program() {
        assert_eq!(output.matches("warning: 'app' read \"/proc/self/statm\"").count(), 1, "{output}");
        return assert_contains(&output, "1 passed");
    }
    hosting(|_| async { Ok(fs::read("/proc/self/statm").map(drop)?) }).faults([]).check(0..2);
}

#[test]
fn without_the_trap_tests_run_and_say_so_once() {
    if let Some(output) = output_of_second_program_with(&[("SEPTA_TRAP", "off")]) {
        assert_eq!(output.matches("not trapped, because SEPTA_TRAP is off").count(), 1, "{output}");
        return assert_contains(&output, "1 passed");
    }
    let test = Test::new().faults([]).client("app", |_| async {
        assert!(!septa_sim_libc::is_trapping());
        assert!(fs::read_dir("/sys/devices/system/cpu").is_err());
        let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
        let address = listener.local_addr()?;
        let began = Instant::now();
        thread::spawn(move || {
            let _connection = listener.accept();
            thread::sleep(20 * SECOND);
        });
        tokio::net::TcpStream::connect(address).await?.readable().await?;
        assert_eq!(began.elapsed().as_secs(), 20);
        Ok(())
    });
    test.check(0..2);

    let spawning = telling(|| Ok(process::Command::new(env::current_exe()?).arg("--list").status()?.to_string()));
    assert_contains(&failure(&spawning), "'app' started a real process");

    fn recurse() -> io::Result<String> {
        std::hint::black_box(recurse as fn() -> io::Result<String>)().map(|text| text + ".")
    }
    assert_contains(&failure(&telling(recurse)), "stack overflow");
}
