//! Puts the failures of a bucket into words.

use std::{error::Error, iter};

use quick_xml::escape::unescape;

/// Characters of a cause that are reported. A server can send a message of any length.
const MAX_CAUSE_LEN: usize = 300;
/// How the client begins its text about a response that is an error. The status and the body follow.
const REFUSAL: &str = "Server returned non-2xx status code: ";

/// What was asked of the bucket.
#[derive(Clone, Copy, Debug)]
pub(super) enum Action {
    List,
    Get,
    Put,
    Delete,
}

/// Describes a failure. The same fault gives the same text, so that it is reported once.
pub(super) fn explain(url: &str, action: Action, error: &object_store::Error) -> String {
    let (verb, permission) = match action {
        Action::List => ("list", "s3:ListBucket"),
        Action::Get => ("read from", "s3:GetObject"),
        Action::Put => ("write to", "s3:PutObject"),
        Action::Delete => ("delete in", "s3:DeleteObject"),
    };
    let root = root_cause(error);
    let (cause, advice) = match root.strip_prefix(REFUSAL).and_then(|rest| rest.split_once(": ")) {
        Some((status, body)) => refusal(status, body, permission),
        None => (root.clone(), advice_without_response(&root).to_owned()),
    };
    let cause = String::from_iter(cause.chars().filter(|character| !character.is_control()).take(MAX_CAUSE_LEN));
    format!("cannot {verb} {url}: {cause}; {advice}")
}

pub(super) fn root_cause(error: &object_store::Error) -> String {
    iter::successors(Some(error as &dyn Error), |error| (*error).source()).last().unwrap_or(error).to_string()
}

/// The rest of the body has the ids of the request, or is the page of a proxy.
fn refusal(status: &str, body: &str, permission: &str) -> (String, String) {
    let code = element(body, "Code");
    let advice = match (code.as_deref().unwrap_or_default(), status.get(..3).unwrap_or_default()) {
        ("NoSuchBucket", _) => "check the bucket's name, or create it",
        ("InvalidAccessKeyId", _) => "check AWS_ACCESS_KEY_ID, and that it belongs to this server",
        ("SignatureDoesNotMatch", _) => "check AWS_SECRET_ACCESS_KEY",
        ("ExpiredToken" | "InvalidToken" | "TokenRefreshRequired", _) => "renew AWS_SESSION_TOKEN and restart",
        ("AuthorizationHeaderMalformed" | "InvalidRegion", _) => "set AWS_REGION to the bucket's region",
        ("RequestTimeTooSkewed", _) => "set this machine's clock",
        ("QuotaExceeded" | "XMinioStorageFull" | "XMinioAdminBucketQuotaExceeded", _) | (_, "507") => {
            "make room there for one more snapshot"
        }
        ("InvalidObjectState", _) => "restore the snapshot from the archive, and keep lifecycle rules off the prefix",
        ("SlowDown", _) | (_, "429") => "the server throttles requests, so the cluster tries again",
        ("AccessDenied", _) => &format!("allow {permission} for these credentials"),
        (_, "401" | "403") => &format!("check the keys, and allow {permission} for them"),
        (_, status) if status.starts_with('5') => "check the server",
        _ => "check that the bucket exists, and the AWS_* variables",
    };
    let message = element(body, "Message").map(|message| message.trim_end_matches('.').replace("; ", ", "));
    let words = Vec::from_iter([Some(status.to_owned()), code, message].into_iter().flatten());
    (words.join(", "), advice.to_owned())
}

fn advice_without_response(cause: &str) -> &'static str {
    if cause.contains("CaUsedAsEndEntity") {
        "make the server's certificate with `openssl req -addext basicConstraints=CA:FALSE`, and name it in AWS_CA_BUNDLE"
    } else if cause.contains("InvalidContentType") {
        "the server does not speak TLS there, so begin AWS_ENDPOINT_URL with http://, or check its port"
    } else if cause.contains("certificate") {
        "check the server's name and this machine's clock, or name the certificate's authority in AWS_CA_BUNDLE"
    } else if cause.contains("region") {
        "set AWS_REGION to the bucket's region"
    } else {
        "check AWS_ENDPOINT_URL and the network, and that keys are set or the machine has a role"
    }
}

/// Returns the text of the first element with this name.
fn element(xml: &str, name: &str) -> Option<String> {
    let text = xml.split_once(&format!("<{name}>"))?.1.split_once('<')?.0;
    Some(unescape(text).ok()?.trim().to_owned()).filter(|text| !text.is_empty())
}
