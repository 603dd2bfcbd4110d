//! Sets the limits of this process at its start.
//!
//! A system that refuses a change leaves the program usable, so failures are ignored.

#[cfg(unix)]
use nix::sys::resource::{Resource, getrlimit, setrlimit};

/// Keeps the memory of this process, which holds keys, out of core dumps.
///
/// `PR_SET_DUMPABLE` would also do that, but would close `/proc/PID` to `lsof`, `ss` and the user's other tools. The
/// hard limit stays, so that an operator can allow a dump again.
pub(crate) fn forbid_core_dumps() {
    #[cfg(unix)]
    if let Ok((_, hard)) = getrlimit(Resource::RLIMIT_CORE) {
        let _ = setrlimit(Resource::RLIMIT_CORE, 0, hard);
    }
    // Linux ignores that limit if `core_pattern` names a program, as with Apport (core(5)).
    #[cfg(target_os = "linux")]
    let _ = std::fs::write("/proc/self/coredump_filter", "0");
}

/// Raises the limit of open files to what the system allows. The usual 1,024 are less than a node's connections.
pub(crate) fn raise_file_limit() {
    #[cfg(unix)]
    if let Ok((soft, hard)) = getrlimit(Resource::RLIMIT_NOFILE) {
        // A hard limit can be a billion, and some programs close every possible descriptor when they start. macOS
        // can report none, and refuse more than `OPEN_MAX`.
        for wanted in [1 << 20, 10_240].map(|most| hard.min(most)) {
            if wanted <= soft || setrlimit(Resource::RLIMIT_NOFILE, wanted, hard).is_ok() {
                break;
            }
        }
    }
}

/// Returns the current limit of open files, if the system has one.
pub(crate) fn file_limit() -> Option<usize> {
    #[cfg(unix)]
    if let Ok((soft, _)) = getrlimit(Resource::RLIMIT_NOFILE) {
        return usize::try_from(soft).ok();
    }
    None
}
