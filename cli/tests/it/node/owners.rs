//! `--owners` and `--writes`.

use super::{
    client::assert_fails,
    fleet::{Fleet, wait_for_copies, wait_for_members},
};

#[test]
fn writes_need_enough_of_three_owners_and_survive_the_crash_of_two() {
    let fleet = Fleet::new("owners", 3);
    let join = |slot| fleet.join(slot, &[0], &["--owners", "3"]);
    let first = join(0);
    let assert_too_few = |level, words| {
        assert_fails(first.run(&["cache", "put", "0", "v", "--writes", level]), 1, words);
        assert_fails(first.run(&["cache", "del", "0", "--writes", level]), 1, words);
    };
    assert_fails(first.run(&["cache", "del", "0", "--writes", "most"]), 2, "quorum");
    first.ask(&["cache", "put", "0", "v", "--writes", "available"]);
    assert_too_few("quorum", "of the 2 owners");
    let second = join(1);
    first.ask(&["cache", "put", "0", "v", "--writes", "quorum"]);
    assert_too_few("all", "of the 3 owners");
    let third = join(2);
    wait_for_members([&first, &second, &third]);

    // With two owners, a key would have no copy on the survivor with a chance of one third.
    let keys = Vec::from_iter((0..20).map(|key| key.to_string()));
    keys.iter().for_each(|key| drop(second.ask(&["cache", "put", key, "v", "--writes", "all"])));
    wait_for_copies([&first, &second, &third], 3 * keys.len());
    third.ask(&["cache", "del", "0", "--writes", "all"]);
    drop((second, third));
    keys[1..].iter().for_each(|key| assert_eq!(first.ask(&["cache", "get", key])["value"], "v"));
    assert_fails(first.run(&["cache", "get", "0"]), 3, "has no text");
}
