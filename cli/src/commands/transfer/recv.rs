//! `septa recv`.

use std::{
    mem,
    path::{Path, PathBuf, is_separator},
    time::Duration,
};

use indicatif::DecimalBytes;
use septa_core::Multiaddr;
use septa_driver::{
    Node,
    content::{ContentError, Progress},
    offer::{Code, Config, OfferError, Receiving, SenderError, Stage},
};
use serde_json::json;

use super::{amount, failure, id, showing, start};
use crate::{
    args::RecvArgs,
    bar::Bar,
    commands::relays::{next_limited, path_events},
    context::Context,
    failure::Failure,
    output::{Output, untrusted},
    signals::{self, Stop},
};

/// Finds the sender of a code, and saves its file or folder.
pub(crate) async fn run(context: &Context, args: RecvArgs) -> Result<(), Failure> {
    tokio::select! {
        outcome = receive(context, args) => outcome,
        // A closed output is a failure, too: exit code 0 would claim that the files have arrived.
        by = signals::stop_requested() => {
            Err(Failure::new(if by == Stop::Signal { "interrupted" } else { "the output was closed" }, failure::RESUME))
        }
    }
}

async fn receive(context: &Context, args: RecvArgs) -> Result<(), Failure> {
    let (code, address) = args.code_and_address().map_err(Failure::usage)?;
    let node = start(context, context.node(context.identity(None)?, None)?, &args.network).await?;
    let mut paths = path_events(&node);
    tokio::select! {
        outcome = receive_on(&node, context.output, &code, address, &args) => outcome,
        failure = next_limited(&node, &mut paths) => Err(failure),
    }
}

async fn receive_on(
    node: &Node,
    output: Output,
    code: &Code,
    address: Option<Multiaddr>,
    args: &RecvArgs,
) -> Result<(), Failure> {
    let has_mdns = !args.network.no_mdns;
    let config = Config { search: if has_mdns { args.search } else { Duration::ZERO }, patience: args.timeout };
    let receiving = Receiving::open(node, code, address, config).await.map_err(failure::of_receiver)?;
    let receiving = if has_mdns { receiving.with_mdns() } else { receiving };
    let offer = receiving.find().await.map_err(|error| match error {
        OfferError::Sender(SenderError::NotFound) if !has_mdns => failure::not_found(code, "mDNS is off"),
        OfferError::Sender(SenderError::NotFound) => {
            let problem = receiving.mdns_problem();
            let cause = problem.as_deref().map(failure::cause);
            failure::not_found(code, cause.unwrap_or("it has left, or mDNS does not reach it"))
        }
        _ => failure::of_receiver(error),
    })?;
    let path = destination(args.out.as_deref(), &offer.name)?;
    let shown = path.to_string_lossy();
    output.print(format_args!("Receiving {shown}."), json!({ "event": "found", "name": offer.name, "path": shown }));

    let mut screen = Screen {
        output,
        bar: Bar::new(output),
        timeout: args.timeout,
        is_cut: false,
        last: Progress::default(),
        step: "receiving",
    };
    let info = showing(receiving.save(&path), || screen.update(&receiving)).await.map_err(failure::of_receiver)?;
    screen.bar.clear();
    let (resumed, id) = (receiving.progress().resumed, receiving.offer().and_then(|offer| id(offer.stage)));
    let earlier = if resumed > 0 { format!("; {} were here already", DecimalBytes(resumed)) } else { String::new() };
    output.result(
        format_args!("Saved {} ({}{earlier}).", untrusted(&shown), amount(info)),
        json!({
            "ok": true, "event": "saved", "path": shown, "id": id,
            "bytes": info.size, "files": info.files, "resumed_bytes": resumed,
        }),
    );
    Ok(())
}

fn destination(out: Option<&Path>, name: &str) -> Result<PathBuf, Failure> {
    let folder = out.unwrap_or(Path::new(""));
    let path = match out {
        Some(out) if !out.is_dir() && !out.to_string_lossy().ends_with(is_separator) => out.to_owned(),
        // A new `.ssh` or `.bash_profile` would give the sender this account.
        _ if name.starts_with('.') => {
            let hint = "if you expect it, give its full path with --out";
            return Err(Failure::new(format_args!("the sender offers {name:?}, which is a hidden name"), hint));
        }
        _ => folder.join(name),
    };
    // Saving checks it too, but only after the sender has hashed everything.
    match path.symlink_metadata() {
        Ok(_) => Err(failure::of_receiver(ContentError::Exists(path).into())),
        Err(_) => Ok(path),
    }
}

/// The state that the user was last told.
struct Screen {
    output: Output,
    bar: Bar,
    timeout: Duration,
    is_cut: bool,
    last: Progress,
    step: &'static str,
}

impl Screen {
    fn update(&mut self, receiving: &Receiving) {
        if mem::replace(&mut self.is_cut, receiving.is_cut()) != self.is_cut {
            self.bar.clear();
            if self.is_cut {
                let text = format!("The sender has left, or the network is down. Waiting up to {:?}.", self.timeout);
                self.output.print(text, json!({ "event": "cut" }));
            } else {
                self.output.print("The sender is back.", json!({ "event": "reconnected" }));
            }
        }
        let (before, now) = (mem::replace(&mut self.last, receiving.progress()), self.last);
        if now != before {
            // The speed of the disk must not pass for that of the network.
            self.step = if now.resumed > before.resumed { "checking" } else { "receiving" };
        }
        match receiving.offer().map(|offer| offer.stage) {
            Some(Stage::Hashing { done, total }) => self.bar.show("sender is hashing", done, total),
            Some(Stage::Ready { size, .. }) if now.done == size => self.bar.show("saving", size, size),
            Some(Stage::Ready { size, .. }) => self.bar.show(self.step, now.done, size),
            _ => {}
        }
    }
}
