//! Decodes the opening of devices, and the calls on the files that describe the machine.

use std::{ffi::c_int, path::Path};

use crate::{
    abi::{Answer, Clock, Errno, Syscall, is_virtual, memory_file},
    cores::cores,
    files::{self, calls::Location},
    kernel::{Kernel, Machine},
    real_files,
    topology::{self, Topology},
};

// It agrees with the memory in `machine.rs`. It is a constant because allocators read it.
const MEMORY_INFO: &str = "MemTotal: 8388608 kB\nMemFree: 4194304 kB\nMemAvailable: 4194304 kB\nBuffers: 0 kB\n\
                           Cached: 0 kB\nSwapTotal: 0 kB\nSwapFree: 0 kB\n";

/// The starts of paths that are real without a warning. Allocators and backtraces read them.
const HARMLESS: [&str; 5] =
    ["/proc/self/maps", "/proc/self/exe", "/proc/self/auxv", "/proc/sys/vm/", "/sys/kernel/mm/"];

/// # Safety
/// The call must be valid.
pub(crate) unsafe fn decode(kernel: &dyn Kernel, machine: &dyn Machine, call: &Syscall) -> Option<Answer> {
    let (folder, index) = match call.number {
        libc::SYS_openat => (call.int(0), 1),
        #[cfg(target_arch = "x86_64")]
        libc::SYS_open => (libc::AT_FDCWD, 0),
        // SAFETY: the call is valid.
        _ => return unsafe { files::decode_on_node(&Topology, call) },
    };
    // SAFETY: this argument is the path.
    let path = unsafe { call.path(index) }.ok()?.to_str()?;
    let flags = call.int(index + 1);

    if matches!(path, "/dev/null" | "/dev/zero")
        || HARMLESS.iter().any(|start| path.starts_with(start)) && is_read(flags)
    {
        // SAFETY: the call is valid.
        return Some(unsafe { call.real() });
    }
    if let Some(answer) = open_device(machine, path, flags) {
        return Some(answer);
    }
    if !is_read(flags) || starts_at_virtual_descriptor(path) {
        return None;
    }
    if let Some(text) = topology::read(Location { fd: folder, path: Some(Path::new(path)), follows: true }) {
        return Some(text.and_then(|text| memory_file(text.as_bytes())));
    }
    if let Some(answer) = open_text(kernel, machine, path) {
        return Some(answer);
    }
    if path.starts_with("/proc/") || path.starts_with("/sys/") {
        machine.note_real_fact(Path::new(path));
        // SAFETY: the call is valid.
        return unsafe { real_files::decode(kernel, call) };
    }
    None
}

fn is_read(flags: c_int) -> bool {
    flags & libc::O_ACCMODE == libc::O_RDONLY
}

fn starts_at_virtual_descriptor(path: &str) -> bool {
    path.strip_prefix("/proc/self/fd/").and_then(|rest| rest.split('/').next()?.parse().ok()).is_some_and(is_virtual)
}

fn open_device(machine: &dyn Machine, path: &str, flags: c_int) -> Option<Answer> {
    let standard = match path {
        "/dev/random" | "/dev/urandom" => return Some(machine.open_random(flags).map(|fd| fd as usize)),
        // A host has no terminal.
        "/dev/tty" => return Some(Err(Errno(libc::ENXIO))),
        "/dev/stdin" => libc::STDIN_FILENO,
        "/dev/stdout" | "/dev/stderr" => libc::STDOUT_FILENO,
        _ => return None,
    };
    // SAFETY: it takes no pointers.
    Some(unsafe { Syscall::new(libc::SYS_dup, &[standard as usize]).real() })
}

fn open_text(kernel: &dyn Kernel, machine: &dyn Machine, path: &str) -> Option<Answer> {
    let text = match path {
        "/proc/cpuinfo" => cores().info,
        "/proc/stat" => cores().times,
        "/proc/meminfo" => MEMORY_INFO,
        "/proc/loadavg" => "0.00 0.00 0.00 1/1 1\n",
        // A process in no control group has no quota to look up.
        "/proc/self/cgroup" => "",
        "/proc/uptime" => &format!("{:.2} 0.00\n", kernel.now(Clock::Monotonic).as_secs_f64()),
        "/proc/sys/kernel/hostname" | "/etc/hostname" => &(machine.host_name() + "\n"),
        "/proc/sys/kernel/random/uuid" => &random_uuid(kernel),
        _ => return Some(memory_file(&machine.system_file(Path::new(path))?)),
    };
    Some(memory_file(text.as_bytes()))
}

/// Returns a line with a UUID of version 4.
fn random_uuid(kernel: &dyn Kernel) -> String {
    let mut bytes = [0; 16];
    kernel.fill_random(&mut bytes);
    let hex = format!("{:032x}", u128::from_le_bytes(bytes));
    format!("{}-{}-4{}-8{}-{}\n", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..])
}
