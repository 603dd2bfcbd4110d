//! The node's end of the control socket.

use std::{convert::Infallible, io, mem, time::Duration};

use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::UnixStream,
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{MAX_REQUEST_LEN, Request, Socket, Target};
use crate::{failure::Failure, output::warn};

/// Maximum number of clients served at once; others wait. Stops a script from using up the node's descriptors.
const MAX_CLIENTS: usize = 32;
/// Time for a client to send its request, and again to read the answer. Stops a stuck client from keeping its place.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause after a failure to accept, which would otherwise repeat at once.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Answers clients until the future is dropped.
pub(crate) async fn serve(socket: &Socket, target: &Target) -> Infallible {
    let (mut clients, mut is_failing) = (JoinSet::new(), false);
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
    let answer = async { target.answer(parse(line)?).await }.await.unwrap_or_else(|failure| failure.to_json());
    timeout(CLIENT_TIMEOUT, stream.write_all(format!("{answer}\n").as_bytes())).await?
}

fn parse(line: Vec<u8>) -> Result<Request, Failure> {
    if !line.ends_with(b"\n") {
        return Err(Failure::new(format_args!("the request exceeds {MAX_REQUEST_LEN} bytes"), "store a smaller value"));
    }
    serde_json::from_slice(&line).map_err(|error| {
        Failure::new(
            format_args!("the node does not understand the request: {error}"),
            "use the node's version of septa",
        )
    })
}
