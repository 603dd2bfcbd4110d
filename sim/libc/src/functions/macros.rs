//! The two ways to define a function of libc.

/// An argument that is only passed on.
pub(super) type Opaque = *mut std::ffi::c_void;

/// Keeps a panic from unwinding into a caller of libc.
pub(super) extern "C" fn abort_on_panic<T>(work: impl FnOnce() -> T) -> T {
    work()
}

/// Defines functions of libc. A body runs only on a thread with a kernel, and returns `None` to call the original.
/// An `otherwise` block does the same for the other threads.
///
/// Only the original can unwind, which it does when `pthread_cancel` ends a thread outside a run.
macro_rules! replace {
    ($(fn $name:ident($kernel:ident $(, $argument:ident: $type:ty)* $(,)?) -> $result:ty $body:block $(otherwise $real:block)?)*) => {$(
        #[cfg_attr(not(keeps_libc), unsafe(no_mangle))]
        #[cfg_attr(keeps_libc, allow(dead_code, reason = "the function replaces nothing"))]
        #[allow(
            invalid_runtime_symbol_definitions,
            suspicious_runtime_symbol_definitions,
            reason = "the signatures differ only in unwinding and in types that are passed alike"
        )]
        unsafe extern "C-unwind" fn $name($($argument: $type),*) -> $result {
            type Function = unsafe extern "C-unwind" fn($($type),*) -> $result;

            let answer = $crate::functions::macros::abort_on_panic(|| {
                $crate::kernel::with_kernel(|$kernel| $body).flatten()$(.or_else(|| $real))?
            });
            if let Some(result) = answer {
                return result;
            }
            let original = $crate::original::original!($name);
            // SAFETY: the original has this signature, and the caller upholds its contract.
            unsafe { std::mem::transmute::<*mut std::ffi::c_void, Function>(original)($($argument),*) }
        }
    )*};
}

/// Defines functions of libc that are one system call. That is faster than the trap, and also works without it.
macro_rules! system_calls {
    ($(fn $name:ident($($argument:ident: $type:ty),* $(,)?) -> $result:ty = $number:ident($($value:expr),* $(,)?);)*) => {
        replace! {$(
            fn $name(kernel $(, $argument: $type)*) -> $result {
                let call = $crate::abi::Syscall::new(libc::$number, &[$($value as usize),*]);
                // SAFETY: the function has the contract of the system call, and the caller upholds it.
                Some($crate::abi::c_result(unsafe { $crate::dispatch::dispatch(kernel, &call) }) as $result)
            }
        )*}
    };
}
