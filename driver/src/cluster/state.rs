//! The application's handle to the shared state.

use std::{fmt, sync::Arc};

use super::{
    error::Error,
    shared::Shared,
    value::{Decode, Encode},
};

/// A small map of which every member holds a copy. Cheap to clone.
///
/// A write takes effect here at once, and on the other members soon. Of two writes to one key, the later clock wins.
/// The map is lost when the last member stops.
#[derive(Clone)]
pub struct State(pub(super) Arc<Shared>);

impl State {
    /// Reads a key. `None` if it has no value, or one of another [type or version](super::Tag).
    pub fn get<V: Decode>(&self, key: &str) -> Option<V> {
        let stored = self.0.read(|instance| instance.state().get(key).cloned())?;
        V::decode(stored.slice_ref(stored.strip_prefix(&V::tag().0.to_be_bytes())?))
    }

    /// Writes a key. The tag adds 8 bytes to the value.
    ///
    /// # Errors
    /// See [`Error`]. Nothing has changed.
    pub fn set<V: Encode + ?Sized>(&self, key: &str, value: &V) -> Result<(), Error> {
        let stored = [V::tag().0.to_be_bytes().as_slice(), &value.encode().map_err(Error::Encode)?].concat();
        Ok(self.0.write(|instance, now| instance.set_state(now, key, &stored))??)
    }

    /// Removes a key. Its old value never returns while one member lives.
    ///
    /// # Errors
    /// See [`Error`]. Nothing has changed.
    pub fn remove(&self, key: &str) -> Result<(), Error> {
        Ok(self.0.write(|instance, now| instance.delete_state(now, key))??)
    }

    /// Returns the keys that begin with `prefix`, in order. It visits all keys.
    pub fn keys(&self, prefix: &str) -> Vec<String> {
        self.0.read(|instance| {
            instance.state().iter().filter(|(key, _)| key.starts_with(prefix)).map(|(key, _)| key.to_owned()).collect()
        })
    }
}

impl fmt::Debug for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("State").finish_non_exhaustive()
    }
}
