//! The text formats of Prometheus (0.0.4) and OpenMetrics (1.0.0), without `std`.

use alloc::{
    format,
    string::{String, ToString},
};
use core::{
    fmt::{self, Write},
    time::Duration,
};

use super::{Family, Metrics, Value};

impl fmt::Display for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_blank = |value: &Value| matches!(value, Value::Histogram(histogram) if histogram.count() == 0);
        let mut shown = self.families().filter(|family| !family.samples.values().all(is_blank));
        shown.try_for_each(|family| write_family(f, family, false))
    }
}

impl Metrics {
    /// Returns a page in the text format of OpenMetrics 1.0.
    pub fn to_open_metrics(&self) -> String {
        let mut page = String::new();
        // Writing to a string cannot fail.
        let _ = self.families().try_for_each(|family| write_family(&mut page, family, true));
        page.push_str("# EOF\n");
        page
    }
}

fn write_family(out: &mut dyn Write, Family { name, help, samples }: &Family, is_open_metrics: bool) -> fmt::Result {
    let (described, kind) = match (samples.values().next(), name.strip_suffix("_total")) {
        (Some(Value::Histogram(_)), _) => (*name, "histogram"),
        (_, Some(stem)) => (if is_open_metrics { stem } else { name }, "counter"),
        (_, None) => (*name, "gauge"),
    };
    writeln!(out, "# HELP {described} {}\n# TYPE {described} {kind}", escape(help, is_open_metrics))?;
    for (labels, value) in samples {
        let mut line = |suffix: &str, bound: Option<&str>, value: &dyn fmt::Display| {
            write!(out, "{name}{suffix}")?;
            let mut separator = '{';
            for (key, value) in labels.iter().map(|(key, value)| (*key, &**value)).chain(bound.map(|it| ("le", it))) {
                write!(out, "{separator}{key}=\"{}\"", escape(value, true))?;
                separator = ',';
            }
            writeln!(out, "{} {value}", if separator == ',' { "}" } else { "" })
        };
        match value {
            Value::Count(count) => line("", None, count)?,
            Value::Time(time) => line("", None, &seconds(*time))?,
            Value::Histogram(histogram) => {
                let mut total = 0_u64;
                for (bound, count) in histogram.buckets() {
                    total = total.saturating_add(count);
                    line("_bucket", Some(&bound.map_or_else(|| "+Inf".to_string(), seconds)), &total)?;
                }
                line("_sum", None, &seconds(histogram.sum()))?;
                line("_count", None, &total)?;
            }
        }
    }
    Ok(())
}

/// With at least one decimal, as OpenMetrics demands of a bucket's bound.
fn seconds(time: Duration) -> String {
    let decimals = format!("{:09}", time.subsec_nanos());
    format!("{}.{:0<1}", time.as_secs(), decimals.trim_end_matches('0'))
}

fn escape(text: &str, escapes_quotes: bool) -> String {
    let text = text.replace('\\', "\\\\").replace('\n', "\\n");
    if escapes_quotes { text.replace('"', "\\\"") } else { text }
}
