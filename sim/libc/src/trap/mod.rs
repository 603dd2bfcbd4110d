//! Catches the system calls that pass no replaced function: those of rustix, and those within glibc.
//!
//! With syscall user dispatch, Linux 5.11 turns each system call of a thread into `SIGSYS` while a byte is set.

#[cfg(target_arch = "x86_64")]
mod handler;
pub(crate) mod selector;
pub(crate) mod signals;
pub(crate) mod vdso;

/// Sends all system calls of this process's threads to their kernel, while they have one. Only a run calls this.
///
/// # Errors
/// The reason why this system has no trap.
pub fn enable_trap() -> Result<(), &'static str> {
    #[cfg(target_arch = "x86_64")]
    let restorer = Some(handler::install());
    #[cfg(not(target_arch = "x86_64"))]
    let restorer = None;

    if selector::enable(restorer.ok_or("the processor is not x86-64")?) {
        Ok(())
    } else {
        Err("Linux is older than 5.11, or a container or an emulator forbids syscall user dispatch")
    }
}
