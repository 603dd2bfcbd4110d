//! Alice shares a folder, and Bob fetches it by its hash.
//!
//! Run it with `cargo run -p septa --features content --example files`.

use std::{env, fs, path::Path, process, time::Duration};

use septa::content::Content;

#[tokio::main]
async fn main() -> septa::Result<()> {
    let scratch = env::temp_dir().join(format!("septa-files-{}", process::id()));
    fs::create_dir(&scratch)?;

    let result = share_and_fetch(&scratch).await;
    fs::remove_dir_all(&scratch)?;
    result
}

async fn share_and_fetch(scratch: &Path) -> septa::Result<()> {
    let original = scratch.join("holiday");
    fs::create_dir(&original)?;
    fs::write(original.join("postcard.txt"), "Greetings from the sea!")?;
    fs::write(original.join("beach.raw"), vec![7; 1_000_000])?;

    // Alice serves the folder from where it is, without a copy.
    let alice = septa::start().await?;
    let address = alice.bind("127.0.0.1:0").await?;
    let alice_files = Content::builder(&alice).open().await?;
    let id = alice_files.add(&original).await?;
    println!("Alice serves {id}");

    let bob = septa::start().await?;
    let provider = bob.keep(&address)?;
    let bob_files = Content::builder(&bob).open().await?;

    // Each piece is verified against the id, so Bob need not trust the provider.
    let copy = scratch.join("from-alice");
    let saved = bob_files.fetch(id).from(provider).save(&copy).await?;
    println!("Bob has saved {} files", saved.files);

    let postcard = fs::read_to_string(copy.join("postcard.txt"))?;
    println!("The postcard says: {postcard}");

    bob.shutdown_gracefully(Duration::from_secs(5)).await?;
    alice.shutdown_gracefully(Duration::from_secs(5)).await?;
    Ok(())
}
