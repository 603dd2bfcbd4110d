//! Carries out the lines of the owner and of each guest.

use std::{io, ops::ControlFlow, rc::Rc, time::Duration};

use tokio::sync::{mpsc::Receiver, oneshot};

use super::{
    input::{self, Input},
    outbox::Outbox,
    person::{Outlet, Person},
    receipts::settle,
    room::Room,
    roster::Name,
    wire::{Guest, MAX_LINE},
};
use crate::{args, failure::Failure};

/// Time for which a person who leaves waits for the last lines to be confirmed.
const LAST_RECEIPTS: Duration = Duration::from_secs(1);

const HELP: [&str; 5] = [
    "/who        list the people here",
    "/nick NAME  change your nick; the part after # comes from your key and stays",
    "/help       show this",
    "/quit       leave, as Ctrl-C and Ctrl-D do",
    "//TEXT      send a line that begins with a slash",
];

/// A guest who has logged in. The end of `lines` ends the visit.
#[cfg_attr(not(feature = "ssh"), allow(dead_code, reason = "only SSH brings guests"))]
pub(super) struct Visit {
    pub(super) guest: Guest,
    pub(super) has_terminal: bool,
    pub(super) lines: Receiver<String>,
    pub(super) outbox: Outbox,
    /// Takes whether all lines have arrived, as far as is known.
    pub(super) is_whole: oneshot::Sender<bool>,
}

/// Handles standard input. A line from a pipe waits up to `peer_timeout` for a peer, and for its confirmation at the end.
pub(super) async fn of_owner(room: &Room, peer_timeout: Duration) -> Result<(), Failure> {
    let unreadable =
        |error: io::Error| Failure::new(format_args!("cannot read the input: {error}"), "check its source");
    let owner = &room.owner;
    let is_script = is_script(room);
    let mut inputs = input::read(owner.has_editor()).map_err(unreadable)?;
    while let Some(input) = inputs.recv().await {
        let input = match (input.map_err(unreadable), &owner.outlet) {
            (Ok(Input::Key(byte)), Outlet::Screen(screen)) => screen.handle_key(byte),
            // Guests do not depend on the owner's input.
            (Ok(Input::End), _) if room.is_open => return std::future::pending().await,
            (Err(failure), _) if room.is_open => {
                owner.notice(failure);
                return std::future::pending().await;
            }
            (other, _) => Some(other?),
        };
        let flow = match input {
            Some(Input::Line(line)) => handle_line(room, owner, &line, is_script.then_some(peer_timeout)).await?,
            Some(Input::End) => ControlFlow::Break(()),
            _ => continue,
        };
        if flow.is_break() {
            break;
        }
    }
    if is_script { confirm(owner, peer_timeout).await } else { Ok(()) }
}

/// Waits briefly for the owner's last lines, as after a signal. A script fails where a person gets a notice.
pub(super) async fn end_of_owner(room: &Room) -> Result<(), Failure> {
    if is_script(room) {
        return confirm(&room.owner, LAST_RECEIPTS).await;
    }
    warn_of_last_lines(&room.owner).await;
    Ok(())
}

fn is_script(room: &Room) -> bool {
    !room.owner.is_typing && !room.is_open
}

/// Fails unless a neighbour confirms each line within `limit`.
async fn confirm(writer: &Person, limit: Duration) -> Result<(), Failure> {
    match settle(writer, limit).await {
        0 => Ok(()),
        count => Err(Failure::new(unconfirmed(count), "check the network, and send again").with_code(("lost", true))),
    }
}

pub(super) async fn of_guest(room: &Room, Visit { guest, has_terminal, mut lines, outbox, is_whole }: Visit) {
    let name = Name::of_guest(room.owner.name().peer, guest);
    let guest = Rc::new(Person::new(name, Outlet::Session(outbox.clone()), has_terminal));
    room.admit(&guest);
    while let Some(line) = lines.recv().await
        && matches!(handle_line(room, &guest, &line, None).await, Ok(ControlFlow::Continue(())))
    {}
    warn_of_last_lines(&guest).await;
    let _ = is_whole.send(guest.unconfirmed.get() + guest.lost.get() == 0);
    room.dismiss(&guest);
    outbox.close();
}

/// Tells a person who leaves about the lines that are still unconfirmed.
async fn warn_of_last_lines(person: &Person) {
    settle(person, LAST_RECEIPTS).await;
    if person.unconfirmed.get() > 0 {
        person.notice(unconfirmed(person.unconfirmed.get()));
    }
}

fn unconfirmed(count: usize) -> String {
    format!("{count} of your lines may not have arrived, because no other node has confirmed them")
}

/// `peer_timeout` is set for a script, which fails where a person gets a notice.
async fn handle_line(
    room: &Room,
    person: &Rc<Person>,
    line: &str,
    peer_timeout: Option<Duration>,
) -> Result<ControlFlow<()>, Failure> {
    let max_len = MAX_LINE + line.len() - room.message(person, line).len();
    let too_long = || Failure::new(format_args!("a line of more than {max_len} bytes was not sent"), "split it");
    match line.split_once(' ').unwrap_or((line, "")) {
        _ if line.len() > max_len && peer_timeout.is_some() => return Err(too_long()),
        _ if line.len() > max_len => {
            person.lost.update(|count| count + 1);
            person.notice(too_long());
        }
        _ if line.trim().is_empty() => {}
        ("/quit", _) => return Ok(ControlFlow::Break(())),
        ("/who", _) => {
            room.who(person);
            // An invitation would show a guest the node's addresses.
            if Rc::ptr_eq(person, &room.owner) {
                room.network.invite(person).await;
            }
        }
        ("/help", _) => HELP.iter().for_each(|line| person.notice(line)),
        ("/nick", nick) => match args::nick(nick.trim()) {
            Ok(nick) => {
                room.rename(person, nick);
                room.announcer.announce_if_due().await;
            }
            Err(rule) => person.notice(rule),
        },
        // A word with further slashes is a path or an address.
        (word, _) if person.is_typing && word.rfind('/') == Some(0) => {
            person.notice(format_args!("there is no command {word}; try /help"));
        }
        _ => {
            if let Some(peer_timeout) = peer_timeout {
                room.wait_for_peer(peer_timeout).await?;
            }
            room.say(person, if line.starts_with("//") { &line[1..] } else { line }).await?;
        }
    }
    Ok(ControlFlow::Continue(()))
}
