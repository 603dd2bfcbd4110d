//! Septa's own stores keep what they have confirmed, whichever call on a file is cut off or fails.
#![cfg(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]
#![allow(clippy::disallowed_methods, reason = "a simulated process uses std's files")]

use std::{fs, sync::Arc, time::Duration};

use septa::{
    FileStorage, Node, PeerId,
    cluster::{Cluster, ClusterOptions, Key, SnapshotDir},
    content::{Content, ContentId, Package, Registry},
    sim::{Context, Test},
};

const DEADLINE: Duration = Duration::from_secs(5);

fn search<F: Future<Output = septa::Result<()>> + 'static>(program: fn(Context) -> F) {
    let main = move |cx| tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(program(cx));
    let test = Test::new().process("app", main).observer("judge", |cx| async move {
        cx.chaos().await;
        Ok(())
    });
    test.chaos_length(4 * DEADLINE).check_storage();
}

#[test]
#[ignore = "slow; the step `stores` of .ci/run runs it"]
fn the_key_file() {
    search(|cx| async move {
        let own = septa::load_or_create_identity("node.key")?.peer_id();
        assert_eq!(cx.shared(|first: &mut Option<PeerId>| *first.get_or_insert(own)), own, "another key");
        Ok(())
    });
}

#[test]
#[ignore = "slow; the step `stores` of .ci/run runs it"]
fn the_address_book() {
    search(|cx| async move {
        let storage = Arc::new(FileStorage::open("peers.json")?);
        let node = septa::start_node(Node::builder(cx.identity()).storage(storage)).await?;
        for peer in cx.shared(|banned: &mut Vec<PeerId>| banned.clone()) {
            assert!(node.bans().iter().any(|ban| ban.subject == peer.into()), "a stored ban is lost");
        }

        for _ in 0..3 {
            let peer = septa::new_identity()?.peer_id();
            node.ban(peer, None)?;
            node.flush_book().await?;
            cx.shared(|banned: &mut Vec<PeerId>| banned.push(peer));
        }
        Ok(node.shutdown_gracefully(DEADLINE).await?)
    });
}

#[test]
#[ignore = "slow; the step `stores` of .ci/run runs it"]
fn the_content_store() {
    search(|cx| async move {
        let files = Content::open(&septa::start().await?, "store").await?;
        for (id, bytes) in cx.shared(|added: &mut Vec<(ContentId, Vec<u8>)>| added.clone()) {
            assert!(files.has(id), "added content is lost");
            assert!(files.read(id).await? == bytes, "other content");
        }

        for number in 0..2 {
            let bytes = vec![number + 2 * cx.restarts() as u8; 3000];
            fs::write("new", &bytes)?;
            let id = files.add("new").copy().await?;
            cx.shared(|added: &mut Vec<(ContentId, Vec<u8>)>| added.push((id, bytes)));
        }
        files.shutdown().await;
        Ok(())
    });
}

#[test]
#[ignore = "slow; the step `stores` of .ci/run runs it"]
fn a_saved_file() {
    search(|cx| async move {
        let bytes = vec![7; 3000];
        for path in cx.shared(|saved: &mut Vec<String>| saved.clone()) {
            assert!(fs::exists(&path)?, "a saved file is lost");
            assert!(fs::read(&path)? == bytes, "other content");
        }

        let files = Content::builder(&septa::start().await?).open().await?;
        let id = files.add_bytes(bytes).await?;
        let path = format!("saved/{}", cx.restarts());
        files.fetch(id).save(&path).await?;
        cx.shared(|saved: &mut Vec<String>| saved.push(path));
        Ok(())
    });
}

#[test]
#[ignore = "slow; the step `stores` of .ci/run runs it"]
fn the_registry() {
    search(|cx| async move {
        let node = septa::start_node(Node::builder(cx.identity())).await?;
        let files = Content::open(&node, "store").await?;
        let registry = Registry::builder(&node, &files, node.peer_id()).identity(cx.identity()).follow().await?;
        for name in cx.shared(|published: &mut Vec<String>| published.clone()) {
            assert!(!registry.search(&name).is_empty(), "a published release is lost");
        }

        if registry.name().is_none() {
            registry.admit("team".parse()?, node.peer_id()).await?;
        }
        let name = format!("tool{}", cx.restarts());
        fs::create_dir_all("package")?;
        fs::write("package/name", &name)?;
        registry.publish("package", Package::new(name.parse()?, "1.0.0".parse()?)).await?;
        cx.shared(|published: &mut Vec<String>| published.push(name));
        registry.shutdown().await;
        Ok(())
    });
}

#[test]
#[ignore = "slow; the step `stores` of .ci/run runs it"]
fn the_snapshots_of_a_cluster() {
    search(|cx| async move {
        let node = septa::start().await?;
        node.bind("0.0.0.0:4001").await?;
        fs::create_dir_all("snapshots")?;
        fs::File::open(".")?.sync_all()?;
        let options = ClusterOptions::new("shop", Key::from_bytes([1; 32]));
        let cluster = Cluster::join(&node, options.snapshots(SnapshotDir::new(&node, "snapshots"))).await?;
        let state = cluster.state();
        let stored = state.get::<u32>("count")?.unwrap_or(0);
        assert!(stored >= cx.shared(|flushed: &mut u32| *flushed), "a flushed write is lost");

        for count in stored + 1..stored + 4 {
            state.set("count", &count)?;
            state.flush().await?;
            cx.shared(|flushed: &mut u32| *flushed = count);
        }
        Ok(cluster.leave().await?)
    });
}
