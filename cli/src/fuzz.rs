//! The fuzz targets of the program. `fuzz/lib.rs` includes this file and those that it needs.

use std::fmt::Display;

use septa_core::testing::fuzz::Target;

use crate::{commands::chat, monitor, packages, settings};

const KIB: usize = 1024;

/// Each limit is for an input of 4 KiB, which in a crate can inflate to the longest manifest.
pub(crate) const TARGETS: &[Target] = &[
    Target { name: "accept_header", run: monitor::fuzz::accept_header, max_heap: 256 * KIB },
    Target { name: "address_book", run: address_book, max_heap: 512 * KIB },
    Target { name: "authorized_keys", run: chat::fuzz::authorized_keys, max_heap: 512 * KIB },
    Target { name: "chat_keys", run: chat::fuzz::chat_keys, max_heap: 512 * KIB },
    Target { name: "chat_message", run: chat::fuzz::chat_message, max_heap: 128 * KIB },
    Target { name: "crate_file", run: packages::fuzz::crate_file, max_heap: 64 * 1024 * KIB },
    Target { name: "lock_file", run: packages::fuzz::lock_file, max_heap: 4 * 1024 * KIB },
    Target { name: "settings_file", run: settings::fuzz::settings_file, max_heap: 4 * 1024 * KIB },
];

/// The entries that were read survive a round trip, and errors are short.
fn address_book(data: &[u8]) {
    septa_driver::storage::fuzz::address_book(data).iter().for_each(assert_short);
}

/// Asserts that an error is one line, and quotes little of its input.
pub(crate) fn assert_short(error: impl Display) {
    let error = error.to_string();
    assert!(error.chars().count() < 600 && !error.contains('\n'), "{error}");
}

#[cfg(test)]
#[path = "../../capi/testing/counting_allocator.rs"]
#[allow(dead_code, unreachable_pub, reason = "the benchmarks use the rest")]
mod counting_allocator;

#[cfg(test)]
#[path = "../../fuzz/corpus.rs"]
mod corpus;

#[cfg(test)]
#[global_allocator]
pub(crate) static ALLOCATOR: counting_allocator::CountingAllocator = counting_allocator::CountingAllocator;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_committed_input_keeps_the_promises_of_its_target() {
        for target in TARGETS {
            for input in corpus::inputs(target.name) {
                // Shown by the test runner only if an input fails.
                println!("{}", input.place);
                target.check(&input.bytes, &ALLOCATOR);
            }
        }
    }
}
