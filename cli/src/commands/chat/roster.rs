//! The participants of a chat. Gossip knows only direct neighbours, so each node announces itself and its guests.

use std::{collections::BTreeMap, fmt, time::Duration};

use septa_core::{Instant, PeerId};
use serde_json::{Value, json};

use super::wire::{Guest, MAX_GUESTS, Presence, TAG_LEN};

/// Time between two announcements of a participant.
pub(super) const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(5);
/// Silence after which a participant has left: three lost announcements.
const EXPIRY: Duration = Duration::from_secs(18);
/// Time for which a name outlasts its farewell, which can overtake the last lines.
const LAST_LINES: Duration = Duration::from_secs(1);
/// Maximum number of participants; further ones appear without a nick. Stops invented identities from filling memory.
const MAX_MEMBERS: usize = 1024;
/// Maximum number of names of one node, with those that are leaving.
const MAX_PER_NODE: usize = 2 * MAX_GUESTS;

/// The name under which a participant appears. Anyone can take a nick, but the tags depend on keys.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Name {
    pub(super) peer: PeerId,
    /// The tag of a guest's key.
    pub(super) guest: Option<String>,
    pub(super) nick: Option<String>,
}

impl Name {
    pub(super) fn of_node(peer: PeerId, nick: Option<String>) -> Self {
        Self { peer, guest: None, nick }
    }

    pub(super) fn of_guest(peer: PeerId, Guest { nick, tag }: Guest) -> Self {
        Self { peer, guest: Some(tag), nick: Some(nick) }
    }

    pub(super) fn to_guest(&self) -> Option<Guest> {
        Some(Guest { nick: self.nick.clone()?, tag: self.guest.clone()? })
    }

    pub(super) fn json(&self, event: &str) -> Value {
        let mut json = json!({ "event": event, "peer": self.peer.to_string(), "nick": self.nick });
        self.guest.iter().for_each(|tag| json["guest"] = tag.as_str().into());
        json
    }
}

/// Always ends in the tag of the node, because a node can invent guests.
impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (id, guest) = (self.peer.to_string(), self.guest.as_ref().map(|tag| format!("{tag}@")).unwrap_or_default());
        write!(f, "{}#{guest}{}", self.nick.as_deref().unwrap_or_default(), &id[id.len().saturating_sub(TAG_LEN)..])
    }
}

#[derive(PartialEq, Eq, Debug)]
pub(super) enum Change {
    Joined,
    Renamed { from: Name },
    Left,
    FellSilent,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Present,
    Leaving,
    /// Only its last lines are still recognised.
    Renamed,
}

pub(super) struct Roster {
    /// This node's own people always have room.
    own: PeerId,
    /// Each name, and when it expires.
    names: BTreeMap<Name, (State, Instant)>,
}

impl Roster {
    pub(super) fn new(own: PeerId) -> Self {
        Self { own, names: BTreeMap::new() }
    }

    pub(super) fn handle(&mut self, now: Instant, peer: PeerId, presence: Presence) -> Vec<(Name, Change)> {
        let (are_guests, names) = match presence {
            Presence::Here(nick) => (Some(false), vec![Name::of_node(peer, Some(nick))]),
            Presence::Guests(all) => (Some(true), all.into_iter().map(|guest| Name::of_guest(peer, guest)).collect()),
            Presence::Bye => (None, Vec::new()),
        };
        let is_meant = |name: &Name| are_guests.is_none_or(|are_guests| are_guests == name.guest.is_some());
        let present = self.of(peer).filter(|(_, state)| *state == State::Present).map(|(name, _)| name);
        let mut gone = Vec::from_iter(present.filter(|name| is_meant(name) && !names.contains(name)).cloned());
        let (until, soon) = (now.saturating_add(EXPIRY), now.saturating_add(LAST_LINES));
        let (mut changes, mut count) = (Vec::new(), self.of(peer).count());
        for name in names {
            if self.names.get(&name).is_none_or(|(state, _)| *state == State::Renamed) {
                let has_room = peer == self.own || (self.names.len() < MAX_MEMBERS && count < MAX_PER_NODE);
                let change = match gone.iter().position(|old| old.guest == name.guest).map(|at| gone.swap_remove(at)) {
                    Some(from) if has_room && from.guest.is_some() => {
                        self.names.insert(from.clone(), (State::Renamed, soon));
                        Change::Renamed { from }
                    }
                    Some(from) => {
                        self.names.remove(&from);
                        Change::Renamed { from }
                    }
                    None if has_room => Change::Joined,
                    None => continue,
                };
                changes.push((name.clone(), change));
                count += 1;
            }
            self.names.insert(name, (State::Present, until));
        }
        self.names.extend(gone.into_iter().map(|name| (name, (State::Leaving, soon))));
        changes
    }

