//! The folder with a user's keys, registries and store.

use std::{
    fs::{self, DirBuilder},
    path::{Path, PathBuf},
};

use septa_core::{Identity, Seed, SwarmKey, group::Key};

use crate::{failure::Failure, identity_file, key_file, output::warn, whole_file};

/// A home folder. The process that holds its [socket](Self::socket) runs its node, and only that one changes it.
#[derive(Clone, Default, Debug)]
pub(crate) struct Home(pub(crate) PathBuf);

impl Home {
    /// The folder in the user's home, if the user has one.
    pub(crate) fn usual() -> Option<Self> {
        Some(Self(std::env::home_dir()?.join(".septa")))
    }

    /// Creates the usual folder, and returns the path of a file in it. `hint` tells how to name another file.
    pub(crate) fn usual_file(name: &str, hint: &'static str) -> Result<PathBuf, Failure> {
        let home = Self::usual().ok_or_else(|| Failure::new("this user has no home folder", hint))?;
        home.create().map_err(|_| Failure::new(format_args!("cannot create {}", home.0.display()), hint))?;
        Ok(home.0.join(name))
    }

    /// Creates the folder, for this user only.
    pub(crate) fn create(&self) -> Result<(), Failure> {
        let mut builder = DirBuilder::new();
        #[cfg(unix)]
        std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
        builder.recursive(true).create(&self.0).map_err(|error| {
            Failure::new(format_args!("cannot create {}: {error}", self.0.display()), "choose another --home")
        })
    }

    pub(crate) fn socket(&self) -> PathBuf {
        self.0.join("node.sock")
    }

    pub(super) fn book(&self) -> PathBuf {
        self.0.join("book")
    }

    pub(super) fn store(&self) -> PathBuf {
        self.0.join("store")
    }

    pub(super) fn state(&self) -> PathBuf {
        self.0.join("state.json")
    }

    /// The key of the node, which also signs its publications.
    pub(super) fn identity(&self) -> Result<Identity, Failure> {
        let cost = "owns none of your registries and must be admitted again to publish";
        identity_file::load_or_create(&self.0.join("identity.key"), cost)
    }

    /// Returns the token for cargo's index, and creates it from `seed` if there is none.
    pub(crate) fn cargo_token(&self, seed: Seed) -> Result<Key, Failure> {
        let path = self.0.join("cargo.key");
        self.create()?;
        // The node and `septa key cargo` can get here at the same time, and saving never overwrites.
        match key_file::save(&path, &Key::generate(seed)) {
            Err(failure) if !path.exists() => Err(failure),
            _ => key_file::load(&path),
        }
    }

    /// Returns the key of the closed group. It is remembered, or one forgotten flag would open the store to strangers.
    pub(super) fn group_key(&self, given: Option<&Key>) -> Result<Option<Key>, Failure> {
        let path = self.0.join("group.key");
        whole_file::remove_leftover(&path);
        let saved = path.symlink_metadata().is_ok().then(|| key_file::load(&path)).transpose();
        let Some(given) = given else {
            let hint = "pass the team's key with --key-file, or move the file away to leave the team";
            return saved.map_err(|failure| failure.with_hint(hint));
        };
        let backup = match saved {
            Ok(Some(saved)) if saved.to_hex() == given.to_hex() => return Ok(Some(saved)),
            Ok(None) => None,
            saved => Some(back_up(&path, saved.ok().flatten())?),
        };
        whole_file::replace_with(&path, |temporary| key_file::save(temporary, given))?;
        let path = path.display();
        if let Some(backup) = backup {
            warn(format_args!("the key in {path} was replaced; the old one is kept as {}", backup.display()));
        }
        warn(format_args!("from now on, packages are shared only with nodes that have the key in {path}"));
        Ok(Some(given.clone()))
    }

    /// Returns the key of the private network. It is remembered for the same reason as that of the group.
    pub(super) fn swarm_key(&self, given: Option<SwarmKey>) -> Result<Option<SwarmKey>, Failure> {
        let path = self.0.join("swarm.key");
        let name = path.display();
        whole_file::remove_leftover(&path);

        if path.symlink_metadata().is_ok() {
            let saved = key_file::load_swarm_key(&path)?;
            if given.is_some_and(|given| given.to_saved() != saved.to_saved()) {
                let hint = "move that file away to change the network, or choose another --home";
                return Err(Failure::new(format_args!("--swarm-key differs from the key in {name}"), hint));
            }
            return Ok(Some(saved));
        }

        if let Some(given) = &given {
            whole_file::replace_with(&path, |temporary| key_file::save_swarm_key(temporary, given))?;
            warn(format_args!("from now on, the node of this home folder is only in the private network of {name}"));
        }
        Ok(given)
    }

    /// Fails if publishing `path`, which is canonical, would give away a file of this folder.
    pub(super) fn keep_private(&self, path: &Path) -> Result<(), Failure> {
        let overlaps = |home: PathBuf| home.starts_with(path) || path.parent() == Some(&home) && path.is_file();
        // A dry run comes before the folder exists.
        let planned =
            || Some(std::path::absolute(&self.0).ok()?.parent()?.canonicalize().ok()?.join(self.0.file_name()?));
        if self.0.canonicalize().ok().or_else(planned).is_some_and(overlaps) {
            let what = format!("{} holds the private files of {}", path.display(), self.0.display());
            return Err(Failure::new(what, "publish another folder, or move the home folder"));
        }
        Ok(())
    }
}

/// Gives the key file at `path` a backup, unless `key` has one, and returns its name. A damaged file has no `key`.
///
/// The file stays in place: a crash while it is missing would open the store.
fn back_up(path: &Path, key: Option<Key>) -> Result<PathBuf, Failure> {
    let is_copy = |file: &Path| {
        key.as_ref().is_some_and(|key| key_file::load(file).is_ok_and(|found| found.to_hex() == key.to_hex()))
    };
    let mut number = 0_u64;
    loop {
        number += 1;
        let backup = path.with_extension(format!("key.old-{number}"));
        if backup.symlink_metadata().is_err() {
            match &key {
                Some(key) => key_file::save(&backup, key)?,
                None => fs::hard_link(path, &backup).map_err(|error| whole_file::cannot_write(&backup, error))?,
            }
            return Ok(backup);
        }
        if is_copy(&backup) {
            return Ok(backup);
        }
    }
}
