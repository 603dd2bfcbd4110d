//! What a removed owner or key can still do, and what stays of its work.

use super::{team::*, *};
use crate::registry::{catalogue::removals::MAX_KNOWN, follower::publishing::MAX_LEGACY_LEN, owner_list::Member};

impl Team {
    /// Bob, Carol and Dave own `t`, in this order. Bob has published 1.0.0, and Carol 1.1.0 and 2.0.0.
    fn of_three() -> Self {
        let mut team = Self::new();
        team.publish(BOB, 11, "t@1.0.0").unwrap();
        team.set(BOB, 11, "carol/t", true).unwrap();
        team.set(BOB, 11, "dave/t", true).unwrap();
        team.meet();
        team.publish(CAROL, 12, "t@1.1.0").unwrap();
        team.publish(CAROL, 12, "t@2.0.0").unwrap();
        team.meet();
        team
    }

    /// Checks every follower, one that has restarted, and a newcomer.
    #[track_caller]
    fn shows(&mut self, owners: &str, releases: &str) {
        self.meet();
        let (mut newcomer, peer) = member(unpaced(), 9);
        for saved in self.0.iter().filter_map(|(node, _)| node.ledger.get(&node.key())) {
            peer.serve(&mut newcomer, START, saved).unwrap();
        }
        let files = (0..=DAVE).filter_map(|n| self.0[DAVE].0.ledger.get(&key(n)).cloned());
        let restarted = follower(unpaced(), DAVE, files.collect());
        for node in self.0.iter().map(|(node, _)| node).chain([&newcomer, &restarted]) {
            let all = node.catalogue();
            assert_eq!([text(all.owners(&"t".parse().unwrap())), available(all)], [owners, releases]);
        }
    }
}

const ALL: &str = "carol/t@2.0.0 carol/t@1.1.0 bob/t@1.0.0";

#[test]
fn late_releases_of_a_former_owner_are_found_by_no_name() {
    for remover in [ALICE, BOB, DAVE] {
        let mut team = Team::of_three();
        team.set(remover, 13, "carol/t", false).unwrap();
        for late in ["t@1.1.1", "t@1.2.0-rc.1", "t@2.5.0", "t@0.1.0"] {
            team.publish(CAROL, 1, late).unwrap();
        }
        team.shows("bob dave", ALL);
        team.agrees("t", "bob dave", ALL);

        let all = team.0[DAVE].0.catalogue();
        let need = Need { key: key(CAROL), package: "t".parse().unwrap(), at_least: Version::new(2, 0, 0) };
        assert_eq!(text(all.satisfy(&need)), "carol/t@2.0.0");
        assert_eq!(text(all.resolve(&["carol/t@1".parse().unwrap()]).unwrap()), "carol/t@1.1.0");
        assert_eq!(text(all.search("t")), "bob/t@1.0.0 carol/t@2.0.0");
        assert!(all.is_late(all.release(&"carol/t".parse().unwrap(), &Version::new(2, 5, 0)).unwrap()));
        team.publish(BOB, 14, "t@1.1.1").unwrap();
    }
}

#[test]
fn a_former_owner_gives_newcomers_no_other_content_or_details() {
    let mut team = Team::of_three();
    let details = |bytes: &[u8]| Record::details(artifact(&CAROL.to_string()).id, bytes).unwrap().remove(0);
    team.append(CAROL, 12, &details(b"known")).unwrap();
    team.meet();
    team.set(BOB, 13, "carol/t", false).unwrap();

    for (bytes, expected) in [(b"known", Some(b"known".to_vec())), (b"other", None)] {
        let (mut newcomer, peer) = member(unpaced(), 9);
        let rewritten = [crate_of("t@1.1.0", CAROL), crate_of("t@2.0.0", 99), details(bytes)];
        peer.serve(&mut newcomer, START, team.0[BOB].0.ledger.get(&key(BOB)).unwrap()).unwrap();
        peer.serve(&mut newcomer, START, &signed(CAROL, 9, &rewritten)).unwrap();
        let all = newcomer.catalogue();
        assert_eq!(available(all), "carol/t@1.1.0 bob/t@1.0.0");
        assert_eq!(all.details(all.find(&"t".parse().unwrap()).unwrap()), expected);
    }
}

#[test]
fn a_former_owners_yanks_stay_and_it_makes_no_further_ones() {
    let mut team = Team::of_three();
    team.publish(BOB, 12, "t@1.0.1").unwrap();
    team.meet();
    team.append(CAROL, 12, &yank("t@1.0.1")).unwrap();
    team.append(CAROL, 12, &yank("t@2.0.0")).unwrap();
    team.meet();
    team.set(BOB, 13, "carol/t", false).unwrap();
    team.append(CAROL, 1, &yank("t@1.0.0")).unwrap();
    team.append(CAROL, 1, &yank("t@1.1.0")).unwrap();
    team.shows("bob dave", "carol/t@1.1.0 bob/t@1.0.0");

    let refusal = Err("this publisher was removed from the owners of the name t".into());
    for version in ["t@1.0.0", "t@1.1.0"] {
        assert_eq!(team.append(CAROL, 14, &yank(version)), refusal);
    }
}

