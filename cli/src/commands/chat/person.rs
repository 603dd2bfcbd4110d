//! The people at this node: the one who has started it, and its guests.

use std::{
    cell::{Cell, RefCell},
    fmt::Display,
};

use serde_json::Value;

use super::{outbox::Outbox, roster::Name, screen::Screen};

pub(super) struct Person {
    pub(super) name: RefCell<Name>,
    pub(super) outlet: Outlet,
    /// Whether the lines come from a keyboard, and not from a program.
    pub(super) is_typing: bool,
    /// The person knows that lines reach no other node at present.
    pub(super) knows_of_isolation: Cell<bool>,
    /// Lines that no neighbour has confirmed yet.
    pub(super) unconfirmed: Cell<usize>,
    /// Lines that no neighbour will confirm.
    pub(super) lost: Cell<usize>,
}

pub(super) enum Outlet {
    Screen(Screen),
    Session(Outbox),
}

impl Person {
    pub(super) fn new(name: Name, outlet: Outlet, is_typing: bool) -> Self {
        let (knows_of_isolation, unconfirmed, lost) = Default::default();
        Self { name: name.into(), outlet, is_typing, knows_of_isolation, unconfirmed, lost }
    }

    pub(super) fn name(&self) -> Name {
        self.name.borrow().clone()
    }

    /// Whether an editor takes the person's lines off the screen, so that they must be shown like those of others.
    pub(super) fn has_editor(&self) -> bool {
        match &self.outlet {
            Outlet::Screen(screen) => screen.has_editor(),
            Outlet::Session(_) => self.is_typing,
        }
    }

    pub(super) fn event(&self, text: impl Display, json: Value) {
        match &self.outlet {
            Outlet::Screen(screen) => screen.event(text, json),
            Outlet::Session(outbox) => outbox.notice(text),
        }
    }

    pub(super) fn notice(&self, text: impl Display) {
        match &self.outlet {
            Outlet::Screen(screen) => screen.notice(text),
            Outlet::Session(outbox) => outbox.notice(text),
        }
    }
}
