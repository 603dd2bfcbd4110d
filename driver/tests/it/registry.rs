//! Registries in virtual time: meshes, groups, the DHT, mirrors and failing disks.

use std::{assert_matches, fs, path::PathBuf, sync::Arc, time::Duration};

use futures_util::{FutureExt, future};
use septa_contract::registry::Workplace;
use septa_core::testing::identity;
use septa_driver::{
    Runtime,
    dht::{self, Dht},
    mesh::{self, Group, Key, Mesh},
    registry::{self, Access, MAX_REGISTRIES, Notice, Registry, RegistryError},
};
use septa_mesh::kad::Censor;
use septa_sim::Simulation;

const SECOND: Duration = Duration::from_secs(1);

fn simulate(test: impl AsyncFnOnce(&Arc<dyn Runtime>)) {
    let simulation = Simulation::new(1);
    let host = simulation.host("host");
    let hangs = host.sleep(300 * SECOND).map(|()| panic!("the test hangs"));
    simulation.block_on(future::select(Box::pin(test(&host)), hangs)).unwrap().factor_first();
}

async fn place(host: &Arc<dyn Runtime>, seed: u8) -> Workplace {
    Workplace::new(host, seed, |files| files).await
}

async fn wait(place: &Workplace, seconds: u32) {
    place.node.runtime().sleep(seconds * SECOND).await;
}

fn owners_file(place: &Workplace, ending: &str) -> PathBuf {
    place.home.path().join(format!("store/registries/{0}/{0}.{ending}", Workplace::owner()))
}

#[test]
fn names_and_versions_parse_with_a_question_mark() -> Result<(), Box<dyn std::error::Error>> {
    assert_eq!(registry::Package::new("Tool".parse()?, "1.2.0".parse()?).name.as_str(), "tool");
    Ok(())
}

#[test]
fn heads_travel_on_the_mesh_of_the_application() {
    simulate(async |host| {
        let (alice, bob) = (place(host, 1).await, place(host, 2).await);
        let mesh = Mesh::builder(&bob.node).build().unwrap();
        let (at_alice, at_bob) = (alice.follow(false).await, bob.follow(false).await);
        wait(&bob, 20).await;
        bob.meet(&alice.node).await;
        wait(&bob, 5).await;
        assert_eq!(alice.publish(&at_alice, "tool@1.0.0", "").await.ok(), at_bob.next().await);
        assert_eq!(mesh.inspect(|gossip| gossip.stats().delivered), 1);
        wait(&bob, 60).await;
        assert!((60 * SECOND..62 * SECOND).contains(&at_bob.age(&at_alice.key()).unwrap()));

        mesh.shutdown().await;
        assert_eq!(alice.publish(&at_alice, "tool@2.0.0", "").await.ok(), at_bob.next().await);
    });
}

#[test]
fn a_node_follows_64_registries_and_keeps_them_apart() {
    simulate(async |host| {
        let (alice, bob) = (place(host, 1).await, place(host, 2).await);
        let follow = async |at: &Workplace, seed| Registry::follow(&at.node, &at.files, identity(seed).peer_id()).await;
        let mut pairs = Vec::new();
        for seed in 100..100 + MAX_REGISTRIES as u8 {
            let own = Registry::builder(&alice.node, &alice.files, identity(seed).peer_id()).identity(identity(seed));
            let own = own.access(Access::Public);
            pairs.push((own.follow().await.unwrap(), follow(&bob, seed).await.unwrap()));
        }
        bob.meet(&alice.node).await;
        for (number, (own, _)) in pairs.iter().enumerate() {
            own.admit(format!("bob{number}").parse().unwrap(), bob.node.peer_id()).await.unwrap();
        }
        wait(&bob, 5).await;
        for (number, (_, followed)) in pairs.iter().enumerate() {
            assert_eq!(followed.name(), format!("bob{number}").parse().ok());
        }
        assert_matches!(follow(&bob, 99).await, Err(RegistryError::TooMany));
        pairs.pop();
        wait(&bob, 1).await;
        assert_matches!(follow(&bob, 100).await, Err(RegistryError::AlreadyFollowed));
        assert!(follow(&bob, 99).await.is_ok());
    });
}

