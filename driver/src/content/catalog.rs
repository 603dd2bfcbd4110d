//! Changes the table and the store in step. All but [`Shared::copy`] run on blocking threads.

use std::sync::Arc;

use bytes::Bytes;
use septa_mesh::{
    content::{Outcome, Piece, Transfers},
    hash::{ContentId, HashList},
};

use super::{
    download::Sink,
    error::{ContentError, Result},
    files::{Body, Held, check_sizes, is_shortage},
    shared::Shared,
    table::{Claim, State, Writing},
};

impl Shared {
    pub(super) fn store_sink(&self, id: ContentId) -> Result<Sink> {
        Ok(Sink::Store(self.store().ok_or(ContentError::NoStore)?.data(id)))
    }

    /// Returns `header`, followed by a verified piece. Content that fails is no longer served.
    pub(super) fn read(&self, held: &Arc<Held>, piece: &Piece, header: &[u8]) -> Result<Bytes> {
        let result = held.body.read_piece_with(self.files(), piece, header, |len| self.buffers().take(len));
        let result = result.and_then(|bytes| check_sizes(self.files(), &held.body, piece).map(|()| bytes));
        match &result {
            Ok(bytes) => {
                self.buffers().keep(bytes);
                self.touch(piece.content);
            }
            Err(ContentError::Io { error, .. }) if is_shortage(error) => {}
            Err(error) => self.lose(held, error),
        }
        result
    }

    pub(super) fn touch(&self, id: ContentId) {
        if let Some((used, store)) = self.table.with(|state| state.usage.touch(id).zip(state.store.clone())) {
            store.touch(id, used);
        }
    }

    /// Stops serving content that has changed. The store's copy stays, so that a fetch only replaces its bad pieces.
    fn lose(&self, held: &Arc<Held>, cause: &ContentError) {
        let id = held.list.id();
        let lost = self.with(|state, machine, _| {
            state.on_disk.get(&id).filter(|current| Arc::ptr_eq(current, held))?;
            state.forget(machine, id);
            if held.is_stored() {
                return Some(Vec::new());
            }
            // Also if a call has claimed it: a copy that replaces the user's file must be evictable.
            let (mut standing, size) = state.usage.get(id);
            standing.is_own = false;
            state.usage.insert(id, standing, size);
            Some(self.evict(state, machine, vec![id]))
        });
        if let Some(claims) = lost {
            septa_core::log!(WARN, "content is no longer served", id = id, cause = cause);
            self.delete(claims);
        }
    }

    /// Writes a verified piece.
    pub(super) fn write(&self, to: &Writing, piece: &Piece, bytes: Bytes, is_local: bool) -> Result<Outcome> {
        if to.download.needs_room() {
            self.reserve(to, piece.layout.size())?;
        }
        to.download.write(piece, bytes, is_local)
    }

    /// Makes room in the store. Own content is taken in any case.
    fn reserve(&self, to: &Writing, size: u64) -> Result<()> {
        let id = to.claim.id;
        let evicted = self.with(|state, machine, _| {
            let (standing, reserved) = state.usage.get(id);
            let limit = self.keep.checked_sub(size.saturating_sub(reserved));
            let (victims, suffices) = state.usage.victims(limit.unwrap_or(0), |id| state.claimed.contains(id));
            if to.is_own || standing.is_own || (suffices && limit.is_some()) {
                state.usage.renew(id, false, size);
                Some(self.evict(state, machine, victims))
            } else {
                None
            }
        });
        evicted.map(|claims| self.delete(claims)).ok_or(ContentError::NoRoom(size))
    }

    /// Evicts content until the limits hold.
    pub(super) fn trim(&self) {
        self.delete(self.with(|state, machine, _| {
            let (victims, _) = state.usage.victims(self.keep, |id| state.claimed.contains(id));
            self.evict(state, machine, victims)
        }));
    }

    /// Forgets unclaimed content, and returns the claims to delete it.
    fn evict(&self, state: &mut State, machine: &mut Transfers, ids: Vec<ContentId>) -> Vec<Claim> {
        let claims: Vec<_> = ids.into_iter().filter_map(|id| self.table.try_claim(state, id, false)).collect();
        for claim in &claims {
            state.forget(machine, claim.id);
            state.usage.remove(claim.id);
        }
        claims
    }

    fn delete(&self, claims: Vec<Claim>) {
        let Some(store) = self.store() else { return };
        for error in claims.into_iter().filter_map(|claim| store.delete(claim.id).err()) {
            septa_core::log!(WARN, "evicted content stays in the store until the next start", error = error);
        }
    }

    pub(super) fn remove(&self, claim: &Claim) -> Result<()> {
        self.with(|state, machine, _| {
            state.forget(machine, claim.id);
            state.usage.remove(claim.id);
        });
        self.store().map_or(Ok(()), |store| store.delete(claim.id))
    }

    /// Completes a download, and serves it.
    pub(super) fn finish(&self, writing: &Writing, list: HashList) -> Result<Arc<Held>> {
        let held = Arc::new(writing.download.finish(list)?);
        self.commit(&writing.claim, held.clone(), writing.is_own).map(|()| held)
    }

    /// Records and serves content. Of two places, the store wins over an added path, and that over a saved one.
    pub(super) fn commit(&self, claim: &Claim, held: Arc<Held>, is_own: bool) -> Result<()> {
        let id = claim.id;
        if matches!(held.body, Body::Memory(_)) {
            // Fetched bytes belong to the caller alone, so that dropping them frees the memory.
            if !is_own {
                return Ok(());
            }
            self.with(|state, machine, _| {
                state.in_memory.insert(id, held);
                state.update(machine, id);
            });
            return Ok(());
        }
        let chosen = self.table.with(|state| {
            let was_own = state.usage.get(id).0.is_own;
            let held = match state.on_disk.get(&id) {
                _ if held.is_stored() => held,
                Some(present) if !is_own && (was_own || present.is_stored()) => return None,
                Some(present) if present.is_stored() => present.clone(),
                _ => held,
            };
            Some((held, state.usage.renew(id, is_own, 0)))
        });
        let Some((held, standing)) = chosen else { return Ok(()) };
        if let Some(Err(error)) = self.store().map(|store| store.record(&held, standing)) {
            if is_own || held.is_stored() {
                return Err(error);
            }
            septa_core::log!(WARN, "saved content will not be served after a restart", id = id, error = error);
        }
        if let Some(outdated) = self.with(|state, machine, _| state.insert(machine, held)) {
            self.lose(&outdated, &outdated.body.changed());
        }
        self.trim();
        Ok(())
    }

    /// Fills and finishes a download from content on this machine.
    pub(super) async fn copy(
        self: &Arc<Self>,
        from: Arc<Held>,
        to: Writing,
        report: impl FnMut(u64),
    ) -> Result<Arc<Held>> {
        let each = |shared: &Self, (from, to): &mut (Arc<Held>, Writing), number| {
            let piece = from.piece(number);
            shared.write(to, &piece, shared.read(from, &piece, &[])?, true).map(drop)
        };
        let (from, to) = self.for_each_piece(from.list.layout(), (from, to), each, report).await?;
        self.blocking(move |shared| shared.finish(&to, from.list.clone())).await
    }
}
