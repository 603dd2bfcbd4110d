//! Saves the counters of `-C instrument-coverage` for a run, which ends without exit handlers.

use std::{ffi::c_void, mem};

use crate::original::weak;

/// Forgets the counts that this process has inherited, which its parent saves.
pub fn reset_coverage() {
    call(weak!("__llvm_profile_reset_counters"));
}

/// Does nothing in a program that is not instrumented.
pub fn write_coverage() {
    call(weak!("__llvm_profile_write_file"));
}

fn call(function: *mut c_void) {
    if !function.is_null() {
        // SAFETY: both functions take no arguments, and a result in a register can be ignored.
        unsafe { mem::transmute::<*mut c_void, extern "C" fn()>(function)() }
    }
}
