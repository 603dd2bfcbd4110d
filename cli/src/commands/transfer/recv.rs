//! `septa recv`.

use std::{
    ffi::OsString,
    fs::File,
    io::{BufRead, IsTerminal, Read, stdin, stdout},
    mem,
    path::{Path, PathBuf, is_separator},
    time::Duration,
};

use indicatif::DecimalBytes;
use septa_core::hints::without_hint;
use septa_driver::{
    content::{ContentError, Kind, Progress},
    mesh::Problem,
    offer::{Code, Config, Destination, OfferError, Reason, Receiving, Saved, SenderError, Stage},
};
use serde_json::json;

use super::{
    amount, failure, id,
    pipe::{self, Spool},
    showing, start,
};
use crate::{
    args::RecvArgs,
    bar::Bar,
    commands::relays::{next_limited, path_events},
    console::{STDERR, WhenFull},
    context::{Context, FALLBACK, QUICK_FALLBACK},
    failure::Failure,
    output::{Output, untrusted},
    shell,
    signals::{self, Stop},
};

/// The most bytes that are read for a code. A pasted line can also have an address through a relay.
const MAX_LINE: u64 = 4096;

/// A failure, and what the sender is told of it.
type GivingUp = (Failure, Reason);

/// Finds the sender of a code, and saves its files.
pub(crate) async fn run(context: &Context, args: RecvArgs) -> Result<(), Failure> {
    if args.is_piped() && stdout().is_terminal() {
        return Err(Failure::usage("--out - would show a stranger's bytes on the terminal").with_hint("add | cat"));
    }
    let typed = match args.has_code() {
        true => String::new(),
        false => {
            tokio::select! { line = ask_for_code() => line?, by = signals::stop_requested() => return Err(Failure::stopped(by)) }
        }
    };
    let (code, address) = args.code_and_address(&typed).map_err(Failure::usage)?;
    let is_plain = address.as_ref().is_some_and(|address| address.socket_addr().is_some());
    let fallback = if is_plain { QUICK_FALLBACK } else { FALLBACK };
    let builder = context.node(context.identity(None)?, None)?.transport_fallback(fallback);
    let node = start(context, builder, &args.network).await?;
    let (mut paths, has_mdns) = (path_events(&node), !args.network.no_mdns);
    let config = Config { search: if has_mdns { args.search } else { Duration::ZERO }, idle_timeout: args.timeout };
    let receiving = Receiving::open(&node, &code, address, config).await.map_err(failure::of_receiver)?;
    let receiving = if has_mdns { receiving.with_mdns() } else { receiving };

    let spool = args.is_piped().then(Spool::new).transpose()?;
    let destination = match (&spool, args.out.as_deref()) {
        (Some(spool), _) => Destination::Inside(spool.path()),
        (_, Some(out)) if !out.is_dir() && !out.to_string_lossy().ends_with(is_separator) => Destination::As(out),
        (_, out) => Destination::Inside(out.unwrap_or(Path::new(""))),
    };
    let (output, bar) = (context.output, Bar::new(context.output));
    let mut screen =
        Screen { output, bar, timeout: args.timeout, is_cut: false, last: Progress::default(), step: "receiving" };
    let outcome = tokio::select! {
        outcome = receive(&receiving, &code, destination, &args, &mut screen) => outcome,
        failure = next_limited(&node, &mut paths) => Err((failure, Reason::Other)),
        failure = stopped(args.is_piped()) => Err((failure, Reason::Interrupted)),
    };
    screen.bar.clear();
    receiving.finish(outcome.as_ref().map(drop).map_err(|(_, reason)| *reason)).await;
    if spool.is_none() && receiving.offer().is_some() {
        mention_unfinished(output, destination);
    }
    let (saved, shown) = outcome.map_err(|(failure, _)| failure)?;
    report(output, &receiving, &saved, &shown);
    Ok(())
}

/// A closed output is a failure, too: exit code 0 would claim that the files have arrived.
async fn stopped(is_piped: bool) -> Failure {
    let is_signal = signals::stop_requested().await == Stop::Signal;
    let hint = if is_piped { "run the same command again" } else { failure::RESUME };
    Failure::new(if is_signal { "interrupted" } else { "the output was closed" }, hint).with_code(("interrupted", true))
}

async fn ask_for_code() -> Result<String, Failure> {
    if stdin().is_terminal() {
        STDERR.print_raw("Code: ".to_owned(), WhenFull::Exceed);
    }
    let read = || {
        let mut line = String::new();
        stdin().lock().take(MAX_LINE).read_line(&mut line).ok().map(|_| line)
    };
    let line = tokio::task::spawn_blocking(read).await.ok().flatten().filter(|line| !line.trim().is_empty());
    line.ok_or_else(|| Failure::usage("no code was given").with_hint("type the one that septa send has printed"))
}

