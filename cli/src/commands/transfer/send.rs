//! `septa send`.

use std::{cmp::Ordering, mem};

use septa_driver::offer::{Code, Sending, Stage};
use serde_json::json;

use super::{amount, failure, id, showing, start};
use crate::{
    args::SendArgs,
    bar::Bar,
    commands::{
        relays::{next_limited, path_events},
        source_path,
    },
    context::Context,
    failure::Failure,
    output::{Output, warn},
    own_sockets::own_sockets,
    signals,
};

/// Prints a code, and serves the path until a receiver has it.
pub(crate) async fn run(
    context: &Context,
    SendArgs { path, relays, identity, network }: SendArgs,
) -> Result<(), Failure> {
    let real = source_path::resolve(&path, format_args!("{path:?}"))?;
    // A link keeps its own name, and `.` gets that of the folder.
    let name = path.file_name().or(real.file_name()).unwrap_or_default().to_string_lossy();
    let builder = relays.configure(context.node(context.identity(identity.as_deref())?, None)?);
    let (node, code) = (start(context, builder, &network).await?, Code::generate(context.seed()));
    let (mut paths, relayed) = (path_events(&node), relays.reserve(&node).await?);
    let sending = Sending::open(&node, &code, &name).await.map_err(failure::of_sender)?;
    let sending = if network.no_mdns { sending } else { sending.with_mdns() };

    let name = sending.offer().name;
    // One address through a relay works from everywhere.
    let addresses: Vec<_> = match relayed.first() {
        Some(address) => vec![address.to_string()],
        None => own_sockets(&node).await.iter().map(ToString::to_string).collect(),
    };
    let mut text = format!("To receive {name}, type on the other machine:\n\n");
    if !network.no_mdns && relayed.is_empty() {
        text += &format!("  septa recv {code}\n\nIf that finds no sender:\n\n");
    }
    text.extend(addresses.iter().map(|address| format!("  septa recv {code} {address}\n")));
    context
        .output
        .result(text, json!({ "event": "offered", "code": code.to_string(), "name": name, "addresses": addresses }));

    let mut screen = Screen { output: context.output, bar: Bar::new(context.output), is_ready: false, receivers: 0 };
    let report_relays = async {
        loop {
            warn(format_args!("a receiver cannot be served: {}", next_limited(&node, &mut paths).await));
        }
    };
    let outcome = tokio::select! {
        never = report_relays => never,
        sent = showing(sending.send(&real), || screen.update(&sending)) => Ok(sent.map_err(failure::of_sender)?),
        by = signals::stop_requested() => Err(Failure::stopped(by)),
    };
    screen.bar.clear();
    if outcome.is_err() {
        sending.withdraw().await;
    }
    let (info, id) = (outcome?, id(sending.offer().stage));
    let json = json!({ "ok": true, "event": "sent", "name": name, "id": id, "bytes": info.size, "files": info.files });
    context.output.result(format_args!("Sent {name} ({}).", amount(info)), json);
    Ok(())
}

/// The state that the user was last told.
struct Screen {
    output: Output,
    bar: Bar,
    is_ready: bool,
    receivers: usize,
}

impl Screen {
    fn update(&mut self, sending: &Sending) {
        let (id, size) = match sending.offer().stage {
            Stage::Hashing { done, total } => return self.bar.show("hashing", done, total),
            Stage::Ready { id, size } => (id, size),
            Stage::Withdrawn | Stage::Changed => return,
        };
        if !mem::replace(&mut self.is_ready, true) {
            self.bar.clear();
            self.output.print(
                "Ready. Ctrl-C ends the offer.",
                json!({ "event": "ready", "id": id.to_string(), "bytes": size }),
            );
        }
        let receivers = sending.receivers();
        let news = match mem::replace(&mut self.receivers, receivers.len()).cmp(&receivers.len()) {
            Ordering::Less => Some("A receiver has connected."),
            Ordering::Greater => Some("A receiver has left. The code stays valid."),
            Ordering::Equal => None,
        };
        if let Some(news) = news {
            self.bar.clear();
            self.output.print(news, json!({ "event": "receivers", "count": receivers.len() }));
        }
        if let Some(slowest) = receivers.iter().map(|(_, done)| *done).min() {
            self.bar.show("sending", slowest, size);
        }
    }
}
