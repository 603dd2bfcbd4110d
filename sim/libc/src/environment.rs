//! Gives a simulated process its own environment variables.
//!
//! glibc keeps one array for all additions, and moves or overwrites it at the next. So an array is copied whenever it is
//! put aside. glibc never frees the strings.

use std::{
    ffi::{CStr, CString, OsStr, OsString, c_char},
    os::unix::ffi::OsStrExt,
    ptr,
    sync::atomic::{AtomicUsize, Ordering},
};

unsafe extern "C" {
    static mut environ: *mut *mut c_char;
}

/// The address of the last copy of the variables that all other code shares.
static SHARED: AtomicUsize = AtomicUsize::new(0);

/// The address of an array that glibc does not own. It is never freed, because a frozen thread can point into it.
#[derive(Debug)]
pub(crate) struct Environment(usize);

impl Environment {
    /// Copies the current variables, and sets these.
    pub(crate) fn new(own: &[(OsString, OsString)]) -> Self {
        let mut entries = current_entries();
        for (name, value) in own {
            let start = [name.as_bytes(), b"="].concat();
            // SAFETY: each entry is a C string.
            entries.retain(|entry| !unsafe { CStr::from_ptr(*entry) }.to_bytes().starts_with(&start));
            entries.push(leak_text(OsStr::from_bytes(&[&start, value.as_bytes()].concat())));
        }
        Self(leak_array(entries))
    }

    /// Puts these variables in place. No other thread may run meanwhile.
    pub(crate) fn enter(&self) {
        SHARED.store(detach(SHARED.load(Ordering::Relaxed)), Ordering::Relaxed);
        put_in_place(self.0);
    }

    pub(crate) fn leave(&mut self) {
        self.0 = detach(self.0);
        put_in_place(SHARED.load(Ordering::Relaxed));
    }
}

/// Returns a C string that lives for ever. It ends at the first zero byte.
pub(crate) fn leak_text(text: &OsStr) -> *mut c_char {
    let bytes = text.as_bytes().split(|byte| *byte == 0).next().unwrap_or_default();
    CString::new(bytes).unwrap_or_default().into_raw()
}

/// Returns the address of an array of these strings, which ends with null.
pub(crate) fn leak_array(mut entries: Vec<*mut c_char>) -> usize {
    entries.push(ptr::null_mut());
    entries.leak().as_mut_ptr().expose_provenance()
}

/// Returns the address of a copy of the current array, which is `known` if that is still in place.
fn detach(known: usize) -> usize {
    // SAFETY: only one thread of a run runs at a time.
    if unsafe { environ }.addr() == known { known } else { leak_array(current_entries()) }
}

fn put_in_place(array: usize) {
    // SAFETY: the array is valid for ever, and only one thread of a run runs at a time.
    unsafe { environ = ptr::with_exposed_provenance_mut(array) };
}

fn current_entries() -> Vec<*mut c_char> {
    // SAFETY: the array is null or ends with null, and only one thread of a run runs at a time.
    unsafe {
        let array = environ;
        let entries = (0..).map_while(|index| (!array.is_null()).then(|| array.add(index).read()));
        entries.take_while(|entry| !entry.is_null()).collect()
    }
}
