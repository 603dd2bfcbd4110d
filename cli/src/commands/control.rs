//! `septa members`, `state`, `cache`, `topic` and the other commands for a running node.

use std::{io, path::Path, time::Duration};

use septa_driver::inspect::Call;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::{
    backup,
    inspect::{self, Screen},
};
use crate::{
    args::{CacheCommand, ControlArgs, ControlCommand, StateCommand, TopicCommand, Writes},
    control::{self, MAX_REQUEST_LEN, Outcome, Request},
    escape,
    failure::Failure,
    output::{Output, warn},
    packages::Event,
    settings, shell, small_file,
    table::{self, cell, items},
};

/// Time between two attempts of `ready --wait`.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// Least silence at which a follower gives up. The node shows a sign of life each second.
const MIN_SILENCE: Duration = Duration::from_secs(3);

/// The commands that failures recommend. The node does not know the path by which the user reaches it.
const RECOMMENDED: [&str; 5] =
    ["septa ready --wait", "septa state list", "septa leave", "septa inspect", "septa unban"];

/// Sends a command to the node and prints the response.
pub(crate) async fn run(command: ControlCommand, output: Output) -> Result<(), Failure> {
    let retries = matches!(command, ControlCommand::Ready { wait: true, .. });
    let mut screen = None;
    let backup_file = match &command {
        ControlCommand::State { command: StateCommand::Export { file, force }, .. } => Some((file.clone(), *force)),
        _ => None,
    };
    let (args, request) = match command {
        ControlCommand::Members(control) => (control, Request::Members),
        ControlCommand::State { control, command } => (control, state_request(command)?),
        ControlCommand::Cache { control, cache, command } => (control, cache_request(cache, command)?),
        ControlCommand::Topic { control, command: TopicCommand::Publish { topic, message } } => {
            (control, Request::TopicPublish { topic, message: or_stdin(message)? })
        }
        ControlCommand::Topic { control, command: TopicCommand::Follow { topic, count } } => {
            (control, Request::TopicFollow { topic, count })
        }
        ControlCommand::Ready { control, .. } => (control, Request::Ready),
        ControlCommand::Leave(control) => (control, Request::Leave),
        ControlCommand::Inspect { control, watch, interval } => {
            screen = Some(Screen { output, watch, interval });
            (control, Request::Inspect { call: Call::Report })
        }
        ControlCommand::Ban { control, subject, length } => {
            (control, Request::Inspect { call: Call::Ban(subject, length) })
        }
        ControlCommand::Unban { control, subject } => (control, Request::Inspect { call: Call::Unban(subject) }),
    };
    let socket = settings::socket(args.flags(), !matches!(request, Request::Ready | Request::Inspect { .. }))?;
    let read = async || ask(&socket, &args, &request, retries).await;
    let outcome = match (screen, backup_file) {
        (Some(screen), _) => screen.show(read).await,
        (_, Some((file, force))) => read().await.and_then(|response| backup::write(&file, force, &response, output)),
        _ if matches!(request, Request::TopicFollow { .. }) => {
            follow(&socket, &args, &request, output.lossless()).await
        }
        _ => read().await.and_then(|response| print(&request, response, output)),
    };
    outcome.map_err(|failure| failure.with_options(&RECOMMENDED, &format!("--socket {}", shell::path(&socket))))
}

fn state_request(command: StateCommand) -> Result<Request, Failure> {
    Ok(match command {
        StateCommand::Get { key } => Request::StateGet { key },
        StateCommand::Set { key, value, no_flush } => Request::StateSet { key, value: or_stdin(value)?, no_flush },
        StateCommand::Del { key, no_flush } => Request::StateDel { key, no_flush },
        StateCommand::Flush => Request::StateFlush,
        StateCommand::Export { .. } => Request::StateExport,
        StateCommand::List { prefix } => Request::StateList { prefix: prefix.unwrap_or_default() },
    })
}

fn cache_request(cache: String, command: CacheCommand) -> Result<Request, Failure> {
    Ok(match command {
        CacheCommand::Get { key } => Request::CacheGet { cache, key },
        CacheCommand::Put { key, value, ttl, writes: Writes::Available } => {
            Request::CachePut { cache, key, value: or_stdin(value)?, ttl }
        }
        CacheCommand::Put { key, value, ttl, writes } => {
            Request::CacheWrite { cache, key, value: Some((or_stdin(value)?, ttl)), writes }
        }
        CacheCommand::Del { key, writes: Writes::Available } => Request::CacheDel { cache, key },
        CacheCommand::Del { key, writes } => Request::CacheWrite { cache, key, value: None, writes },
        CacheCommand::Clear => Request::CacheClear { cache },
        CacheCommand::Stats => Request::CacheStats,
    })
}

/// Returns the value, or standard input for `-`.
fn or_stdin(value: String) -> Result<String, Failure> {
    if value != "-" {
        return Ok(value);
    }
    let bytes = small_file::read_from(io::stdin(), MAX_REQUEST_LEN)
        .map_err(|error| Failure::new(format_args!("cannot read standard input: {error}"), "check the value"))?;
    if bytes.is_empty() {
        warn(super::EMPTY_INPUT);
    }
    String::from_utf8(bytes.to_vec()).map_err(|_| Failure::new("the value is not UTF-8 text", "encode it with base64"))
}

