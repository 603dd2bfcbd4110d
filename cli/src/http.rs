//! A bounded HTTP/1 server for read-only pages. Each connection carries one request.

use std::{
    collections::VecDeque,
    convert::Infallible,
    io, mem,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use futures_util::{FutureExt, future::BoxFuture};
use http_body_util::Full;
use hyper::{
    Method, Request, Response, StatusCode,
    body::{Bytes, Incoming},
    header::{ALLOW, CONTENT_TYPE, HOST, HeaderValue},
    http::uri::Authority,
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::TokioIo;
use septa_core::log;
use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinHandle,
    time,
};

/// Maximum number of connections. Another one closes the oldest, so idle clients can neither use up the node's
/// descriptors nor lock out a probe.
const MAX_CONNECTIONS: usize = 64;
/// Maximum length of a request's head. Stops an endless header from filling the memory. Bodies are not read.
const MAX_HEAD_LEN: usize = 16 << 10;
/// Pause after a failed accept, which usually fails again at once.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);

pub(crate) const TEXT: &str = "text/plain; charset=utf-8";
pub(crate) const JSON: &str = "application/json";
/// The advice for a request that has no [`local_host`].
pub(crate) const USE_LOCAL_HOST: &str = "use 127.0.0.1 or localhost as the host";

pub(crate) type Page = Response<Full<Bytes>>;
type Pages = Arc<dyn Fn(Request<Incoming>) -> BoxFuture<'static, Page> + Send + Sync>;

/// A running server. Dropping it closes the port and all connections.
pub(crate) struct Server {
    addr: SocketAddr,
    _task: Task,
}

impl Server {
    /// Serves `pages`. A connection is closed after `timeout`, whichever end is slow.
    pub(crate) async fn bind<F: Future<Output = Page> + Send + 'static>(
        addr: SocketAddr,
        timeout: Duration,
        pages: impl Fn(Request<Incoming>) -> F + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let listener = TcpListener::bind(addr).await?;
        let pages = Arc::new(move |request| pages(request).boxed());
        Ok(Self { addr: listener.local_addr()?, _task: Task(tokio::spawn(accept(listener, timeout, pages))) })
    }

    /// The address, with its actual port.
    pub(crate) fn local_addr(&self) -> SocketAddr {
        self.addr
    }
}

/// A task that is aborted on drop.
struct Task(JoinHandle<()>);

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

async fn accept(listener: TcpListener, timeout: Duration, pages: Pages) {
    let (mut connections, mut is_failing) = (VecDeque::<Task>::new(), false);
    loop {
        let accepted = listener.accept().await;
        match (&accepted, mem::replace(&mut is_failing, accepted.is_err())) {
            (Err(error), false) => log!(WARN, "cannot accept HTTP connections; check `ulimit -n`", cause = error),
            (Ok(_), true) => log!(INFO, "accepting HTTP connections again"),
            _ => {}
        }
        let Ok((socket, _)) = accepted else {
            time::sleep(ACCEPT_BACKOFF).await;
            continue;
        };
        connections.retain(|task| !task.0.is_finished());
        if connections.len() == MAX_CONNECTIONS {
            connections.pop_front();
        }
        connections.push_back(Task(tokio::spawn(answer(socket, timeout, pages.clone()))));
    }
}

async fn answer(socket: TcpStream, timeout: Duration, pages: Pages) {
    let service = service_fn(move |request| route(request, pages.clone()).map(Ok::<_, Infallible>));
    let mut builder = http1::Builder::new();
    builder.keep_alive(false).half_close(true).max_buf_size(MAX_HEAD_LEN).max_header_size(MAX_HEAD_LEN);
    // A failure concerns only this client, and hyper has told it where that is possible.
    let _ = time::timeout(timeout, builder.serve_connection(TokioIo::new(socket), service)).await;
}

async fn route(request: Request<Incoming>, pages: Pages) -> Page {
    if matches!(*request.method(), Method::GET | Method::HEAD) {
        return pages(request).await;
    }
    let mut refusal = response(StatusCode::METHOD_NOT_ALLOWED, TEXT, "use GET\n");
    refusal.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
    refusal
}

/// Returns the host if it is this machine. Stops a web page from reading a loopback port by DNS rebinding.
pub(crate) fn local_host(request: &Request<Incoming>) -> Option<Authority> {
    let host: Authority = request.headers().get(HOST)?.to_str().ok()?.parse().ok()?;
    let ip = host.host().trim_matches(['[', ']']).parse::<IpAddr>();
    let is_loopback = ip.is_ok_and(|ip| ip.to_canonical().is_loopback());
    (is_loopback || host.host().eq_ignore_ascii_case("localhost")).then_some(host)
}

pub(crate) fn response(status: StatusCode, content_type: &'static str, body: impl Into<Bytes>) -> Page {
    let mut response = Response::new(Full::new(body.into()));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    const NEVER: Duration = Duration::from_secs(3600);
    const GET: &str = "GET /page?query HTTP/1.1\r\n\r\n";

    async fn start(timeout: Duration) -> Server {
        let echo = async |request: Request<_>| response(StatusCode::OK, TEXT, request.uri().path().to_owned());
        Server::bind(([127, 0, 0, 1], 0).into(), timeout, echo).await.unwrap()
    }

    async fn connect(server: &Server) -> TcpStream {
        TcpStream::connect(server.local_addr()).await.unwrap()
    }

    /// Returns what arrives until the server closes or resets the connection.
    async fn send(mut socket: TcpStream, request: &str) -> String {
        let mut answer = Vec::new();
        let _ = socket.write_all(request.as_bytes()).await;
        let _ = time::timeout(Duration::from_secs(60), socket.read_to_end(&mut answer)).await.expect("it closes");
        String::from_utf8(answer).unwrap()
    }

    #[tokio::test]
    async fn only_get_and_head_are_served() {
        let server = start(NEVER).await;
        for (request, status, body) in [
            (GET, "200", "/page"),
            ("HEAD /page HTTP/1.0\r\n\r\n", "200", ""),
            ("POST /page HTTP/1.1\r\ncontent-length: 99999999999\r\n\r\n", "405", "use GET\n"),
            ("\x13/multistream/1.0.0\n", "400", ""),
        ] {
            let answer = send(connect(&server).await, request).await;
            assert_eq!((&answer[9..12], answer.split_once("\r\n\r\n").unwrap().1), (status, body));
        }
    }

    #[tokio::test]
    async fn a_head_is_served_up_to_its_limit() {
        let server = start(NEVER).await;
        for len in [MAX_HEAD_LEN, MAX_HEAD_LEN + 1] {
            let request = format!("{:x<1$}\r\n\r\n", "GET /page HTTP/1.1\r\ncookie: ", len - 4);
            assert_eq!(send(connect(&server).await, &request).await.ends_with("/page"), len == MAX_HEAD_LEN);
        }
    }

    #[tokio::test]
    async fn one_connection_too_many_closes_only_the_oldest() {
        let server = start(NEVER).await;
        let mut idle = Vec::new();
        for _ in 0..=MAX_CONNECTIONS {
            idle.push(connect(&server).await);
        }
        assert_eq!(send(idle.remove(0), "").await, "");
        for socket in idle.into_iter().rev() {
            assert!(send(socket, GET).await.ends_with("/page"));
        }
    }

    #[tokio::test]
    async fn an_unfinished_request_times_out() {
        let server = start(Duration::from_millis(10)).await;
        assert_eq!(send(connect(&server).await, "GET /pa").await, "");
    }
}
