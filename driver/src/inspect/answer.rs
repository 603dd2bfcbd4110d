//! Carries out the requests of `septa inspect`, `ban` and `unban`.

use std::time::Duration;

use septa_core::node::BanSubject;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::report::report;
use crate::{Node, node::BanError, storage::StorageError};

/// A request.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Call {
    /// Describes the node.
    Report,
    /// Bans for a time, or permanently.
    Ban(BanSubject, Option<Duration>),
    /// Lifts a ban.
    Unban(BanSubject),
}

/// A request that has changed nothing, and would fail again.
#[derive(Debug)]
pub struct Refusal {
    /// The cause.
    pub error: String,
    /// What to try.
    pub hint: &'static str,
    /// The stable name of the cause.
    pub code: &'static str,
}

/// Returns the response to a call. A node only counts its cluster's problems, so a caller that has them passes them.
///
/// Blocks until a change of the bans is stored.
pub fn answer(node: &Node, call: Call, cluster_problems: Option<Vec<String>>) -> Result<Value, Refusal> {
    let refusal = |error: String, hint, code| Refusal { error, hint, code };
    let failed = |error: BanError| match error {
        BanError::Full(_) => refusal(error.to_string(), "lift a ban with septa unban", "limit_reached"),
        BanError::ShutDown(_) => refusal(error.to_string(), "start it again", "closed"),
    };
    match call {
        Call::Report => Ok(report(node, cluster_problems)),
        Call::Ban(subject, _) if subject.peer() == Some(node.peer_id()) => {
            Err(refusal(format!("{subject} is this node itself"), "septa inspect lists its peers", "to_self"))
        }
        Call::Ban(subject, length) => {
            node.ban(subject, length).map_err(failed)?;
            // An earlier ban can last longer.
            let ban = node.bans().into_iter().find(|ban| ban.subject == subject);
            let now = node.runtime().now();
            let left = ban.map_or(length, |ban| ban.ends.map(|ends| ends.saturating_duration_since(now)));
            let seconds = left.map(|left| left.as_secs_f64().ceil() as u64);
            Ok(stored(node, json!({ "ok": true, "subject": subject.to_string(), "seconds_left": seconds })))
        }
        Call::Unban(subject) => {
            let was_banned = node.unban(subject).map_err(|error| failed(error.into()))?;
            let wider = node.bans().into_iter().map(|ban| ban.subject).find(|other| covers(*other, subject));
            let wider = wider.map(|wider| wider.to_string());
            if was_banned {
                return Ok(stored(node, json!({ "ok": true, "subject": subject.to_string(), "covered_by": wider })));
            }
            let other = wider.map(|wider| format!(", but one of {wider} covers it")).unwrap_or_default();
            Err(refusal(format!("there is no ban of {subject}{other}"), "septa inspect lists the bans", "not_found"))
        }
    }
}

/// Stores the bans, and adds the outcome to the response.
fn stored(node: &Node, mut response: Value) -> Value {
    let outcome = node.store_now();
    response["stored"] = outcome.is_ok().into();
    if let Err(error) = outcome
        && error != StorageError::NoStorage
    {
        response["storage_error"] = error.to_string().into();
    }
    response
}

fn covers(ban: BanSubject, subject: BanSubject) -> bool {
    matches!((ban, subject), (BanSubject::Prefix(wide), BanSubject::Prefix(narrow)) if narrow.coarser(wide.len()) == wide)
}
