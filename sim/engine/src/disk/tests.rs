use std::{
    collections::{BTreeMap, BTreeSet},
    io::ErrorKind,
    path::Path,
};

use septa_core::Seed;
use septa_driver::runtime::FileWrite::{Append, At, Replace};

use super::{
    tree::Tree,
    volume::{DISK_SIZE, MAX_UNSYNCED, OVERHEAD},
};
use crate::rng::LazyRng;

fn rng(seed: u8) -> LazyRng {
    LazyRng::new(Seed::from_bytes([seed; 32]))
}

fn at(path: &str) -> &Path {
    Path::new(path)
}

fn contents(tree: &Tree) -> BTreeMap<String, Vec<u8>> {
    let read = |name: String| (name.clone(), tree.read(at(&name)).unwrap().to_vec());
    tree.list(at("/")).unwrap().into_iter().map(|name| read(name.into_string().unwrap())).collect()
}

/// One folder, as the history of its names and of each file since they were synced.
struct Model {
    names: Vec<BTreeMap<String, usize>>,
    files: Vec<Vec<Vec<u8>>>,
}

impl Model {
    fn of(contents: BTreeMap<String, Vec<u8>>) -> Self {
        let names = vec![contents.keys().cloned().zip(0..).collect()];
        Self { names, files: contents.into_values().map(|bytes| vec![bytes]).collect() }
    }

    fn current(&self) -> BTreeMap<String, usize> {
        self.names.last().unwrap().clone()
    }

    fn write(&mut self, name: &str, bytes: &[u8], appends: bool) {
        let mut names = self.current();
        let file = *names.entry(name.to_owned()).or_insert(self.files.len());
        if file == self.files.len() {
            self.files.push(vec![Vec::new()]);
            self.names.push(names);
        }
        let start = if appends { self.files[file].last().unwrap().clone() } else { Vec::new() };
        self.files[file].extend([start.clone(), [&start, bytes].concat()]);
    }

    fn sync(&mut self, file: usize) {
        self.files[file] = vec![self.files[file].pop().unwrap()];
        let created = self.names.iter().position(|names| names.values().any(|other| *other == file));
        self.names.drain(..created.unwrap());
    }

    fn allows(&self, found: &BTreeMap<String, Vec<u8>>) -> bool {
        let fits = |(file, bytes): (&usize, &Vec<u8>)| {
            let history = &self.files[*file];
            let was_written = |(place, byte)| history.iter().any(|version| version.get(place) == Some(byte));
            // The start that all versions share was not touched.
            let is_shared = |len: &usize| history.iter().all(|version| version.starts_with(&history[0][..*len]));
            let untouched = &history[0][..(0..=history[0].len()).rfind(is_shared).unwrap()];
            bytes.starts_with(untouched)
                && history.iter().any(|version| version.len() >= bytes.len())
                && bytes.iter().enumerate().all(|(place, byte)| *byte == 0 || was_written((place, byte)))
        };
        self.names.iter().any(|names| names.keys().eq(found.keys()) && names.values().zip(found.values()).all(fits))
    }
}

#[test]
fn a_crash_leaves_only_what_the_model_allows() {
    for seed in 0..200 {
        let (mut tree, mut model, mut rng) = (Tree::new(rng(seed)), Model::of(BTreeMap::new()), rng(!seed));
        for step in 1..=200 {
            let [name, other] = [(); 2].map(|()| ["a", "b", "c"][rng.below(3)]);
            let (mut names, bytes) = (model.current(), vec![step; rng.below(6)]);
            match (rng.below(9), names.remove(name)) {
                (0 | 1, Some(file)) => tree.sync(at(name)).map(|()| model.sync(file)).unwrap(),
                (2, Some(_)) => tree.remove(at(name)).map(|()| model.names.push(names)).unwrap(),
                (3, Some(file)) => {
                    names.insert(other.to_owned(), file);
                    tree.rename(at(name), at(other)).map(|()| model.names.push(names)).unwrap();
                }
                (4, _) => tree.sync(at(".")).map(|()| model.names = vec![model.current()]).unwrap(),
                (5, _) => {
                    tree.crash();
                    assert!(model.allows(&contents(&tree)), "seed {seed}, step {step}");
                    model = Model::of(contents(&tree));
                }
                (6, _) => tree.write(at(name), Replace(&bytes)).map(|()| model.write(name, &bytes, false)).unwrap(),
                _ => tree.write(at(name), Append(&bytes)).map(|()| model.write(name, &bytes, true)).unwrap(),
            }
            let latest = |(name, file): (String, usize)| (name, model.files[file].last().unwrap().clone());
            assert_eq!(contents(&tree), model.current().into_iter().map(latest).collect(), "seed {seed}, step {step}");
        }
    }
}