#[test]
fn no_backdated_change_undoes_a_removal() {
    let rivals: [&[(&str, bool)]; 4] = [
        &[("bob/t", false)],
        &[("alice/t", true)],
        &[("dave/t", false)],
        &[("alice/t", true), ("bob/t", false), ("dave/t", false)],
    ];
    for changes in rivals {
        let mut team = Team::of_three();
        team.set(BOB, 20, "carol/t", false).unwrap();
        for (name, is_owner) in changes {
            team.set(CAROL, 12, name, *is_owner).unwrap();
        }
        team.shows("bob dave", ALL);
        team.confirm();
        team.shows("bob dave", ALL);
    }
}

#[test]
fn a_former_owner_cannot_replace_the_step_on_which_its_removal_builds() {
    let mut team = Team::of_three();
    team.set(BOB, 20, "alice/t", true).unwrap();
    team.set(BOB, 21, "carol/t", false).unwrap();
    team.set(CAROL, 12, "bob/t", false).unwrap();
    team.shows("bob dave alice", ALL);
}

#[test]
fn an_owner_who_has_not_heard_of_a_removal_does_not_undo_it() {
    for (remover, day) in [(ALICE, 20), (BOB, 20), (BOB, 12)] {
        let mut team = Team::of_three();
        team.set(remover, day, "carol/t", false).unwrap();
        team.set(DAVE, 13, "alice/t", true).unwrap();
        team.set(DAVE, 14, "alice/t", false).unwrap();
        team.publish(CAROL, 15, "t@1.1.1").unwrap();
        team.shows("bob dave", ALL);
    }
}

#[test]
fn a_removal_holds_although_a_rival_change_was_confirmed_first() {
    let mut team = Team::of_three();
    team.set(BOB, 13, "carol/t", false).unwrap();
    team.set(CAROL, 14, "alice/t", true).unwrap();
    team.tell(CAROL, ALICE);
    let (alice, peer) = &mut team.0[ALICE];
    sync(alice, *peer);
    alice.confirm_owners(START, Duration::from_secs(10 * DAY));
    team.shows("bob dave alice", ALL);

    team.append(ALICE, 15, &Record::Remove(key(BOB))).unwrap();
    team.shows("bob dave alice", "carol/t@2.0.0 carol/t@1.1.0");
}

#[test]
fn a_former_owner_does_not_inherit_a_name_without_owners() {
    let mut team = Team::of_three();
    team.set(ALICE, 13, "carol/t", false).unwrap();
    team.set(CAROL, 13, "alice/t", true).unwrap();
    team.set(CAROL, 13, "alice/t", false).unwrap();
    for owner in [BOB, 2, DAVE] {
        team.append(ALICE, 14, &Record::Remove(key(owner))).unwrap();
    }
    team.meet();
    assert_eq!(team.0[ALICE].0.catalogue().owners(&"t".parse().unwrap()), []);
    assert!(team.publish(CAROL, 15, "t@3.0.0").unwrap_err().contains("was removed from the owners"));
}

#[test]
fn an_owner_who_is_added_again_gets_its_late_releases_back() {
    let mut team = Team::of_three();
    team.set(BOB, 13, "carol/t", false).unwrap();
    team.publish(CAROL, 14, "t@2.1.0").unwrap();
    team.shows("bob dave", ALL);
    team.set(DAVE, 15, "carol/t", true).unwrap();
    team.shows("bob carol dave", &format!("carol/t@2.1.0 {ALL}"));
    team.set(DAVE, 16, "carol/t", false).unwrap();
    team.publish(CAROL, 17, "t@2.0.1").unwrap();
    team.shows("bob dave", &format!("carol/t@2.1.0 {ALL}"));
}

/// A list as earlier releases write it, in which Carol is a former owner.
fn earlier_list(step: u64, time: Option<u64>) -> Record {
    let mut members = Vec::from_iter(["bob", "carol", "dave"].map(|name| Member::owner(&name.parse().unwrap())));
    members[1].until = Some(Version::new(2, 0, 0));
    Record::Owners(Owners { step, time, members, package: "t".parse().unwrap(), changed: None })
}

#[test]
fn a_removal_by_an_earlier_release_holds_above_its_version_and_can_be_completed() {
    let mut team = Team::of_three();
    team.append(BOB, 13, &earlier_list(3, Some(1))).unwrap();
    team.publish(CAROL, 14, "t@2.5.0").unwrap();
    team.tell(CAROL, BOB);
    assert_eq!(text(team.0[BOB].0.catalogue().find(&"carol/t".parse().unwrap())), "carol/t@2.0.0");
    team.set(BOB, 15, "carol/t", false).unwrap();
    team.publish(CAROL, 16, "t@1.1.1").unwrap();
    team.shows("bob dave", ALL);
}