    /// Removes the participants that have left or fallen silent.
    pub(super) fn expire(&mut self, now: Instant) -> Vec<(Name, Change)> {
        let mut changes = Vec::new();
        self.names.retain(|name, (state, until)| {
            let stays = now < *until || (name.peer == self.own && *state == State::Present);
            if !stays && *state != State::Renamed {
                changes.push((name.clone(), if *state == State::Leaving { Change::Left } else { Change::FellSilent }));
            }
            stays
        });
        changes
    }

    fn of(&self, peer: PeerId) -> impl Iterator<Item = (&Name, State)> {
        let names = self.names.range(Name::of_node(peer, None)..).take_while(move |(name, _)| name.peer == peer);
        names.map(|(name, (state, _))| (name, *state))
    }

    /// Returns the name of the node's own participant.
    pub(super) fn name(&self, peer: PeerId) -> Name {
        let own = self.of(peer).find(|(name, state)| name.guest.is_none() && *state != State::Renamed);
        own.map_or(Name::of_node(peer, None), |(name, _)| name.clone())
    }

    /// Returns the writer and the text of a line. A prefix counts only for a guest that the signer has announced.
    pub(super) fn attribute<'a>(&self, signer: PeerId, line: &'a str) -> (Name, &'a str) {
        let guest = Guest::of_line(line).map(|(guest, text)| (Name::of_guest(signer, guest), text));
        guest.filter(|(name, _)| self.names.contains_key(name)).unwrap_or_else(|| (self.name(signer), line))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Name> {
        self.names.iter().filter(|(_, (state, _))| *state != State::Renamed).map(|(name, _)| name)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    const START: Instant = Instant::EPOCH;

    fn peer(number: usize) -> PeerId {
        PeerId::from_bytes(format!("\x12\x20{number:32}").as_bytes()).unwrap()
    }

    fn hear(roster: &mut Roster, now: Instant, number: usize, text: &str) -> Vec<Change> {
        let changes = roster.handle(now, peer(number), Presence::parse(text.as_bytes()).unwrap());
        changes.into_iter().map(|(_, change)| change).collect()
    }

    #[test]
    fn a_full_roster_keeps_its_members_until_they_fall_silent() {
        let (mut roster, later) = (Roster::new(peer(9999)), START.saturating_add(EXPIRY));
        for number in 0..=MAX_MEMBERS {
            assert_eq!(hear(&mut roster, START, number, "here a").len(), usize::from(number < MAX_MEMBERS));
        }
        assert_eq!(hear(&mut roster, START, 0, "guests b#12345678"), []);
        assert_eq!(hear(&mut roster, START, 9999, "guests b#12345678"), [Change::Joined]);
        assert_eq!(roster.expire(START), []);
        assert_eq!(hear(&mut roster, later, 0, "here a"), []);
        let from = Name::of_node(peer(1), Some("a".to_owned()));
        assert_eq!(hear(&mut roster, later, 1, "here b"), [Change::Renamed { from }]);
        assert_eq!(roster.expire(later).len(), MAX_MEMBERS - 2);
    }

    #[test]
    fn a_guest_keeps_a_name_for_the_last_lines_and_leaves_with_the_node() {
        let (mut roster, later) = (Roster::new(peer(0)), START.saturating_add(LAST_LINES));
        hear(&mut roster, START, 1, "guests a#11111111 b#22222222");
        assert_matches!(hear(&mut roster, START, 1, "guests c#11111111")[..], [Change::Renamed { .. }]);
        let texts = |roster: &Roster, signer| {
            ["<a#11111111> x", "<b#22222222> x", "<c#11111111> x"]
                .map(|line| roster.attribute(peer(signer), line).1 == "x")
        };
        assert_eq!((texts(&roster, 1), texts(&roster, 2)), ([true; 3], [false; 3]));
        assert_matches!(
            &roster.expire(later)[..],
            [(name, Change::Left)] if name.to_string().starts_with("b#22222222@")
        );
        assert_eq!(texts(&roster, 1), [false, false, true]);
        hear(&mut roster, START, 1, "bye");
        assert_eq!(roster.expire(later).len(), 1);
    }

    #[test]
    fn a_node_that_keeps_changing_its_guests_gets_a_bounded_share() {
        let mut roster = Roster::new(peer(0));
        for round in 0..3 {
            let list = String::from_iter((0..MAX_GUESTS).map(|number| format!(" a#{round}{number:07}")));
            hear(&mut roster, START, 1, &format!("guests{list}"));
        }
        assert_eq!(roster.names.len(), MAX_PER_NODE);
    }
}
