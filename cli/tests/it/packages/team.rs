//! Packages between machines.

use std::{array, env, fs};

use super::person::{Person, at_once, result, text};
use crate::support::{
    Folder,
    node::{Node, eventually, refused},
    released_program, stderr, stdout,
};

#[test]
fn ten_nodes_share_packages_and_outlive_the_publisher() {
    let team: [_; 10] = array::from_fn(|n| Person::new(["alice", "bob", "mirror"].get(n).unwrap_or(&"member")));
    let [alice, bob, mirror, members @ ..] = &team;
    let flags = |person: &Person| if person.address == mirror.address { "--keep 100G --mirror" } else { "" };
    let mut nodes: Vec<_> = team.iter().map(|person| person.node(flags(person))).collect();
    let first = alice.publish("first@1.0.0", "");
    let keys: Vec<_> = team.iter().map(|person| person.follow(&first)).collect();
    let mut subscribers: Vec<_> = team.iter().map(Person::subscribe).collect();

    // A stranger stays connected to the team, and publishes under the owner's name in a registry of its own.
    let stranger = Person::new("alice");
    let _stranger = stranger.node("");
    let strange_key = stranger.follow(&first);
    stranger.publish("tool@1.9.0", &format!("--words json --registry {strange_key}"));
    stranger.fails(&format!("publish tool --version 1.9.0 --registry {}", keys[0]), "not admitted");

    bob.fails(&format!("admit bob {}", keys[1]), "only the owner");
    alice.ok(&format!("admit bob {}", keys[1]));
    eventually("the admission", || bob.ok("follow")["registries"][0]["name"].as_str().map(drop).ok_or("no name"));
    bob.publish("json@1.4.2", "--copies 1");
    subscribers[0].hears(&["bob/json@1.4.2"]);
    let pieces: String = (0..100_000).map(|n| format!("{n}\n")).collect();
    alice.write("tool/bin/large", &pieces);
    alice.publish("tool@1.2.0", "--needs json@1 --words JSON --copies 1");
    subscribers.iter().for_each(|subscriber| subscriber.hears(&["alice/tool@1.2.0", "bob/json@1.4.2"]));
    at_once(&team, |person| {
        assert_eq!(person.list("search json"), ["bob/json@1.4.2", "alice/tool@1.2.0"]);
        assert_eq!(person.list("get alice/tool@1"), ["alice/tool@1.2.0", "bob/json@1.4.2"]);
        assert!(person.read("septa_packages/alice/tool@1.2.0/bin/large") == pieces);
        assert_eq!(person.read("septa_packages/bob/json@1.4.2/data"), "json@1.4.2");
        assert!(!person.ok("follow")["registries"][0]["publishers"].to_string().contains(&strange_key));
    });
    assert!(team.iter().all(|person| person.read("septa.lock") == alice.read("septa.lock")));

    // Only the mirror gets this release before its publisher is killed.
    alice.publish("tool@1.3.0", "--copies 1");
    let all = ["alice/tool@1.2.0", "alice/tool@1.3.0", "bob/json@1.4.2"];
    subscribers.iter().for_each(|subscriber| subscriber.hears(&all));
    drop((subscribers.remove(0), nodes.remove(0)));
    at_once(members, |person| {
        assert_eq!(person.list("get tool"), ["alice/tool@1.3.0"]);
        assert_eq!(person.read("septa_packages/alice/tool@1.3.0/data"), "tool@1.3.0");
    });
    let newcomer = Person::new("newcomer");
    newcomer.follow(&mirror.ok("follow")["registries"][0]);
    assert_eq!(newcomer.list("get first"), ["alice/first@1.0.0"]);
}

#[test]
fn a_node_passes_on_what_fits_under_keep() {
    let [alice, bob, carol] = ["alice", "bob", "carol"].map(Person::new);
    let origin = alice.node("");
    let published = ["old", "new"].map(|name| {
        alice.write(&format!("{name}/large"), name.repeat(200_000));
        alice.publish(&format!("{name}@1.0.0"), "")
    });
    // The nodes of the commands remember the limit.
    bob.node("--keep 1M").stop();
    bob.follow(&published[0]);
    bob.ok("get old");
    bob.ok("get new");
    fs::remove_dir_all(bob.path("septa_packages")).unwrap();
    drop(origin);
    let _bob = bob.node("");
    carol.follow(&bob.ok("follow")["registries"][0]);
    carol.ok("get new");
    carol.fails("get old --timeout 1", "alice/old@1.0.0");
    assert_eq!(carol.list("get"), ["alice/new@1.0.0"]);
}

