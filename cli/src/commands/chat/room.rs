//! The messages of a chat.
//!
//! The topic carries each line as plain UTF-8, so that any gossipsub peer can take part. `TOPIC/presence` carries
//! `here NICK` and `bye`.

use std::{
    cell::{Cell, RefCell},
    time::Duration,
};

use septa_core::{Instant, PeerId};
use septa_driver::{
    Node,
    mesh::{Mesh, Message, RecvError, Topic},
};
use serde_json::json;

use super::{
    input::MAX_LINE,
    roster::{ANNOUNCE_INTERVAL, Change, Roster, label},
    screen::Screen,
};
use crate::{args, failure::Failure};

/// Time without a peer after which the room explains why.
const EXPLAIN_AFTER: Duration = Duration::from_secs(3);
/// Maximum number of announcements handled ahead of a line. Stops a flood of them from hiding all lines.
const ANNOUNCEMENTS_PER_LINE: usize = 64;

/// A joined chat. Its methods run concurrently in one task.
pub(super) struct Room {
    pub(super) screen: Screen,
    node: Node,
    lines: Topic,
    presence: Topic,
    invitations: Vec<String>,
    nick: RefCell<String>,
    roster: RefCell<Roster>,
    /// The neighbours at the last announcement.
    announced_to: RefCell<Vec<PeerId>>,
    announce_at: Cell<Instant>,
    /// `None` once the lack of peers was explained.
    alone_since: Cell<Option<Instant>>,
}

impl Room {
    pub(super) fn join(
        node: &Node,
        mesh: &Mesh,
        topic: &str,
        nick: String,
        invitations: Vec<String>,
        screen: Screen,
    ) -> Result<Self, Failure> {
        let subscribe = |name: &str| mesh.subscribe(name).map_err(Failure::usage);
        let (presence, lines) = (subscribe(&format!("{topic}/presence"))?, subscribe(topic)?);
        screen.notice(format_args!("you are {} in {topic}; try /help", label(&node.peer_id(), Some(&nick))));
        let now = node.runtime().now();
        Ok(Self {
            screen,
            node: node.clone(),
            lines,
            presence,
            invitations,
            nick: nick.into(),
            roster: RefCell::default(),
            announced_to: RefCell::default(),
            announce_at: now.into(),
            alone_since: Some(now).into(),
        })
    }

    /// Prints the messages of others until the mesh stops.
    pub(super) async fn listen(&self) {
        loop {
            tokio::select! {
                Some(message) = self.presence.next() => self.hear_presence(&message),
                line = self.lines.recv() => match line {
                    Ok(message) => self.hear_line(message),
                    Err(RecvError::Closed) => return,
                    Err(lagged) => self.screen.notice(lagged),
                },
            }
            // A flood must not keep the keyboard from being read.
            tokio::task::coop::consume_budget().await;
        }
    }

    fn hear_line(&self, Message { from, data, .. }: Message) {
        // The author's announcement may still be in the other queue.
        let announcements = std::iter::from_fn(|| self.presence.try_recv().ok()?);
        announcements.take(ANNOUNCEMENTS_PER_LINE).for_each(|message| self.hear_presence(&message));
        let (shown, cut) = data.split_at(data.len().min(MAX_LINE));
        // Programs that publish their input often include the line break.
        let mut text = String::from_utf8_lossy(shown).trim_end_matches(['\r', '\n']).to_owned();
        if !cut.is_empty() {
            text += &format!(" [{} more bytes]", cut.len());
        }
        self.show(from, self.roster.borrow().nick(&from), &text);
    }

    fn show(&self, peer: PeerId, nick: Option<&str>, text: &str) {
        let json = json!({ "event": "message", "peer": peer.to_string(), "nick": nick, "text": text });
        self.screen.message(&label(&peer, nick), text, json);
    }

    fn hear_presence(&self, Message { from, data, .. }: &Message) {
        if data == "bye" {
            return self.roster.borrow_mut().leave(self.now(), from);
        }
        let nick = str::from_utf8(data).ok().and_then(|text| args::nick(text.strip_prefix("here ")?).ok());
        let Some(nick) = nick else { return };
        let Some(change) = self.roster.borrow_mut().insert(self.now(), *from, &nick) else { return };
        let name = label(from, Some(&nick));
        let (event, text) = match change {
            Change::Joined => {
                self.announce_at.set(self.now());
                ("joined", format!("{name} joined"))
            }
            Change::Renamed { from: old } => ("renamed", format!("{} is now {name}", label(from, Some(&old)))),
        };
        self.screen.event(text, json!({ "event": event, "peer": from.to_string(), "nick": nick }));
        self.warn_of_namesake(from, &nick);
    }

