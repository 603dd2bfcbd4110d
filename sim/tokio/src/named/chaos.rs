//! The faults that a test asks for, and whether they can strike its members.

use std::time::Duration;

use septa_sim_engine::{Crypto, Menu, hooks::SiteKind, plan::FaultKind};

use super::member::{Member, Members, Role};

/// In each field, `None` stands for the default.
#[derive(Default)]
pub(super) struct Chaos {
    pub(super) kinds: Option<Vec<FaultKind>>,
    pub(super) length: Option<Duration>,
    /// The hosts of which only a majority heals.
    pub(super) voters: Option<Vec<String>>,
}

impl Chaos {
    /// Whether a run that never starts its faults would prove less than the test asks for.
    pub(super) fn must_be_played(&self) -> bool {
        self.has_faults() || self.voters.is_some()
    }

    /// How long the faults last, or would if they were not turned off.
    pub(super) fn length(&self) -> Duration {
        self.length.unwrap_or(Menu::standard(0).length)
    }

    pub(super) fn menu(&self, members: &Members) -> Menu {
        let crypto = if members.has_process() { Some(Crypto::Real) } else { crate::rust_libp2p::required_crypto() };
        if !self.has_faults() {
            return Menu { links: true, crypto, ..Menu::calm() };
        }

        let mut menu = Menu { crypto, ..Menu::standard(members.targets()) };
        menu.hosts.truncate(members.count(Role::Host));
        if members.has_process() {
            menu.faults.extend([FaultKind::Kill, FaultKind::Terminate]);
            // A program can use UDP, whatever the transport of the nodes is.
            menu.faults.extend([FaultKind::Loss, FaultKind::Repeat, FaultKind::Reorder]);
        }
        menu.faults = self.kinds.clone().unwrap_or(menu.faults);
        menu.length = self.length.unwrap_or(menu.length);
        menu
    }

    /// Returns the numbers of the voters.
    pub(super) fn voters(&self, members: &Members) -> Vec<u32> {
        let is_voter = |member: &Member| self.voters.iter().flatten().any(|name| *name == member.name);
        (1..).zip(members.all()).filter(|(_, member)| is_voter(member)).map(|(number, _)| number).collect()
    }

    pub(super) fn requires_effect(&self, kind: FaultKind) -> bool {
        let is_named = |kind| self.kinds.iter().flatten().any(|named| *named == kind);
        // Most programs use one transport, so they cannot feel every fault of paths.
        let paths = FaultKind::paths();
        let is_one_of_paths = paths.contains(&kind) && paths.into_iter().all(is_named);
        is_named(kind) && !is_one_of_paths
    }

    pub(super) fn validate(&self, members: &Members) -> Result<(), String> {
        self.validate_voters(members)?;
        if !self.has_faults() {
            return Ok(());
        }

        let menu = self.menu(members);
        if menu.length.is_zero() {
            return Err("no fault can strike in a `chaos_length` of 0; `.faults([])` turns faults off".to_owned());
        }
        if menu.faults.contains(&FaultKind::FailPoint) && !SiteKind::FailPoint.is_used() {
            return Err("the fault 'fail-point' can never strike: the program has no `fail_point!`".to_owned());
        }
        let reason = match (menu.hosts.is_empty(), menu.pairs.is_empty()) {
            (true, true) if !menu.faults.contains(&FaultKind::FailPoint) => {
                return Err("no fault can strike; add a `.host`, or turn faults off with `.faults([])`".to_owned());
            }
            (true, _) => "it spares clients, and the test has no `.host`",
            (false, _) => "it needs two hosts or clients",
        };
        match self.kinds.iter().flatten().find(|kind| !menu.has_target(**kind)) {
            Some(kind) => Err(format!("the fault '{kind}' can never strike: {reason}")),
            None => Ok(()),
        }
    }

    fn validate_voters(&self, members: &Members) -> Result<(), String> {
        let Some(voters) = &self.voters else { return Ok(()) };
        for name in voters {
            if !members.all().iter().any(|member| member.role == Role::Host && member.name == *name) {
                return Err(format!("`heal_majority_of` names {name:?}, which is no `.host` of the test"));
            }
        }
        if self.voters(members).len() < 3 {
            return Err("`heal_majority_of` needs at least three hosts, since fewer have no minority".to_owned());
        }
        Ok(())
    }

    fn has_faults(&self) -> bool {
        self.kinds.as_ref().is_none_or(|kinds| !kinds.is_empty())
    }
}
