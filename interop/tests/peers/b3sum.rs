//! The id of a file is the hash that BLAKE3's own program prints.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{Seek as _, SeekFrom, Write as _},
    path::PathBuf,
};

use septa_driver::{Node, content::Content};
use tempfile::TempDir;
use tokio::{process::Command, time::timeout};

use crate::peer::{ANSWER, output};

const CHUNK: usize = 1024;
const PIECE: usize = 256 * CHUNK;
const PAGE: usize = 4096 * PIECE;

async fn assert_same_ids(paths: &[PathBuf]) {
    let node = septa_tokio::build_node(Node::builder(septa_driver::adapter::new_identity().unwrap())).unwrap();
    let store = TempDir::new().unwrap();
    let files = Content::open(&node, store.path()).await.unwrap();
    let sums = String::from_utf8(output(Command::new("b3sum").arg("--no-names").args(paths)).await.unwrap()).unwrap();
    assert_eq!(sums.lines().count(), paths.len());
    for (path, sum) in paths.iter().zip(sums.lines()) {
        let id = timeout(ANSWER, files.add(path)).await.unwrap().unwrap();
        assert_eq!(id.to_string(), sum, "{}", path.display());
    }
}

#[tokio::test]
async fn agrees_on_every_size_around_a_piece() {
    // Each size within a block of BLAKE3 of one piece, and the edges of chunks for trees of several shapes.
    let mut sizes: BTreeSet<usize> = (PIECE - 65..=PIECE + 65).collect();
    for end in [0, 1, 2, 3, 4, 5, 7, 8, 16, 17].map(|pieces| pieces * PIECE) {
        for distance in [0, 1, CHUNK, CHUNK + 1] {
            sizes.extend([end.saturating_sub(distance), end + distance]);
        }
    }
    // The period is prime, so no two pieces are equal.
    let bytes: Vec<u8> = (0..251).cycle().take(*sizes.last().unwrap()).collect();
    let folder = TempDir::new().unwrap();
    let write = |size: usize| {
        let path = folder.path().join(size.to_string());
        fs::write(&path, &bytes[..size]).unwrap();
        path
    };
    assert_same_ids(&sizes.into_iter().map(write).collect::<Vec<_>>()).await;
}

#[tokio::test]
async fn agrees_beyond_one_page_of_hashes() {
    let folder = TempDir::new().unwrap();
    let path = folder.path().join("sparse");
    let mut file = File::create(&path).unwrap();
    file.seek(SeekFrom::Start(PAGE as u64)).unwrap();
    file.write_all(b"!").unwrap();
    assert_same_ids(&[path]).await;
}
