//! OpenTelemetry's variables, as far as its SDK does not read them.
//!
//! A value that does not work only gets a warning, because the variables can be meant for other programs.

use std::{env, time::Duration};

use super::Endpoint;
use crate::output::warn;

/// Time for one request, as the specification has it.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// Stands for a timeout of 0, which means none. A longer time could overflow a clock.
const MAX_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 3600);

/// Variables of the specification that have no effect, each with the reason.
const IGNORED: [(&str, &str); 6] = [
    ("OTEL_BSP_EXPORT_TIMEOUT", "set OTEL_EXPORTER_OTLP_TIMEOUT instead"),
    ("OTEL_ATTRIBUTE_COUNT_LIMIT", "set OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT instead"),
    ("OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT", "attributes are never cut"),
    ("OTEL_SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT", "attributes are never cut"),
    ("OTEL_CONFIG_FILE", "only variables are read"),
    ("OTEL_EXPERIMENTAL_CONFIG_FILE", "only variables are read"),
];

/// Variables that the SDK reads, and silently ignores unless they hold a whole number.
const NUMBERS: [&str; 6] = [
    "OTEL_BSP_SCHEDULE_DELAY",
    "OTEL_BSP_MAX_QUEUE_SIZE",
    "OTEL_BSP_MAX_EXPORT_BATCH_SIZE",
    "OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT",
    "OTEL_SPAN_EVENT_COUNT_LIMIT",
    "OTEL_SPAN_LINK_COUNT_LIMIT",
];

const SAMPLERS: [&str; 3] = ["always_on", "always_off", "traceidratio"];

/// How spans are exported.
pub(super) struct Export {
    pub(super) endpoint: Endpoint,
    pub(super) timeout: Duration,
    /// Whether traces continue at peers.
    pub(super) propagates: bool,
}

/// A variable that is set, and not empty.
struct Variable {
    name: String,
    value: String,
}

impl Variable {
    fn get(name: &str) -> Option<Self> {
        let value = env::var_os(name)?.to_string_lossy().trim().to_owned();
        (!value.is_empty()).then(|| Self { name: name.to_owned(), value })
    }

    /// Returns a setting of the exporter. The one for traces overrides that for all signals.
    fn of_exporter(setting: &str) -> Option<Self> {
        Self::get(&format!("OTEL_EXPORTER_OTLP_TRACES_{setting}"))
            .or_else(|| Self::get(&format!("OTEL_EXPORTER_OTLP_{setting}")))
    }

    fn items(&self) -> impl Iterator<Item = String> {
        self.value.split(',').map(|item| item.trim().to_ascii_lowercase()).filter(|item| !item.is_empty())
    }

    fn has(&self, wanted: &str) -> bool {
        self.items().any(|item| item == wanted)
    }

    /// Warns unless all items of the value are `supported`.
    fn allow_only(&self, supported: &[&str], instead: &str) {
        if let Some(item) = self.items().find(|item| !supported.contains(&item.as_str())) {
            warn(format_args!("{}: {item} is not supported; {instead}", self.name));
        }
    }

    fn ignore(&self, why: &str) {
        warn(format_args!("{} is ignored; {why}", self.name));
    }
}

/// Returns the export that `--otlp` or the variables ask for, and warns of each variable that is not followed.
pub(super) fn read(flag: Option<Endpoint>) -> Option<Export> {
    let is_disabled = Variable::get("OTEL_SDK_DISABLED").is_some_and(|disabled| disabled.has("true"));
    if is_disabled && flag.is_none() {
        return None;
    }
    if let Some(exporters) = Variable::get("OTEL_TRACES_EXPORTER") {
        exporters.allow_only(&["otlp", "none"], "spans are exported only by otlp");
    }
    let endpoint = flag.or_else(endpoint)?;

    warn_of_ignored();
    warn_of_malformed();
    let propagates = !Variable::get("OTEL_PROPAGATORS").is_some_and(|propagators| propagators.has("none"));
    Some(Export { endpoint, timeout: timeout(), propagates })
}

