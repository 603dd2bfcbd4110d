//! The calls that C libraries make, within a run. These tests are here because they need `unsafe`.

#![cfg(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64", not(target_feature = "crt-static")))]
#![allow(unsafe_code, clippy::disallowed_methods, reason = "these tests are about such calls")]
#![deny(clippy::undocumented_unsafe_blocks)]

use std::{
    ffi::{CStr, c_int},
    fs::File,
    io::{self, Read, Write},
    mem::{self, MaybeUninit},
    os::fd::{AsRawFd, FromRawFd, IntoRawFd, RawFd},
    ptr::{null, null_mut},
    sync::{
        Mutex,
        atomic::{AtomicI32, Ordering},
    },
    thread,
    time::{Duration, Instant, UNIX_EPOCH},
};

use septa_sim_engine::{plan::Plan, play_recorded};
use septa_sim_libc::{Clock, Escape, Kernel, set_kernel};
use septa_sim_tokio::Test;

const SECOND: Duration = Duration::from_secs(1);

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

/// Runs a program on a thread that can block.
#[track_caller]
fn passes_as_process(program: fn()) {
    ends(Test::new().process("app", move |_| {
        program();
        println!("ended");
    }));
}

/// Checks that a test passes without faults, and that one of its hosts prints "ended".
#[track_caller]
fn ends(test: Test) {
    let test = test.faults([]).client("timer", |cx| async move {
        cx.sleep(Duration::from_secs(60)).await;
        Ok(())
    });
    let (outcome, report) = play_recorded(&test, &Plan::calm(1), "");
    assert_eq!(outcome.result, Ok(()));
    assert!(report.notes.iter().any(|note| note.text == "ended"));
}