/// The content of the file `a` after `work` and a crash, for many seeds. It was `old` before.
fn outcomes(work: impl Fn(&mut Tree)) -> Vec<String> {
    let outcome = |seed| {
        let mut tree = Tree::new(rng(seed));
        tree.write(at("a"), Replace(b"old")).and_then(|()| tree.sync(at("a"))).unwrap();
        work(&mut tree);
        tree.crash();
        String::from_utf8_lossy(tree.read(at("a")).unwrap()).replace('\0', "_")
    };
    (0..=255).map(outcome).collect()
}

#[test]
fn unsynced_writes_are_kept_lost_or_torn_and_often_all_lost() {
    let found = outcomes(|tree| [b"12", b"34"].iter().for_each(|bytes| tree.write(at("a"), Append(*bytes)).unwrap()));
    for expected in ["old1234", "old12", "old1", "old123", "old12_4", "old__34"] {
        assert!(found.iter().any(|found| found == expected), "{expected}");
    }
    assert!(found.iter().filter(|found| *found == "old").count() > found.len() / 4);
}

#[test]
fn writing_the_same_bytes_again_cannot_damage_them() {
    assert!(outcomes(|tree| tree.write(at("a"), At(0, b"old")).unwrap()).iter().all(|found| found == "old"));
}

#[test]
fn replacing_a_file_needs_a_sync_of_the_file_and_one_of_the_folder() {
    let replace = |syncs_file: bool, last_sync: &str| {
        BTreeSet::from_iter(outcomes(|tree| {
            tree.write(at("b"), Replace(b"n")).unwrap();
            if syncs_file {
                tree.sync(at("b")).unwrap();
            }
            tree.rename(at("b"), at("a")).and_then(|()| tree.sync(at(last_sync))).unwrap();
        }))
    };
    assert!(replace(true, ".").iter().eq(["n"]));
    assert!(replace(true, "a").iter().eq(["n", "old"]));
    assert!(replace(false, ".").iter().eq(["", "_", "n"]));
}

#[test]
fn the_disk_holds_its_size_and_deleting_makes_room() {
    let (mut tree, bytes) = (Tree::new(rng(0)), vec![0; DISK_SIZE - OVERHEAD]);
    tree.write(at("a"), Replace(&bytes)).unwrap();
    assert_eq!(tree.write(at("a"), Append(b"1")).unwrap_err().kind(), ErrorKind::StorageFull);
    assert_eq!(tree.create_dir_all(at("b")).unwrap_err().kind(), ErrorKind::StorageFull);
    tree.remove(at("a")).and_then(|()| tree.write(at("b"), Append(b"1"))).unwrap();
}

#[test]
fn beyond_the_limit_of_unsynced_changes_they_are_synced() {
    let survives = |len: usize, seed| {
        let mut tree = Tree::new(rng(seed));
        tree.write(at("a"), Replace(&vec![0; len])).unwrap();
        tree.crash();
        tree.read(at("a")).is_ok_and(|bytes| bytes.len() == len)
    };
    assert!(!(0..4).all(|seed| survives(MAX_UNSYNCED - 2 * OVERHEAD, seed)));
    assert!((0..4).all(|seed| survives(MAX_UNSYNCED - 2 * OVERHEAD + 1, seed)));
}
