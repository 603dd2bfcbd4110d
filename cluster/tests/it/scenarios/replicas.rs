//! The number of owners, and write levels.

use septa_cluster::cache::{Command, Error, Outcome, WriteLevel};

use crate::{
    client::Client,
    network::{SECOND, TAG, scenario},
};

#[test]
fn each_key_has_its_number_of_owners_through_a_rolling_update() {
    for owners in 1..=5 {
        scenario(|net| {
            net.spec.owners = owners;
            net.form(6);
            let mut client = Client::busy(net, 100);
            assert_eq!(net.holders("1").len(), owners);
            client.roll(net, 2);
            client.assert_flawless(net);
        });
    }
}

#[test]
fn the_number_of_owners_changes_under_load() {
    scenario(|net| {
        net.form(5);
        let mut client = Client::busy(net, 100);
        for owners in [3, 2, 1, 4] {
            net.spec.owners = owners;
            client.roll(net, 1);
            client.assert_flawless(net);
            assert_eq!(net.holders("1").len(), owners);
        }
    });
}

#[test]
fn a_quorum_survives_one_crash_and_fails_while_two_owners_are_cut_off() {
    scenario(|net| {
        (net.spec.owners, net.bucket.writes) = (3, WriteLevel::Quorum);
        net.form(7);
        net.put(0, "sku", "1");
        net.crash(net.owners(0, "sku")[0]);
        net.assert_cached("sku", Some("1"));
        net.put(net.running()[0], "sku", "2");
        net.settle();
        let owners = net.owners(net.running()[0], "sku");
        let rest = Vec::from_iter(net.running().into_iter().filter(|node| !owners[..2].contains(node)));
        net.partition(&owners[..2], &rest);
        for command in [Command::Put { key: b"sku", tag: TAG, value: b"3" }, Command::Remove { key: b"sku" }] {
            assert_eq!(net.execute(rest[0], command), Outcome::Failed(Error::TooFewReplicas { stored: 1, needed: 2 }));
        }
        net.wait("they are replaced", 15 * SECOND, |net| net.is_cluster(&rest));
        net.put(rest[0], "sku", "4");
    });
}

#[test]
fn a_write_to_all_counts_against_the_setting_and_survives_all_but_one_owner() {
    scenario(|net| {
        (net.spec.owners, net.bucket.writes) = (3, WriteLevel::All);
        net.form(2);
        let put = Command::Put { key: b"sku", tag: TAG, value: b"1" };
        assert_eq!(net.execute(0, put), Outcome::Failed(Error::TooFewReplicas { stored: 2, needed: 3 }));
        assert_eq!(net.execute(0, Command::Clear), Outcome::Done);
        net.form(3);
        net.put(0, "sku", "2");
        net.owners(0, "sku")[..2].iter().for_each(|&node| net.crash(node));
        net.settle();
        net.assert_cached("sku", Some("2"));
    });
}
