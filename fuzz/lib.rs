//! Code shared by the fuzz targets. Their bodies are in `testing::fuzz` of the pure crates, and beside the readers
//! of files.
#![allow(dead_code, unused_imports, reason = "the included files of the program have more than their readers")]

#[path = "../capi/testing/counting_allocator.rs"]
mod counting_allocator;

// The program has no library, so its readers are compiled again, under the names by which they import each other.
#[path = "../cli/src"]
mod program {
    pub(crate) mod escape;
    pub(crate) mod failure;
    pub(crate) mod fuzz;
    pub(crate) mod small_file;
    pub(crate) mod toml_limits;
    pub(crate) mod whole_file;

    pub(crate) mod args {
        pub(crate) mod address;
        mod nick;
        mod node;
        pub(crate) mod quantity;
        pub(crate) use nick::nick;
        pub(crate) use node::{SETTINGS, Setting};
    }

    pub(crate) mod commands {
        pub(crate) mod chat {
            mod authorized_keys;
            mod editor;
            pub(crate) mod fuzz;
            mod input;
            mod wire;
        }
    }

    pub(crate) mod monitor {
        mod accept;
        pub(crate) mod fuzz;
    }

    pub(crate) mod packages {
        mod call;
        mod crate_file;
        pub(crate) mod fuzz;
        mod index_line;
        mod lock_file;
        mod text;
        mod toml_file;
        use self::{call::Entry, crate_file::Crate, lock_file::LockFile, text::Text};
    }

    pub(crate) mod settings {
        mod advice;
        mod file;
        pub(crate) mod fuzz;
        mod names;
        pub(crate) use advice::advice;
    }

    /// `failure` needs only this type, and the real module would bring the terminal with it.
    pub(crate) mod signals {
        pub(crate) enum Stop {
            Signal,
            ReaderGone,
        }
    }
}
use program::*;

pub use counting_allocator::CountingAllocator;
pub use libfuzzer_sys::fuzz_target;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// Runs the target `name` on `data` and measures its heap usage.
pub fn check(name: &str, data: &[u8]) {
    let mut targets = septa_core::testing::fuzz::TARGETS
        .iter()
        .chain(septa_mesh::testing::fuzz::TARGETS)
        .chain(septa_cluster::testing::fuzz::TARGETS)
        .chain(septa_nat::testing::fuzz::TARGETS)
        .chain(septa_quic::testing::fuzz::TARGETS)
        .chain(septa_tls::testing::fuzz::TARGETS)
        .chain(fuzz::TARGETS);
    targets.find(|target| target.name == name).expect("a listed target").check(data, &ALLOCATOR);
}

/// Defines the fuzzer's entry point for the named target.
#[macro_export]
macro_rules! target {
    ($name:ident) => {
        $crate::fuzz_target!(|data: &[u8]| $crate::check(stringify!($name), data));
    };
}