/// Returns the `errno` of a call that has failed.
fn error_of(result: i64) -> Option<c_int> {
    io::Error::last_os_error().raw_os_error().filter(|_| result == -1)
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
        libc::ppoll(null_mut(), 0, &libc::timespec { tv_sec: 3, tv_nsec: 0 }, null());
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
    // SAFETY: the command is a C string, and the other calls get no pointers. The run ends after its refused `close`.
    let cases: [(fn(), &str); 7] = unsafe {
        [
            (|| _ = libc::system(c"true".as_ptr()), "'app' called `clone"),
            (|| _ = __fdelt_chk(1024), "do not fit into an `fd_set`"),
            (|| _ = libc::select(1025, null_mut(), null_mut(), null_mut(), null_mut()), "do not fit into an `fd_set`"),
            (
                || {
                    for fd in 3..256 {
                        libc::close(fd);
                    }
                },
                "'app' closed a descriptor of the simulator",
            ),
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

/// Calls `select` with the descriptors in the sets that are chosen, and returns the members that are left in each.
fn select(descriptors: &[RawFd], chosen: [bool; 3], timeout: &mut libc::timeval) -> Result<[Vec<RawFd>; 3], c_int> {
    // SAFETY: zeros are an empty set, and Rust's `FD_SET` checks its bounds.
    unsafe {
        let mut sets: [libc::fd_set; 3] = mem::zeroed();
        for (set, _) in sets.iter_mut().zip(chosen).filter(|(_, is_chosen)| *is_chosen) {
            for fd in descriptors {
                libc::FD_SET(*fd, set);
            }
        }
        let [read, write, urgent] = &mut sets;
        let count = libc::select(1024, read, write, urgent, timeout);
        if let Some(errno) = error_of(count.into()) {
            return Err(errno);
        }
        let ready = sets.map(|set| Vec::from_iter((0..1024).filter(|fd| libc::FD_ISSET(*fd, &set))));
        assert_eq!(ready.concat().len(), count as usize);
        Ok(ready)
    }
}

#[test]
fn select_reports_what_linux_does() {
    fn program() {
        let ready =
            |descriptors: &[RawFd]| select(descriptors, [true; 3], &mut libc::timeval { tv_sec: 0, tv_usec: 0 });
        let (reader, mut writer) = io::pipe().unwrap();
        // SAFETY: it takes no pointers.
        let last = unsafe { libc::fcntl(reader.as_raw_fd(), libc::F_DUPFD_CLOEXEC, 1023) };
        let ends = [last, writer.as_raw_fd()];
        assert_eq!(ready(&ends), Ok([vec![], vec![ends[1]], vec![]]));

        writer.write_all(&[1]).unwrap();
        assert_eq!(ready(&ends), Ok([vec![1023], vec![ends[1]], vec![]]));
        drop(writer);
        assert_eq!(ready(&[last]), Ok([vec![1023], vec![], vec![]]));

        // SAFETY: this function has opened it.
        unsafe { libc::close(last) };
        assert_eq!(ready(&[last]), Err(libc::EBADF));
        assert_eq!(ready(&[250]), Err(libc::EBADF));
    }
    program();
    passes_as_process(program);
}

#[test]
fn select_waits_in_virtual_time() {
    passes_as_process(|| {
        let (reader, writer) = io::pipe().unwrap();
        let fd = reader.as_raw_fd();
        let began = Instant::now();
        thread::spawn(move || {
            thread::sleep(Duration::from_millis(2500));
            drop(writer);
        });

        let mut timeout = libc::timeval { tv_sec: 10, tv_usec: 0 };
        assert_eq!(select(&[fd], [true; 3], &mut timeout), Ok([vec![fd], vec![], vec![]]));
        assert_eq!(timeout.tv_sec, 7);
        // A hang-up counts only for reading.
        assert_eq!(select(&[fd], [false, true, true], &mut timeout), Ok([vec![], vec![], vec![]]));

        let rest = libc::timespec { tv_sec: 1, tv_nsec: 500_000_000 };
        // SAFETY: the sets and the mask can be null.
        unsafe { libc::pselect(0, null_mut(), null_mut(), null_mut(), &rest, null()) };
        assert_eq!(began.elapsed().as_secs(), 11);
    });
}

#[test]
fn buffers_and_their_limits_are_those_of_linux() {
    // SAFETY: each pointer has room for its length, or the call fails before it uses the pointer.
    let program = || unsafe {
        let (reader, writer) = io::pipe().unwrap();
        let parts = [libc::iovec { iov_base: c"x".as_ptr().cast_mut().cast(), iov_len: 1 }; 1025];
        assert_eq!(error_of(libc::writev(writer.as_raw_fd(), parts.as_ptr(), 1025) as i64), Some(libc::EINVAL));
        assert_eq!(libc::writev(writer.as_raw_fd(), parts.as_ptr(), 1024), 1024);

        let mut buffer = [MaybeUninit::<u8>::uninit(); 2000];
        buffer[1024].write(7);
        let start = buffer.as_mut_ptr().cast();
        let huge = [libc::iovec { iov_base: start, iov_len: usize::MAX }; 2];
        assert_eq!(error_of(libc::readv(reader.as_raw_fd(), huge.as_ptr(), 2) as i64), Some(libc::EINVAL));
        assert_eq!(error_of(libc::read(reader.as_raw_fd(), start, usize::MAX) as i64), Some(libc::EFAULT));
        assert_eq!(libc::read(reader.as_raw_fd(), start, 2000), 1024);
        assert_eq!(start.byte_add(1023).cast::<[u8; 2]>().read(), [b'x', 7]);

        assert_eq!(libc::getentropy(start, 256), 0);
        assert_eq!(libc::getentropy(start, 257), -1);
        for (address, errno) in [(0_usize, libc::EFAULT), (1, libc::EINVAL)] {
            assert_eq!(error_of(libc::syscall(libc::SYS_futex, address, libc::FUTEX_WAIT, 0, 0_usize)), Some(errno));
        }
    };
    program();
    run(program).unwrap();
}

#[test]
fn limits_and_memory_are_not_those_of_the_real_machine() {
    // SAFETY: the pointers are null where that is allowed, or point to local variables or to a new page.
    let program = || unsafe {
        let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
        assert_eq!(libc::setrlimit(libc::RLIMIT_NOFILE, &limit), 0);
        std::fs::File::open("/dev/null").unwrap();
        libc::getrlimit(libc::RLIMIT_NPROC, &mut limit);
        assert_eq!(limit.rlim_cur, libc::RLIM_INFINITY);

        let untouched = libc::mmap(null_mut(), 1, libc::PROT_READ, libc::MAP_PRIVATE | libc::MAP_ANONYMOUS, -1, 0);
        let mut residency = [0_u8; 2];
        libc::syscall(libc::SYS_mincore, untouched, 1_usize, residency.as_mut_ptr());
        assert_eq!(residency, [1, 0]);
        assert_eq!(error_of(libc::syscall(libc::SYS_rseq, 0_usize, 0, 0, 0)), Some(libc::ENOSYS));
        assert!(std::fs::File::open("/sys/devices/system/cpu").is_err());
    };
    run(program).unwrap();
}

#[test]
fn a_call_that_succeeds_keeps_errno() {
    // SAFETY: each thread has an `errno`, and there is one entry.
    let program = || unsafe {
        libc::__errno_location().write(libc::EDOM);
        let mut closed = libc::pollfd { fd: 250, events: libc::POLLIN, revents: 0 };
        assert_eq!(libc::poll(&mut closed, 1, 0), 1);
        assert_eq!(closed.revents, libc::POLLNVAL);
        assert_eq!(libc::__errno_location().read(), libc::EDOM);
    };
    program();
    run(program).unwrap();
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

/// Lets a host close a descriptor twice, while another one opens its own in between.
fn close_twice(open: fn() -> RawFd, closer_is_process: bool, other_is_process: bool) {
    fn add(test: Test, name: &str, is_process: bool, program: impl Fn() + Copy + Send + Sync + 'static) -> Test {
        if is_process {
            return test.process(name, move |_| program());
        }
        test.host(name, move |_| async move {
            thread::spawn(program);
            Ok(())
        })
    }

    // SAFETY: the calls take no pointers, and no Rust value owns the descriptors.
    let closer = move || unsafe {
        thread::sleep(SECOND);
        let fd = open();
        assert_eq!(libc::close(fd), 0);
        thread::sleep(2 * SECOND);
        assert_eq!(error_of(libc::close(fd).into()), Some(libc::EBADF));
    };
    // SAFETY: the same.
    let other = move || unsafe {
        thread::sleep(2 * SECOND);
        let fd = open();
        thread::sleep(2 * SECOND);
        assert_eq!(libc::close(fd), 0);
        println!("ended");
    };
    let test = add(Test::new(), "closer", closer_is_process, closer);
    ends(add(test, "other", other_is_process, other));
}

#[test]
fn a_double_close_does_not_reach_another_host() {
    // SAFETY: the calls take no pointers.
    let opens: [fn() -> RawFd; 2] = unsafe { [|| libc::epoll_create1(0), || libc::eventfd(0, 0)] };
    for open in opens {
        for (closer_is_process, other_is_process) in [(true, true), (true, false), (false, true), (false, false)] {
            close_twice(open, closer_is_process, other_is_process);
        }
    }
}

#[test]
fn a_double_close_of_a_real_file_does_not_cross_the_boundary_of_a_process() {
    let open = || File::open("/etc/hosts").unwrap().into_raw_fd();
    for (closer_is_process, other_is_process) in [(true, true), (true, false), (false, true)] {
        close_twice(open, closer_is_process, other_is_process);
    }
}

/// Returns an eventfd and pipes with `count` descriptors in all, after a `select` on each pipe.
fn open_and_select(count: usize) -> (RawFd, Vec<(io::PipeReader, io::PipeWriter)>) {
    // SAFETY: it takes no pointers.
    let counter = unsafe { libc::eventfd(0, 0) };
    assert!(counter < libc::FD_SETSIZE as RawFd, "the eventfd has the number {counter}");

    let pipes = Vec::from_iter((0..count / 2).map(|_| io::pipe().unwrap()));
    for (_, writer) in &pipes {
        let fd = writer.as_raw_fd();
        let sets = select(&[fd], [false, true, false], &mut libc::timeval { tv_sec: 0, tv_usec: 0 });
        assert_eq!(sets, Ok([vec![], vec![fd], vec![]]));
    }
    (counter, pipes)
}

#[test]
fn descriptors_fit_into_a_set_after_many_restarts() {
    let test = Test::new().process("app", |_| {
        let _open = open_and_select(101);
        thread::sleep(3600 * SECOND);
    });
    ends(test.client("restarter", |cx| async move {
        for _ in 0..20 {
            cx.restart("app").await;
        }
        open_and_select(101);
        println!("ended");
        Ok(())
    }));
}

#[test]
fn processes_that_hold_many_descriptors_together_keep_them_apart() {
    let mut test = Test::new();
    for name in ["a", "b", "c"] {
        test = test.process(name, move |_| {
            // SAFETY: it takes no pointers, and nothing else owns the descriptor.
            let mut counter = unsafe { File::from_raw_fd(libc::eventfd(0, 0)) };
            thread::sleep(SECOND);
            let mut pipes = Vec::from_iter((0..300).map(|_| io::pipe().unwrap()));
            for (_, writer) in &mut pipes {
                assert!(writer.as_raw_fd() < libc::FD_SETSIZE as RawFd);
                writer.write_all(name.as_bytes()).unwrap();
            }

            thread::sleep(SECOND);
            counter.write_all(&1_u64.to_ne_bytes()).unwrap();
            for (reader, writer) in pipes {
                drop(writer);
                assert_eq!(io::read_to_string(reader).unwrap(), name);
            }
            println!("ended");
        });
    }
    ends(test);
}

#[test]
fn a_waker_reaches_its_eventfd_when_numbers_are_scarce() {
    static WAKER: AtomicI32 = AtomicI32::new(-1);

    let test = Test::new().process("sleeper", |_| {
        // SAFETY: it takes no pointers, and nothing else owns the descriptor.
        let mut counter = unsafe { File::from_raw_fd(libc::eventfd(0, 0)) };
        WAKER.store(counter.as_raw_fd(), Ordering::Relaxed);
        counter.read_exact(&mut [0; 8]).unwrap();
        println!("ended");
    });
    let test = test.process("crowd", |_| {
        thread::sleep(SECOND);
        let pipes = Vec::from_iter((0..500).map(|_| io::pipe().unwrap()));
        let waker = WAKER.load(Ordering::Relaxed);
        assert!(pipes.iter().all(|(reader, writer)| reader.as_raw_fd() != waker && writer.as_raw_fd() != waker));
        thread::sleep(3600 * SECOND);
    });
    ends(test.client("waker", |cx| async move {
        cx.sleep(2 * SECOND).await;
        let count = 1_u64.to_ne_bytes();
        // SAFETY: the length is that of the buffer.
        assert_eq!(unsafe { libc::write(WAKER.load(Ordering::Relaxed), count.as_ptr().cast(), count.len()) }, 8);
        Ok(())
    }));
}
