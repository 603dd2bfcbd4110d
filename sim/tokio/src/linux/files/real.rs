//! The rules for real files in a process: it can read those of the system, and can change none.

use std::{
    env, fs,
    os::fd::RawFd,
    path::{Path, PathBuf},
};

use septa_sim_libc::without_dots;

use crate::{hints, host::Host, platform::refusal::refuse};

/// Files and folders that libraries read, and that hold no state of a program.
const SYSTEM_PATHS: &[&str] = &[
    // The machine. Its simulated parts are opened before a call gets here.
    "/dev",
    "/proc",
    "/sys",
    "/etc/os-release",
    // Time zones and languages.
    "/etc/localtime",
    "/etc/timezone",
    "/usr/share/zoneinfo",
    "/usr/share/locale",
    // Certificates.
    "/etc/ca-certificates",
    "/etc/crypto-policies",
    "/etc/pki",
    "/etc/ssl",
    "/usr/local/share/ca-certificates",
    "/usr/share/ca-certificates",
    // The databases of libc.
    "/etc/group",
    "/etc/hostname",
    "/etc/hosts",
    "/etc/nsswitch.conf",
    "/etc/passwd",
    "/etc/protocols",
    "/etc/resolv.conf",
    "/etc/services",
    // Shared libraries.
    "/etc/ld.so.cache",
    "/lib",
    "/lib64",
    "/nix/store",
    "/usr/lib",
    "/usr/lib64",
    "/usr/local/lib",
];

/// Variables that name more of them.
const SYSTEM_VARIABLES: [&str; 3] = ["SSL_CERT_DIR", "SSL_CERT_FILE", "TZDIR"];

/// Whether a process reads the real file at this path, if its disk has none.
pub(crate) fn is_of_system(path: &Path) -> bool {
    let path = without_dots(path);
    let mut configured = SYSTEM_VARIABLES.into_iter().filter_map(env::var_os).filter(|value| !value.is_empty());
    let is_listed = SYSTEM_PATHS.iter().any(|system| path.starts_with(system)) && !path.starts_with("/dev/shm");
    is_listed || configured.any(|system| path.starts_with(system)) || is_code(&path)
}

/// `dlopen` and backtraces map these files, wherever they are.
fn is_code(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let is_library = name.ends_with(".so") || name.contains(".so.");
    is_library || env::current_exe().is_ok_and(|program| program == path)
}

/// Returns the path of a real descriptor.
pub(super) fn path_of(fd: RawFd) -> Option<PathBuf> {
    fs::read_link(format!("/proc/self/fd/{fd}")).ok()
}

/// Decides whether the current host can change the file of a real descriptor. If not, the run fails.
pub(crate) fn allows_change(fd: RawFd) -> bool {
    if !Host::current().is_some_and(|host| host.is_process) {
        return true;
    }
    // Linux rejects a descriptor that is not open.
    let Some(path) = path_of(fd) else { return true };
    if path.to_string_lossy().starts_with("/memfd:") || path == Path::new("/dev/null") {
        return true;
    }
    let remedy = "Open it within the process, which gets a copy of the paths in `Test::real_files`";
    refuse(&format!("tried to change the real file {path:?}. {remedy}"));
    false
}

/// Prepares a hint for a failure of the run, if a path that the disk lacks exists on this machine.
pub(super) fn note_miss(path: &Path) {
    if path.exists() {
        hints::add(format!(
            "a process did not find {path:?}, which exists only on the real disk. \
             If it needs a copy, name the path in `Test::real_files`."
        ));
    }
}
