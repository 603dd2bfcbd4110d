//! The messages between a command and the service.

use std::{collections::BTreeMap, ffi::OsString, fmt, time::Duration};

use septa_core::{Multiaddr, PeerId};
use septa_driver::{
    content::ContentId,
    registry::{Access, FullName, Label, Name, Spec, Version},
};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use super::Text;

/// A request to the service. Repeating it is harmless, so a command can go on when the node's process has ended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Call {
    pub(crate) action: Action,
    /// Limits the action to one registry.
    pub(crate) registry: Option<PeerId>,
    /// The hash of the command's `--key-file`, which the node must have, too.
    pub(crate) group: Option<String>,
    /// The hash of its `--swarm-key`, which the node must have, too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) swarm: Option<String>,
    /// Who can read the registry that the action follows or publishes in, if the user has chosen that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) access: Option<Text<Access>>,
    /// Whether the action fails unless another node hears of its change, if the user has chosen that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) must_spread: Option<bool>,
    /// How long to wait for other nodes.
    pub(crate) timeout: Duration,
}

/// The work of a [`Call`]. Paths are absolute.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Action {
    Publish(Publication),
    Yank(Text<Spec>, Text<Version>),
    Admit(Text<Name>, PeerId),
    Remove(PeerId),
    Follow(PeerId, Vec<Multiaddr>),
    Unfollow(PeerId),
    List,
    Search(String),
    Resolve(Vec<Text<Spec>>),
    Install(Entry, OsString),
    Subscribe,
    DryRun(Publication),
    /// Lists the owners of a name, after adding the publishers marked true and removing the others.
    Owners(Text<Name>, Vec<(Text<Name>, bool)>),
    Versions(Text<Spec>),
    /// Follows the registries of a lock file at these addresses.
    Prepare {
        registries: BTreeMap<PeerId, Vec<Multiaddr>>,
        catches_up: bool,
    },
    Repair(Entry, OsString),
    RemoveStolen(PeerId),
    SearchFiltered {
        query: String,
        categories: Vec<Text<Label>>,
        tags: Vec<Text<Label>>,
    },
}

/// A release to publish.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Publication {
    pub(crate) path: OsString,
    pub(crate) name: Text<Name>,
    pub(crate) version: Text<Version>,
    pub(crate) description: String,
    /// Includes the categories and tags.
    pub(crate) words: Vec<String>,
    pub(crate) needs: Vec<Text<Spec>>,
    /// The name that the user has asked for.
    pub(crate) publisher: Option<Text<Name>>,
    /// The name in a new registry otherwise.
    pub(crate) login: Option<Text<Name>>,
    pub(crate) copies: Option<usize>,
}

/// A release as `septa.lock` holds it. Displayed as `alice/tool@1.2.0`, which is safe to use as a path.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Entry {
    pub(crate) name: Text<FullName>,
    pub(crate) version: Text<Version>,
    pub(crate) registry: PeerId,
    pub(crate) id: Text<ContentId>,
    pub(crate) size: u64,
    pub(crate) sha256: String,
    #[serde(default)]
    pub(crate) needs: Vec<Text<Spec>>,
    /// Whether it is only there because another release needs it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) indirect: bool,
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.name, self.version)
    }
}

/// Writes a checksum as lock files have it.
pub(super) fn hex(sha256: &[u8; 32]) -> String {
    sha256.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// A release as `--json` prints it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Listed {
    #[serde(flatten)]
    pub(crate) entry: Entry,
    pub(crate) key: PeerId,
    pub(crate) description: String,
    pub(crate) words: Vec<String>,
    #[serde(default)]
    pub(crate) categories: Vec<String>,
    #[serde(default)]
    pub(crate) tags: Vec<String>,
}

/// News about a call that is under way.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Event {
    /// Tells a quiet node from a paused one.
    Heartbeat,
    Warning(String),
    Progress {
        step: String,
        done: u64,
        total: u64,
    },
    Release(Box<Listed>),
    /// The releases before this event were known when the subscription began.
    Subscribed,
    /// A message of a cluster's topic: its text, or else its base64.
    Message {
        from: String,
        text: Result<String, String>,
    },
    Missed(u64),
}

/// The service's end of the events of a call.
#[derive(Clone)]
pub(crate) struct Events(mpsc::Sender<Event>);

impl Events {
    /// Events that wait for a command. Beyond it the call waits, so a stuck command cannot fill the node's memory.
    const CAPACITY: usize = 64;

    pub(crate) fn channel() -> (Self, mpsc::Receiver<Event>) {
        let (sender, receiver) = mpsc::channel(Self::CAPACITY);
        (Self(sender), receiver)
    }

    pub(crate) async fn send(&self, event: Event) {
        // Without a receiver, the call is about to be dropped.
        let _ = self.0.send(event).await;
    }

    pub(super) async fn warn(&self, text: String) {
        self.send(Event::Warning(text)).await;
    }

    /// Reports progress, unless the command has yet to read an earlier event.
    pub(super) fn progress(&self, step: impl fmt::Display, done: u64, total: u64) {
        if self.0.capacity() == Self::CAPACITY {
            let _ = self.0.try_send(Event::Progress { step: step.to_string(), done, total });
        }
    }
}