async fn ask(socket: &Path, args: &ControlArgs, request: &Request, retries: bool) -> Result<Value, Failure> {
    let mut last = Failure::new(
        format_args!("the node at {} did not answer within {} s", socket.display(), args.timeout.as_secs_f64()),
        match request {
            Request::StateFlush => "see its log for a store that does not respond, or pass a longer --timeout",
            _ => "check that it is not paused, or pass a longer --timeout",
        },
    )
    .with_code(("timed_out", true));
    let attempts = async {
        loop {
            match control::ask(socket, request).await {
                Err(failure) if retries => last = failure,
                outcome => return outcome,
            }
            sleep(RETRY_INTERVAL).await;
        }
    };
    timeout(args.timeout, attempts).await.unwrap_or(Err(last))
}

async fn follow(socket: &Path, args: &ControlArgs, request: &Request, output: Output) -> Result<(), Failure> {
    let mut has_missed = false;
    let show = |event| match event {
        Event::Subscribed => output.json_only(|| json!({ "event": "following" })),
        Event::Message { from, text: Ok(text) } => output.print(
            text.strip_suffix('\n').unwrap_or(&text),
            json!({ "event": "message", "from": from, "value": text }),
        ),
        Event::Message { from, text: Err(base64) } => {
            output.print("(not text)", json!({ "event": "message", "from": from, "base64": base64 }))
        }
        Event::Missed(count) => {
            has_missed = true;
            if output.is_json() {
                output.json_line(json!({ "event": "missed", "count": count }));
            } else {
                warn(format_args!("up to {count} messages were missed here; read faster, or check the network"));
            }
        }
        _ => {}
    };
    match control::converse(socket, request, args.timeout.max(MIN_SILENCE), show).await? {
        Outcome::Answer(_) if has_missed => {
            Err(Failure::new("the output has a gap", "read faster, or check the network").with_code(("lost", true)))
        }
        Outcome::Answer(_) => Ok(()),
        Outcome::Gone(failure) => Err(failure),
    }
}

fn print(request: &Request, response: Value, output: Output) -> Result<(), Failure> {
    let is_missing = response["value"].is_null() && response["base64"].is_null();
    match request {
        Request::StateGet { key } if is_missing => {
            return Err(Failure::missing(format_args!("the state has no text for {key}"), "see septa state list"));
        }
        Request::CacheGet { cache, key } if is_missing => {
            let what = format!("the cache \"{cache}\" has no text for {key}");
            return Err(Failure::missing(what, "it may have expired, or be in another --cache"));
        }
        _ if output.is_json() => output.json_line(response),
        Request::StateGet { .. } | Request::CacheGet { .. } => match response["value"].as_str() {
            Some(value) => output.verbatim(value),
            None => return Err(Failure::new("the value is not UTF-8 text", "--json prints it in base64")),
        },
        Request::Members => {
            let header = ["PEER", "STATUS", "ADDRESS", "ZONE", "VERSION", "META"];
            output.note(table::format(header, items(&response["members"]).map(member_row)));
            items(&response["problems"]).map(cell).for_each(warn);
        }
        Request::StateList { .. } => {
            let row = |entry: &Value| [cell(&entry["key"]), entry["value"].as_str().unwrap_or("(not text)").to_owned()];
            output.note(table::format(["KEY", "VALUE"], items(&response["entries"]).map(row)));
        }
        Request::CacheStats => {
            let counters = fields(&response).filter(|(name, _)| *name != "ok");
            output.note(table::format(["NAME", "VALUE"], counters.map(|(name, value)| [name.clone(), cell(value)])));
        }
        Request::Ready => {
            output.note("ready");
            items(&response["problems"]).map(cell).for_each(warn);
        }
        Request::Leave if response["left"] == false => {
            output.note("the node is in no cluster, so nothing has changed; the process runs until it is stopped");
        }
        Request::Leave => output.note("left; the process runs until it is stopped"),
        Request::Inspect { call: Call::Ban(..) } => {
            let length = response["seconds_left"]
                .as_u64()
                .map_or("until it is unbanned".to_owned(), |left| format!("for {}", inspect::time(left)));
            output.note(format_args!("{} is banned {length}", escape::line(&cell(&response["subject"]))));
            if let Some(error) = response["storage_error"].as_str() {
                warn(format_args!("a restart would end the ban, because it is not stored yet: {error}"));
            } else if response["stored"] == false {
                warn("the ban ends when the node stops, because it has no address book; repeat it after each start");
            }
        }
        Request::Inspect { call: Call::Unban(subject) } => {
            output.note(format_args!("the ban of {subject} is lifted"));
            if let Some(error) = response["storage_error"].as_str() {
                warn(format_args!("a restart would bring the ban back, because the change is not stored yet: {error}"));
            }
            if let Some(wider) = response["covered_by"].as_str() {
                warn(format_args!("the ban of {wider} still covers it"));
            }
        }
        // A write that succeeds prints nothing.
        _ => {}
    }
    Ok(())
}

fn member_row(member: &Value) -> [String; 6] {
    let [peer, status, address, zone, version] =
        ["peer", "status", "address", "zone", "version"].map(|name| cell(&member[name]));
    let address = if member["local"] == true { "local".to_owned() } else { address };
    let labels: Vec<_> = fields(&member["meta"]).map(|(key, value)| format!("{key}={}", cell(value))).collect();
    [peer, status, address, zone, version, labels.join(",")]
}

fn fields(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flatten()
}
