//! Publishing, full and malformed indexes, and saved state.

use core::assert_matches;

use bytes::Bytes;
use proptest::prelude::*;

use super::{Config, *};

fn append(node: &mut Follower, record: &Record) -> Result<(), PublishError> {
    node.append(START, Duration::ZERO, record)
}

#[test]
fn a_refused_or_repeated_record_changes_nothing() {
    let (mut owner, _) = member(unpaced(), 0);
    let done = [release("t@1.0.0", "a"), yank("t@1.0.0"), Record::Remove(key(3)), admit("dave", 4)];
    done.iter().chain(&done).for_each(|record| append(&mut owner, record).unwrap());
    let keyless = septa_core::PeerId::from_bytes(&[0, 1, 0]).unwrap();
    for (record, error) in [
        (release("t@1.0.0", "b"), PublishError::VersionTaken("alice/t@1.0.0".into())),
        (release("t@1.0.0+b", "b"), PublishError::BuildMetadata),
        (release(&format!("t@2.0.0-{:a<248}", ""), ""), PublishError::VersionTooLong),
        (described("t@2.0.0", "\x1b[2J"), PublishError::ControlCharacter),
        (described("t@2.0.0", &"a".repeat(MAX_RECORD_LEN)), PublishError::TooLong),
        (yank("t@2.0.0"), PublishError::NotPublished("alice/t@2.0.0".into())),
        (admit("carol", 3), PublishError::Removed(key(3))),
        (admit("robert", 1), PublishError::AlreadyAdmitted("bob".parse().unwrap())),
        (Record::Admit("x".parse().unwrap(), keyless), InvalidKey(keyless).into()),
        (Record::Remove(key(0)), PublishError::IsOwner),
    ] {
        assert_eq!(append(&mut owner, &record), Err(error));
    }
    assert_eq!(owner.head(&key(0)).unwrap().number, 5);
    let (mut stranger, _) = member(unpaced(), 9);
    assert_eq!(append(&mut stranger, &done[0]), Err(PublishError::NotAdmitted(key(9))));
    assert_eq!(append(&mut stranger, &admit("eve", 9)), Err(PublishError::NotOwner));
}

#[test]
fn a_full_index_drops_its_oldest_releases_and_followers_keep_them() {
    let long = |n| described(&format!("tool@1.{n}.0"), &"a".repeat(8000));
    for (releases, last) in [(versions(0..MAX_RELEASES), long(20_000)), ((0..518).map(long).collect(), long(518))] {
        let full = signed(0, 2, &[team(), releases.clone()].concat());
        let [(mut owner, peer), (mut twin, _), (mut old, _)] = [0, 0, 8].map(|n| member(unpaced(), n));
        for node in [&mut owner, &mut twin, &mut old] {
            peer.serve(node, START, &full).unwrap();
        }
        append(&mut owner, &last).unwrap();
        let trimmed = owner.poll_unsaved().unwrap();
        let mut new = follower(unpaced(), 9, Vec::new());
        Script::connect(&mut new, START, 0);
        for node in [&mut new, &mut twin, &mut old] {
            peer.serve(node, START, &trimmed).unwrap();
        }

        let known = new.catalogue().log();
        assert!((releases.len() * 8 / 10..releases.len()).contains(&known.len()), "{}", known.len());
        assert!(old.catalogue().log().ends_with(known));
        assert_eq!(follower(unpaced(), 8, save(&mut old)).catalogue().log().len(), releases.len() + 1);
        assert_eq!(twin.head(&key(0)), Some(&trimmed.head), "the second computer restores what was dropped");
    }
}

