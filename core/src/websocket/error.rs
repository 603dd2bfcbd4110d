//! Why a WebSocket failed.

use alloc::string::String;

/// Why a WebSocket did not open, or broke.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The server responded with this HTTP status instead of 101.
    #[error("the server refused the WebSocket with HTTP status {}; {}", .0, advice(*.0))]
    Status(u16),
    /// The server closed the socket before it responded.
    #[error("the server closed the socket without a response; {}", self.advice())]
    NoResponse,
    /// The other end sent something else than HTTP.
    #[error("the other end does not speak WebSocket: {0}")]
    NotHttp(&'static str),
    /// The HTTP head is too long, or is no valid upgrade.
    #[error("no WebSocket upgrade: {0}")]
    Upgrade(&'static str),
    /// The page is not of an [allowed origin](super::Config::allowed_origins).
    #[error("the origin {0:?} is not allowed; {advice}", advice = self.advice())]
    Origin(String),
    /// A frame breaks this rule. Frames are not authenticated, so the network can be the cause.
    #[error("invalid WebSocket frame: {0}")]
    Frame(&'static str),
    /// The TLS of `/tls/ws` failed.
    #[error("the TLS of the WebSocket failed: {0}")]
    Tls(String),
}

crate::error_hints!(Error {
    Self::NoResponse => "that port lacks this transport, or turns this node away",
    Self::Status(status) => advice(*status),
    Self::Origin(_) => "name the site in `allowed_origins`, or with `--allow-origin`",
});

fn advice(status: u16) -> &'static str {
    match status {
        300..400 => "redirects are not followed, so dial their target, which is often /tls/ws",
        400 => "check whether the port needs /tls/ws, and that a proxy passes on the headers Upgrade and Connection",
        401 | 403 => "it does not admit this client",
        426 => "a proxy must use HTTP/1.1, and pass on the headers Upgrade and Connection",
        429 | 503 => "it is busy or at a limit, so try again later",
        502 | 504 => "its proxy cannot reach the node",
        _ => "check the name, the port and the path",
    }
}

crate::error_codes!(Error {
    Self::Status(401 | 403) | Self::Origin(_) => ("denied", true),
    Self::Status(429) => ("rate_limited", true),
    Self::Status(503) => ("overloaded", true),
    Self::Status(500..) | Self::NoResponse | Self::Frame(_) => ("lost", true),
    Self::Status(_) | Self::NotHttp(_) | Self::Upgrade(_) | Self::Tls(_) => ("protocol_violation", false),
});
