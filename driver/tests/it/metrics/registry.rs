//! The metrics in an application's registry.

use std::collections::BTreeSet;

use prometheus_client::{encoding::text, registry::Registry};
use septa_driver::{content::Content, dht::Dht, mesh::Mesh};

use super::{scenes::member, stage::Stage};

fn scrape(registry: &Registry) -> String {
    let mut page = String::new();
    text::encode(&mut page, registry).unwrap();
    page
}

/// Sorts the lines, and reads their values as numbers.
fn normalised(page: &str) -> Vec<String> {
    let normalise = |line: &str| match line.rsplit_once(' ').map(|(name, value)| (name, value.parse::<f64>())) {
        Some((name, Ok(value))) => {
            let (name, labels) = name.trim_end_matches('}').split_once('{').unwrap_or((name, ""));
            format!("{name} {:?} {value:.9}", BTreeSet::from_iter(labels.split(',')))
        }
        _ => line.to_owned(),
    };
    let mut lines: Vec<_> = page.lines().map(normalise).collect();
    lines.sort();
    lines
}

#[test]
fn the_parts_together_give_the_page_of_the_node() {
    let (stage, mut registry) = (Stage::new(|builder| builder.serve_relay(Default::default())), Registry::default());
    let node = &stage.node;
    node.register_metrics(&mut registry);
    let (mesh, dht, cluster) =
        (Mesh::builder(node).build().unwrap(), Dht::join(node, "test").unwrap(), member(node, None));
    let content = stage.run(Content::builder(node).open()).unwrap();
    let _used = (mesh.subscribe("a \"topic\"\n").unwrap(), node.channel("news"), stage.visit());
    let parts = ["septa_topic_", "septa_dht_", "septa_content_", "septa_cache_"];
    let page = scrape(&registry);
    assert!(
        page.contains("septa_channel_") && page.contains("septa_relay_") && !parts.iter().any(|it| page.contains(it))
    );

    mesh.register_metrics(&mut registry);
    dht.register_metrics(&mut registry);
    content.register_metrics(&mut registry);
    cluster.register_metrics(&mut registry);
    assert_eq!(normalised(&scrape(&registry)), normalised(&node.metrics().to_open_metrics()));

    drop((mesh, dht, content, cluster, _used));
    stage.wait(5);
    let page = scrape(&registry);
    assert!(!parts.iter().any(|part| page.contains(part)), "a registry keeps nothing running: {page}");
}