#[test]
fn a_malformed_or_oversized_index_is_refused_whole() {
    let good = release("good@1.0.0", "").encode();
    let unknown_records = |count| [15 << 3 | 2, 0].repeat(count);
    let huge = Record::Release(package("t@1.0.0"), Artifact { size: u64::MAX, ..artifact("") });
    for (rest, is_valid) in [
        (unknown_records(MAX_RECORDS - 1), true),
        (unknown_records(MAX_RECORDS), false),
        (vec![5 << 3 | 2, 1, 0xff, 6 << 3 | 2, 0], true),
        (good.repeat(MAX_RELEASES), false),
        (described("t@1.0.0", &"a".repeat(8000)).encode().repeat(520), false),
        (described("t@1.0.0", &"a".repeat(MAX_RECORD_LEN)).encode(), false),
        (described("t@1.0.0", "\u{202e}").encode(), false),
        (huge.encode(), false),
        (good[..20].to_vec(), false),
        (good.iter().map(|byte| if *byte == b'o' { b'/' } else { *byte }).collect(), false),
    ] {
        let (mut node, peer) = member(unpaced(), 9);
        let result = peer.serve(&mut node, START, &signed_bytes(1, 1, [&good[..], &rest].concat().into()));
        assert_eq!((result.is_ok(), node.catalogue().log().len()), (is_valid, is_valid.into()));
    }
}

#[test]
fn replacing_the_index_again_and_again_fills_no_memory() {
    let max_kept_len = signed(1, 1, &versions(0..25)).index.len();
    let (mut node, peer) = member(Config { max_kept_len, ..unpaced() }, 1);
    for n in 0..10 {
        peer.serve(&mut node, START, &signed(1, 100 * n as u64, &versions(n * 10..n * 10 + 10))).unwrap();
    }
    assert_eq!(node.catalogue().log().len(), 25);
    assert_eq!(events(&mut node).iter().filter(|event| **event == Event::Exhausted(key(1))).count(), 1);
    assert_eq!(append(&mut node, &release("t@1.0.0", "")), Err(PublishError::Exhausted));
}

#[test]
fn details_arrive_with_their_release_up_to_the_limit() {
    let (id, bytes) = (artifact("a").id, Vec::from_iter((0..=record::MAX_DETAILS_LEN).map(|n| (n % 251) as u8)));
    assert_eq!(Record::details(id, &bytes), Err(PublishError::DetailsTooLong));
    let [(mut bob, _), (mut node, peer)] = [1, 9].map(|n| member(unpaced(), n));
    for details in [&bytes[1..], b"other"] {
        let records = [vec![release("t@1.0.0", "a")], Record::details(id, details).unwrap()].concat();
        bob.append_all(START, Duration::ZERO, &records).unwrap();
    }
    assert_eq!(bob.head(&key(1)).unwrap().number, 1);
    peer.serve(&mut node, START, &signed(3, 1, &Record::details(id, b"forged").unwrap())).unwrap();
    peer.serve(&mut node, START, &save(&mut bob).pop().unwrap()).unwrap();
    let restarted = follower(unpaced(), 9, save(&mut node));
    assert!(restarted.catalogue().details(&restarted.catalogue().log()[0]).unwrap() == bytes[1..]);
}

#[test]
fn the_highest_head_number_does_not_wrap() {
    let (mut node, peer) = member(unpaced(), 1);
    peer.serve(&mut node, START, &signed(1, u64::MAX, &versions(0..1))).unwrap();
    assert_eq!(append(&mut node, &release("t@1.0.0", "")), Err(PublishError::Exhausted));
}

#[test]
fn the_first_content_and_the_conflict_survive_a_restart() {
    for [first, second] in [[1, 1], [1, 2], [2, 1]] {
        let (mut node, peer) = member(unpaced(), 9);
        peer.serve(&mut node, START, &signed(first, 1, &[release("t@1.0.0", "first")])).unwrap();
        peer.serve(&mut node, START, &signed(second, 2, &[release("t@1.0.0", "second")])).unwrap();
        assert_matches!(events(&mut node)[..], [Event::Conflict(_), Event::Released(_)]);
        let mut restarted = follower(unpaced(), 9, save(&mut node));
        assert_eq!(restarted.catalogue().search("t")[0].id, artifact("first").id);
        assert_eq!(restarted.catalogue().conflicts(), node.catalogue().conflicts());
        assert_eq!(events(&mut restarted), []);
    }
}

