//! Packages for a team.

use std::{assert_matches, fs, sync::Arc};

use futures_util::future::{join_all, join5};
use septa_core::PeerId;
use septa_driver::{
    content::{Content, ContentBuilder},
    node::Node,
    registry::{Package, PublishError, Registry, RegistryError, Release},
    runtime::Runtime,
};
use tempfile::TempDir;

use super::{
    ends::{Ends, any_addr},
    world::{LONG, clean_up, cut_off_calls, identity},
};

/// A listening node with a store in a temporary folder.
#[derive(Debug)]
pub struct Workplace {
    /// The node.
    pub node: Node,
    /// Its content.
    pub files: Content,
    /// Contains the folder `store`.
    pub home: TempDir,
}

impl Workplace {
    /// Starts a node. The one with seed 1 is the owner of the registry.
    pub async fn new(runtime: &Arc<dyn Runtime>, seed: u8, set: impl FnOnce(ContentBuilder) -> ContentBuilder) -> Self {
        let (home, node) = (TempDir::new().unwrap(), Node::builder(identity(seed)).build(runtime.clone()).unwrap());
        node.bind(&any_addr()).await.unwrap();
        Self { files: set(Content::builder(&node).store(home.path().join("store"))).open().await.unwrap(), node, home }
    }

    /// The key of the registry.
    pub fn owner() -> PeerId {
        identity(1).peer_id()
    }

    /// Connects to another node.
    pub async fn meet(&self, other: &Node) {
        self.node.connect_to(&other.listen_addrs()[0]).await.unwrap();
    }

    /// Follows the registry. The owner calls itself Alice.
    pub async fn follow(&self, mirrors: bool) -> Registry {
        let team = Registry::builder(&self.node, &self.files, Self::owner())
            .access(septa_driver::registry::Access::Public)
            .mirror(mirrors)
            .follow()
            .await
            .unwrap();
        if team.key() == team.owner() {
            team.admit("alice".parse().unwrap(), team.key()).await.unwrap();
        }
        team
    }

    /// Publishes `content` as a version like `tool@1.2.0`, followed by its dependencies.
    pub async fn publish(&self, team: &Registry, text: &str, content: &str) -> Result<Arc<Release>, RegistryError> {
        let (mut words, path) = (text.split(' '), self.home.path().join("out"));
        let (name, version) = words.next().unwrap().split_once('@').unwrap();
        let needs = words.map(|spec| team.need(&spec.parse().unwrap()).unwrap()).collect();
        fs::write(&path, content).unwrap();
        team.publish(path, Package { needs, ..Package::new(name.parse().unwrap(), version.parse().unwrap()) }).await
    }

    /// Returns the contents of a package and of its dependencies.
    pub async fn get(&self, team: &Registry, spec: &str) -> Vec<String> {
        let mut contents = Vec::new();
        for release in team.resolve(&[spec.parse().unwrap()]).unwrap() {
            let path = self.home.path().join(release.to_string());
            team.fetch(&release).idle_timeout(LONG).save(&path).await.unwrap();
            contents.push(fs::read_to_string(path).unwrap());
        }
        contents
    }

    /// Shuts the node down, and checks that nothing is left.
    pub async fn end(&self) {
        clean_up(&self.node).await;
    }
}

/// Two publishers hear of each other's releases. When both have left, a newcomer gets everything from the mirror.
pub async fn a_mirror_serves_a_team_whose_publishers_have_left(ends: &Ends) {
    let mirror = Workplace::new(&ends.listener, 9, |files| files).await;
    let _mirroring = mirror.follow(true).await;
    let join = async |seed| {
        let place = Workplace::new(&ends.dialer, seed, |files| files).await;
        place.meet(&mirror.node).await;
        let team = place.follow(false).await;
        team.synced().await.unwrap();
        (place, team)
    };
    let ((alice, at_alice), (bob, at_bob)) = (join(1).await, join(2).await);
    let refused = bob.publish(&at_bob, "tool@1.0.0", "early").await;
    assert_matches!(refused, Err(RegistryError::Refused(PublishError::NotAdmitted(_))));

    at_alice.admit("bob".parse().unwrap(), at_bob.key()).await.unwrap();
    let json = alice.publish(&at_alice, "json@0.3.1", "a library").await.unwrap();
    assert_eq!(at_bob.next().await.as_ref(), Some(&json));
    let news = at_alice.subscribe();
    let tool = bob.publish(&at_bob, "tool@1.2.0 json@0.3", "a tool").await.unwrap();
    assert_eq!(news.next().await.unwrap().to_string(), "bob/tool@1.2.0");
    at_alice.wait_for_copies(&json, 1).await.unwrap();
    at_bob.wait_for_copies(&tool, 1).await.unwrap();
    join_all([alice.end(), bob.end()]).await;

    let (carol, at_carol) = join(3).await;
    assert_eq!(at_carol.search("JS"), [json]);
    assert_eq!(carol.get(&at_carol, "tool@1").await, ["a tool", "a library"]);
    join_all([carol.end(), mirror.end()]).await;
}

/// The catalogue is there without a peer, and still refuses other content.
pub async fn the_catalogue_outlasts_a_shutdown_that_wakes_every_caller(ends: &Ends) {
    let alice = Workplace::new(&ends.listener, 1, |files| files).await;
    let team = alice.follow(false).await;
    let tool = alice.publish(&team, "tool@1.0.0", "first").await.unwrap();
    team.shutdown().await;
    assert_matches!(alice.publish(&team, "tool@2.0.0", "").await, Err(RegistryError::Closed));

    let (team, stored) = (alice.follow(true).await, alice.files.stored_bytes());
    let refused = alice.publish(&team, "tool@1.0.0", "second").await;
    assert_matches!(refused, Err(RegistryError::Refused(PublishError::VersionTaken(_))));
    assert_eq!(alice.publish(&team, "tool@1.0.0", "first").await.unwrap(), tool);
    assert_eq!(alice.files.stored_bytes(), stored);

    let ended = join5(
        team.next(),
        team.next_notice(),
        team.synced(),
        team.wait_for_copies(&tool, 1),
        cut_off_calls(&alice.node),
    )
    .await;
    assert_matches!(ended, (None, None, Err(RegistryError::Closed), Err(RegistryError::Closed), ()));
}
