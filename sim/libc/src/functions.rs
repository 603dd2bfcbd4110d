//! The functions of libc that a program defines itself by linking this crate. Each has the contract of its original.
//!
//! Stable Rust cannot define variadic functions. On 64-bit Linux, their integers are passed like fixed arguments.

use std::{
    ffi::{CStr, OsStr, c_char, c_int, c_long, c_uint, c_void},
    mem,
    os::unix::ffi::OsStrExt,
    path::Path,
    ptr, slice,
    sync::atomic::{AtomicPtr, AtomicU32, Ordering},
    time::Duration,
};

use libc::{clockid_t, mode_t, timespec};

use crate::{
    kernel::{Clock, Escape, Kernel, with_kernel},
    worker,
};

/// Defines functions of libc. A body runs only on a thread with a kernel, and returns `None` to call the original.
/// An `otherwise` block does the same for the other threads.
macro_rules! replace {
    ($(fn $name:ident($kernel:ident, $($argument:ident: $type:ty),*) -> $result:ty $body:block $(otherwise $real:block)?)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($argument: $type),*) -> $result {
            type Original = unsafe extern "C" fn($($type),*) -> $result;
            static ADDRESS: AtomicPtr<c_void> = AtomicPtr::new(ptr::null_mut());

            if let Some(result) = with_kernel(|$kernel| $body).flatten() {
                return result;
            }
            $(if let Some(result) = $real {
                return result;
            })?
            let address = find_original(&ADDRESS, concat!(stringify!($name), "\0"));
            // SAFETY: the original has this signature, and the caller upholds its contract.
            unsafe { mem::transmute::<*mut c_void, Original>(address)($($argument),*) }
        }
    )*};
}

/// An argument that is only passed on.
type Opaque = *mut c_void;

replace! {
    fn clock_gettime(kernel, id: clockid_t, out: *mut timespec) -> c_int {
        let now = kernel.now(clock_of(id)?);
        let time = timespec { tv_sec: now.as_secs().cast_signed(), tv_nsec: now.subsec_nanos().into() };
        // SAFETY: the caller provides room for a `timespec`.
        unsafe { out.write(time) };
        Some(0)
    }

    fn nanosleep(kernel, length: *const timespec, rest: Opaque) -> c_int {
        // SAFETY: the caller provides a `timespec`.
        kernel.wait(None, Some(unsafe { duration_at(length) }?));
        Some(0)
    }

    fn clock_nanosleep(kernel, id: clockid_t, flags: c_int, time: *const timespec, rest: Opaque) -> c_int {
        // SAFETY: the caller provides a `timespec`.
        let mut length = unsafe { duration_at(time) }?;
        if flags & libc::TIMER_ABSTIME != 0 {
            length = length.saturating_sub(kernel.now(clock_of(id)?));
        }
        kernel.wait(None, Some(length));
        Some(0)
    }

    fn getrandom(kernel, out: *mut u8, len: usize, flags: c_uint) -> isize {
        // SAFETY: the caller provides room for `len` bytes.
        Some(unsafe { fill_random(kernel, out, len) })
    } otherwise {
        // SAFETY: the same.
        unsafe { worker::before_real_random(out, len, flags) }
    }

    fn syscall(kernel, number: c_long, a: Opaque, b: usize, c: usize, d: Opaque, e: Opaque, f: usize) -> c_long {
        match number {
            // SAFETY: the arguments are those of `getrandom`, which version 0.2 of that crate calls in this way.
            libc::SYS_getrandom => Some(unsafe { fill_random(kernel, a.cast(), b) } as c_long),
            // SAFETY: the arguments are those of `futex`.
            libc::SYS_futex => unsafe { futex(kernel, a.cast(), b as c_int, c as u32, d.cast()) }.map(c_long::from),
            _ => None,
        }
    } otherwise {
        match number {
            // SAFETY: the same.
            libc::SYS_getrandom => unsafe { worker::before_real_random(a.cast(), b, c as c_uint) }.map(|len| len as c_long),
            _ => None,
        }
    }

    fn epoll_wait(kernel, epoll: c_int, events: Opaque, len: c_int, timeout: c_int) -> c_int {
        kernel.wait_for_events(u64::try_from(timeout).ok().map(Duration::from_millis));
        Some(0)
    }

    fn eventfd(kernel, count: c_uint, flags: c_int) -> c_int {
        // SAFETY: it takes no pointers. This calls the original, since the thread has no kernel during a body.
        let fd = unsafe { eventfd(count, flags) };
        kernel.eventfd_created(fd);
        Some(fd)
    }

    fn write(kernel, fd: c_int, bytes: *const u8, len: usize) -> isize {
        // SAFETY: the caller provides `len` bytes.
        let is_taken = len > 0 && kernel.write(fd, unsafe { slice::from_raw_parts(bytes, len) });
        is_taken.then_some(len.cast_signed())
    }

    fn socket(kernel, domain: c_int, kind: c_int, protocol: c_int) -> c_int {
        if kernel.allows(Escape::Socket) { None } else { Some(fail(libc::EPERM)) }
    }

    fn getaddrinfo(kernel, name: Opaque, service: Opaque, hints: Opaque, out: Opaque) -> c_int {
        if kernel.allows(Escape::Lookup) { None } else { Some(libc::EAI_FAIL) }
    }

    fn pthread_create(kernel, thread: Opaque, attributes: Opaque, start: Opaque, argument: Opaque) -> c_int {
        if kernel.allows(Escape::Thread) { None } else { Some(libc::EPERM) }
    }

    fn posix_spawnp(kernel, pid: Opaque, file: Opaque, actions: Opaque, attributes: Opaque, argv: Opaque, env: Opaque)
        -> c_int
    {
        if kernel.allows(Escape::Process) { None } else { Some(libc::EPERM) }
    }

    fn open(kernel, path: *const c_char, flags: c_int, mode: mode_t) -> c_int {
        // SAFETY: the caller provides a C string.
        unsafe { use_file(kernel, path) }
    }

    fn open64(kernel, path: *const c_char, flags: c_int, mode: mode_t) -> c_int {
        // SAFETY: the caller provides a C string.
        unsafe { use_file(kernel, path) }
    }

    fn statx(kernel, folder: c_int, path: *const c_char, flags: c_int, mask: c_uint, out: Opaque) -> c_int {
        // std also calls it for open files, and probes for it without a path.
        if folder != libc::AT_FDCWD || path.is_null() {
            return None;
        }
        // SAFETY: the caller provides a C string.
        unsafe { use_file(kernel, path) }
    }

    fn mkdir(kernel, path: *const c_char, mode: mode_t) -> c_int {
        // SAFETY: the caller provides a C string.
        unsafe { use_file(kernel, path) }
    }
}

