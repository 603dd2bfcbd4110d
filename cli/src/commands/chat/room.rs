//! A joined chat: it passes lines between the people at this node and the topic.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    iter,
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use septa_core::{Instant, PeerId, node::Rate};
use septa_driver::{
    Node,
    mesh::{Mesh, Message, Problem, RecvError, Topic, TopicOptions, gossip::Reason},
};

use super::{
    announcer::Announcer,
    network::{Company, Network},
    person::{Outlet, Person},
    receipts::Receipts,
    roster::{Change, Name, Roster},
    wire::{Guest, MAX_LINE, Presence},
};
use crate::failure::Failure;

/// The lines of one node, with those of its guests. A pasted file passes at once.
const LINES_OF_AUTHOR: Rate = Rate { burst: 1000, interval: Duration::from_millis(10) };
/// The announcements of one node. It needs about five a second while people come and go.
const PRESENCE_OF_AUTHOR: Rate = Rate { burst: 100, interval: Duration::from_millis(100) };
/// The messages of a topic that one neighbour passes on: enough for the announcements of a full roster.
const OF_FORWARDER: Rate = Rate { burst: 8000, interval: Duration::from_micros(500) };
/// Maximum number of announcements handled ahead of a line. Stops a flood of them from hiding all lines.
const ANNOUNCEMENTS_PER_LINE: usize = 64;

/// Its methods run concurrently in one task, and never wait for a person's output.
pub(super) struct Room {
    pub(super) owner: Rc<Person>,
    pub(super) network: Network,
    pub(super) receipts: Receipts,
    pub(super) announcer: Announcer,
    /// Whether guests can come.
    pub(super) is_open: bool,
    guests: RefCell<Vec<Rc<Person>>>,
    node: Node,
    lines: Topic,
    presence: Topic,
    roster: RefCell<Roster>,
    /// How the last other node has gone.
    company: Cell<Company>,
    had_neighbours: Cell<bool>,
}

impl Room {
    pub(super) fn join(
        node: &Node,
        mesh: &Mesh,
        topic: &str,
        owner: Person,
        network: Network,
        is_open: bool,
    ) -> Result<Self, Failure> {
        let subscribe = |name: &str, rate| {
            let options = TopicOptions::new().forwarder_rate(OF_FORWARDER).author_rate(rate);
            mesh.subscribe_with(name, options).map_err(Failure::usage)
        };
        let presence = subscribe(&format!("{topic}/presence"), PRESENCE_OF_AUTHOR)?;
        let room = Self {
            owner: Rc::new(owner),
            network,
            receipts: Receipts::default(),
            announcer: Announcer::new(presence.clone()),
            is_open,
            guests: RefCell::default(),
            node: node.clone(),
            lines: subscribe(topic, LINES_OF_AUTHOR)?,
            presence,
            roster: Roster::new(node.peer_id()).into(),
            company: Company::None.into(),
            had_neighbours: true.into(),
        };
        room.greet(&room.owner);
        Ok(room)
    }

    fn greet(&self, person: &Person) {
        person.notice(format_args!("you are {} in {}; try /help", person.name(), self.lines.name()));
        self.count_own_people();
    }

    pub(super) fn admit(&self, guest: &Rc<Person>) {
        self.guests.borrow_mut().push(guest.clone());
        self.greet(guest);
    }

    pub(super) fn dismiss(&self, guest: &Rc<Person>) {
        self.guests.borrow_mut().retain(|other| !Rc::ptr_eq(other, guest));
        self.count_own_people();
    }

    pub(super) fn rename(&self, person: &Person, nick: String) {
        person.name.borrow_mut().nick = Some(nick);
        person.notice(format_args!("you are now {}", person.name()));
        self.count_own_people();
    }

    /// Enters this node's people in the roster as the other nodes will, so that all see the same changes.
    fn count_own_people(&self) {
        let nick = self.owner.name().nick.unwrap_or_default();
        let guests =
            BTreeSet::from_iter(self.guests.borrow().iter().filter_map(|guest| guest.name.borrow().to_guest()));
        self.announcer.set(nick.clone(), guests.clone());
        for presence in [Presence::Here(nick), Presence::Guests(guests)] {
            self.handle_presence(self.node.peer_id(), presence);
        }
    }

