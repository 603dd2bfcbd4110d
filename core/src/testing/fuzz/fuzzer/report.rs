//! The texts with which a check ends.

use alloc::{format, string::String};
use std::{
    env,
    io::{self, Write},
    thread,
};

use super::search::{Finding, Settings};
use crate::testing::fuzz::world::Tally;

/// Messages that must have been read before it counts that none was accepted.
pub(super) const MIN_JUDGED: usize = 100;

pub(super) fn warn(warning: &str) {
    // `cargo test` hides what `eprintln!` writes in a test that passes.
    let _ = writeln!(io::stderr(), "warning from `{}`: {warning}", test_command());
}

/// Warns if a check that has passed may have tested little.
pub(super) fn warn_of_gaps(settings: &Settings, tally: Tally) {
    let format = &settings.rules.format;
    if let Some(values) = &format.values {
        let untested = values.untested().join(", ");
        if !untested.is_empty() {
            warn(&format!("no request had {untested}; add `examples`, or run more seeds"));
        } else if values.has_gaps() && format.samples.is_empty() && tally.refused > tally.accepted / 20 {
            warn("the type has refused many generated values, so parts of it may be untested; add `examples`");
        }
    } else if format.samples.is_empty() && format.dictionary.is_empty() && settings.partner.is_none() {
        warn("the fuzzer has no `samples`, `dictionary` or `partner`, so it may never have sent a valid message");
    } else if !tally.has_accepted_sample && tally.refused_samples >= MIN_JUDGED {
        warn("every sample was refused; a sample is a valid message without its length prefix");
    }
}

pub(super) fn report(input: &str, Finding { cause, story }: &Finding, replay: &str) -> String {
    format!("{input} fails: {cause}\n{story}replay it with\n  {replay}{}", cause.backtrace())
}

/// The command that runs the test of the current thread, as far as it is known.
pub(super) fn test_command() -> String {
    let package = env::var("CARGO_PKG_NAME").map(|name| format!(" -p {name}")).unwrap_or_default();
    let test = thread::current().name().filter(|name| *name != "main").map(|name| format!(" {name}"));
    format!("cargo test{package}{}", test.unwrap_or_default())
}
