//! Finds the functions of libc that this crate hides by defining its own.

use std::{
    ffi::{CStr, c_void},
    ptr,
    sync::atomic::{AtomicPtr, Ordering},
};

/// A function of libc. The cache is no `OnceLock`, because that waits with `syscall`.
pub(crate) struct Original {
    name: &'static CStr,
    /// Returns the address of a sanitizer's function, which must see the call first, or null.
    interceptor: fn() -> *mut c_void,
    address: AtomicPtr<c_void>,
}

impl Original {
    pub(crate) const fn new(name: &'static str, interceptor: fn() -> *mut c_void) -> Self {
        let Ok(name) = CStr::from_bytes_with_nul(name.as_bytes()) else { panic!("the name must end with a zero") };
        Self { name, interceptor, address: AtomicPtr::new(ptr::null_mut()) }
    }

    /// Returns null if this version of glibc lacks the function.
    pub(crate) fn look_up(&self) -> *mut c_void {
        let mut address = (self.interceptor)();
        if address.is_null() {
            // SAFETY: the name is a C string.
            address = unsafe { libc::dlsym(libc::RTLD_NEXT, self.name.as_ptr()) };
        }
        self.address.store(address, Ordering::Relaxed);
        address
    }

    pub(crate) fn address(&self) -> *mut c_void {
        let mut address = self.address.load(Ordering::Relaxed);
        // The constructors of libraries run before those of this crate.
        if address.is_null() {
            address = self.look_up();
        }
        if address.is_null() {
            // A panic would call `write`, which is missing too.
            std::process::abort();
        }
        address
    }
}

/// Returns the address of a function of libc.
///
/// It is looked up before `main`. `dlsym` takes a lock and can call the allocator, so a first call in a signal handler
/// could deadlock.
macro_rules! original {
    ($name:ident) => {{
        static ORIGINAL: $crate::original::Original =
            $crate::original::Original::new(concat!(stringify!($name), "\0"), || {
                $crate::original::weak!(concat!("__interceptor_", stringify!($name)))
            });

        #[used]
        #[cfg_attr(not(keeps_libc), unsafe(link_section = ".init_array"))]
        static LOOK_UP: extern "C" fn() = look_up;

        extern "C" fn look_up() {
            ORIGINAL.look_up();
        }
        ORIGINAL.address()
    }};
}
pub(crate) use original;

/// Returns the address of a function that the program may have linked, or null. `dlsym` finds only exported ones.
macro_rules! weak {
    ($name:expr) => {{
        #[allow(unused_mut, unused_assignments, reason = "only some processors set it")]
        let mut address = std::ptr::null_mut::<std::ffi::c_void>();
        // SAFETY: it only reads the linker's table of addresses.
        #[cfg(all(target_arch = "x86_64", not(miri)))]
        #[allow(unused_unsafe, reason = "some callers are within an unsafe block")]
        unsafe {
            std::arch::asm!(
                concat!(".weak ", $name),
                concat!("mov {}, qword ptr [rip + ", $name, "@GOTPCREL]"),
                out(reg) address,
                options(nostack, readonly, preserves_flags),
            );
        }
        // SAFETY: the same.
        #[cfg(all(target_arch = "aarch64", not(miri)))]
        #[allow(unused_unsafe, reason = "some callers are within an unsafe block")]
        unsafe {
            std::arch::asm!(
                concat!(".weak ", $name),
                concat!("adrp {0}, :got:", $name),
                concat!("ldr {0}, [{0}, :got_lo12:", $name, "]"),
                out(reg) address,
                options(nostack, readonly, preserves_flags),
            );
        }
        address
    }};
}
pub(crate) use weak;