    fn warn_of_namesake(&self, peer: &PeerId, nick: &str) {
        let (roster, own) = (self.roster.borrow(), self.nick.borrow());
        let mut all = roster.iter().chain([(self.node.peer_id(), own.as_str())]);
        if let Some((other, same)) = all.find(|(other, same)| other != peer && same.eq_ignore_ascii_case(nick)) {
            let (new, old) = (label(peer, Some(nick)), label(&other, Some(same)));
            self.screen.notice(format_args!("{new} has the nick of {old}, but another key"));
        }
    }

    /// Announces this participant, removes those that have left, and explains a lack of peers.
    pub(super) async fn tick(&self) {
        let now = self.now();
        for (peer, nick) in self.roster.borrow_mut().expire(now) {
            let json = json!({ "event": "left", "peer": peer.to_string(), "nick": nick });
            self.screen.event(format_args!("{} left", label(&peer, Some(&nick))), json);
        }
        if !self.lines.peers().is_empty() {
            if self.alone_since.replace(Some(now)).is_none() && self.presence.peers().is_empty() {
                self.screen.notice("a peer without a nick is here");
            }
        } else if self.alone_since.get().is_some_and(|since| since.saturating_add(EXPLAIN_AFTER) <= now) {
            self.alone_since.set(None);
            self.screen.notice(if self.node.connected_peers().is_empty() {
                "no one else is here; if someone should be, check the firewalls or use an address"
            } else {
                "peers were found, but none is in this chat; check --topic"
            });
            self.invite();
        }
        self.announce_if_due().await;
    }

    async fn announce_if_due(&self) {
        let peers = self.presence.peers();
        let has_changed = self.announced_to.replace(peers.clone()) != peers;
        if !peers.is_empty() && (has_changed || self.announce_at.get() <= self.now()) {
            self.announce_at.set(self.now().saturating_add(ANNOUNCE_INTERVAL));
            let announcement = format!("here {}", self.nick.borrow());
            // It only fails if the mesh has stopped, which ends `listen`.
            let _ = self.presence.publish(announcement).await;
        }
    }

    pub(super) fn invite(&self) {
        self.screen.notice("others can join by typing:");
        self.invitations.iter().for_each(|command| self.screen.notice(format_args!("  {command}")));
    }

    pub(super) async fn wait_for_peer(&self, peer_timeout: Duration) -> Result<(), Failure> {
        tokio::time::timeout(peer_timeout, self.lines.wait_for_peers(1)).await.map(drop).map_err(|_| {
            let why = self.lines.diagnose().to_string().replace('\n', "; ");
            let what = format!("a line was not sent within {} s ({why})", peer_timeout.as_secs_f64());
            Failure::new(what, "pass the ADDRESS of a participant, or a longer --timeout")
        })
    }

    pub(super) async fn say(&self, text: &str) -> Result<(), Failure> {
        self.announce_if_due().await;
        let told =
            self.lines.publish(text).await.map_err(|error| Failure::new(error, "report this as a bug in septa"))?;
        if self.screen.has_editor() {
            self.show(self.node.peer_id(), Some(&self.nick.borrow()), text);
        }
        if told == 0 {
            self.screen.notice("no one is here; the line reaches only those who join within 10 s");
        }
        Ok(())
    }

    pub(super) async fn rename(&self, nick: String) {
        self.screen.notice(format_args!("you are now {}", label(&self.node.peer_id(), Some(&nick))));
        self.warn_of_namesake(&self.node.peer_id(), &nick);
        self.nick.replace(nick);
        self.announce_at.set(self.now());
        self.announce_if_due().await;
    }

    /// Lists the participants, and the neighbours that subscribe without announcing themselves.
    pub(super) fn who(&self) {
        let (roster, own) = (self.roster.borrow(), self.nick.borrow());
        let named = [(self.node.peer_id(), own.as_str())].into_iter().chain(roster.iter());
        let unnamed = self.lines.peers().into_iter().filter(|peer| roster.nick(peer).is_none());
        for (peer, nick) in named.map(|(peer, nick)| (peer, Some(nick))).chain(unnamed.map(|peer| (peer, None))) {
            let you = if peer == self.node.peer_id() { " (you)" } else { "" };
            let json = json!({ "event": "present", "peer": peer.to_string(), "nick": nick });
            self.screen.event(format_args!("{peer} {}{you}", label(&peer, nick)), json);
        }
        self.invite();
    }

    pub(super) async fn leave(&self) {
        // Without it, the others notice the silence.
        let _ = self.presence.publish("bye").await;
    }

    fn now(&self) -> Instant {
        self.node.runtime().now()
    }
}
