//! The state shared by the attackers and the tasks that watch their victims.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    time::Duration,
};

use septa_core::{PeerId, Role, connection::CloseReason};
use septa_driver::Node;

use super::{super::setup::lock, attack::Attack, floods::FLOODS, rules::RULES, tricks::TRICKS};
use crate::Referee;

/// The step through the table of attacks, so that consecutive attacks differ in kind. Coprime to the number of attacks,
/// so that all are used.
const STRIDE: usize = 41;
/// How long a dialing attacker waits for a connection.
pub(super) const CONNECTING: Duration = Duration::from_secs(5);

/// All attacks.
pub(super) fn all_attacks() -> impl Iterator<Item = &'static Attack> {
    RULES.iter().chain(FLOODS).chain(TRICKS)
}

type Reasons = BTreeMap<(usize, Option<PeerId>), Vec<CloseReason>>;

pub(super) struct Siege {
    /// The number of the attackers' host.
    pub(super) host: u32,
    /// The identity of the listening attacker.
    pub(super) listener: PeerId,
    pub(super) is_over: AtomicBool,
    /// The plan has no faults.
    pub(super) is_calm: bool,
    /// The latest lives of the nodes.
    pub(super) victims: Vec<Mutex<Option<Node>>>,
    /// For each victim, whether the listening attacker is attacking it.
    pub(super) is_busy: Vec<AtomicBool>,
    pub(super) referee: Referee,
    pub(super) tally: Mutex<Tally>,
    /// The close reasons, by the victim's place and by peer, if it is known.
    reasons: Mutex<Reasons>,
    /// The number of running attacks.
    strikes: Arc<AtomicU64>,
    /// The next turn of the dialing attackers, and of the listening one.
    turns: [AtomicUsize; 2],
}

/// The target of an attack.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Victim {
    pub(super) place: usize,
    pub(super) role: Role,
}

/// The results of attacks, by name and by the role of the victim.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Tally {
    pub(super) attacks: BTreeMap<(&'static str, bool), Count>,
    /// Attackers that the victim refused.
    pub(super) turned_away: u64,
    /// The peaks of used and of lent bytes.
    pub(super) used: usize,
    pub(super) lent: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Count {
    pub(super) struck: u64,
    /// Attacks with the expected result.
    pub(super) met: u64,
}

/// Counts an attack as running until it is dropped.
pub(super) struct ActiveAttack(Arc<AtomicU64>);

impl Drop for ActiveAttack {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Siege {
    /// Attacks are used in rotation, starting at `turns`.
    pub(super) fn new(
        host: u32,
        listener: PeerId,
        nodes: usize,
        (is_calm, turns): (bool, [usize; 2]),
        referee: Referee,
    ) -> Self {
        Self {
            host,
            listener,
            is_over: AtomicBool::new(false),
            is_calm,
            victims: (0..nodes).map(|_| Mutex::default()).collect(),
            is_busy: (0..nodes).map(|_| AtomicBool::new(false)).collect(),
            referee,
            tally: Mutex::default(),
            reasons: Mutex::default(),
            strikes: Arc::default(),
            turns: turns.map(AtomicUsize::new),
        }
    }

    pub(super) fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Relaxed)
    }

    /// Returns the next attack for a victim with this role.
    pub(super) fn next(&self, role: Role) -> &'static Attack {
        let attacks: Vec<&'static Attack> = all_attacks().collect();
        let turn = self.turns[usize::from(role == Role::Dialer)].fetch_add(1, Ordering::Relaxed);
        attacks[turn.wrapping_mul(STRIDE) % attacks.len()]
    }

    pub(super) fn begin(&self) -> ActiveAttack {
        self.strikes.fetch_add(1, Ordering::Relaxed);
        ActiveAttack(self.strikes.clone())
    }

    pub(super) fn strikes(&self) -> u64 {
        self.strikes.load(Ordering::Relaxed)
    }

    pub(super) fn add_reason(&self, place: usize, peer: Option<PeerId>, reason: CloseReason) {
        lock(&self.reasons).entry((place, peer)).or_default().push(reason);
    }

    pub(super) fn forget_reasons(&self, victim: Victim, peer: PeerId) {
        lock(&self.reasons).remove(&(victim.place, Some(peer)));
    }

    /// Takes the reasons for which the victim closed connections to this peer.
    ///
    /// A peer that leaves immediately or never authenticates stays anonymous. In that case it takes the first anonymous
    /// reason that is `wanted`.
    pub(super) fn take_reasons(
        &self,
        victim: Victim,
        peer: PeerId,
        wanted: &dyn Fn(&CloseReason) -> bool,
    ) -> Vec<CloseReason> {
        let mut reasons = lock(&self.reasons);
        if let Some(reasons) = reasons.remove(&(victim.place, Some(peer))) {
            return reasons;
        }
        let Some(of_strangers) = reasons.get_mut(&(victim.place, None)) else { return Vec::new() };
        let found = of_strangers.iter().position(wanted);
        found.map(|index| of_strangers.swap_remove(index)).into_iter().collect()
    }

    pub(super) fn count_turned_away(&self) {
        lock(&self.tally).turned_away += 1;
    }

    pub(super) fn count_struck(&self, attack: &Attack, victim: Victim) {
        self.count(attack, victim, |count| count.struck += 1);
    }

    pub(super) fn count_met(&self, attack: &Attack, victim: Victim) {
        self.count(attack, victim, |count| count.met += 1);
    }

    fn count(&self, attack: &Attack, victim: Victim, add: impl FnOnce(&mut Count)) {
        let is_dialer = victim.role == Role::Dialer;
        add(lock(&self.tally).attacks.entry((attack.name, is_dialer)).or_default());
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn all_attacks_have_their_turn() {
        let count = all_attacks().count();
        let names: BTreeSet<&str> = all_attacks().map(|attack| attack.name).collect();
        assert_eq!(names.len(), count, "two attacks have one name");
        let turns: BTreeSet<usize> = (0..count).map(|turn| turn * STRIDE % count).collect();
        assert_eq!(turns.len(), count);
    }
}
