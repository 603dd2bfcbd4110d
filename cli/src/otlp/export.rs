//! Connects Septa's spans with the exporter.

use std::{env, sync::OnceLock, time::Duration};

use opentelemetry::{Key, trace::TracerProvider};
use opentelemetry_otlp::{Protocol, SpanExporter, WithExportConfig, WithHttpConfig};
use opentelemetry_sdk::{Resource, trace::SdkTracerProvider};
use septa_core::trace::Propagator;
use septa_driver::NodeBuilder;
use tracing::Level;
use tracing_subscriber::{Layer, Registry, filter::filter_fn};

use super::{Endpoint, client::Client};
use crate::{failure::Failure, output::warn, signals};

/// Time for exporting the last spans. Stops a collector that hangs from keeping the process alive.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

static PROVIDER: OnceLock<SdkTracerProvider> = OnceLock::new();

/// Starts the export, if `endpoint` or the environment names a collector. Must be called within a tokio runtime.
pub(crate) fn layer(endpoint: Option<Endpoint>) -> Result<Option<impl Layer<Registry>>, Failure> {
    let Some(Endpoint(uri)) = endpoint.or_else(from_environment) else { return Ok(None) };
    let exporter = SpanExporter::builder()
        .with_http()
        .with_protocol(Protocol::HttpBinary)
        .with_endpoint(uri.to_string())
        .with_http_client(Client::new())
        .build()
        .map_err(|error| {
            Failure::usage(format_args!("cannot export spans: {error}")).with_hint("check the OTEL_ variables")
        })?;
    let name = Resource::builder().build().get(&Key::new("service.name"));
    let resource = match name {
        Some(name) if !name.as_str().starts_with("unknown_service") => Resource::builder(),
        _ => Resource::builder().with_service_name("septa"),
    };
    let provider = SdkTracerProvider::builder().with_resource(resource.build()).with_batch_exporter(exporter).build();
    let layer = tracing_opentelemetry::layer().with_tracer(PROVIDER.get_or_init(|| provider).tracer("septa"));
    let layer = layer.with_location(false).with_threads(false).with_tracked_inactivity(false);
    signals::extend_grace(FLUSH_TIMEOUT);
    let spans = filter_fn(|meta| meta.is_span() && meta.target() == "septa_trace").with_max_level_hint(Level::DEBUG);
    Ok(Some(layer.with_filter(spans)))
}

/// A value that does not work only gets a warning, because the variables can be meant for other programs.
fn from_environment() -> Option<Endpoint> {
    let get = |name| env::var(name).ok().map(|text| text.trim().to_owned()).filter(|text| !text.is_empty());
    let is = |name, value| get(name).is_some_and(|text| text.eq_ignore_ascii_case(value));
    if is("OTEL_SDK_DISABLED", "true") || is("OTEL_TRACES_EXPORTER", "none") {
        return None;
    }
    let [of_traces, base] = ["OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "OTEL_EXPORTER_OTLP_ENDPOINT"];
    let (name, endpoint) = match get(of_traces) {
        Some(url) => (of_traces, Endpoint::exact(&url)),
        None => (base, get(base)?.parse()),
    };
    let protocol = get("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL").or_else(|| get("OTEL_EXPORTER_OTLP_PROTOCOL"));
    let endpoint = match protocol.as_deref() {
        Some("grpc") => {
            Err("gRPC is not supported; pass the collector's HTTP port, usually 4318, to --otlp".to_owned())
        }
        _ => endpoint,
    };
    endpoint.map_err(|why| warn(format_args!("no spans are exported to {name}: {why}"))).ok()
}

/// Lets traces continue at the node's peers, if spans are exported.
pub(crate) fn configure(builder: NodeBuilder) -> NodeBuilder {
    if PROVIDER.get().is_some() { builder.propagate_traces(Propagator::opentelemetry()) } else { builder }
}

/// Exports the spans that wait. Blocks, and needs the runtime to be running.
pub(crate) fn flush() {
    if PROVIDER.get().is_some_and(|provider| provider.shutdown_with_timeout(FLUSH_TIMEOUT).is_err()) {
        warn("the last spans were not exported; check the collector");
    }
}
