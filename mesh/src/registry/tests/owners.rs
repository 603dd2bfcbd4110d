//! The owners of names.

use super::{Config, team::*, *};
use crate::registry::follower::publishing::MAX_CONFIRMED_LEN;

#[test]
fn the_first_publisher_owns_a_name_in_every_spelling() {
    let mut team = Team::new();
    team.publish(BOB, 11, "my-util@1.0.0").unwrap();
    team.meet();
    for (who, name) in [(CAROL, "my-util"), (CAROL, "My_Util"), (ALICE, "my-util")] {
        let refusal = format!("the name {} belongs to bob", name.to_lowercase());
        assert_eq!(team.publish(who, 12, &format!("{name}@2.0.0")), Err(refusal.clone()));
        assert_eq!(team.append(who, 12, &release(&format!("{name}@2.0.0"), "")), Err(refusal));
    }
    // Bob's other computer.
    team.publish(2, 12, "my-util@1.1.0").unwrap();
    team.agrees("my-util", "bob", "bob/my-util@1.1.0 bob/my-util@1.0.0");
}

#[test]
fn owners_are_added_and_removed_by_owners_and_by_the_registry() {
    let mut team = Team::new();
    team.publish(BOB, 11, "t@1.0.0").unwrap();
    team.meet();
    for (who, name, is_owner, error) in [
        (CAROL, "carol/t", true, "the name t belongs to bob"),
        (BOB, "bob/t", false, "bob is the only owner; add another one first"),
        (BOB, "eve/t", true, "the registry has no publisher eve"),
        (ALICE, "bob/typo", true, "typo is not published"),
    ] {
        assert_eq!(team.set(who, 12, name, is_owner), Err(error.into()));
    }
    team.set(BOB, 12, "carol/t", true).unwrap();
    team.meet();
    assert_eq!(
        team.publish(CAROL, 13, "t@1.0.0"),
        Err("bob/t@1.0.0 is already published; choose a new version".into())
    );
    team.publish(CAROL, 13, "t@1.1.0").unwrap();
    team.agrees("t", "bob carol", "carol/t@1.1.0 bob/t@1.0.0");
    assert_eq!(team.0[DAVE].0.catalogue().find(&"t".parse().unwrap()).unwrap().to_string(), "carol/t@1.1.0");

    // Carol has not heard of her removal yet.
    team.set(ALICE, 14, "carol/t", false).unwrap();
    team.publish(CAROL, 15, "t@1.2.0").unwrap();
    team.set(CAROL, 13, "bob/t", false).unwrap();
    team.agrees("t", "bob", "carol/t@1.1.0 bob/t@1.0.0");
    assert!(team.publish(CAROL, 16, "t@1.3.0").is_err() && team.append(CAROL, 16, &release("t@1.3.0", "")).is_err());

    assert!(team.append(DAVE, 16, &yank("t@1.1.0")).is_err());
    team.append(BOB, 16, &yank("t@1.1.0")).unwrap();
    team.meet();
    assert_eq!(team.0[DAVE].0.catalogue().find(&"t".parse().unwrap()).unwrap().to_string(), "bob/t@1.0.0");
}

#[test]
fn of_two_first_publishers_the_earlier_wins_everywhere() {
    for (first, second, name) in [(BOB, CAROL, "bob"), (CAROL, BOB, "carol"), (BOB, ALICE, "bob")] {
        let mut team = Team::new();
        team.publish(first, 11, "t@1.0.0").unwrap();
        team.publish(second, 12, "t@1.0.0").unwrap();
        team.publish(second, 12, "t@2.0.0").unwrap();
        team.append(second, 12, &yank("t@1.0.0")).unwrap();
        team.agrees("t", name, &format!("{name}/t@1.0.0"));
        assert!(team.publish(second, 13, "t@3.0.0").is_err());
        let restarted = follower(unpaced(), DAVE, save(&mut team.0[DAVE].0));
        assert_eq!(restarted.catalogue().find(&"t".parse().unwrap()).unwrap().to_string(), format!("{name}/t@1.0.0"));
    }
}

#[test]
fn handing_a_name_over_undoes_a_mistaken_first_release() {
    let mut team = Team::new();
    team.publish(BOB, 11, "t@1.0.0").unwrap();
    team.publish(CAROL, 12, "t@1.0.0").unwrap();
    team.meet();
    team.set(ALICE, 13, "carol/t", true).unwrap();
    team.agrees("t", "bob carol", "bob/t@1.0.0");
    team.set(ALICE, 13, "bob/t", false).unwrap();
    team.agrees("t", "carol", "carol/t@1.0.0");
}

