//! Bounds the responses of a server, and lets a listing through that has keys which the client would refuse.

use async_trait::async_trait;
use http_body_util::{BodyExt, Limited};
use object_store::{
    ClientOptions,
    client::{
        HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService, ReqwestConnector,
    },
    path::Path,
};
use quick_xml::escape::{escape, unescape};

/// Maximum length of an error, or of a page of a listing, in bytes. Stops an endless one from filling memory.
pub(super) const MAX_TEXT_LEN: usize = 16 << 20;

#[derive(Debug)]
pub(super) struct Connector;

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Service(ReqwestConnector::default().connect(options)?)))
    }
}

#[derive(Debug)]
struct Service(HttpClient);

#[async_trait]
impl HttpService for Service {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let is_listing = request.uri().query().is_some_and(|query| query.contains("list-type="));
        let response = self.0.execute(request).await?;
        if response.status().is_success() && !is_listing {
            return Ok(response);
        }
        let (head, body) = response.into_parts();
        let body = Limited::new(body, MAX_TEXT_LEN).collect().await;
        let body = body.map_err(|error| HttpError::new_boxed(HttpErrorKind::Decode, error))?.to_bytes();
        let mut text = String::from_utf8_lossy(&body).into_owned();
        if head.status.is_success() {
            text = quote_odd_keys(&quote_odd_keys(&text, "<Key>"), "<Prefix>");
        }
        Ok(HttpResponse::from_parts(head, text.into()))
    }
}

/// S3 allows `//`, `..` and control characters in a key, and one such key makes the client refuse the whole listing.
///
/// In quotes it is a valid name, but not that of a snapshot, so it is reported as skipped.
fn quote_odd_keys(xml: &str, tag: &str) -> String {
    let mut parts = xml.split(tag);
    let mut result = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (key, rest) = part.split_at(part.find('<').unwrap_or(part.len()));
        result.push_str(tag);
        if unescape(key).is_ok_and(|key| Path::parse(key).is_ok()) {
            result.push_str(key);
        } else {
            result.push_str(&escape(format!("odd key '{}'", key.escape_debug()).replace('/', "%2F")));
        }
        result.push_str(rest);
    }
    result
}