#[test]
fn a_publisher_without_a_node_is_told_and_keeps_its_address() {
    let [alice, bob] = ["alice", "bob"].map(Person::new);
    let published = alice.publish("tool@1.0.0", "");
    for line in [
        "publish tool --version 1.0.0",
        "owner tool --add alice",
        &format!("admit bob {}", text(&bob.ok("follow")["key"])),
    ] {
        let output = refused(&mut alice.shell(&format!("septa {line}")));
        assert!(output.status.code() == Some(1) && stderr(&output).contains("--copies 0 accepts this"), "{output:?}");
    }
    alice.fails("publish tool --version 1.0.0 --copies 1 --timeout 0.1", "--copies 1 was not reached");
    bob.fails("search", "no registry is followed");
    bob.fails(&bob.follow_command(&published), "refused; check that septa node runs there");
    bob.warns("search", "news may be missing");
    let _node = alice.node("--listen 127.0.0.1:0");
    bob.follow(&published);
    assert_eq!(bob.list("get tool"), ["alice/tool@1.0.0"]);
}

#[test]
fn a_closed_team_stays_closed_without_the_flag() {
    let [alice, bob, stranger] = ["alice", "bob", "stranger"].map(Person::new);
    for person in [&alice, &stranger] {
        assert!(person.run("key new --out FILE").status.success());
    }
    let open = alice.node("");
    alice.fails("search --key-file FILE", "the running node does not use this --key-file");
    open.stop();
    let published = alice.publish("secret@1.0.0", "--key-file FILE");
    let _node = alice.node("");
    fs::copy(alice.path("FILE"), bob.path("FILE")).unwrap();
    bob.follow(&published);
    assert_eq!(bob.list("get secret"), ["alice/secret@1.0.0"]);
    stranger.write("septa.lock", bob.read("septa.lock"));
    for flag in ["", " --key-file FILE"] {
        let key = text(&published["release"]["registry"]);
        stranger.fails(&format!("follow {key} {} --timeout 0.5{flag}", alice.address), "no node of the registry");
        stranger.fails("get --timeout 0.5", "no reachable node has");
    }
}

#[test]
fn a_private_network_stays_private_without_the_flag() {
    let [alice, bob] = ["alice", "bob"].map(Person::new);
    for file in ["FILE", "other"] {
        alice.obeys(&format!("septa key new --swarm --out {file}"));
    }
    let published = alice.publish("secret@1.0.0", "--swarm-key FILE");
    alice.fails("search --swarm-key other", "differs from the key in");

    let _node = alice.node("");
    alice.fails("search --swarm-key other", "the running node does not use this --swarm-key");
    bob.fails(&format!("identify {} --any-peer", alice.address), "add --swarm-key");
    fs::copy(alice.path("FILE"), bob.path("FILE")).unwrap();
    bob.follow(&published);
    assert_eq!(bob.list("get secret"), ["alice/secret@1.0.0"]);
}

#[test]
#[cfg(feature = "secp256k1")]
fn a_secp256k1_key_gets_packages_and_cannot_publish() {
    let [alice, bob] = ["alice", "bob"].map(Person::new);
    fs::create_dir(bob.path(".septa")).unwrap();
    bob.obeys("septa id new --type secp256k1 --out .septa/identity.key");
    bob.write("own/file", "content");
    let publish = "publish ./own --version 1.0.0";
    bob.fails(publish, "is not an Ed25519 key");

    let _node = alice.node("");
    let key = bob.follow(&alice.publish("tool@1.0.0", ""));
    assert_eq!(bob.list("get tool"), ["alice/tool@1.0.0"]);
    alice.fails(&format!("admit bob {key}"), "begins with 12D3KooW");
    bob.fails(publish, "is not an Ed25519 key");
}

#[test]
fn a_node_with_a_second_key_serves_the_members_with_either() {
    let [alice, bob, carol] = ["alice", "bob", "carol"].map(Person::new);
    for (file, member) in [("old", &bob), ("new", &carol)] {
        assert!(alice.run(&format!("key new --out {file}")).status.success());
        fs::copy(alice.path(file), member.path("FILE")).unwrap();
    }
    alice.fails("node --second-key-file new", "add --key-file");
    let _node = alice.node("--key-file old --second-key-file new");
    let published = alice.publish("secret@1.0.0", "");
    for member in [bob, carol] {
        member.follow(&published);
        assert_eq!(member.list("get secret"), ["alice/secret@1.0.0"]);
    }
}

