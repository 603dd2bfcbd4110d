//! A rolling update of a service: the new instance takes over the state and the cache of the old one.
//!
//! Run it with `cargo run -p septa --features cluster --example cluster`.

use std::{io, time::Duration};

use septa::cluster::{CacheOptions, Cluster, ClusterOptions, Key};

#[tokio::main]
async fn main() -> septa::Result<()> {
    // A real service reads a secret key, made with `openssl rand -hex 32`.
    let key = Key::from_bytes([7; 32]);

    // An instance without seeds starts a new cluster.
    println!("The old instance starts.");
    let old_node = septa::start().await?;
    let address = old_node.bind("127.0.0.1:0").await?;
    let old = Cluster::join(&old_node, ClusterOptions::new("shop", key.clone())).await?;
    old.state().set("currency", "EUR")?;
    print_price(&old, "teapot").await?;

    println!("The new instance joins.");
    let new_node = septa::start().await?;
    new_node.bind("127.0.0.1:0").await?;
    let new = Cluster::join(&new_node, ClusterOptions::new("shop", key).seeds([address])).await?;
    println!("  the cluster has {} members", new.members().len());

    println!("The old instance leaves, and the price is still cached.");
    old.leave().await?;
    old_node.shutdown_gracefully(Duration::from_secs(5)).await?;
    print_price(&new, "teapot").await?;

    new.leave().await?;
    new_node.shutdown_gracefully(Duration::from_secs(5)).await?;
    Ok(())
}

async fn print_price(cluster: &Cluster, product: &str) -> septa::Result<()> {
    let prices = cluster.cache("prices", CacheOptions::ttl(Duration::from_secs(3600)))?;
    let price = prices.get_or_load(product, || query_database(product)).await?;

    let currency: String = cluster.state().get("currency")?.ok_or("the currency is not set")?;
    println!("  a {product} costs {price} {currency}");
    Ok(())
}

async fn query_database(product: &str) -> io::Result<u32> {
    println!("  asking the database about the {product}");
    Ok(25)
}