#[test]
fn the_lists_of_an_earlier_release_do_not_reopen_a_removal() {
    for (who, step, time) in [(ALICE, 3, None), (DAVE, 4, Some(1))] {
        let mut team = Team::of_three();
        team.set(BOB, 13, "carol/t", false).unwrap();
        team.append(who, 14, &earlier_list(step, time)).unwrap();
        team.publish(CAROL, 16, "t@1.1.1").unwrap();
        team.shows("bob dave", ALL);
    }
}

#[test]
fn beyond_the_limit_a_removal_lists_the_highest_versions() {
    for (count, late) in [(MAX_KNOWN - 2, 0), (MAX_KNOWN, 1)] {
        let mut team = Team::of_three();
        let releases = Vec::from_iter((0..count).map(|minor| release(&format!("t@3.{minor}.0"), "")));
        let (carol, peer) = &mut team.0[CAROL];
        peer.serve(carol, START, &signed(CAROL, 9, &releases)).unwrap();
        team.tell(CAROL, BOB);
        team.set(BOB, 13, "carol/t", false).unwrap();
        team.publish(CAROL, 14, "t@1.1.1").unwrap();
        team.publish(CAROL, 14, "t@3.0.1").unwrap();
        team.tell(CAROL, BOB);
        assert_eq!(available(team.0[BOB].0.catalogue()).split(' ').count(), count + 3 + late);
    }
}

#[test]
fn the_yanks_and_removals_of_a_removed_key_stay_unless_it_was_stolen() {
    let mut team = Team::of_three();
    team.append(DAVE, 13, &yank("t@2.0.0")).unwrap();
    team.set(DAVE, 13, "carol/t", false).unwrap();
    team.meet();
    team.append(ALICE, 14, &Record::Remove(key(DAVE))).unwrap();
    team.append(DAVE, 1, &yank("t@1.0.0")).unwrap();
    team.shows("bob", "carol/t@1.1.0 bob/t@1.0.0");

    team.append(ALICE, 15, &Record::Stolen(key(DAVE))).unwrap();
    team.shows("bob", ALL);
    assert_eq!(text(team.0[ALICE].0.catalogue().owners_set_by(&key(DAVE))), "t");
    assert_eq!(team.set(BOB, 16, "dave/t", true).unwrap_err(), "the registry has no publisher dave");
    team.set(BOB, 16, "carol/t", true).unwrap();
    assert_eq!(text(team.0[BOB].0.catalogue().owners_set_by(&key(DAVE))), "");
}

#[test]
fn a_thief_leaves_only_the_yanks_that_another_key_has_repeated() {
    let mut team = Team::of_three();
    team.append(2, 13, &yank("t@1.0.0")).unwrap();
    team.append(2, 13, &yank("t@2.0.0")).unwrap();
    team.set(2, 13, "dave/t", false).unwrap();
    team.meet();
    team.append(BOB, 14, &yank("t@2.0.0")).unwrap();
    let records = [Record::Remove(key(2)), Record::Stolen(key(2))];
    team.0[ALICE].0.append_all(START, Duration::from_secs(15 * DAY), &records).unwrap();
    team.shows("bob carol dave", "carol/t@1.1.0 bob/t@1.0.0");
    assert!(team.append(CAROL, 16, &Record::Stolen(key(BOB))).is_err());
}

#[test]
fn many_yanks_do_not_fill_the_owners_index() {
    let (mut alice, peer) = member(unpaced(), ALICE);
    let before = alice.head(&key(ALICE)).unwrap().size;
    let versions = Vec::from_iter((0..1700).map(|n| format!("t@1.0.0-{n:a>240}")));
    let records = Vec::from_iter(versions.iter().flat_map(|version| [release(version, ""), yank(version)]));
    peer.serve(&mut alice, START, &signed(BOB, 1, &records)).unwrap();
    alice.append(START, Duration::ZERO, &Record::Remove(key(BOB))).unwrap();

    let grown = alice.head(&key(ALICE)).unwrap().size - before;
    assert!((MAX_LEGACY_LEN - MAX_RECORD_LEN..MAX_LEGACY_LEN + 100).contains(&grown), "{grown}");
    assert!(alice.catalogue().is_removed(&key(BOB)));
}

#[test]
fn only_the_registrys_owner_keeps_or_voids_yanks() {
    let mut all = Catalogue::new(key(ALICE));
    all.extend(key(ALICE), team());
    all.extend(key(BOB), [release("t@1.0.0", "")]);
    let versions = vec![Version::new(1, 0, 0)];
    let kept = Record::KeptYanks(KeptYanks { key: key(2), name: "bob/t".parse().unwrap(), versions });
    let stolen = Record::Stolen(key(2));
    for (author, record, left) in [(CAROL, &kept, 1), (ALICE, &kept, 0), (CAROL, &stolen, 0), (ALICE, &stolen, 1)] {
        all.extend(key(author), [record.clone()]);
        assert_eq!(all.search("").len(), left);
    }
}
