//! Writes the log events of Septa's crates to standard error.

pub(crate) mod line;
pub(crate) mod relay;
#[cfg(test)]
mod tests;

use std::{
    str::FromStr,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

use septa_core::node::Component;
use tracing::{Event, Level, Metadata, Subscriber, level_filters::LevelFilter};
use tracing_subscriber::{
    Layer, Registry,
    filter::{Targets, filter_fn},
    layer::{Context, SubscriberExt},
};

use crate::{
    console::{STDERR, WhenFull},
    failure::Failure,
    otlp,
    output::warn,
};
use line::Line;

/// The events of this target say that `--congestion` was refused. Unless they are logged, they are printed as warnings.
const CONGESTION: &str = "septa_driver::congestion";

static IS_ALONE_EXPECTED: AtomicBool = AtomicBool::new(false);

/// The events to log, such as `debug` or `warn,septa_cluster=debug`. The level is `info` unless it is given.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Filter(Targets);

impl Default for Filter {
    fn default() -> Self {
        Self(Targets::new().with_default(LevelFilter::INFO))
    }
}

impl Filter {
    pub(crate) fn off() -> Self {
        Self(Targets::new())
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

/// Logs until the program ends, and exports spans if `otlp` or the environment names a collector.
///
/// Events can occur under a node's lock, so lines are queued, and dropped if the output is not read.
pub(crate) fn start(filter: Filter, otlp: Option<otlp::Endpoint>) -> Result<(), Failure> {
    // A list, because an absent layer in `and_then` turns off the filtered layer beside it.
    let layers = Vec::from_iter([layer(filter, print).boxed()].into_iter().chain(otlp::layer(otlp)?.map(Layer::boxed)));
    let _ = tracing::subscriber::set_global_default(tracing_subscriber::registry().with(layers));
    Ok(())
}

/// Prints only the warnings about the command's options. Does nothing after [`start`].
pub(crate) fn show_warnings() {
    let _ = tracing::subscriber::set_global_default(tracing_subscriber::registry().with(layer(Filter::off(), print)));
}

/// Logs at the level `debug` that the search finds no peer. For a node that was given no address, that is no failure.
pub(crate) fn expect_to_be_alone() {
    IS_ALONE_EXPECTED.store(true, Relaxed);
}

fn is_about_search_for_peers(line: &Line) -> bool {
    line.fields.iter().any(|(name, value)| *name == "component" && *value == Component::Bootstrap.to_string())
}

fn print(line: String) {
    STDERR.print(line, WhenFull::Drop(line::dropped));
}

fn layer(Filter(targets): Filter, print: fn(String)) -> impl Layer<Registry> {
    let has_relay = relay::is_logged();
    let most = targets
        .iter()
        .map(|(_, level)| level)
        .chain(targets.default_level())
        .chain(has_relay.then_some(LevelFilter::DEBUG))
        .fold(LevelFilter::WARN, Ord::max);
    let lines = Lines { targets: targets.clone(), print };
    let is_wanted = move |meta: &Metadata<'_>| {
        // The exporter would repeat its error for each batch. `otlp` reports the first one, with its cause.
        let is_repeated = meta.target().starts_with("opentelemetry") && *meta.level() == Level::ERROR;
        // So would the client of S3 for each retry. The cluster reports the failure as one problem.
        let is_retry = meta.target().starts_with("object_store") && !targets.would_enable(meta.target(), &Level::DEBUG);
        let is_enabled = targets.would_enable(meta.target(), meta.level()) && !is_repeated && !is_retry;
        meta.is_event()
            && (is_enabled || meta.target() == CONGESTION || has_relay && meta.target().starts_with(relay::TARGET))
    };
    lines.with_filter(filter_fn(is_wanted).with_max_level_hint(most))
}

struct Lines {
    targets: Targets,
    print: fn(String),
}

impl<S: Subscriber> Layer<S> for Lines {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let mut line = Line::of(event);
        if IS_ALONE_EXPECTED.load(Relaxed) && is_about_search_for_peers(&line) {
            line.level = Level::DEBUG;
            if !self.targets.would_enable(line.target, &line.level) {
                return;
            }
        }

        if line.target == CONGESTION && !self.targets.would_enable(CONGESTION, &line.level) {
            let cause = line.fields.iter().find_map(|(_, value)| value.as_str()).unwrap_or_default();
            warn(format_args!("{}: {cause}", line.message));
        } else if !line.target.starts_with(relay::TARGET) || relay::admit(&mut line, &self.targets) {
            (self.print)(line.render());
        }
    }
}