fn endpoint() -> Option<Endpoint> {
    let exporters = Variable::get("OTEL_TRACES_EXPORTER");
    if exporters.as_ref().is_some_and(|exporters| !exporters.has("otlp")) {
        return None;
    }
    let Some(Variable { name, value }) = Variable::of_exporter("ENDPOINT") else {
        exporters?.ignore("name a collector with OTEL_EXPORTER_OTLP_ENDPOINT or --otlp");
        return None;
    };

    let endpoint = if Variable::of_exporter("PROTOCOL").is_some_and(|protocol| protocol.has("grpc")) {
        Err("gRPC is not supported; pass the collector's HTTP port, usually 4318, to --otlp".to_owned())
    } else if name.contains("_TRACES_") {
        Endpoint::exact(&value)
    } else {
        value.parse()
    };
    endpoint.map_err(|why| warn(format_args!("no spans are exported to {name}: {why}"))).ok()
}

fn timeout() -> Duration {
    let Some(timeout) = Variable::of_exporter("TIMEOUT") else { return DEFAULT_TIMEOUT };
    match timeout.value.parse() {
        Ok(0) => MAX_TIMEOUT,
        Ok(milliseconds) => Duration::from_millis(milliseconds).min(MAX_TIMEOUT),
        Err(_) => {
            timeout.ignore("write a number of milliseconds, such as 30000");
            DEFAULT_TIMEOUT
        }
    }
}

fn warn_of_ignored() {
    // With gRPC, only `--otlp` leads here, which overrides the protocol on purpose.
    if let Some(protocol) = Variable::of_exporter("PROTOCOL") {
        protocol.allow_only(&["http/protobuf", "grpc"], "spans are sent as http/protobuf");
    }
    if let Some(compression) = Variable::of_exporter("COMPRESSION") {
        compression.allow_only(&["none"], "spans are sent uncompressed");
    }
    if let Some(propagators) = Variable::get("OTEL_PROPAGATORS") {
        // The default has `baggage`, of which this program has none.
        propagators.allow_only(&["tracecontext", "baggage", "none"], "peers get the W3C trace context");
    }
    if let Some(exporters) = Variable::get("OTEL_METRICS_EXPORTER") {
        exporters.allow_only(&["none", "prometheus"], "metrics are served with --http");
    }
    if let Some(exporters) = Variable::get("OTEL_LOGS_EXPORTER") {
        exporters.allow_only(&["none", "console"], "the log goes to standard error");
    }

    for file in ["CERTIFICATE", "CLIENT_CERTIFICATE", "CLIENT_KEY"].into_iter().filter_map(Variable::of_exporter) {
        file.ignore("spans are sent without TLS");
    }
    for (name, why) in IGNORED {
        if let Some(variable) = Variable::get(name) {
            variable.ignore(why);
        }
    }
}

/// The SDK falls back to its default for these, which for a sampler records everything.
fn warn_of_malformed() {
    for number in NUMBERS.into_iter().filter_map(Variable::get) {
        // The SDK does not trim the value.
        if env::var(&number.name).ok().and_then(|text| text.parse::<u64>().ok()).is_none() {
            number.ignore("write a whole number");
        }
    }

    if let Some(sampler) = Variable::get("OTEL_TRACES_SAMPLER") {
        let kind = sampler.value.strip_prefix("parentbased_").unwrap_or(&sampler.value);
        let ratio = env::var("OTEL_TRACES_SAMPLER_ARG").ok().and_then(|text| text.parse::<f64>().ok());
        if !SAMPLERS.contains(&kind) {
            sampler.ignore("write always_on, always_off or traceidratio, with or without parentbased_ in front");
        } else if kind == "traceidratio" && ratio.is_none() {
            sampler.ignore("set OTEL_TRACES_SAMPLER_ARG to a share such as 0.01");
        }
    }
    // The value is not printed, because it usually holds a token.
    if let Some(headers) = Variable::of_exporter("HEADERS")
        && headers.items().any(|item| item.split_once('=').is_none_or(|(name, _)| name.trim().contains([':', ' '])))
    {
        warn(format_args!("{} has a header that is not sent; write name=value,name=value", headers.name));
    }
}