#[test]
fn a_closed_registry_tells_strangers_nothing() {
    simulate(async |host| {
        let closed = async |seed, key| {
            let group = Group::new("team", Key::from_bytes([key; 32]));
            Workplace::new(host, seed, |files| files.group(group)).await
        };
        let alice = closed(1, 7).await;
        let team = alice.follow(false).await;
        alice.publish(&team, "tool@1.0.0", "").await.unwrap();
        for (other, hits) in [(closed(2, 7).await, 1), (closed(3, 8).await, 0), (place(host, 4).await, 0)] {
            let view = other.follow(false).await;
            other.meet(&alice.node).await;
            wait(&other, 5).await;
            assert_eq!(view.search("").len(), hits);
        }
        assert_matches!(team.next_notice().await, Some(Notice::Refused(..)));

        let careless = closed(5, 7).await;
        let _open = Mesh::builder(&careless.node).build().unwrap();
        let result = Registry::follow(&careless.node, &careless.files, team.owner()).await;
        assert_matches!(result, Err(RegistryError::OtherGroup));
    });
}

/// A node that finds peers in the DHT and in no other way.
async fn in_dht(host: &Arc<dyn Runtime>, seed: u8) -> (Workplace, Dht, Mesh) {
    let place = place(host, seed).await;
    let config = dht::Config { mode: dht::Mode::Client, ..dht::Config::new("team").unwrap() };
    let dht = Dht::with_config(&place.node, config).unwrap();
    place.files.use_dht(&dht);
    let idle = mesh::bootstrap::Config { min_peers: 0, ..Default::default() };
    let mesh = Mesh::builder(&place.node).exchange(false).bootstrap_config(idle).build().unwrap();
    (place, dht, mesh)
}

#[test]
fn followers_and_publishers_are_found_in_the_dht() {
    simulate(async |host| {
        let server = place(host, 9).await;
        let _serving = Dht::join(&server.node, "team").unwrap();
        let ((alice, _, _first), (bob, _, _second)) = (in_dht(host, 1).await, in_dht(host, 2).await);
        let follow_passively = async |at: &Workplace| {
            let config = registry::Config { min_followers: 0, ..Default::default() };
            Registry::builder(&at.node, &at.files, Workplace::owner())
                .access(Access::Public)
                .config(config)
                .follow()
                .await
                .unwrap()
        };
        let (at_alice, at_bob) = (follow_passively(&alice).await, bob.follow(false).await);
        at_alice.admit("alice".parse().unwrap(), at_alice.key()).await.unwrap();
        alice.publish(&at_alice, "tool@1.0.0", "found").await.unwrap();
        future::join(alice.meet(&server.node), bob.meet(&server.node)).await;
        at_bob.synced().await.unwrap();

        // Carol's only follower is Bob, who does not have the file.
        let (carol, _, _third) = in_dht(host, 3).await;
        future::join(carol.meet(&server.node), carol.meet(&bob.node)).await;
        let team = follow_passively(&carol).await;
        team.synced().await.unwrap();
        assert_eq!(carol.get(&team, "tool").await, ["found"]);
    });
}

