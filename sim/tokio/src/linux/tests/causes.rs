//! The way from a failure to its cause: stacks, hints, warnings and the debugger.

use std::{fs, hint, net::TcpListener, process::Command, thread};

use super::*;

#[inline(never)]
fn wait_without_yielding() {
    loop {
        hint::spin_loop();
    }
}

#[test]
fn a_hang_shows_the_stack_of_its_busy_thread() {
    let test = with_process(|_| {
        thread::Builder::new().name("picky".to_owned()).spawn(wait_without_yielding).unwrap().join().unwrap();
    });
    let failure = failure(&test.step_timeout(SECOND / 2));
    assert_contains(&failure, "Its busy thread is 'picky', in:");
    assert_contains(&failure, "wait_without_yielding");
    assert!(!failure.contains("quanta") && !failure.contains("interrupt::"), "{failure}");
}

#[test]
fn a_failed_recovery_is_not_blamed_on_statics() {
    let test = with_process(|cx| {
        assert_eq!(cx.restarts(), 0, "lost");
        thread::sleep(100 * SECOND);
    });
    let failure = play(&test, &plan("at 1s for 1s crash 1 same")).result.unwrap_err().to_string();
    assert!(failure.contains("lost") && !failure.contains("static"), "{failure}");
}

#[test]
fn a_process_that_takes_no_part_gets_a_warning() {
    let Some(output) = output_of_second_program() else {
        let test = with_process(|_| ()).process("lonely", |_| TcpListener::bind("0.0.0.0:80")?.accept().map(drop));
        return test.faults([]).check(0..1);
    };
    assert_contains(&output, "'app' has exited as soon as it started");
    assert_contains(&output, "'lonely' has listened, but nothing has reached it");
}

#[inline(never)]
fn stop_in_the_debugger(text: &str) {
    println!("has read {}", hint::black_box(text));
}

#[test]
#[ignore = "needs gdb and ptrace; the step `debugging` of .ci/run has both"]
fn gdb_stops_at_a_breakpoint_of_a_process_that_uses_files() {
    if std::env::var_os("SEPTA_GDB").is_some() || septa_sim_libc::is_worker() {
        let test = with_process(|_| {
            fs::write("note", "its own file").unwrap();
            stop_in_the_debugger(&fs::read_to_string("note").unwrap());
        });
        return test.faults([]).check(0..1);
    }

    let with_debugger = |command: &str| {
        let output = Command::new(std::env::current_exe().unwrap())
            .args([thread::current().name().unwrap(), "--exact", "--nocapture", "--include-ignored"])
            .envs([("SEPTA_SEED", "3"), ("SEPTA_GDB", command)])
            .output()
            .unwrap();
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    };
    let output = with_debugger("gdb -batch -ex 'rbreak causes::stop_in_the_debugger' -ex continue -ex continue");
    for part in ["hit Breakpoint 1", "has read its own file", "seed 3 passed"] {
        assert_contains(&output, part);
    }
    assert_contains(&with_debugger("false"), "has not attached");
}
