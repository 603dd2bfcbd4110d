//! What to try after a transfer has failed.

use septa_core::hints::without_hint;
use septa_driver::{
    content::{ContentError, ListingError},
    node::DialFailure,
    offer::{Code, OfferError, SenderError},
};

use crate::{commands::hints, failure::Failure, key_mismatch, shell};

pub(super) const RESUME: &str = "run the same command again to resume";
const UNREACHABLE: &str = "check that septa send still runs, and that no firewall or NAT is in the way";

/// Returns the text of an error without the advice at its end.
fn cause(error: &OfferError) -> String {
    without_hint(error, error.hint().as_deref())
}

pub(super) fn of_sender(error: OfferError) -> Failure {
    let failure = match &error {
        OfferError::Content(ContentError::Changed(path)) => {
            let what = if path.as_os_str().is_empty() { "one of the files".to_owned() } else { format!("{path:?}") };
            Failure::new(format_args!("{what} has changed"), "send it again when no program writes to it")
        }
        OfferError::Content(ContentError::Unsupported { .. } | ContentError::Listing(_)) => {
            Failure::explain(&error, error.hint(), "send it in parts")
        }
        OfferError::Content(ContentError::Io { path, .. }) => {
            let hint = format!("check its permissions, or leave it out with --exclude {}", shell::path(path));
            Failure::new(&error, hint)
        }
        _ => Failure::new(&error, "run septa send again"),
    };
    if let OfferError::Content(error) = error { failure.with_code(error.classify()) } else { failure }
}

pub(super) fn not_found(code: &Code, why: &str) -> Failure {
    let key = shell::swarm_key_option();
    let hint = format!("type the address that septa send has printed, too: echo {code} | septa recv HOST:PORT{key}");
    Failure::new(format_args!("no sender was found: {why}"), hint).with_code(("unreachable", true))
}

pub(super) fn of_receiver(error: OfferError) -> Failure {
    let hint = match &error {
        OfferError::WrongCode => "compare the code with the sender's screen, and type the address that it shows, too",
        OfferError::Sender(SenderError::Unreachable(DialFailure::Relay { .. })) => hints::RELAYED,
        OfferError::Sender(SenderError::Unreachable(DialFailure::Closed(reason))) => {
            key_mismatch::hint(reason).unwrap_or(UNREACHABLE)
        }
        OfferError::Sender(SenderError::Unreachable(_)) => UNREACHABLE,
        OfferError::Sender(SenderError::NoOffer(_)) => "compare the address with the sender's screen",
        OfferError::Sender(SenderError::Lost | SenderError::Withdrawn) => {
            "to resume, run septa recv here again with the code of a running septa send"
        }
        OfferError::Sender(_) => "ask for a new code",
        OfferError::Content(ContentError::Exists(path)) => {
            let hint = "move it, or choose another name with --out";
            return Failure::new(format_args!("{path:?} exists already"), hint).with_code(("already_exists", false));
        }
        OfferError::Content(ContentError::DiskFull(path)) => {
            let hint = format!("free some space and {RESUME}, or choose another disk with --out");
            return Failure::new(format_args!("the disk is full at {path:?}"), hint).with_code(("disk_full", false));
        }
        OfferError::Content(ContentError::Listing(ListingError::Version(_))) => "update septa",
        OfferError::Content(ContentError::Listing(_)) => "ask the sender to run septa send again",
        OfferError::Content(ContentError::Io { .. }) => "choose another place with --out",
        OfferError::Content(ContentError::InUse(_)) => "wait for it to end, or choose another folder with --out",
        _ => RESUME,
    };
    let failure = Failure::new(cause(&error), hint);
    match &error {
        OfferError::Sender(SenderError::Unreachable(why)) => failure.with_code(why.classify()),
        OfferError::Content(error) => failure.with_code(error.classify()),
        OfferError::Sender(SenderError::Lost) => failure.with_code(("lost", true)),
        _ => failure,
    }
}
