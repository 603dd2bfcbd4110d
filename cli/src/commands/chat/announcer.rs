//! Announces this node's people on `TOPIC/presence`.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    time::Duration,
};

use septa_core::PeerId;
use septa_driver::mesh::Topic;
use tokio::time::{Instant, sleep_until};

use super::{
    roster::ANNOUNCE_INTERVAL,
    wire::{Guest, Presence},
};

/// Minimum time between two lists of guests. Stops a guest who comes and goes from causing a flood.
const GUESTS_GAP: Duration = Duration::from_millis(500);

pub(super) struct Announcer {
    topic: Topic,
    nick: RefCell<String>,
    guests: RefCell<BTreeSet<Guest>>,
    /// The neighbours at the last announcement.
    announced_to: RefCell<Vec<PeerId>>,
    /// The guests that all neighbours know.
    announced_guests: RefCell<BTreeSet<Guest>>,
    are_guests_due: Cell<bool>,
    announce_at: Cell<Instant>,
    guests_at: Cell<Instant>,
}

impl Announcer {
    pub(super) fn new(topic: Topic) -> Self {
        let (nick, guests, announced_to, announced_guests, are_guests_due) = Default::default();
        let now = Cell::new(Instant::now());
        Self {
            topic,
            nick,
            guests,
            announced_to,
            announced_guests,
            are_guests_due,
            announce_at: now.clone(),
            guests_at: now,
        }
    }

    pub(super) fn set(&self, nick: String, guests: BTreeSet<Guest>) {
        if self.nick.replace(nick.clone()) != nick {
            self.repeat();
        }
        if self.guests.replace(guests.clone()) != guests {
            self.are_guests_due.set(true);
        }
    }

    /// Makes the announcements due, for a newcomer.
    pub(super) fn repeat(&self) {
        self.announce_at.set(Instant::now());
    }

    pub(super) async fn announce_if_due(&self) {
        let (peers, now) = (self.topic.peers(), Instant::now());
        let has_changed = self.announced_to.replace(peers.clone()) != peers;
        if peers.is_empty() {
            return;
        }
        if has_changed {
            self.announced_guests.take();
        }
        if has_changed || self.announce_at.get() <= now {
            self.announce_at.set(now + ANNOUNCE_INTERVAL);
            self.are_guests_due.update(|is_due| is_due || !self.guests.borrow().is_empty());
            let nick = self.nick.borrow().clone();
            self.publish(Presence::Here(nick)).await;
        }
        if self.are_guests_due.get() {
            self.announce_guests().await;
        }
    }

    /// Announces the writer of the next line, if that is due. Readers would otherwise not recognise a guest's prefix.
    pub(super) async fn introduce(&self, guest: Option<Guest>) {
        self.announce_if_due().await;
        while guest.as_ref().is_some_and(|guest| !self.announced_guests.borrow().contains(guest)) {
            sleep_until(self.guests_at.get()).await;
            self.announce_guests().await;
        }
    }

    /// Does nothing within the gap after the last list.
    async fn announce_guests(&self) {
        if self.guests_at.get() <= Instant::now() {
            self.guests_at.set(Instant::now() + GUESTS_GAP);
            self.are_guests_due.set(false);
            let guests = self.guests.borrow().clone();
            self.publish(Presence::Guests(guests.clone())).await;
            self.announced_guests.replace(guests);
        }
    }

    pub(super) async fn publish(&self, presence: Presence) {
        // It only fails if the mesh has stopped, which ends the chat.
        let _ = self.topic.publish(presence.to_string()).await;
    }
}
