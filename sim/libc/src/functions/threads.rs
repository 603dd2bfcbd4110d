//! Threads.

use std::ffi::c_int;

use super::macros::Opaque;
use crate::kernel::Escape;

replace! {
    fn pthread_create(kernel, thread: Opaque, attributes: Opaque, start: Opaque, argument: Opaque) -> c_int {
        if !kernel.allows(Escape::Thread) {
            return Some(libc::EPERM);
        }
        // SAFETY: the arguments are the caller's. Within a body this calls the original, and its `clone` is not trapped.
        Some(unsafe { pthread_create(thread, attributes, start, argument) })
    }
}
