//! Posts spans over plain HTTP/1. The exporter's own clients would add HTTP/2, and hide why a request failed.

use std::{
    pin::pin,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

use http_body_util::{BodyExt, Full, Limited};
use hyper::{Request, Response, body::Bytes, client::conn::http1, header::HOST};
use hyper_util::rt::TokioIo;
use opentelemetry_http::{HttpClient, HttpError};
use tokio::{net::TcpStream, runtime::Handle, time::timeout};

use crate::output::warn;

/// Maximum length of a response's body, in bytes. Stops a wrong server from filling the memory.
const MAX_RESPONSE_LEN: usize = 64 << 10;

#[derive(Debug)]
pub(super) struct Client {
    /// The exporter calls from a thread of its own.
    runtime: Handle,
    /// Time for one request. Stops a collector that hangs from ending the export for good.
    timeout: Duration,
    is_failing: AtomicBool,
}

impl Client {
    pub(super) fn new(timeout: Duration) -> Self {
        Self { runtime: Handle::current(), timeout, is_failing: AtomicBool::new(false) }
    }
}

#[async_trait::async_trait]
impl HttpClient for Client {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        let url = request.uri().clone();
        let limit = self.timeout;
        let posted = self.runtime.spawn(async move { timeout(limit, post(request)).await }).await?;
        let posted = posted.unwrap_or_else(|_| Err(format!("no response within {} s", limit.as_secs_f64()).into()));
        let cause = match &posted {
            Ok(response) if response.status().is_success() => None,
            Ok(response) => Some(format!("the status is {}", response.status())),
            Err(error) => Some(error.to_string()),
        };
        match (&cause, self.is_failing.swap(cause.is_some(), Relaxed)) {
            (Some(cause), false) => warn(format_args!(
                "cannot export spans to {url}: {cause}; check that a collector serves OTLP over HTTP there, usually on port 4318"
            )),
            (None, true) => warn("the export of spans works again"),
            _ => {}
        }
        posted
    }
}

async fn post(mut request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
    let url = request.uri().clone();
    let (authority, path) = url.authority().zip(url.path_and_query()).ok_or("the URL has no host")?;
    request.headers_mut().insert(HOST, authority.as_str().parse()?);
    *request.uri_mut() = path.clone().into();
    let socket = TcpStream::connect((authority.host().trim_matches(['[', ']']), url.port_u16().unwrap_or(80))).await?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(socket)).await?;
    let mut exchange = pin!(async {
        let (head, body) = sender.send_request(request.map(Full::new)).await?.into_parts();
        Ok(Response::from_parts(head, Limited::new(body, MAX_RESPONSE_LEN).collect().await?.to_bytes()))
    });
    tokio::select! {
        response = &mut exchange => response,
        // The response can be complete when the collector closes the connection.
        _ = connection => exchange.await,
    }
}
