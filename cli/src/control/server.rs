//! The node's end of the control socket.

use std::{convert::Infallible, io, mem, pin::pin, sync::Arc, time::Duration};

use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::UnixStream,
    sync::oneshot,
    task::{JoinHandle, JoinSet},
    time::{sleep, timeout},
};

use super::{MAX_REQUEST_LEN, Request, Socket, Target, json_cost::memory_of};
use crate::{
    escape,
    failure::Failure,
    output::warn,
    packages::{Event, Events},
};

/// Maximum number of clients served at once; others wait. Stops a script from using up the node's descriptors.
const MAX_CLIENTS: usize = 32;
/// Maximum memory of a parsed request, in bytes. Stops nested lists from filling the memory of the node.
const MAX_REQUEST_MEMORY: usize = 64 << 20;
/// Time for a client to send its request, and again to read the response. Stops a stuck client from keeping its place.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause after a failure to accept, which would otherwise repeat at once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Time without an event after which a call for packages shows a sign of life.
const HEARTBEAT: Duration = Duration::from_secs(1);

/// Answers clients in the background. Dropping it frees the socket.
pub(crate) struct Server {
    _socket: Arc<Socket>,
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl Server {
    pub(crate) fn start(socket: Socket, target: Target) -> Self {
        let (socket, (stop, stopped)) = (Arc::new(socket), oneshot::channel());
        let held = socket.clone();
        let task = tokio::spawn(async move {
            let mut clients = JoinSet::new();
            tokio::select! {
                never = serve(&socket, &target, &mut clients) => match never {},
                _ = stopped => clients.shutdown().await,
            }
        });
        Self { _socket: held, running: Some((stop, task)) }
    }

    /// Drops all clients and accepts no more, but keeps the socket.
    pub(crate) async fn stop(&mut self) {
        if let Some((stop, task)) = self.running.take() {
            drop(stop);
            let _ = task.await;
        }
    }
}

async fn serve(socket: &Socket, target: &Target, clients: &mut JoinSet<io::Result<()>>) -> Infallible {
    let mut is_failing = false;
    loop {
        if clients.len() == MAX_CLIENTS {
            clients.join_next().await;
        }
        match socket.listener.accept().await {
            Ok((stream, _)) => {
                if mem::take(&mut is_failing) {
                    warn("the control socket works again");
                }
                clients.spawn(serve_client(stream, target.clone()));
            }
            Err(error) => {
                if !mem::replace(&mut is_failing, true) {
                    warn(format_args!("the control socket does not work: {error}; check the limits of this process"));
                }
                sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

async fn serve_client(mut stream: UnixStream, target: Target) -> io::Result<()> {
    let mut line = Vec::new();
    let mut reader = BufReader::new((&mut stream).take(MAX_REQUEST_LEN as u64));
    timeout(CLIENT_TIMEOUT, reader.read_until(b'\n', &mut line)).await??;
    // The client gave up, perhaps while this process was paused. Its write must not overrule those made since.
    // This asks the kernel, because tokio's `try_read` can answer from outdated readiness.
    let mut stream = stream.into_std()?;
    if matches!(io::Read::read(&mut stream, &mut [0]), Ok(0)) {
        return Ok(());
    }
    let mut stream = UnixStream::from_std(stream)?;
    let (request, (events, mut news)) = (parse(line), Events::channel());
    let is_follower = matches!(request, Ok(Request::TopicFollow { .. }));
    let is_long = is_follower || matches!(request, Ok(Request::Packages { .. }));
    // A slow follower misses messages instead. Followers have their own limit.
    let write_timeout = if is_follower { Duration::MAX } else { CLIENT_TIMEOUT };
    let mut response = pin!(async { target.answer(request?, &events).await });
    let response = loop {
        let event = tokio::select! {
            response = &mut response => break response,
            Some(event) = news.recv() => event,
            () = sleep(HEARTBEAT), if is_long => Event::Heartbeat,
            // Ctrl-C in the client cancels its call.
            _ = stream.read_u8(), if is_long => return Ok(()),
        };
        send(&mut stream, json!(event), write_timeout).await?;
    };
    while let Ok(event) = news.try_recv() {
        send(&mut stream, json!(event), write_timeout).await?;
    }
    send(&mut stream, response.unwrap_or_else(|failure| failure.to_json()), write_timeout).await
}

async fn send(stream: &mut UnixStream, line: Value, write_timeout: Duration) -> io::Result<()> {
    timeout(write_timeout, stream.write_all(format!("{line}\n").as_bytes())).await?
}

fn parse(line: Vec<u8>) -> Result<Request, Failure> {
    if !line.ends_with(b"\n") {
        return Err(Failure::new(format_args!("the request exceeds {MAX_REQUEST_LEN} bytes"), "store a smaller value")
            .with_code(("too_long", false)));
    }
    if memory_of(&line) > MAX_REQUEST_MEMORY {
        let what = format!("the request would take more than {} MiB of memory", MAX_REQUEST_MEMORY >> 20);
        return Err(Failure::new(what, "send fewer values at a time").with_code(("too_long", false)));
    }
    serde_json::from_slice(&line).map_err(|error| {
        Failure::new(
            format_args!("the node does not understand the request: {}", escape::excerpt(error)),
            "use the node's version of septa",
        )
        .with_code(("unsupported", false))
    })
}