/// Whether code that looks up the functions while it runs, as the crate `getrandom` does, finds those of this crate.
pub fn are_functions_replaced() -> bool {
    // SAFETY: the name is a C string.
    let found = unsafe { libc::dlsym(libc::RTLD_DEFAULT, c"getrandom".as_ptr()) };
    found == getrandom as *mut c_void
}

/// The cache is no `OnceLock`, because that waits with `syscall`.
fn find_original(cache: &AtomicPtr<c_void>, name: &str) -> *mut c_void {
    let mut address = cache.load(Ordering::Relaxed);
    if address.is_null() {
        let name = CStr::from_bytes_with_nul(name.as_bytes()).expect("the macro ends the name");
        // SAFETY: the name is a C string.
        address = unsafe { libc::dlsym(libc::RTLD_NEXT, name.as_ptr()) };
        if address.is_null() {
            // A panic would call `write`, which is missing too.
            std::process::abort();
        }
        cache.store(address, Ordering::Relaxed);
    }
    address
}

/// Returns `None` for the clocks of CPU time, which stay real.
fn clock_of(id: clockid_t) -> Option<Clock> {
    match id {
        libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => Some(Clock::Realtime),
        libc::CLOCK_MONOTONIC | libc::CLOCK_MONOTONIC_COARSE | libc::CLOCK_MONOTONIC_RAW | libc::CLOCK_BOOTTIME => {
            Some(Clock::Monotonic)
        }
        _ => None,
    }
}

/// # Safety
/// `time` must be null or point to a `timespec`.
pub(crate) unsafe fn duration_at(time: *const timespec) -> Option<Duration> {
    // SAFETY: see above.
    let time = unsafe { time.as_ref() }?;
    Some(Duration::new(time.tv_sec.try_into().ok()?, time.tv_nsec.try_into().ok()?))
}

/// # Safety
/// `out` must have room for `len` bytes.
unsafe fn fill_random(kernel: &dyn Kernel, out: *mut u8, len: usize) -> isize {
    // Libraries probe for the function with a null pointer and a length of 0.
    if len > 0 {
        // SAFETY: there is room, and the bytes are initialised before they become a slice.
        let buffer = unsafe {
            out.write_bytes(0, len);
            slice::from_raw_parts_mut(out, len)
        };
        kernel.fill_random(buffer);
    }
    len.cast_signed()
}

/// # Safety
/// For a wait, `word` must point to an atomic, and `time` must be null or point to a `timespec`.
unsafe fn futex(kernel: &dyn Kernel, word: *mut u32, flags: c_int, value: u32, time: *const timespec) -> Option<c_int> {
    let operation = flags & libc::FUTEX_CMD_MASK;
    match operation {
        libc::FUTEX_WAKE => return kernel.wake(word.addr(), value as usize).try_into().ok(),
        libc::FUTEX_WAIT | libc::FUTEX_WAIT_BITSET => {}
        _ => return None,
    }

    // SAFETY: see above.
    if unsafe { AtomicU32::from_ptr(word) }.load(Ordering::SeqCst) != value {
        return Some(fail(libc::EAGAIN));
    }
    // SAFETY: see above.
    let mut timeout = unsafe { duration_at(time) };
    if operation == libc::FUTEX_WAIT_BITSET {
        let clock = if flags & libc::FUTEX_CLOCK_REALTIME == 0 { Clock::Monotonic } else { Clock::Realtime };
        timeout = timeout.map(|deadline| deadline.saturating_sub(kernel.now(clock)));
    }
    Some(if kernel.wait(Some(word.addr()), timeout) { 0 } else { fail(libc::ETIMEDOUT) })
}

/// # Safety
/// `path` must point to a C string.
unsafe fn use_file(kernel: &dyn Kernel, path: *const c_char) -> Option<c_int> {
    // SAFETY: see above.
    let path = Path::new(OsStr::from_bytes(unsafe { CStr::from_ptr(path) }.to_bytes()));
    if kernel.allows(Escape::File(path)) { None } else { Some(fail(libc::EPERM)) }
}

fn fail(errno: c_int) -> c_int {
    // SAFETY: each thread has an `errno`.
    unsafe { libc::__errno_location().write(errno) };
    -1
}