    fn people(&self) -> Vec<Rc<Person>> {
        iter::once(&self.owner).chain(&*self.guests.borrow()).cloned().collect()
    }

    /// Prints the messages of others until the mesh stops.
    pub(super) async fn listen(&self) {
        loop {
            tokio::select! {
                           // Participants repeat their announcements, so a gap needs no report.
                           Ok(message) = self.presence.recv() => self.hear_presence(&message),
                           line = self.lines.recv() => match line {
                               Ok(message) => self.hear_line(message),
                               Err(RecvError::Closed) => return,
                               Err(lagged @ RecvError::Lagged(count)) => {
            for person in self.people() { person.notice(lagged); }
            if let Outlet::Screen(screen) = &self.owner.outlet { screen.note_missed(count); }
            }
                           },
                       }
            // A flood must not keep the keyboard from being read.
            tokio::task::coop::consume_budget().await;
        }
    }

    fn hear_line(&self, Message { from, data, .. }: Message) {
        // The author's announcement may still be in the other queue.
        let announcements = iter::from_fn(|| self.presence.try_recv().ok()?);
        announcements.take(ANNOUNCEMENTS_PER_LINE).for_each(|message| self.hear_presence(&message));
        let (shown, cut) = data.split_at(data.len().min(MAX_LINE));
        // Programs that publish their input often include the line break.
        let mut line = String::from_utf8_lossy(shown).trim_end_matches(['\r', '\n']).to_owned();
        if !cut.is_empty() {
            line += &format!(" [{} more bytes]", cut.len());
        }
        let (name, text) = self.roster.borrow().attribute(from, &line);
        self.show(&name, text, None);
    }

    /// Shows a message to the people at this node. Its writer sees it only in place of the editor's row.
    fn show(&self, name: &Name, text: &str, writer: Option<&Rc<Person>>) {
        let line = Arc::<str>::from(format!("<{name}> {text}"));
        for person in self.people().iter().filter(|it| it.has_editor() || writer.is_none_or(|own| !Rc::ptr_eq(it, own)))
        {
            match &person.outlet {
                Outlet::Screen(screen) => {
                    let mut json = name.json("message");
                    json["text"] = text.into();
                    screen.message(&line, json);
                }
                Outlet::Session(outbox) => outbox.push(line.clone()),
            }
        }
    }

    fn hear_presence(&self, Message { from, data, .. }: &Message) {
        Presence::parse(data).into_iter().for_each(|presence| self.handle_presence(*from, presence));
    }

    fn handle_presence(&self, peer: PeerId, presence: Presence) {
        let changes = self.roster.borrow_mut().handle(self.now(), peer, presence);
        changes.iter().for_each(|(name, change)| self.show_change(name, change));
    }

    fn show_change(&self, name: &Name, change: &Change) {
        let (event, text) = match change {
            Change::Joined => ("joined", format!("{name} joined")),
            Change::Renamed { from } => ("renamed", format!("{from} is now {name}")),
            Change::Left => ("left", format!("{name} left")),
            Change::FellSilent => ("left", format!("{name} left, or can no longer be reached")),
        };
        let (people, roster) = (self.people(), self.roster.borrow());
        people.iter().filter(|it| *it.name.borrow() != *name).for_each(|person| person.event(&text, name.json(event)));
        if name.guest.is_none() && name.peer != self.node.peer_id() {
            match change {
                Change::Joined => self.announcer.repeat(),
                Change::Left => self.company.set(Company::Left),
                Change::FellSilent => self.company.set(Company::Lost),
                Change::Renamed { .. } => {}
            }
        }
        let is_namesake = |other: &&Name| {
            *other != name
                && other.nick.as_ref().zip(name.nick.as_ref()).is_some_and(|(a, b)| a.eq_ignore_ascii_case(b))
        };
        if let Some(other) = roster.iter().find(is_namesake).filter(|_| event != "left") {
            people
                .iter()
                .for_each(|person| person.notice(format_args!("{name} has the nick of {other}, but another key")));
        }
    }

