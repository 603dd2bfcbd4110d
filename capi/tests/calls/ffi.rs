//! The conversions of the C functions: null pointers, bad text and short buffers.
#![allow(unsafe_code, reason = "calls the C functions")]
#![deny(clippy::undocumented_unsafe_blocks)]

use std::{
    ffi::{CStr, CString},
    mem,
    ptr::{null, null_mut},
};

use septa_capi::ffi::*;

fn with_host(test: impl FnOnce(*mut septa_host)) {
    let mut host = null_mut();
    // SAFETY: the seed has its size, and the host is freed after its last use.
    unsafe {
        assert_eq!(septa_new(null(), 0, [1; SEPTA_SEED_SIZE].as_ptr(), &mut host), SEPTA_OK);
        assert_eq!(septa_start(host, 0), SEPTA_OK);
        test(host);
        septa_free(host);
    }
}

#[test]
fn invalid_arguments_change_nothing() {
    // SAFETY: each pointer is null or to a live value, and the one wrong length is refused before it is used.
    with_host(|host| unsafe {
        let (mut key, mut other) = ([0; SEPTA_KEY_SIZE], host);
        assert_eq!(septa_new(key.as_ptr(), 0, null(), &mut other), SEPTA_INVALID);
        assert!(other.is_null());
        assert_eq!(septa_shutdown_gracefully(other, 0, 0), SEPTA_INVALID);
        assert_eq!(septa_serve(host, null()), SEPTA_INVALID);
        assert_eq!(septa_serve(host, c"/\xff".as_ptr()), SEPTA_INVALID);
        assert_eq!(septa_accepted(host, 0, c"192.0.2.1".as_ptr(), 1, null_mut()), SEPTA_INVALID);
        assert_eq!(septa_recv(host, 0, 1, null_mut(), 1), SEPTA_INVALID);
        assert_eq!(septa_recv(host, 0, 1, key.as_mut_ptr(), usize::MAX), SEPTA_INVALID);
        assert_eq!(septa_key(host, key.as_mut_ptr(), key.len() - 1), SEPTA_INVALID);
        assert_eq!(septa_key(host, key.as_mut_ptr(), key.len()).try_into(), Ok(SEPTA_KEY_SIZE));
        assert_eq!(septa_poll(host, 0, key.as_mut_ptr(), key.len(), &mut mem::zeroed()), 0);
        assert_eq!(septa_timeout_ms(host, 0), -1);
    });
}

#[test]
fn text_is_cut_between_characters() {
    // SAFETY: no length exceeds its buffer.
    with_host(|host| unsafe {
        assert_eq!(septa_ping(host, 0, c"éé".as_ptr()), SEPTA_INVALID);
        let full = septa_last_error(host, null_mut(), 0);
        assert!(full > 5);
        for (len, expected) in [(0, "xxxxx"), (1, "\0xxxx"), (3, "\"\0xxx"), (4, "\"é\0x")] {
            let mut out = *b"xxxxx";
            assert_eq!(septa_last_error(host, out.as_mut_ptr().cast(), len), full);
            assert_eq!(out, expected.as_bytes());
        }
    });
}

#[test]
fn a_long_reason_is_marked_and_does_not_stay_in_the_event() {
    let peer = crate::pair::host(2).peer_id();
    let address = CString::new(format!("/dns/example.com/tcp/1/p2p/{peer}")).unwrap();
    let ips: Vec<_> = (1..=16).map(|last| format!("2001:db8:1111:2222:3333:4444:5555:{last}")).collect();
    let ips = CString::new(ips.join(" ")).unwrap();
    // SAFETY: all pointers are to live values, zeroes are a valid event, and the library terminates its texts.
    with_host(|host| unsafe {
        let (mut buffer, mut event, mut reason) = ([0; SEPTA_MIN_BUFFER], mem::zeroed(), String::new());
        assert_eq!(septa_connect(host, 0, address.as_ptr()), SEPTA_OK);
        for _ in 0..100 {
            match septa_poll(host, 0, buffer.as_mut_ptr(), buffer.len(), &mut event) {
                SEPTA_RESOLVE => assert_eq!(septa_resolved(host, 0, event.socket, ips.as_ptr()), SEPTA_OK),
                SEPTA_CONNECT => assert_eq!(septa_failed(host, 0, event.socket, -13), SEPTA_OK),
                SEPTA_DIAL_FAILED => reason = CStr::from_ptr(event.text.as_ptr()).to_str().unwrap().to_owned(),
                _ => {}
            }
        }
        assert!(reason.contains("os error 13") && reason.ends_with("..."), "{reason}");
        assert_eq!(reason.len(), SEPTA_TEXT_SIZE - 1);
        assert_eq!((event.kind, event.error, event.peer[0], event.text[0]), (0, 0, 0, 0));
    });
}

#[test]
fn metrics_are_written_like_other_text() {
    // SAFETY: no length exceeds its buffer.
    with_host(|host| unsafe {
        let len = septa_metrics(host, 0, null_mut(), 0);
        let mut out = vec![b'x'; usize::try_from(len).unwrap() + 1];
        assert_eq!(septa_metrics(host, 0, out.as_mut_ptr().cast(), out.len()), len);
        assert!(CStr::from_bytes_with_nul(&out).unwrap().to_str().unwrap().contains("\nsepta_connections_open 0\n"));
    });
}
