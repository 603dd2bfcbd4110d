//! Puts the events of `tracing` into the log of their host, and warnings on the terminal.

use std::{
    env,
    io::{self, Write},
};

use septa_sim_engine::report;
use tracing::{Dispatch, Level, Metadata, dispatcher, subscriber::NoSubscriber};
use tracing_subscriber::{
    filter::Targets,
    fmt::{self, MakeWriter},
    layer::SubscriberExt,
};

use crate::host::Host;

/// Returns the subscriber for the threads of a run. If the test has installed a global one, that one stays.
pub(crate) fn subscriber() -> Dispatch {
    let installed = dispatcher::get_default(Dispatch::clone);
    if !installed.is::<NoSubscriber>() {
        return installed;
    }

    let lines = fmt::layer().without_time().with_ansi(false).with_writer(Log(report::Level::Info));
    Dispatch::new(tracing_subscriber::registry().with(lines).with(filter()))
}

pub(crate) fn filter() -> Targets {
    let requested =
        env::var("RUST_LOG").ok().filter(|filter| !filter.is_empty()).and_then(|filter| filter.parse().ok());
    // The timeline already shows the connections that Septa would log.
    requested.unwrap_or(Targets::new().with_default(Level::INFO).with_target("septa_", Level::WARN))
}

/// Writes to the terminal itself, because `cargo test` hides what `eprint!` writes in a test that passes.
pub(crate) fn warn(scenario: &str, warning: &str) {
    let _ = io::stderr().write_all(format!("{scenario}: warning: {warning}\n").as_bytes());
}

/// Receives each event in one write.
#[derive(Clone, Copy)]
struct Log(report::Level);

impl MakeWriter<'_> for Log {
    type Writer = Self;

    fn make_writer(&self) -> Self {
        *self
    }

    fn make_writer_for(&self, event: &Metadata<'_>) -> Self {
        if *event.level() <= Level::WARN { Self(report::Level::Warning) } else { *self }
    }
}

impl Write for Log {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if let Some(host) = Host::current() {
            host.log(self.0, String::from_utf8_lossy(line).trim());
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