#[test]
fn files_come_by_neighbours_when_the_20_nearest_servers_are_hostile() {
    simulate(async |host| {
        let row = future::join_all([1, 2, 3].map(|seed| in_dht(host, seed))).await;
        let mut censors = Vec::new();
        for seed in 100..120 {
            let node = place(host, seed).await.node;
            future::join_all(row.iter().map(|(place, ..)| place.meet(&node))).await;
            let censor = Censor { protocol: dht::Config::new("team").unwrap().protocol, accomplices: Vec::new() };
            censors.push((node.run(censor).unwrap(), node));
        }
        let [(alice, ..), (bob, ..), (carol, dht, _)] = &row[..] else { unreachable!() };
        let teams = [alice.follow(false).await, bob.follow(true).await, carol.follow(false).await];
        wait(carol, 10).await;
        assert_eq!((dht.peers().len(), teams[2].followers()), (20, vec![]));

        future::join(bob.meet(&alice.node), carol.meet(&bob.node)).await;
        let content = "uncensored".repeat(100_000);
        assert_eq!(alice.publish(&teams[0], "tool@1.0.0", &content).await.ok(), teams[2].next().await);
        assert!(carol.get(&teams[2], "tool").await == [content]);
    });
}

/// Removing a key voids its lists of owners, so only the confirmation can keep Carol.
#[test]
fn the_registrys_owner_confirms_the_owners_of_a_name() {
    simulate(async |host| {
        let (alice, bob) = (place(host, 1).await, place(host, 2).await);
        let (team, view) = (alice.follow(false).await, bob.follow(false).await);
        for (name, key) in [("bob", view.key()), ("carol", identity(3).peer_id())] {
            team.admit(name.parse().unwrap(), key).await.unwrap();
        }
        bob.meet(&alice.node).await;
        view.synced().await.unwrap();
        let tool = bob.publish(&view, "tool@1.0.0", "").await.unwrap().name.package.clone();
        view.set_owner(&"carol/tool".parse().unwrap(), true).await.unwrap();
        wait(&alice, 5).await;
        team.remove(view.key()).await.unwrap();
        assert_eq!(team.inspect(|catalogue| catalogue.owners(&tool)), ["carol".parse().unwrap()]);
    });
}

#[test]
fn a_mirror_reports_a_missing_release_once_and_keeps_trying() {
    simulate(async |host| {
        let (alice, mirror) = (place(host, 1).await, place(host, 2).await);
        let (team, view) = (alice.follow(false).await, mirror.follow(true).await);
        for (version, content) in [("a@1.0.0", "late"), ("b@1.0.0", "lost")] {
            alice.files.remove(alice.publish(&team, version, content).await.unwrap().id).await.unwrap();
        }
        mirror.meet(&alice.node).await;
        wait(&mirror, 60).await;
        team.wait_for_copies(&alice.publish(&team, "a@1.0.0", "late").await.unwrap(), 1).await.unwrap();
        wait(&mirror, 1).await;
        // In the middle of a fetch.
        mirror.end().await;
        let notices = future::join_all([(); 4].map(|()| view.next_notice())).await;
        use Notice::{Mirrored, NotMirrored};
        assert_matches!(notices[..], [Some(NotMirrored(..)), Some(NotMirrored(..)), Some(Mirrored(_)), None]);
    });
}

#[test]
fn a_small_mirror_keeps_the_latest_releases_across_a_restart() {
    simulate(async |host| {
        let alice = place(host, 1).await;
        let mirror = Workplace::new(host, 2, |files| files.keep(250_000)).await;
        let (team, view, mut ids) = (alice.follow(false).await, mirror.follow(true).await, Vec::new());
        mirror.meet(&alice.node).await;
        for n in 0..4 {
            let release = alice.publish(&team, &format!("t@1.{n}.0"), &n.to_string().repeat(100_000)).await.unwrap();
            team.wait_for_copies(&release, 1).await.unwrap();
            wait(&mirror, 1).await;
            ids.push(release.id);
        }
        assert_matches!(view.next_notice().await, Some(Notice::MirrorFull));
        view.shutdown().await;
        let _view = mirror.follow(true).await;
        wait(&mirror, 30).await;
        assert_eq!(Vec::from_iter(ids.iter().map(|id| mirror.files.has(*id))), [false, false, true, true]);
    });
}

