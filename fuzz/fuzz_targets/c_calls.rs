//! The wrong calls of `capi/tests/misuse` keep the promises of `septa.h`, do not panic and leak nothing.

#![no_main]
#![allow(unsafe_code, reason = "the body of this target is written in C")]

use std::{ffi::c_void, ptr};

// Links the functions that the C code calls.
use septa_capi as _;
use septa_fuzz::CountingAllocator;

unsafe extern "C" {
    fn misuse_run(input: *const u8, len: usize, coverage: *mut c_void);
}

septa_fuzz::fuzz_target!(|data: &[u8]| {
    let before = CountingAllocator::live_bytes();
    // SAFETY: it reads `len` bytes of `input`, keeps no pointer, and accepts a null `coverage`.
    unsafe { misuse_run(data.as_ptr(), data.len(), ptr::null_mut()) };
    assert_eq!(CountingAllocator::live_bytes(), before, "septa_free leaves memory behind");
});