#[test]
fn a_backdated_claim_takes_no_name() {
    // Day 1 is before a head that Carol knows. Day 11 is possible, so only the confirmation helps.
    for (day, is_confirmed) in [(1, false), (11, true)] {
        let mut team = Team::new();
        team.publish(BOB, 20, "t@1.0.0").unwrap();
        let mut away = Team::new();
        away.publish(CAROL, day, "t@1.0.1").unwrap();
        if is_confirmed {
            team.confirm();
        }
        team.0[CAROL] = away.0.remove(CAROL);
        team.agrees("t", "bob", "bob/t@1.0.0");
    }
}

#[test]
fn only_the_registrys_owner_can_rule_or_skip_steps() {
    let (mut node, peer) = member(unpaced(), 9);
    let list = |step, time, name: &str| {
        let members = vec![owner_list::Member::owner(&name.parse().unwrap())];
        Record::Owners(Owners { step, time, members, package: "t".parse().unwrap(), changed: None })
    };
    let bob = [list(0, Some(5), "bob"), list(u64::MAX, Some(5), "alice")];
    peer.serve(&mut node, START, &signed(BOB, 1, &bob)).unwrap();
    peer.serve(&mut node, START, &signed(CAROL, 1, &[list(0, None, "carol"), list(1, Some(0), "carol")])).unwrap();
    assert_eq!(text(node.catalogue().owners(&"t".parse().unwrap())), "bob");
}

#[test]
fn a_name_is_free_when_its_owners_have_no_key() {
    let mut team = Team::new();
    team.publish(CAROL, 11, "t@1.0.0").unwrap();
    team.confirm();
    team.append(ALICE, 12, &Record::Remove(key(CAROL))).unwrap();
    team.meet();
    team.publish(BOB, 13, "t@2.0.0").unwrap();
    team.agrees("t", "bob", "bob/t@2.0.0");
}

#[test]
fn publishers_from_before_owners_keep_what_worked() {
    let mut team = Team::new();
    let bob = [crate_of("both@1.0.0", 1), crate_of("a-b@1.0.0", 1), crate_of("slip@0.1.0", 1), yank("slip@0.1.0")];
    let carol = ["both@1.0.1", "a_b@1.0.0", "slip@1.0.0"].map(|text| crate_of(text, 3));
    for (who, records) in [(BOB, &bob[..]), (CAROL, &carol)] {
        let (node, peer) = &mut team.0[who];
        peer.serve(node, START, &signed(who, 1, records)).unwrap();
    }
    team.confirm();
    team.agrees("both", "bob", "bob/both@1.0.0");
    team.agrees("slip", "carol", "carol/slip@1.0.0");
    team.publish(CAROL, 11, "a_b@1.1.0").unwrap();
    team.agrees("a_b", "bob", "carol/a_b@1.1.0 carol/a_b@1.0.0");
    assert!(team.publish(CAROL, 11, "both@1.1.0").is_err() && team.publish(DAVE, 11, "both@1.1.0").is_err());
    team.append(CAROL, 11, &release("both@2.0.0", "")).unwrap();
    team.set(ALICE, 12, "carol/both", true).unwrap();
    team.agrees("both", "bob carol", "carol/both@1.0.1 bob/both@1.0.0");
}

#[test]
fn many_names_fill_neither_the_owners_index_nor_memory() {
    let (mut node, peer) = member(unpaced(), ALICE);
    let before = node.head(&key(ALICE)).unwrap().size;
    let releases = Vec::from_iter((0..4000).map(|n| release(&format!("{n:060}@1.0.0"), "")));
    peer.serve(&mut node, START, &signed(BOB, 1, &releases)).unwrap();
    sync(&mut node, peer);
    for n in 0..2 {
        node.confirm_owners(START, Duration::ZERO);
        peer.serve(&mut node, START, &signed(CAROL, n, &versions(0..n as usize + 1))).unwrap();
    }
    let grown = node.head(&key(ALICE)).unwrap().size - before;
    assert!((MAX_CONFIRMED_LEN - 100..=MAX_CONFIRMED_LEN).contains(&grown), "{grown}");

    let (mut node, _) = member(Config { max_kept_len: 200, ..unpaced() }, BOB);
    node.append(START, Duration::ZERO, &release("t@1.0.0", "")).unwrap();
    let mut changes = (0..10).map(|n| node.set_owner(START, Duration::ZERO, &"carol/t".parse().unwrap(), n % 2 == 0));
    assert_eq!(changes.find_map(Result::err), Some(PublishError::Exhausted));
}

#[test]
fn confirmations_are_due_a_second_apart() {
    let (mut node, peer) = member(unpaced(), ALICE);
    sync(&mut node, peer);
    node.confirm_owners(START, Duration::ZERO);
    peer.serve(&mut node, START, &signed(BOB, 1, &versions(0..1))).unwrap();

    node.handle_timeout(START.saturating_add(Duration::from_millis(999)));
    assert!(!node.has_unconfirmed());
    let end = START.saturating_add(Duration::from_secs(1));
    assert_eq!(node.poll_timeout(), Some(end));
    node.handle_timeout(end);
    assert!(node.has_unconfirmed());
}
