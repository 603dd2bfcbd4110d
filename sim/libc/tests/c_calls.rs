//! The calls that C libraries make, within a run. These tests are here because they need `unsafe`.

#![cfg(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64", not(target_feature = "crt-static")))]
#![allow(unsafe_code, clippy::disallowed_methods, reason = "these tests are about such calls")]
#![deny(clippy::undocumented_unsafe_blocks)]

use std::{
    ffi::CStr,
    mem,
    os::fd::RawFd,
    ptr::{null, null_mut},
    sync::Mutex,
    time::{Duration, Instant, UNIX_EPOCH},
};

use septa_sim_engine::{plan::Plan, play_recorded};
use septa_sim_libc::{Clock, Escape, Kernel, set_kernel};
use septa_sim_tokio::Test;

unsafe extern "C" {
    /// The check in the `FD_SET` of fortified C.
    fn __fdelt_chk(fd: libc::c_long) -> libc::c_long;
}

/// Runs a program in a host. Returns the lines that it has printed, or the failure.
fn run(program: fn()) -> Result<Vec<String>, String> {
    let test = Test::new().faults([]).client("app", move |_| async move {
        program();
        Ok(())
    });
    let (outcome, report) = play_recorded(&test, &Plan::calm(1), "");
    outcome.result.map_err(|failed| failed.to_string())?;
    Ok(report.notes.into_iter().map(|note| note.text).collect())
}

/// A broken trap must not skip its own tests, so a system without one needs `SEPTA_TRAP=off`.
fn has_trap() -> bool {
    std::env::var_os("SEPTA_TRAP").is_none_or(|value| value != "off")
}

#[test]
fn the_clocks_of_c_are_virtual() {
    // SAFETY: all pointers are null where that is allowed, or point to local variables of plain data.
    let program = || unsafe {
        let before = libc::time(null_mut());
        libc::sleep(10);
        libc::usleep(1_000_000);
        libc::poll(null_mut(), 0, 2000);
        assert_eq!(libc::time(null_mut()), before + 13);

        let mut time = mem::zeroed();
        libc::gettimeofday(&mut time, null_mut());
        assert_eq!(time.tv_sec.cast_unsigned(), UNIX_EPOCH.elapsed().unwrap().as_secs());
        let mut cpu_time = mem::zeroed();
        libc::clock_gettime(libc::CLOCK_THREAD_CPUTIME_ID, &mut cpu_time);
        assert_eq!(cpu_time.tv_sec, 13);
    };
    run(program).unwrap();
}

#[test]
fn the_name_and_the_entropy_are_those_of_the_host() {
    // SAFETY: the buffer has the given length.
    let program = || unsafe {
        let mut buffer = [0_u8; 16];
        libc::gethostname(buffer.as_mut_ptr().cast(), buffer.len());
        assert_eq!(CStr::from_bytes_until_nul(&buffer), Ok(c"app"));
        assert_eq!(libc::getentropy(buffer.as_mut_ptr().cast(), buffer.len()), 0);
        println!("{buffer:?}");
    };
    let first = run(program).unwrap();
    assert_eq!(run(program).unwrap(), first);
}

#[test]
fn calls_within_glibc_are_trapped_even_with_all_signals_blocked() {
    // SAFETY: all pointers are null where that is allowed, or point to local variables of plain data.
    let program = || unsafe {
        let mut signals = mem::zeroed();
        libc::sigfillset(&mut signals);
        libc::pthread_sigmask(libc::SIG_SETMASK, &signals, null_mut());
        libc::pthread_sigmask(libc::SIG_BLOCK, null(), &mut signals);
        assert_eq!(libc::sigismember(&signals, libc::SIGUSR1), 1);

        let began = Instant::now();
        libc::select(0, null_mut(), null_mut(), null_mut(), &mut libc::timeval { tv_sec: 3, tv_usec: 0 });
        libc::printf(c"slept %d s\n".as_ptr(), began.elapsed().as_secs() as libc::c_int);
    };
    if has_trap() {
        assert!(run(program).unwrap().contains(&"slept 3 s".to_owned()));
    }
}

#[test]
fn calls_that_are_not_simulated_are_named() {
    if !has_trap() {
        return;
    }
    // SAFETY: the command is a C string, and the other calls take no pointers.
    let cases: [(fn(), &str); 5] = unsafe {
        [
            (|| _ = libc::system(c"true".as_ptr()), "'app' called `clone"),
            (|| _ = __fdelt_chk(libc::eventfd(0, 0).into()), "do not fit into an `fd_set`"),
            (|| _ = libc::alarm(0), "'app' called `alarm`, which is not simulated. Use a timer"),
            (|| _ = libc::syscall(9999), "'app' made the system call 9999"),
            (|| _ = libc::dup2(libc::eventfd(0, 0), 1), "'app' called `dup2` to set the descriptor 1"),
        ]
    };
    for (program, expected) in cases {
        let failure = run(program).unwrap_err();
        assert!(failure.contains(expected), "{failure}");
    }
}

/// A kernel with only the documented methods, which records their calls.
struct Recorder(Mutex<Vec<String>>);

impl Recorder {
    fn record(&self, call: String) {
        self.0.lock().unwrap().push(call);
    }
}

impl Kernel for Recorder {
    fn now(&self, _: Clock) -> Duration {
        Duration::from_secs(7)
    }

    fn fill_random(&self, buffer: &mut [u8]) {
        buffer.fill(7);
    }

    fn wait(&self, _: Option<usize>, timeout: Option<Duration>) -> bool {
        self.record(format!("wait {timeout:?}"));
        false
    }

    fn wake(&self, _: usize, _: usize) -> usize {
        0
    }

    fn wait_for_events(&self, timeout: Option<Duration>) {
        self.record(format!("events {timeout:?}"));
    }

    fn eventfd_created(&self, _: RawFd) {
        self.record("eventfd".to_owned());
    }

    fn write(&self, _: RawFd, bytes: &[u8]) -> bool {
        self.record(format!("write {bytes:?}"));
        true
    }

    fn allows(&self, escape: Escape<'_>) -> bool {
        self.record(format!("{escape:?}"));
        false
    }
}

#[test]
fn a_kernel_without_a_machine_gets_its_calls() {
    static KERNEL: Recorder = Recorder(Mutex::new(Vec::new()));
    set_kernel(Some(&KERNEL));
    std::thread::sleep(UNIX_EPOCH.elapsed().unwrap());
    // SAFETY: the pointers are to C strings and to room for one event.
    unsafe {
        let fd = libc::eventfd(0, 0);
        libc::write(fd, c"A".as_ptr().cast(), 1);
        libc::epoll_wait(fd, &mut mem::zeroed(), 1, 5);
        libc::close(fd);
        libc::socket(libc::AF_INET, libc::SOCK_STREAM, 0);
        libc::open(c"a".as_ptr(), libc::O_RDONLY);
    }
    set_kernel(None);

    let expected = ["wait Some(7s)", "eventfd", "write [65]", "events Some(5ms)", "Socket", "File(\"a\")"];
    assert_eq!(*KERNEL.0.lock().unwrap(), expected);
}
