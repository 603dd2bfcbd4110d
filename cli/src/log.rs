//! Writes the log events of Septa's crates to standard error.

#[cfg(test)]
mod tests;

use std::{io, str::FromStr};

use tracing::{Subscriber, level_filters::LevelFilter};
use tracing_subscriber::{Layer, filter::Targets, fmt};

use crate::{
    console::{STDERR, WhenFull},
    escape, output,
    settings::advice,
};

/// The events to log, such as `debug` or `warn,septa_cluster=debug`. The level is `info` unless it is given.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Filter(Targets);

impl Default for Filter {
    fn default() -> Self {
        Self(Targets::new().with_default(LevelFilter::INFO))
    }
}

/// The parser of [`Targets`] takes a misspelt level for a module, and then logs nothing.
impl FromStr for Filter {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut directives = text.split(',').filter(|directive| !directive.trim().is_empty());
        directives.try_fold(Self::default(), |Self(targets), directive| {
            Ok(Self(match directive.split_once('=') {
                Some((module, name)) => targets.with_target(module.trim().replace('-', "_"), level(name)?),
                None => targets.with_default(level(directive)?),
            }))
        })
    }
}

fn level(name: &str) -> Result<LevelFilter, String> {
    let name = name.trim();
    let level = if name.eq_ignore_ascii_case("warning") { Some(LevelFilter::WARN) } else { name.parse().ok() };
    level.filter(|_| !name.is_empty()).ok_or_else(|| {
        format!("{name:?} is not a level: use off, error, warn, info or debug, or a list like warn,septa_cluster=debug")
    })
}

/// Logs until the program ends. Later calls do nothing.
///
/// Events can occur under a node's lock, so lines are queued, and dropped if the output is not read.
pub(crate) fn start(filter: Filter) {
    let print = |line| STDERR.print(line, WhenFull::Drop(output::dropped));
    let _ = tracing::subscriber::set_global_default(subscriber(filter, print));
}

fn subscriber(filter: Filter, print: fn(String)) -> impl Subscriber {
    let layer = fmt::layer().with_writer(move || Lines(print));
    layer.and_then(filter.0).with_subscriber(tracing_subscriber::registry())
}

/// Receives each event in one write.
struct Lines(fn(String));

impl io::Write for Lines {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        // Other crates, such as the resolver, do not escape what they log.
        self.0(escape::line(&advice(String::from_utf8_lossy(event).trim_end())));
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
