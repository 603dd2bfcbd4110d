//! Panics that an executor catches on the fuzzer's own thread.
//!
//! A handler's own `catch_unwind` is deliberate, and no failure. Only the backtrace tells the two apart.

use alloc::{
    string::{String, ToString},
    vec::Vec,
};
use core::{cell::RefCell, ptr};
use std::panic::PanicHookInfo;

use super::record::{Panic, place_of};

/// Parts of the names of functions that poll a task and catch its panic. Smol and async-std use `async_task`.
const EXECUTORS: [&str; 4] = ["tokio::runtime::task::", "async_task::", "septa_sim_engine::executor", "remote_handle"];

/// The place of a panic, and the depth of the stack, which stands for its callers. A program has only so many.
type Site = (String, usize);

#[derive(Default)]
struct Caught {
    allowed: Vec<String>,
    /// One panic for each site.
    pending: Vec<(Site, Panic)>,
    /// Sites outside of tasks. Reading the backtrace of each of their panics would be slow.
    deliberate: Vec<Site>,
}

std::thread_local! {
    static CAUGHT: RefCell<Caught> = RefCell::default();
}

/// Starts a run, in which panics with one of the `allowed` texts do not count.
pub(crate) fn begin(allowed: &[String]) {
    CAUGHT.with_borrow_mut(|caught| {
        caught.pending.clear();
        caught.allowed = allowed.to_vec();
    });
}

pub(crate) fn record(info: &PanicHookInfo<'_>) {
    let site = (place_of(info), ptr::from_ref(info).addr());
    CAUGHT.with_borrow_mut(|caught| {
        let is_known = caught.deliberate.contains(&site) || caught.pending.iter().any(|(other, _)| *other == site);
        if is_known {
            return;
        }
        let panic = Panic::new(info);
        if !panic.is_among(&caught.allowed) {
            caught.pending.push((site, panic));
        }
    });
}

/// Returns the first panic of a task since the last call.
pub(crate) fn take() -> Option<Panic> {
    CAUGHT.with_borrow_mut(|caught| {
        for (site, panic) in caught.pending.drain(..) {
            let frames = panic.backtrace.to_string();
            // Without symbols, a false alarm is better than a missed bug.
            let has_symbols = frames.contains("septa_core::");
            if !has_symbols || EXECUTORS.iter().any(|name| frames.contains(name)) {
                return Some(panic);
            }
            caught.deliberate.push(site);
        }
        None
    })
}
