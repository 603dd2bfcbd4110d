//! `septa send`.

use std::{cmp::Ordering, mem, sync::Arc};

use septa_core::{Multiaddr, multiaddr::notation::over_other_transport};
use septa_driver::{
    content::{ContentError, Info},
    offer::{Code, Notice, OfferError, Sending, Stage},
};
use serde_json::json;

use super::{
    amount,
    excludes::Excludes,
    failure,
    filter::Filter,
    id,
    pipe::Spool,
    showing,
    sources::{self, Source},
    start,
};
use crate::{
    args::SendArgs,
    bar::Bar,
    commands::relays::{next_limited, path_events},
    context::{Context, FALLBACK},
    failure::Failure,
    output::{Output, warn},
    own_sockets::all_addresses,
    port_map, signals,
};

/// Prints a code, and serves the paths until a receiver has them.
pub(crate) async fn run(
    context: &Context,
    SendArgs { paths, exclude, relays, identity, network }: SendArgs,
) -> Result<(), Failure> {
    let mut excludes = Excludes::new(&exclude)?;
    let tell =
        |Source { typed, name, .. }: &Source| warn(format_args!("{typed:?} is sent as {name:?}, a name of its own"));
    let sources = sources::find(&paths, &mut excludes, tell)?;
    let filter = Arc::new(Filter::new(excludes));
    let name = match (sources[0].name.to_string_lossy(), sources.len() - 1) {
        (name, 0) => name.into_owned(),
        (name, more) => format!("{} and {more} more", name.trim_start_matches('.')),
    };
    let builder = relays.configure(context.node(context.identity(identity.as_deref())?, None)?);
    let builder = builder.transport_fallback(FALLBACK);
    let (node, code) = (start(context, builder, &network).await?, Code::generate(context.seed()));
    let (mut paths, relayed) = (path_events(&node), relays.reserve(&node).await?);
    let mapped = port_map::addresses(&node).await?;
    let sending = Sending::open(&node, &code, &name).await.map_err(failure::of_sender)?;
    let sending = if network.no_mdns { sending } else { sending.with_mdns() };

    let name = sending.offer().name;
    let addresses = lines(if relayed.is_empty() { all_addresses(&node).await } else { relayed.clone() });
    let key = crate::shell::swarm_key_option();
    // Other users of a machine can read the arguments of a program, but `echo` is a part of the shell.
    let command = format!("echo {code} | septa recv");
    let mut text = format!("To receive {name}, type on the other machine:\n\n");
    if !network.no_mdns && relayed.is_empty() && mapped.is_empty() {
        text += &format!("  {command}{key}\n\nIf that finds no sender:\n\n");
    }
    text.extend(addresses.iter().map(|address| format!("  {command} {address}{key}\n")));
    context
        .output
        .result(text, json!({ "event": "offered", "code": code.to_string(), "name": name, "addresses": addresses }));

    let (output, bar) = (context.output, Bar::new(context.output));
    let mut screen =
        Screen { output, bar, filter: Some(filter.clone()), is_ready: false, is_delivered: false, receivers: 0 };
    let report_relays = async {
        loop {
            warn(format_args!("a receiver cannot be served: {}", next_limited(&node, &mut paths).await));
        }
    };
    let outcome = tokio::select! {
        never = report_relays => never,
        sent = showing(send(&sending, sources, filter), || screen.update(&sending)) => sent,
        by = signals::stop_requested() => Err(Failure::stopped(by)),
    };
    screen.tell_news(&sending);
    screen.bar.clear();
    // An offer that has failed by itself has told its receivers.
    if outcome.is_err() && matches!(sending.offer().stage, Stage::Hashing { .. } | Stage::Ready { .. }) {
        sending.withdraw().await;
    }
    let (info, id) = (outcome?, id(sending.offer().stage));
    let json = json!({ "ok": true, "event": "sent", "name": name, "id": id, "bytes": info.size, "files": info.files });
    context.output.result(format_args!("Sent {name} ({}).", amount(info)), json);
    Ok(())
}

/// Chooses the addresses to print. `recv` tries each over both transports.
fn lines(addresses: Vec<Multiaddr>) -> Vec<String> {
    let mut tried = Vec::new();
    let mut lines = Vec::new();
    for address in &addresses {
        // One circuit for each relay and transport works from everywhere.
        let route = |it: &Multiaddr| (it.relay_addr().and_then(|relay| relay.peer_id()), it.transport());
        let covers = |it: &Multiaddr| it == address || (it.is_circuit() && route(it) == route(address));
        if !tried.iter().any(covers) {
            lines.push(address.socket_addr().map_or(address.to_string(), |at| at.to_string()));
            tried.push(address.clone());
            tried.extend(over_other_transport(address).filter(|other| addresses.contains(other)));
        }
    }
    lines
}

async fn send(sending: &Sending, sources: Vec<Source>, filter: Arc<Filter>) -> Result<Info, Failure> {
    let (mut paths, mut spools) = (Vec::new(), Vec::new());
    for Source { name, typed, real } in sources {
        let path = match real {
            Some(real) => real,
            None => {
                let spool = Spool::new()?;
                spool.fill(name.as_ref(), &typed).await.inspect(|_| spools.push(spool))?
            }
        };
        paths.push((name, path));
    }
    let only = if let [(_, path)] = &paths[..] { Some(path.clone()) } else { None };
    let sent = sending.send_all(paths, move |path, is_dir| filter.includes(path, is_dir)).await;
    sent.map_err(|error| match &error {
        // The only path cannot be excluded.
        OfferError::Content(ContentError::Io { path, .. }) if Some(path) == only.as_ref() => {
            Failure::new(error, "check its permissions")
        }
        _ => failure::of_sender(error),
    })
}

/// The state that the user was last told.
struct Screen {
    output: Output,
    bar: Bar,
    /// `None` once the user knows what is left out.
    filter: Option<Arc<Filter>>,
    is_ready: bool,
    is_delivered: bool,
    receivers: usize,
}

impl Screen {
    fn tell_news(&mut self, sending: &Sending) {
        if let Some((left_out, filter)) = sending.left_out().and_then(|paths| Some((paths, self.filter.take()?))) {
            self.bar.clear();
            for warning in filter.warnings() {
                warn(warning);
            }
            left_out.iter().for_each(|path| warn(format_args!("{path:?} is left out: it is a socket, pipe or device")));
        }
        while let Some(notice) = sending.next_notice() {
            let (event, text) = match notice {
                Notice::GaveUp(reason) => ("gave up", format!("A receiver has given up: {reason}.")),
                Notice::Saved => {
                    self.is_delivered = true;
                    continue;
                }
                _ => continue,
            };
            self.bar.clear();
            self.output.print(&text, json!({ "event": event, "text": text }));
        }
    }

    fn update(&mut self, sending: &Sending) {
        // Before the notices, which explain why one has left.
        let receivers = sending.receivers();
        self.tell_news(sending);
        let (id, size) = match sending.offer().stage {
            Stage::Hashing { total: 0, .. } => return,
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
        let news = match mem::replace(&mut self.receivers, receivers.len()).cmp(&receivers.len()) {
            Ordering::Less => Some("A receiver has connected."),
            Ordering::Greater if self.is_delivered => Some("A receiver is done."),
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
