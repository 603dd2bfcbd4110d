//! Exports Septa's spans to an OpenTelemetry collector, by OTLP over HTTP.

#[cfg(feature = "otlp")]
mod client;
#[cfg(feature = "otlp")]
mod export;
#[cfg(feature = "otlp")]
mod variables;

use std::str::FromStr;

use hyper::Uri;

#[cfg(feature = "otlp")]
pub(crate) use export::{configure, flush, layer};
#[cfg(not(feature = "otlp"))]
pub(crate) use without::{configure, flush, layer};

const PATH: &str = "/v1/traces";

/// The URL to which spans are posted.
#[derive(Clone, Debug)]
#[cfg_attr(not(feature = "otlp"), expect(dead_code))]
pub(crate) struct Endpoint(Uri);

impl Endpoint {
    /// Parses a URL that has its whole path.
    fn exact(url: &str) -> Result<Self, String> {
        let uri = url.parse::<Uri>().ok().filter(|uri| uri.host().is_some_and(|host| !host.is_empty()));
        match uri {
            _ if cfg!(not(feature = "otlp")) => Err("this septa was built without the feature otlp".to_owned()),
            _ if url.starts_with("https://") => {
                Err("https is not supported; export to a nearby collector that forwards, such as http://localhost:4318"
                    .to_owned())
            }
            _ if url.contains('@') => Err("put credentials into OTEL_EXPORTER_OTLP_HEADERS".to_owned()),
            _ if url.contains(['?', '#']) => Err("leave out the part from ? or # on".to_owned()),
            // A wrong port would read as none.
            Some(uri)
                if uri.scheme_str() == Some("http")
                    && (uri.port().is_some() || uri.authority().map(|it| it.as_str()) == uri.host()) =>
            {
                Ok(Self(uri))
            }
            _ => Err("write the URL of a collector, such as http://localhost:4318".to_owned()),
        }
    }
}

/// Takes a collector's base URL, the URL for its traces, `HOST:PORT`, a host or a port.
impl FromStr for Endpoint {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let base = text.trim().trim_end_matches('/').trim_end_matches(PATH);
        Self::exact(&match base {
            _ if base.contains("://") => format!("{base}{PATH}"),
            _ if base.parse::<u16>().is_ok() => format!("http://127.0.0.1:{base}{PATH}"),
            _ if base.contains([':', '/']) => format!("http://{base}{PATH}"),
            _ => format!("http://{base}:4318{PATH}"),
        })
    }
}

#[cfg(not(feature = "otlp"))]
mod without {
    use septa_driver::NodeBuilder;
    use tracing_subscriber::layer::Identity;

    use crate::failure::Failure;

    pub(crate) fn layer(_: Option<super::Endpoint>) -> Result<Option<Identity>, Failure> {
        Ok(None)
    }

    pub(crate) fn configure(builder: NodeBuilder) -> NodeBuilder {
        builder
    }

    pub(crate) fn flush() {}
}
