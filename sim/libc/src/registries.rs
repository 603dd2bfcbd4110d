//! Gives each simulated process its own copy of the few statics that stand for the state of a real process.
//!
//! Tokio passes a signal to all listeners in one static table, so no answer to a system call could keep it from the other
//! hosts. std lets only one thread ever call `exit`, and a global logger can be set only once. A panic hook that exits
//! never releases the lock around it.
//!
//! Exchanging statics is unsound in general, since one host could hold a reference into the copy of another. These are
//! private, and their crates hand out no such references. So the list is fixed.

use std::{env, ffi::OsString, io, ptr, slice, sync::OnceLock};

use crate::{
    environment::{Environment, leak_array, leak_text},
    symbols::find_statics,
    worker::is_worker,
};

/// The start of each mangled path, and a part of the rest.
const PATHS: [(&str, &str); 7] = [
    ("5tokio6signal8registry", "7GLOBALS"),
    ("20signal_hook_registry", "GLOBAL_"),
    ("5ctrlc", ""),
    ("3std3sys", "17EXITING_THREAD_ID"),
    ("3std9panicking4HOOK", ""),
    ("12tracing_core10dispatcher", "11GLOBAL_INIT"),
    ("12tracing_core10dispatcher", "15GLOBAL_DISPATCH"),
];
/// std keeps the arguments of the program in these.
const ARGUMENT_COUNT: (&str, &str) = ("3std3sys", "4ARGC");
const ARGUMENTS: (&str, &str) = ("3std3sys", "4ARGV");
const PATHS_OF_LOG: [(&str, &str); 3] = [("3log5STATE", ""), ("3log6LOGGER", ""), ("3log20MAX_LOG_LEVEL_FILTER", "")];

static INITIAL: OnceLock<io::Result<Vec<Static>>> = OnceLock::new();

/// Runs before `main`, since the test function can change the statics.
#[used]
#[cfg_attr(not(keeps_libc), unsafe(link_section = ".init_array"))]
static SAVE_INITIAL: extern "C" fn() = save_initial;

#[derive(Clone, Debug)]
struct Static {
    address: usize,
    bytes: Vec<u8>,
    symbol: String,
}

/// One copy of the statics.
#[derive(Debug)]
pub struct Registries {
    statics: Vec<Static>,
    environment: Environment,
}

impl Registries {
    /// Returns the values with which the program has started. `shares_logger` leaves out those of the crate `log`.
    ///
    /// # Errors
    /// The symbols of the program cannot be read, or this is not the process of a run.
    pub fn initial(shares_logger: bool) -> Result<Self, String> {
        match INITIAL.get() {
            Some(Ok(statics)) => {
                let own = statics.iter().filter(|it| !(shares_logger && is_among(&it.symbol, &PATHS_OF_LOG)));
                Ok(Self { statics: own.cloned().collect(), environment: Environment::new(&[]) })
            }
            Some(Err(error)) => Err(error.to_string()),
            None => Err("this is not the process of a run".to_owned()),
        }
    }

    /// Sets the arguments after the program's name, and further environment variables.
    pub fn set_command(&mut self, arguments: &[OsString], variables: &[(OsString, OsString)]) {
        self.environment = Environment::new(variables);
        let program = env::args_os().next().unwrap_or_default();
        let texts = Vec::from_iter([&program].into_iter().chain(arguments).map(|text| leak_text(text)));
        for (path, value) in [(ARGUMENT_COUNT, texts.len()), (ARGUMENTS, leak_array(texts))] {
            for found in self.statics.iter_mut().filter(|it| is_among(&it.symbol, &[path])) {
                // A word is all that `swap` may write, whatever a later std keeps there.
                if found.bytes.len() == size_of::<usize>() {
                    found.bytes = value.to_ne_bytes().to_vec();
                }
            }
        }
    }

    /// Puts this copy in place during `work`. The threads that use it must run only within `work`, and no others.
    pub fn with(&mut self, work: impl FnOnce()) {
        struct InPlace<'r>(&'r mut Registries);
        impl Drop for InPlace<'_> {
            fn drop(&mut self) {
                self.0.swap();
                self.0.environment.leave();
            }
        }

        self.swap();
        self.environment.enter();
        let _in_place = InPlace(self);
        work();
    }

    fn swap(&mut self) {
        for Static { address, bytes, .. } in &mut self.statics {
            let in_place = ptr::with_exposed_provenance_mut(*address);
            // SAFETY: the static is writable and has this size, and the bytes are a value that it has had at this address.
            // Only one thread of a run runs at a time, and each always sees the same copy.
            unsafe { ptr::swap_nonoverlapping(in_place, bytes.as_mut_ptr(), bytes.len()) };
        }
    }
}

extern "C" fn save_initial() {
    if is_worker() {
        INITIAL.get_or_init(read_statics);
    }
}

fn read_statics() -> io::Result<Vec<Static>> {
    let mut statics = Vec::new();
    for (symbol, place) in find_statics(is_registry)? {
        // SAFETY: the loader has filled the static, and no other thread exists yet.
        let bytes = unsafe { slice::from_raw_parts(ptr::with_exposed_provenance(place.start), place.len()) };
        statics.push(Static { address: place.start, bytes: bytes.to_vec(), symbol });
    }
    Ok(statics)
}

fn is_registry(symbol: &str) -> bool {
    is_among(symbol, &PATHS) || is_among(symbol, &PATHS_OF_LOG) || is_among(symbol, &[ARGUMENT_COUNT, ARGUMENTS])
}

fn is_among(symbol: &str, paths: &[(&str, &str)]) -> bool {
    // In Rust's newer mangling, the path follows the hash of the crate.
    let path = symbol.strip_prefix("_ZN").or_else(|| Some(symbol.strip_prefix("_R")?.split_once('_')?.1));
    path.is_some_and(|path| paths.iter().any(|(start, part)| path.starts_with(start) && path.contains(part)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_module_is_not_taken_for_a_crate_in_either_mangling() {
        assert!(is_registry("_ZN3log5STATE17h0123456789abcdefE"));
        assert!(is_registry("_RNvCs1234_3log5STATE"));
        assert!(is_registry("_ZN5ctrlc4INIT17h0123456789abcdefE"));
        assert!(!is_registry("_ZN3app3log5STATE17h0123456789abcdefE"));
        assert!(!is_registry("_RNvNtCs1234_3app3log5STATE"));
    }
}