#[test]
fn a_failed_save_is_reported_and_repeated_and_a_damaged_file_is_named() {
    simulate(async |host| {
        let alice = place(host, 1).await;
        let team = alice.follow(false).await;
        fs::create_dir(owners_file(&alice, "index.new")).unwrap();
        assert_matches!(alice.publish(&team, "tool@1.0.0", "").await, Err(RegistryError::Io { .. }));
        assert_matches!(team.next_notice().await, Some(Notice::NotSaved(_)));
        wait(&alice, 60).await;
        fs::remove_dir(owners_file(&alice, "index.new")).unwrap();
        assert_matches!(team.next_notice().await, Some(Notice::Saved));
        team.shutdown().await;

        fs::write(owners_file(&alice, "index.new"), "left by a crash").unwrap();
        let team = alice.follow(false).await;
        team.yank("tool".parse().unwrap(), "1.0.0".parse().unwrap()).await.unwrap();
        team.shutdown().await;

        fs::write(owners_file(&alice, "index"), "").unwrap();
        let error = Registry::follow(&alice.node, &alice.files, team.owner()).await.unwrap_err().to_string();
        assert!(error.contains(".index\": it is damaged; move it away"), "{error}");

        fs::File::create(owners_file(&alice, "index")).unwrap().set_len((288 << 20) + 1).unwrap();
        let error = Registry::follow(&alice.node, &alice.files, team.owner()).await.unwrap_err().to_string();
        assert!(error.contains(".index\": it is longer than 301989888 bytes; move it away"), "{error}");
    });
}

#[test]
fn a_new_registry_needs_its_read_key_and_followers_remember_it() {
    simulate(async |host| {
        let [alice, bob, carol, stranger] =
            [place(host, 1).await, place(host, 2).await, place(host, 3).await, place(host, 4).await];
        let follow = async |at: &Workplace| Registry::follow(&at.node, &at.files, Workplace::owner()).await.unwrap();
        let at_alice = follow(&alice).await;
        at_alice.admit("alice".parse().unwrap(), at_alice.key()).await.unwrap();

        for member in [&bob, &carol] {
            let builder = Registry::builder(&member.node, &member.files, Workplace::owner());
            builder.access(at_alice.access().clone()).follow().await.unwrap().shutdown().await;
        }
        // Carol has no open mesh, with which she would dial the stranger herself.
        let _meshes = [&alice, &bob, &stranger].map(|at| Mesh::builder(&at.node).build().unwrap());
        let (_at_bob, at_carol, at_stranger) = (follow(&bob).await, follow(&carol).await, follow(&stranger).await);
        for (one, other) in [(&bob, &alice), (&carol, &bob), (&stranger, &alice), (&stranger, &bob)] {
            one.meet(&other.node).await;
        }
        wait(&alice, 5).await;

        // No head is gossiped, so this is the registry's own protocol.
        let began = host.now();
        let release = alice.publish(&at_alice, "tool@1.0.0", "private").await.unwrap();
        assert_eq!(at_carol.next().await, Some(release));
        assert!(host.now() < began + SECOND);

        wait(&alice, 60).await;
        assert!(at_stranger.followers().is_empty() && at_stranger.search("").is_empty());
        assert!(carol.node.connection(&alice.node.peer_id()).is_some());
        assert!(!stranger.node.known_peers().contains(&carol.node.peer_id()));
    });
}

#[test]
fn an_earlier_registry_is_closed_once_unless_its_owner_has_chosen() {
    simulate(async |host| {
        let alice = place(host, 1).await;
        let follow = async || Registry::follow(&alice.node, &alice.files, Workplace::owner()).await.unwrap();
        alice.follow(false).await.shutdown().await;
        let chosen = follow().await;
        assert!(matches!(chosen.access(), Access::Public));
        chosen.shutdown().await;

        std::fs::remove_file(owners_file(&alice, "index").with_file_name("access")).unwrap();
        for is_first in [true, false] {
            let team = follow().await;
            assert!(matches!(team.access(), Access::ReadKey(_)) && team.name().is_some());
            team.shutdown().await;
            assert_eq!(matches!(team.next_notice().await, Some(Notice::NowPrivate)), is_first);
        }
    });
}
