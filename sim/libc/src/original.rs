//! Finds the functions of libc that this crate hides by defining its own.

use std::{
    ffi::{CStr, c_void},
    ptr,
    sync::atomic::{AtomicPtr, Ordering},
};

/// A function of libc. The cache is no `OnceLock`, because that waits with `syscall`.
pub(crate) struct Original {
    name: &'static CStr,
    address: AtomicPtr<c_void>,
}

impl Original {
    pub(crate) const fn new(name: &'static str) -> Self {
        let Ok(name) = CStr::from_bytes_with_nul(name.as_bytes()) else { panic!("the name must end with a zero") };
        Self { name, address: AtomicPtr::new(ptr::null_mut()) }
    }

    pub(crate) fn address(&self) -> *mut c_void {
        let mut address = self.address.load(Ordering::Relaxed);
        if address.is_null() {
            // SAFETY: the name is a C string.
            address = unsafe { libc::dlsym(libc::RTLD_NEXT, self.name.as_ptr()) };
            if address.is_null() {
                // A panic would call `write`, which is missing too.
                std::process::abort();
            }
            self.address.store(address, Ordering::Relaxed);
        }
        address
    }
}