/// Returns what was saved, and its path as the user would write it.
async fn receive(
    receiving: &Receiving,
    code: &Code,
    destination: Destination<'_>,
    args: &RecvArgs,
    screen: &mut Screen,
) -> Result<(Saved, PathBuf), GivingUp> {
    let explain = |error: OfferError| {
        let reason = error.reason();
        let failure = match error {
            OfferError::Sender(SenderError::NotFound) if args.network.no_mdns => {
                failure::not_found(code, "mDNS is off")
            }
            OfferError::Sender(SenderError::NotFound) => {
                let problem = receiving.mdns_problem().map(Problem::Discovery);
                let cause = problem.map(|problem| without_hint(&problem, problem.hint().as_deref()));
                failure::not_found(code, cause.as_deref().unwrap_or("it has left, or mDNS does not reach it"))
            }
            _ => failure::of_receiver(error),
        };
        let needs_room = args.is_piped() && reason == Reason::DiskFull;
        (if needs_room { failure.with_hint(pipe::NEEDS_ROOM) } else { failure }, reason)
    };
    let name = receiving.find().await.map_err(explain)?.name;
    let names = showing(receiving.names(), || screen.update(receiving)).await.map_err(explain)?;
    if !args.is_piped() {
        check(destination, &names)?;
    }
    let shown = |name: &OsString| match destination {
        _ if args.is_piped() => "-".into(),
        Destination::As(path) => path.to_owned(),
        Destination::Inside(folder) if names.len() == 1 => folder.join(name),
        Destination::Inside(folder) => usable(folder).to_owned(),
    };
    let path = shown(names.first().unwrap_or(&OsString::new())).to_string_lossy().into_owned();
    let text = format!("Receiving {}.", if names.len() == 1 && !args.is_piped() { &path } else { &name });
    screen.bar.clear();
    screen.output.print(text, json!({ "event": "found", "name": name, "path": path }));

    let to =
        if let Destination::Inside(folder) = destination { Destination::Inside(usable(folder)) } else { destination };
    let saved = showing(receiving.receive(to), || screen.update(receiving)).await.map_err(explain)?;
    if args.is_piped() {
        screen.bar.clear();
        let delivered = pipe::deliver(saved.paths.clone(), saved.info.kind == Kind::File).await;
        delivered.map_err(|failure| (failure, Reason::CannotWrite))?;
    }
    let path = shown(&saved.paths.first().and_then(|path| path.file_name()).unwrap_or_default().into());
    Ok((saved, path))
}

fn usable(folder: &Path) -> &Path {
    if folder.as_os_str().is_empty() { Path::new(".") } else { folder }
}

/// Refuses hidden names and names that exist. Saving checks the latter too, but only after the sender has hashed.
fn check(destination: Destination<'_>, names: &[OsString]) -> Result<(), GivingUp> {
    let paths = match destination {
        Destination::As(path) if path.metadata().is_ok_and(|found| !found.is_file()) => {
            let hint = format!("write --out - >{}", shell::path(path));
            return Err((Failure::new(format_args!("{path:?} is a pipe or device"), hint), Reason::CannotWrite));
        }
        Destination::As(path) => vec![path.to_owned()],
        Destination::Inside(folder) => {
            // A new `.ssh` or `.bash_profile` would give the sender this account.
            let is_hidden = |name: &&OsString| name.as_encoded_bytes().starts_with(b".");
            if let Some(name) = names.iter().find(is_hidden).filter(|_| names.len() == 1 || usable(folder).exists()) {
                let hint =
                    if names.len() == 1 { "give its full path with --out" } else { "name a new folder with --out" };
                let what = format!("the sender offers {name:?}, which is a hidden name");
                return Err((Failure::new(what, format!("if you expect it, {hint}")), Reason::HiddenName));
            }
            names.iter().map(|name| folder.join(name)).collect()
        }
    };
    let taken = paths.into_iter().find(|path| path.symlink_metadata().is_ok());
    taken.map_or(Ok(()), |path| Err((failure::of_receiver(ContentError::Exists(path).into()), Reason::Exists)))
}

/// Names each hidden folder at the destination that holds a part of this or another transfer.
fn mention_unfinished(output: Output, destination: Destination<'_>) {
    let folder = match destination {
        Destination::As(path) => path.parent().unwrap_or(path),
        Destination::Inside(folder) => folder,
    };
    let names =
        usable(folder).read_dir().into_iter().flatten().filter_map(|entry| entry.ok()?.file_name().into_string().ok());
    let paths =
        names.filter(|name| name.starts_with(".septa-") && name.ends_with(".part")).map(|name| folder.join(name));
    let is_in_use = |path: &Path| File::open(path.join("lock")).is_ok_and(|lock| lock.try_lock().is_err());
    for path in paths.filter(|path| path.join("data").exists() && !is_in_use(path)) {
        let text = format!("An unfinished transfer waits in {path:?}. Receive it here again, or delete that folder.");
        output.result(untrusted(&text), json!({ "event": "unfinished", "path": path.to_string_lossy() }));
    }
}

fn report(output: Output, receiving: &Receiving, Saved { info, paths, differences, .. }: &Saved, shown: &Path) {
    for text in differences.iter().map(ToString::to_string) {
        output.result(format_args!("Note: {}.", untrusted(&text)), json!({ "event": "differs", "text": text }));
    }
    let (resumed, offer, shown) = (receiving.progress().resumed, receiving.offer(), shown.to_string_lossy());
    let earlier = if resumed > 0 { format!("; {} were here already", DecimalBytes(resumed)) } else { String::new() };
    let what = match (&offer, paths.len()) {
        (Some(offer), _) if shown == "-" => format!("Wrote {} to standard output", offer.name),
        (_, 1) => format!("Saved {shown}"),
        (_, count) => format!("Saved {count} paths in {shown}"),
    };
    output.result(
        format_args!("{} ({}{earlier}).", untrusted(&what), amount(*info)),
        json!({
            "ok": true, "event": "saved", "path": shown, "id": offer.and_then(|offer| id(offer.stage)),
            "bytes": info.size, "files": info.files, "resumed_bytes": resumed,
        }),
    );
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
