//! The tunnel's server restarts, with hyper behind it.
#![cfg(unix)]

use std::{
    convert::Infallible,
    io::{self, BufRead, BufReader},
    net::SocketAddr,
    path::Path,
    process::{Child, Command, Stdio},
    time::Duration,
};

use http_body_util::Full;
use hyper::{Request, Response, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::TokioIo;
use septa::Bytes;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::{mpsc, watch},
    task::JoinSet,
    time::sleep,
};

/// More than all buffers on the way hold.
const DOWNLOAD_LEN: usize = 32 * 1024 * 1024;
/// A silence that a shutdown must not take for the end of a stream.
const WORK_TIME: Duration = Duration::from_secs(3);

/// A process of the tunnel, and the first line that it has printed.
struct Tunnel(Child, String);

impl Tunnel {
    fn start(folder: &Path, arguments: &[&str]) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tunnel"));
        let mut child = command.current_dir(folder).args(arguments).stdout(Stdio::piped()).spawn().unwrap();
        let line = BufReader::new(child.stdout.take().unwrap()).lines().next().expect("it starts").unwrap();
        Self(child, line)
    }
}

impl Drop for Tunnel {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Tells `begun` of each request. Only `/quick` is answered before `has_restarted` is true.
async fn run_backend(listener: TcpListener, begun: mpsc::UnboundedSender<()>, has_restarted: watch::Receiver<bool>) {
    let service = service_fn(move |request: Request<Incoming>| {
        let _ = begun.send(());
        let mut has_restarted = has_restarted.clone();
        async move {
            let body = match request.uri().path() {
                "/download" => vec![b'x'; DOWNLOAD_LEN],
                "/slow" => {
                    has_restarted.wait_for(|it| *it).await.unwrap();
                    sleep(WORK_TIME).await;
                    b"slow".to_vec()
                }
                _ => b"quick".to_vec(),
            };
            Ok::<_, Infallible>(Response::new(Full::new(Bytes::from(body))))
        }
    });
    while let Ok((socket, _)) = listener.accept().await {
        tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(socket), service.clone()));
    }
}

/// Returns the length of the response's body. It reads slowly until the restart.
async fn get(addr: SocketAddr, path: &str, has_restarted: watch::Receiver<bool>) -> io::Result<usize> {
    let mut socket = TcpStream::connect(addr).await?;
    socket.write_all(format!("GET {path} HTTP/1.1\r\nHost: tunnel\r\nConnection: close\r\n\r\n").as_bytes()).await?;

    let mut response = Vec::new();
    while (&mut socket).take(4096).read_buf(&mut response).await? > 0 {
        if !*has_restarted.borrow() {
            sleep(Duration::from_millis(20)).await;
        }
    }
    let end_of_head = response.windows(4).position(|bytes| bytes == b"\r\n\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok(response.len() - end_of_head - 4)
}

#[tokio::test(flavor = "multi_thread")]
async fn no_request_that_has_begun_fails_in_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let backend = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let target = backend.local_addr().unwrap().to_string();
    let (begins, mut begun) = mpsc::unbounded_channel();
    let (restart, has_restarted) = watch::channel(false);
    tokio::spawn(run_backend(backend, begins, has_restarted.clone()));

    let client_id = Tunnel::start(folder.path(), &["id", "client.key"]).1.clone();
    let serve = |listen: &str| Tunnel::start(folder.path(), &["serve", "server.key", listen, &target, &client_id]);
    let mut old_server = serve("tcp://127.0.0.1:0");
    let server_addr = format!("127.0.0.1:{}", old_server.1.split('/').nth(4).unwrap());
    let client = Tunnel::start(folder.path(), &["forward", "client.key", "127.0.0.1:0", &old_server.1]);
    let addr = client.1.parse().unwrap();

    let mut requests = JoinSet::new();
    for (path, len) in [("/slow", 4), ("/download", DOWNLOAD_LEN)].repeat(2) {
        let response = get(addr, path, has_restarted.clone());
        requests.spawn(async move { assert_eq!(response.await.unwrap(), len, "{path}") });
        begun.recv().await.unwrap();
    }

    assert!(Command::new("kill").arg(old_server.0.id().to_string()).status().unwrap().success());
    while TcpStream::connect(&server_addr).await.is_ok() {
        sleep(Duration::from_millis(10)).await;
    }
    let during_restart = tokio::spawn(get(addr, "/quick", has_restarted));
    let _new_server = serve(&format!("tcp://{server_addr}"));
    assert_eq!(during_restart.await.unwrap().unwrap(), 5);
    assert!(old_server.0.try_wait().unwrap().is_none(), "the old server still has work");

    restart.send(true).unwrap();
    requests.join_all().await;
    assert!(old_server.0.wait().unwrap().success());
}