#[test]
fn no_registry_is_preferred_to_another() {
    let [alice, other] = ["alice", "alice"].map(Person::new);
    let _nodes = [alice.node(""), other.node("")];
    let (_, theirs) = (alice.publish("tool@1.0.0", ""), other.publish("tool@1.1.0", ""));
    let (own_key, their_key) = (alice.follow(&theirs), text(&theirs["release"]["key"]));
    alice.fails("get alice/tool", "several registries have alice/tool; add --registry");
    assert_eq!(alice.list(&format!("get tool --registry {own_key}")), ["alice/tool@1.0.0"]);
    alice.fails(&format!("get tool --registry {their_key}"), "from another registry");
    alice.ok(&format!("unfollow {their_key}"));
    assert_eq!(alice.list("search"), ["alice/tool@1.0.0"]);
}

#[test]
fn a_dht_server_leads_to_a_registry_by_its_key() {
    let ([alice, bob], folder) = (["alice", "bob"].map(Person::new), Folder::for_sockets("dht-server"));
    let server = Node::start(&folder, "a", &["--dht", "office"]);
    let _node = alice.node(&format!("--dht office --seed {}", server.address));
    let follow =
        format!("follow {} --config node.toml", text(&alice.publish("tool@1.0.0", "--public")["release"]["key"]));
    bob.write("node.toml", format!("dht = 'office'\nseed = '{}'\nno-mdns = true", server.address));
    eventually("the announcement", || Some(bob.run(&follow)).filter(|run| !run.status.success()).map_or(Ok(()), Err));
    assert_eq!(bob.list("get tool"), ["alice/tool@1.0.0"]);
}

#[test]
fn a_node_serves_every_dht_but_ipfs() {
    for (network, is_served) in [("office", true), ("ipfs", false)] {
        let alice = Person::new("alice");
        let _node = alice.node(&format!("--dht {network}"));
        let address = format!("/ip4/{}", alice.address.replace(':', "/tcp/"));
        let identified = stdout(&alice.run(&format!("identify {address} --any-peer")));
        assert!(identified.contains("/meshsub/"), "{identified}");
        assert_eq!(identified.contains(&format!("/{network}/kad/1.0.0")), is_served, "{identified}");
    }
}

#[test]
#[ignore = "sends multicast; .ci/run multicast runs it in a network of its own"]
fn multicast_finds_a_registry_without_an_address() {
    assert!(env::var_os("SEPTA_NETNS").is_some(), "run this test under interop/netns");
    let [alice, bob] = ["alice", "bob"].map(Person::new);
    let _node = alice.node("--listen 0.0.0.0:0");
    let follow = format!("follow {} --json", text(&alice.publish("tool@1.0.0", "--public")["release"]["key"]));
    for line in [&follow, "get tool --json"] {
        result(refused(bob.command(line).env_remove("SEPTA_LISTEN")));
    }
}

#[test]
#[ignore = "needs the released program: .ci/run released-tests"]
fn the_released_program_shares_a_registry_with_this_one() {
    let alice = Person::new("alice");
    let mut bob = Person::new("bob");
    bob.program = released_program();
    let _nodes = [alice.node(""), bob.node("")];

    // The release has no read keys.
    let key = bob.follow(&alice.publish("tool@1.0.0", "--public"));
    alice.ok(&format!("admit bob {key}"));
    // Bob has his admission once he has the release that follows it.
    alice.publish("tool@1.1.0", "");
    bob.sees("search tool", &["alice/tool@1.1.0"]);
    bob.ok("get tool");
    assert_eq!(bob.read("septa_packages/alice/tool@1.1.0/data"), "tool@1.1.0");

    bob.publish("report@0.1.0", "");
    alice.sees("search report", &["bob/report@0.1.0"]);
    alice.ok("get report");
    assert_eq!(alice.read("septa_packages/bob/report@0.1.0/data"), "report@0.1.0");

    // It also follows a registry with labels, owners and removals.
    let carol = Person::new("carol");
    let removed = carol.follow(&alice.ok("follow")["registries"][0]);
    alice.ok(&format!("admit carol {removed}"));
    alice.ok("owner tool --add carol");
    carol.ok("yank tool@1.0.0");
    alice.ok("owner tool --remove carol");
    alice.ok(&format!("remove {removed}"));
    alice.ok(&format!("remove {removed} --stolen"));
    alice.publish("tool@1.2.0", "--category web --tag json");
    bob.sees("search json", &["alice/tool@1.2.0"]);
}
