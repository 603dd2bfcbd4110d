//! Compares a default as the docs state it with a value as `Debug` prints it.

use std::{any::type_name, fmt::Debug, thread, time::Duration};

/// A configuration with its defaults.
pub(super) struct Value {
    /// The path of its type.
    pub(super) path: &'static str,
    constructor: &'static str,
    debug: String,
}

impl Value {
    pub(super) fn of<T: Default + Debug>() -> Self {
        Self::new("default", &T::default())
    }

    pub(super) fn new<T: Debug>(constructor: &'static str, value: &T) -> Self {
        Self { path: type_name::<T>(), constructor, debug: format!("{value:?}") }
    }

    /// Returns the outermost field with this name. A builder can keep a setting in a nested builder.
    pub(super) fn field(&self, name: &str) -> Option<&str> {
        let label = format!(" {name}: ");
        let starts = self.debug.match_indices(&label).map(|(at, _)| at + label.len());
        let rest = &self.debug[starts.min_by_key(|at| depth(&self.debug[..*at]))?..];
        let (end, _) = rest.match_indices([',', '}']).find(|(at, _)| depth(&rest[..*at]) == 0)?;
        Some(rest[..end].trim_end())
    }

    /// Whether `link` names the constructor of this value.
    fn is_named(&self, link: &str) -> bool {
        link.ends_with(&format!("{}::{}", last_segment(self.path), self.constructor))
    }
}

/// Whether `stated` describes `actual`. Links to constructors are looked up in `values`.
pub(super) fn agrees(stated: &str, actual: &str, values: &[Value]) -> bool {
    let stated = stated.trim_matches('`');
    if stated == "none" {
        return ["None", "[]", "{}", "ProtocolSet({})"].contains(&actual);
    }
    if let Some((_, printed)) = [("empty", "\"\""), ("zero", "0ns")].iter().find(|(word, _)| *word == stated) {
        return actual == *printed;
    }
    if stated == "no limit" {
        return actual == usize::MAX.to_string();
    }
    if stated == "one per core" {
        return actual == thread::available_parallelism().map_or(1, usize::from).to_string();
    }
    let actual = actual.strip_prefix("Some(").and_then(|inner| inner.strip_suffix(')')).unwrap_or(actual);
    if let Some((link, _)) = stated.strip_prefix("[`").and_then(|rest| rest.split_once("`]")) {
        return last_segment(link) == actual
            || values.iter().any(|value| value.is_named(link) && value.debug == actual);
    }
    let expected = quantity(stated).unwrap_or_else(|| stated.replace("VERSION", env!("CARGO_PKG_VERSION")));
    // A text can have a type of its own.
    expected == actual.trim_matches('"') || actual.ends_with(&format!("({expected:?})"))
}

/// Formats a number with an optional unit as `Debug` would.
fn quantity(stated: &str) -> Option<String> {
    let (number, unit) = stated.split_once(' ').unwrap_or((stated, ""));
    let number: u64 = number.replace(',', "").parse().ok()?;
    let time = |millis| format!("{:?}", Duration::from_millis(number * millis));
    Some(match unit {
        "" | "bytes" => number.to_string(),
        "KiB" => (number << 10).to_string(),
        "MiB" => (number << 20).to_string(),
        "GiB" => (number << 30).to_string(),
        "TiB" => (number << 40).to_string(),
        "ms" => time(1),
        "s" => time(1000),
        "min" => time(60_000),
        "h" => time(3_600_000),
        "days" => time(86_400_000),
        _ => return None,
    })
}

/// Number of brackets that are open at the end of `text`.
fn depth(text: &str) -> usize {
    text.matches(['(', '[', '{']).count() - text.matches([')', ']', '}']).count()
}

fn last_segment(path: &str) -> &str {
    path.rsplit("::").next().unwrap()
}
