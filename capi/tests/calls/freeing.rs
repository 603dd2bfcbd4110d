//! `septa_free`, or an exit without it, warns of the data that it loses, and of nothing else.
#![allow(unsafe_code, reason = "calls the C functions")]
#![deny(clippy::undocumented_unsafe_blocks)]

use std::{
    env,
    ffi::{c_char, c_int},
    io, mem,
    process::{self, Command, Stdio},
    ptr::{null, null_mut},
    thread,
};

use septa_capi::ffi::*;

/// Two hosts that are connected over loopback. Their time stands still.
struct Hosts {
    near: *mut septa_host,
    far: *mut septa_host,
    far_id: [c_char; SEPTA_PEER_SIZE],
}

impl Hosts {
    fn connected() -> Self {
        let mut hosts = Self { near: null_mut(), far: null_mut(), far_id: [0; SEPTA_PEER_SIZE] };
        let mut address = [0; SEPTA_TEXT_SIZE];
        // SAFETY: each pointer is null or to a live value, and no length exceeds its buffer.
        unsafe {
            for host in [&mut hosts.near, &mut hosts.far] {
                assert_eq!(septa_new(null(), 0, null(), host), SEPTA_OK);
                assert_eq!(septa_serve(*host, c"/upload/1".as_ptr()), 0);
                assert_eq!(septa_start(*host, 0), SEPTA_OK);
                assert!(septa_open_sockets(*host) >= 0);
            }
            assert!(septa_peer_id(hosts.far, hosts.far_id.as_mut_ptr(), SEPTA_PEER_SIZE) > 0);
            assert!(septa_listen(hosts.far, c"tcp://127.0.0.1:0".as_ptr(), address.as_mut_ptr(), address.len()) > 0);
            assert!(septa_connect(hosts.near, 0, address.as_ptr()) >= 0);
        }
        hosts.pump_until(hosts.near, SEPTA_IDENTIFIED);
        hosts
    }

    fn pump_until(&self, host: *mut septa_host, kind: c_int) {
        // SAFETY: both hosts are live, and zeroes are a valid event.
        let pump = |host| unsafe { septa_pump(host, 0, &mut mem::zeroed()) };
        let other = if host == self.near { self.far } else { self.near };
        while pump(host) != kind {
            assert!(pump(other) >= 0);
        }
    }

    /// Queues a message, and returns the handles of its channel at the near and the far host.
    fn send(&self) -> (u64, u64) {
        let (mut writer, mut reader) = (0, 0);
        // SAFETY: all pointers are to live values, and the message has its length.
        unsafe {
            assert_eq!(septa_channel(self.near, 0, c"chat".as_ptr(), &mut writer), SEPTA_OK);
            assert_eq!(septa_channel(self.far, 0, c"chat".as_ptr(), &mut reader), SEPTA_OK);
            assert_eq!(septa_send(self.near, 0, writer, self.far_id.as_ptr(), b"hi".as_ptr(), 2), SEPTA_OK);
        }
        (writer, reader)
    }

    fn open(&self) -> u64 {
        let mut stream = 0;
        // SAFETY: all pointers are null or to live values.
        let result =
            unsafe { septa_open(self.near, 0, self.far_id.as_ptr(), c"/upload/1".as_ptr(), null_mut(), &mut stream) };
        assert_eq!(result, SEPTA_OK);
        self.pump_until(self.near, SEPTA_NEGOTIATED);
        stream
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        // SAFETY: this is the last use of both.
        unsafe {
            septa_free(self.near);
            septa_free(self.far);
        }
    }
}

/// Runs the current test again in two child processes, where this calls `work` and returns `None`. The first frees the
/// hosts, and the second exits without that.
fn stderr_of(stderr: impl Fn() -> Stdio, work: impl Fn(&Hosts)) -> Option<[String; 2]> {
    if let Some(ending) = env::var_os("CHILD_ENDING") {
        let hosts = Hosts::connected();
        work(&hosts);
        if ending == "exit" {
            process::exit(0);
        }
        return None;
    }
    Some(["free", "exit"].map(|ending| {
        let mut test = Command::new(env::current_exe().unwrap());
        test.args(["--exact", thread::current().name().unwrap()]).env("CHILD_ENDING", ending);
        let output = test.stderr(stderr()).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stderr).unwrap()
    }))
}

/// `parts` are those of the line of `septa_free`.
#[track_caller]
fn warns(parts: &[&str], work: impl Fn(&Hosts)) {
    let Some([freed, exited]) = stderr_of(Stdio::piped, work) else { return };
    for printed in [&freed, &exited] {
        assert!(printed.starts_with("septa: ") && printed.lines().count() == 1, "{freed:?}, {exited:?}");
    }
    assert!(parts.iter().all(|part| freed.contains(part)), "{freed}");
}

#[track_caller]
fn is_silent(work: impl Fn(&Hosts)) {
    assert_eq!(stderr_of(Stdio::piped, work).unwrap_or_default(), ["", ""]);
}

