//! A command's end of the control socket.

use std::{hint::black_box, io::ErrorKind, path::Path, time::Duration};

use septa_driver::cluster::septa_cluster::snapshots::MAX_SNAPSHOT_LEN;
use serde::{Deserialize, de::IgnoredAny};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::UnixStream,
    time::timeout,
};

use super::{Outcome, Request, json_cost::memory_of};
use crate::{failure::Failure, packages::Event};

/// Maximum length of a response, in bytes. Holds a full state, and stops another program's socket from filling memory.
const MAX_ANSWER_LEN: u64 = 128 << 20;
/// Maximum length of a response with a backup: the longest snapshot in base64, and the rest.
const MAX_BACKUP_LEN: u64 = MAX_SNAPSHOT_LEN / 2 * 3;
/// Maximum length of an event, in bytes. The error about a longer line could take many times its length.
const MAX_EVENT_LEN: usize = 4 << 20;

/// The field that every response has.
#[derive(Deserialize)]
struct Head {
    #[serde(rename = "ok")]
    _ok: IgnoredAny,
}

/// Sends a request to the node at `socket`, and returns its response.
pub(crate) async fn ask(socket: &Path, request: &Request) -> Result<Value, Failure> {
    match converse(socket, request, Duration::MAX, drop).await? {
        Outcome::Answer(response) => Ok(response),
        Outcome::Gone(failure) => Err(failure),
    }
}

/// Sends a request, and hands the events before its response to `hear`. Fails if the node is silent for `idle_timeout`.
pub(crate) async fn converse(
    socket: &Path,
    request: &Request,
    idle_timeout: Duration,
    mut hear: impl FnMut(Event),
) -> Result<Outcome, Failure> {
    let path = socket.display();
    let connected = UnixStream::connect(socket).await.map_err(|error| {
        let hint = match error.kind() {
            ErrorKind::PermissionDenied => "run this command as the node's user",
            ErrorKind::WouldBlock => "the node is overloaded or paused; try again",
            _ => "check that septa node is running with the same --socket or --home, or relay or listen with this --socket",
        };
        Failure::new(format_args!("cannot reach a node at {path}: {error}"), hint)
            .with_code(("unreachable", error.kind() != ErrorKind::PermissionDenied))
    });
    let mut stream = match connected {
        Ok(stream) => BufReader::new(stream),
        Err(failure) => return Ok(Outcome::Gone(failure)),
    };
    // A node that refuses a long request stops reading, and its response explains more than the failed write.
    let _ = stream.write_all(format!("{}\n", json!(request)).as_bytes()).await;
    let max_len = if matches!(request, Request::StateExport) { MAX_BACKUP_LEN } else { MAX_ANSWER_LEN };
    let line = loop {
        let mut line = Vec::new();
        if timeout(idle_timeout, (&mut stream).take(max_len).read_until(b'\n', &mut line)).await.is_err() {
            return Err(Failure::new(
                format_args!("the node at {path} does not answer"),
                "check that it is not paused",
            )
            .with_code(("timed_out", true)));
        }
        if !line.ends_with(b"\n") && (line.len() as u64) < max_len {
            return Ok(Outcome::Gone(
                Failure::new(
                    format_args!("the node at {path} closed the connection without an answer"),
                    "it may have stopped; try again, or ask another member",
                )
                .with_code(("lost", true)),
            ));
        }
        if !line.ends_with(b"\n") {
            return Err(Failure::new(
                format_args!("the answer from {path} exceeds {max_len} bytes"),
                "check that this is the socket of septa node",
            ));
        }
        match Some(&line).filter(|line| line.len() <= MAX_EVENT_LEN).map(|line| serde_json::from_slice(line)) {
            Some(Ok(event)) => hear(event),
            _ => break line,
        }
    };
    let foreign = || {
        Failure::new(
            format_args!("the answer from {path} is not a node's"),
            "check that this is the socket of septa node",
        )
    };
    // Checked first, because a `Value` of another program's JSON can take many times its length.
    if !line.starts_with(b"{") || serde_json::from_slice::<Head>(&line).is_err() {
        return Err(foreign());
    }
    // A failed allocation would abort. A fixed limit would refuse the list of a state with raised limits.
    let (needed, mut block) = (memory_of(&line), Vec::<u8>::new());
    if block.try_reserve_exact(needed).is_err() {
        return Err(Failure::new(
            format_args!("the answer from {path} needs {} MiB, which exceeds the memory limit", needed >> 20),
            "raise the limit of this process, or ask for less",
        ));
    }
    // The compiler would remove an unused allocation.
    drop(black_box(block));
    let response = serde_json::from_slice::<Value>(&line).ok().filter(|response| response["ok"].is_boolean());
    let response = response.ok_or_else(foreign)?;
    let is_unknown = response["error"].as_str().is_some_and(|error| {
        let command = json!(request)["command"].as_str().unwrap_or_default().to_owned();
        error.contains(&format!("unknown variant `{command}`"))
    });
    if is_unknown {
        let what = format!("the node at {path} runs an older version of septa, which lacks this command");
        return Err(Failure::new(what, "update it and restart it").with_code(("unsupported", false)));
    }
    Failure::from_json(&response).map_or(Ok(Outcome::Answer(response)), Err)
}