    /// Removes those that have left, and looks after the links to the others.
    pub(super) async fn tick(&self) {
        let expired = self.roster.borrow_mut().expire(self.now());
        expired.iter().for_each(|(name, change)| self.show_change(name, change));
        let others = self.roster.borrow().iter().map(|name| name.peer).collect::<BTreeSet<_>>();
        let others = Vec::from_iter(others.into_iter().filter(|peer| *peer != self.node.peer_id()));
        let neighbours = self.lines.peers().len();
        if !self.had_neighbours.replace(neighbours > 0) && neighbours > 0 && self.presence.peers().is_empty() {
            self.owner.notice("a peer without a nick is here");
        }
        let company = if others.is_empty() || neighbours > 0 { self.company.get() } else { Company::Lost };
        self.company.set(company);
        self.network.meet(others, neighbours);
        self.network.report(&self.owner, neighbours > 0, company).await;
    }

    pub(super) async fn wait_for_peer(&self, peer_timeout: Duration) -> Result<(), Failure> {
        if tokio::time::timeout(peer_timeout, self.lines.wait_for_peers(1)).await.is_ok() {
            return Ok(());
        }

        let mut causes = Vec::new();
        for problem in self.lines.diagnose().problems {
            causes.push(match problem {
                // Those peers are relays, and a chat has no key that could be wrong.
                Problem::Gossip(Reason::NoGossipPeers { .. }) => match self.company.get() {
                    Company::None => "no participant is connected".to_owned(),
                    Company::Left => "the others have left".to_owned(),
                    Company::Lost => "the connection to the others is lost".to_owned(),
                },
                other => other.to_string(),
            });
        }
        let what = format!("a line was not sent within {} s ({})", peer_timeout.as_secs_f64(), causes.join("; "));
        Err(Failure::new(what, "pass the ADDRESS of a participant, or a longer --timeout"))
    }

    /// Returns the message for a line of `writer`.
    pub(super) fn message(&self, writer: &Person, text: &str) -> String {
        match writer.name.borrow().to_guest() {
            Some(guest) => guest.sign(text),
            // The owner's input can come from strangers, and must not pass for a guest's line.
            None if self.is_open && Guest::of_line(text).is_some() => format!(" {text}"),
            None => text.to_owned(),
        }
    }

    /// Waits while the neighbours read too slowly, or the node has used up its rate.
    pub(super) async fn say(&self, writer: &Rc<Person>, text: &str) -> Result<(), Failure> {
        let name = writer.name();
        self.announcer.introduce(name.to_guest()).await;
        let told = self.lines.publish(self.message(writer, text)).await.map_err(Failure::bug)?;
        self.show(&name, text, Some(writer));
        let was_told = writer.knows_of_isolation.replace(told == 0);
        if told > 0 {
            let roster = self.roster.borrow();
            let links = self
                .lines
                .peers()
                .into_iter()
                .filter_map(|peer| Some((self.node.connection(&peer)?, roster.name(peer))));
            self.receipts.expect(writer, text, links);
        } else if !self.is_open {
            writer.notice("no one is here; the line reaches only those who join within 10 s");
        } else if !was_told && (self.network.has_addresses || self.company.get() != Company::None) {
            writer.notice("no other node is connected; until one is, a line reaches only the people at this node");
        }
        Ok(())
    }

    /// Lists the participants, and the neighbours that subscribe without announcing themselves.
    pub(super) fn who(&self, person: &Person) {
        let (roster, own, neighbours) = (self.roster.borrow(), person.name(), self.lines.peers());
        let unnamed =
            Vec::from_iter(neighbours.iter().map(|peer| roster.name(*peer)).filter(|name| name.nick.is_none()));
        for name in iter::once(&own).chain(roster.iter().filter(|name| **name != own)).chain(&unnamed) {
            let remark = match () {
                () if *name == own => " (you)",
                () if name.peer != own.peer && neighbours.is_empty() => " (cannot be reached)",
                () => "",
            };
            person.event(format_args!("{} {name}{remark}", name.peer), name.json("present"));
        }
    }

    fn now(&self) -> Instant {
        self.node.runtime().now()
    }
}