#[test]
fn a_queued_message_is_a_loss() {
    warns(&["chat", "septa_shutdown_gracefully"], |hosts| _ = hosts.send());
}

#[test]
fn a_shutdown_that_has_not_ended_leaves_a_loss() {
    warns(&["chat"], |hosts| {
        hosts.send();
        // SAFETY: the host is live.
        assert_eq!(unsafe { septa_shutdown_gracefully(hosts.near, 0, 60_000) }, SEPTA_OK);
    });
}

#[test]
fn the_bytes_of_a_stream_are_a_loss() {
    // SAFETY: the host is live, and the data has its length.
    warns(&["written data"], |hosts| unsafe {
        let stream = hosts.open();
        assert_eq!(septa_write(hosts.near, stream, b"hi".as_ptr(), 2), 2);
        assert_eq!(septa_finish(hosts.near, stream), SEPTA_OK);
    });
}

#[test]
fn the_bytes_of_an_unfinished_stream_are_a_loss() {
    warns(&["written data"], |hosts| {
        // SAFETY: the host is live, and the data has its length.
        assert_eq!(unsafe { septa_write(hosts.near, hosts.open(), b"hi".as_ptr(), 2) }, 2);
    });
}

#[test]
fn a_published_message_is_a_loss() {
    // SAFETY: all pointers are to live values, and the message has its length.
    warns(&[], |hosts| unsafe {
        let mut topic = 0;
        assert_eq!(septa_subscribe(hosts.near, 0, c"news".as_ptr(), &mut topic), SEPTA_OK);
        assert_eq!(septa_publish(hosts.near, 0, topic, b"hi".as_ptr(), 2), SEPTA_OK);
    });
}

#[test]
fn an_idle_stream_is_no_loss() {
    is_silent(|hosts| _ = hosts.open());
}

#[test]
fn a_flushed_message_is_no_loss() {
    // SAFETY: all pointers are to live values, zeroes are a valid message, and the buffer has its length.
    is_silent(|hosts| unsafe {
        let (writer, reader) = hosts.send();
        hosts.pump_until(hosts.far, SEPTA_RECEIVABLE);
        assert_eq!(septa_receive(hosts.far, reader, [0; 2].as_mut_ptr(), 2, &mut mem::zeroed()), SEPTA_OK);
        assert_eq!(septa_flush(hosts.near, writer, hosts.far_id.as_ptr(), &mut 0), SEPTA_OK);
        hosts.pump_until(hosts.near, SEPTA_RECEIVABLE);
    });
}

#[test]
fn a_response_is_a_loss() {
    // SAFETY: all pointers are to live values, zeroes are a valid message, and the buffers have their lengths.
    warns(&[], |hosts| unsafe {
        let mut client = 0;
        let mut server = 0;
        let mut call = 0;
        assert_eq!(septa_requests(hosts.near, 0, c"jobs".as_ptr(), &mut client), SEPTA_OK);
        assert_eq!(septa_requests(hosts.far, 0, c"jobs".as_ptr(), &mut server), SEPTA_OK);
        let peer = hosts.far_id.as_ptr();
        assert_eq!(septa_request(hosts.near, 0, client, peer, b"hi".as_ptr(), 2, 10_000, &mut call), SEPTA_OK);
        hosts.pump_until(hosts.far, SEPTA_RECEIVABLE);
        // Otherwise the caller would report its call, too.
        assert_eq!(septa_close(hosts.near, call), SEPTA_OK);

        let mut message: septa_message = mem::zeroed();
        assert_eq!(septa_receive(hosts.far, server, [0; 2].as_mut_ptr(), 2, &mut message), SEPTA_OK);
        assert_eq!(septa_respond(hosts.far, message.request, b"ho".as_ptr(), 2), SEPTA_OK);
    });
}

#[test]
fn a_forked_child_does_not_repeat_the_loss_of_its_parent() {
    warns(&["chat"], |hosts| {
        hosts.send();
        // SAFETY: the child only exits, and no other thread of this process is running.
        unsafe {
            match libc::fork() {
                0 => libc::exit(0),
                child => assert_eq!(libc::waitpid(child, null_mut(), 0), child),
            }
        }
    });
}

#[test]
fn a_loss_that_an_event_has_reported_is_not_repeated() {
    is_silent(|hosts| {
        hosts.send();
        // SAFETY: the host is live.
        assert_eq!(unsafe { septa_shutdown_gracefully(hosts.near, 0, 0) }, SEPTA_OK);
        hosts.pump_until(hosts.near, SEPTA_STOPPED);
    });
}

#[test]
fn a_closed_stderr_does_not_end_the_program() {
    let without_reader = || io::pipe().unwrap().1.into();
    stderr_of(without_reader, |hosts| {
        // SAFETY: this only restores the default of a C program, which Rust's runtime has changed.
        unsafe { libc::signal(libc::SIGPIPE, libc::SIG_DFL) };
        hosts.send();
    });
}