#[test]
fn the_sample_file_opens_and_no_damage_passes() {
    let need = Need { key: key(1), package: "lib".parse().unwrap(), at_least: Version::new(0, 3, 1) };
    let tool =
        Package { description: "A tool".into(), words: vec!["json".into()], needs: vec![need], ..package("t@1.2.0") };
    let records = [team(), vec![Record::Release(tool, artifact("")), yank("t@1.0.0"), Record::Remove(key(3))]].concat();
    let saved = Saved { kept: signed(0, 1, &team()).index, ..signed(0, 7, &records) };
    let sample = Bytes::from_static(include_bytes!("index-1.bin"));
    assert_eq!(Saved::decode(&key(0), &sample), Ok(saved));
    assert_eq!(Saved::decode(&key(1), &sample), Err(RestoreError::Damaged));
    for place in 0..sample.len() {
        let mut changed = sample.to_vec();
        changed[place] ^= 2;
        let error = if place == "septa-index\n".len() { RestoreError::Newer } else { RestoreError::Damaged };
        assert_eq!(Saved::decode(&key(0), &changed.into()), Err(error));
        assert_eq!(Saved::decode(&key(0), &sample.slice(..place)), Err(RestoreError::Damaged));
    }
}

/// Lets five computers sign records. The last two have the same key, and merge in the end. Returns every head.
fn history(steps: &[(usize, u8, u8, u64)]) -> Vec<Saved> {
    let mut nodes = [0, 1, 2, 3, 3].map(|n| member(unpaced(), n));
    let mut heads = save(&mut nodes[0].0);
    for &(computer, kind, n, clock) in steps {
        let version = format!("p{}@1.{}.0", n % 2, n / 2);
        let record = match kind {
            0 => Record::Remove(key(n.into())),
            1 | 2 => yank(&version),
            _ => release(&version, &version),
        };
        _ = nodes[computer].0.append(START, Duration::from_secs(clock), &record);
        heads.extend(save(&mut nodes[computer].0));
    }
    let (twin, _) = &mut nodes[3];
    for (n, fork) in heads.iter().enumerate().filter(|(_, saved)| saved.key() == key(3)) {
        Script::connect(twin, START, n + 1).serve(twin, START, fork).unwrap();
    }
    [heads, save(twin)].concat()
}

fn catalogue_after<'a>(heads: impl Iterator<Item = &'a Saved>) -> Vec<Release> {
    let (mut node, peer) = member(unpaced(), 9);
    heads.for_each(|saved| _ = peer.serve(&mut node, START, saved).unwrap());
    let all = node.catalogue();
    all.search("").into_iter().flat_map(|hit| all.releases(&hit.name).chain([hit])).map(|r| (**r).clone()).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: prop::test_runner::RngSeed::Fixed(1), ..Default::default() })]

    #[test]
    fn heads_in_any_order_give_one_catalogue(
        steps in prop::collection::vec((0..5usize, 0..6u8, 0..4u8, any::<u64>()), 0..40),
        ranks in prop::collection::vec(any::<u16>(), 100),
    ) {
        let heads = history(&steps);
        let mut shuffled = Vec::from_iter(ranks.iter().zip(heads.iter().chain(&heads)));
        shuffled.sort_by_key(|(rank, _)| **rank);
        prop_assert_eq!(catalogue_after(shuffled.into_iter().map(|(_, head)| head)), catalogue_after(heads.iter()));
    }
}

#[test]
fn a_secp256k1_key_neither_owns_a_registry_nor_signs_in_one() {
    use septa_core::{Identity, Seed, crypto::RustCrypto, sync::Arc};

    let identity = Arc::new(Identity::from_secp256k1_bytes([7; 32]).unwrap());
    let refusal = InvalidKey(identity.peer_id());
    let follow = |owner| {
        Follower::new(unpaced(), owner, identity.clone(), Arc::new(RustCrypto), Seed::from_bytes([1; 32]), Vec::new())
    };

    assert_eq!(follow(identity.peer_id()).err(), Some(refusal));
    assert_eq!(append(&mut follow(key(0)).unwrap(), &release("t@1.0.0", "a")), Err(refusal.into()));
}
