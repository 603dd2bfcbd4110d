//! Identifies the code that makes a call.

use std::{
    ffi::{c_int, c_void},
    hash::{DefaultHasher, Hash, Hasher},
};

/// Only this many frames count, the innermost ones.
const MAX_FRAMES: usize = 96;
const CONTINUE: c_int = 0;
const STOP: c_int = 5;

// std links the unwinder for its panics.
unsafe extern "C" {
    fn _Unwind_Backtrace(visit: extern "C" fn(*mut c_void, *mut c_void) -> c_int, state: *mut c_void) -> c_int;
    fn _Unwind_GetIP(frame: *mut c_void) -> usize;
}

/// Hashes the return addresses of this thread. Each counts once, so that the depth of a recursion does not matter.
pub fn hash_of_stack() -> u64 {
    let mut addresses = Vec::<usize>::with_capacity(MAX_FRAMES);
    // SAFETY: `visit` gets this pointer only during the call.
    unsafe { _Unwind_Backtrace(visit, (&raw mut addresses).cast()) };
    addresses.sort_unstable();
    addresses.dedup();

    let mut hasher = DefaultHasher::new();
    addresses.hash(&mut hasher);
    hasher.finish()
}

extern "C" fn visit(frame: *mut c_void, addresses: *mut c_void) -> c_int {
    // SAFETY: the unwinder passes a valid frame, and the pointer that it was given.
    let (address, addresses) = unsafe { (_Unwind_GetIP(frame), &mut *addresses.cast::<Vec<usize>>()) };
    addresses.push(address);
    if addresses.len() < MAX_FRAMES { CONTINUE } else { STOP }
}
