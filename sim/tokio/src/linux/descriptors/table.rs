//! The virtual descriptors of a run.
//!
//! A number stays with the life of a host that has used it first, even after a `close`. So a second `close` cannot reach
//! another host. And a descriptor that has reached another host or a later life through a static is recognised, and is
//! not taken for one of that host's own.
//!
//! Only when the numbers that fit into an `fd_set` run out do several lives get the same one. C's `FD_SET` would write
//! out of bounds with a higher number.

use std::{
    any::Any,
    collections::{BTreeMap, BTreeSet},
    ffi::c_int,
    io,
    os::fd::RawFd,
    ptr,
    sync::{Arc, Mutex, Weak},
};

use septa_sim_libc::{Answer, Errno, Target, c, is_virtual};

use super::{description::Description, eventfd::EventFd, numbers::UnusedNumbers, object::Object, random::Random};
use crate::{
    host::Host,
    platform::{
        refusal::{culprit, refuse},
        threads::lock,
    },
};

/// Maximum number of open descriptors of one host. Beyond it, a call fails with `EMFILE`, so a leak shows.
pub(crate) const MAX_OPEN: usize = 16_384;

/// The numbers below this one fit into an `fd_set`.
const SET_SIZE: RawFd = c::FD_SETSIZE as RawFd;

const BAD_DESCRIPTOR: Errno = Errno(c::EBADF);

/// Objects are dropped only after this lock is released, since that can wake a task, which writes to an eventfd.
static TABLE: Mutex<Table> =
    Mutex::new(Table { entries: BTreeMap::new(), owners: Vec::new(), unused: UnusedNumbers::new() });

struct Table {
    /// The descriptors with each number, oldest first. An owner has at most one of them.
    entries: BTreeMap<RawFd, Vec<Entry>>,
    owners: Vec<Owner>,
    unused: UnusedNumbers,
}

struct Entry {
    /// `None` after the owner's life has ended. The entry stays, as std aborts if it drops an invalid descriptor.
    description: Option<Arc<Description>>,
    /// An index into [`Table::owners`].
    owner: usize,
    closes_on_exec: bool,
}

impl Entry {
    fn object(&self) -> Option<&dyn Any> {
        self.description.as_ref().map(|description| &*description.object as &dyn Any)
    }

    fn is_shared(&self) -> bool {
        self.description.as_ref().is_some_and(|description| description.object.is_shared())
    }
}

/// One life of a host, or the scenario.
struct Owner {
    host: Option<Weak<Host>>,
    name: String,
    is_process: bool,
    has_ended: bool,
    open_count: usize,
    /// The numbers that it has closed, and has not used again.
    closed: BTreeSet<RawFd>,
}

impl Owner {
    fn is(&self, host: Option<&Host>) -> bool {
        self.host.as_ref().map(Weak::as_ptr) == host.map(ptr::from_ref)
    }

    fn is_current(&self) -> bool {
        self.host.as_ref().map(Weak::as_ptr) == Host::current_address()
    }
}

impl Table {
    fn current_owner(&mut self) -> usize {
        let host = Host::current();
        if let Some(index) = self.owners.iter().rposition(|owner| owner.is(host.as_deref())) {
            return index;
        }
        self.owners.push(Owner {
            host: host.as_ref().map(Arc::downgrade),
            name: culprit(),
            is_process: host.is_some_and(|host| host.is_process),
            has_ended: false,
            open_count: 0,
            closed: BTreeSet::new(),
        });
        self.owners.len() - 1
    }

    fn insert(&mut self, description: &Arc<Description>, minimum: RawFd, closes_on_exec: bool) -> Answer<RawFd> {
        let entry = Entry { description: Some(description.clone()), owner: self.current_owner(), closes_on_exec };
        let fd = self.number_for(&entry, minimum).ok_or(Errno(c::EMFILE))?;

        let owner = &mut self.owners[entry.owner];
        owner.open_count += 1;
        owner.closed.remove(&fd);
        self.unused.remove(fd);
        self.entries.entry(fd).or_default().push(entry);
        Ok(fd)
    }

    /// Chooses the lowest number that no other life has used. If that is too high for `select`, it shares a low one.
    fn number_for(&self, new: &Entry, minimum: RawFd) -> Option<RawFd> {
        let owner = &self.owners[new.owner];
        if owner.open_count == MAX_OPEN {
            return None;
        }
        let fits = |fd: &RawFd| self.entries_at(*fd).iter().all(|held| self.can_share_number(held, new));

        let closed = owner.closed.range(minimum..).copied().find(fits);
        let own = closed.into_iter().chain(self.unused.lowest(minimum)).min();
        // With that many descriptors, a program gets high numbers on Linux too.
        if own.is_some_and(|fd| fd < SET_SIZE) || owner.open_count >= c::FD_SETSIZE {
            return own;
        }
        (minimum..SET_SIZE).filter(|fd| is_virtual(*fd)).find(fits).or(own)
    }

    fn can_share_number(&self, held: &Entry, new: &Entry) -> bool {
        let holder = &self.owners[held.owner];
        if self.is_used_by_others(held) {
            // A waker can outlive its process. Its write must not land in a socket or a file.
            let is_same_type = held.object().map(<dyn Any>::type_id) == new.object().map(<dyn Any>::type_id);
            return holder.has_ended && holder.is_process && is_same_type;
        }
        if held.owner == new.owner {
            return false;
        }
        // Hosts other than processes can hand descriptors to each other, so they must be able to tell them apart.
        holder.has_ended || (self.owners[new.owner].is_process && !self.is_used_by_others(new))
    }

    /// Whether other hosts use a descriptor in a correct program, so that they must have none with its number.
    fn is_used_by_others(&self, entry: &Entry) -> bool {
        if self.owners[entry.owner].is_process {
            entry.object().is_some_and(|object| object.is::<EventFd>() || object.is::<Random>())
        } else {
            entry.is_shared()
        }
    }

    fn entries_at(&self, fd: RawFd) -> &[Entry] {
        self.entries.get(&fd).map_or(&[], Vec::as_slice)
    }

    /// Returns the position of the descriptor that the current host means by a number.
    fn position(&self, fd: RawFd) -> Answer<usize> {
        let entries = self.entries_at(fd);
        let own = entries.iter().rposition(|entry| self.owners[entry.owner].is_current());
        // Only processes join a running holder, so a descriptor that was handed over comes first.
        own.or_else(|| entries.iter().position(|entry| !self.owners[entry.owner].has_ended))
            .or(entries.len().checked_sub(1))
            .ok_or(BAD_DESCRIPTOR)
    }

    fn entry(&self, fd: RawFd) -> Answer<&Entry> {
        Ok(&self.entries_at(fd)[self.position(fd)?])
    }

    fn entry_mut(&mut self, fd: RawFd) -> Answer<&mut Entry> {
        let position = self.position(fd)?;
        Ok(&mut self.entries.entry(fd).or_default()[position])
    }

    fn remove(&mut self, fd: RawFd) -> Answer<Entry> {
        let caller = self.current_owner();
        let position = self.position(fd)?;
        let entry = &self.entries_at(fd)[position];
        if entry.owner == caller {
            self.owners[caller].closed.insert(fd);
        } else if !self.can_close_for_other(&self.owners[caller], fd, entry) {
            return Err(BAD_DESCRIPTOR);
        }

        let entry = self.entries.entry(fd).or_default().remove(position);
        self.owners[entry.owner].open_count -= 1;
        Ok(entry)
    }

    /// A host can drop a socket that it finds in shared state. But on Linux, a `close` never reaches another process.
    fn can_close_for_other(&self, caller: &Owner, fd: RawFd, entry: &Entry) -> bool {
        if caller.closed.contains(&fd) {
            return false;
        }
        let involves_process = caller.is_process || self.owners[entry.owner].is_process;
        let is_handed_over = entry.is_shared() && self.entries_at(fd).len() == 1;
        !involves_process || is_handed_over || entry.description.is_none()
    }
}

/// Takes the numbers for the table from Linux, when the process of a run starts.
pub(crate) fn reserve_numbers() -> io::Result<()> {
    for range in septa_sim_libc::reserve_descriptors()? {
        lock(&TABLE).unused.add(range);
    }
    Ok(())
}

/// Gives the current host a descriptor for an object. The flags are those of `open`, with the access mode.
pub(crate) fn open(object: Arc<dyn Object>, flags: c_int) -> Answer<RawFd> {
    let description = Arc::new(Description::new(object, flags));
    lock(&TABLE).insert(&description, 0, flags & c::O_CLOEXEC != 0)
}

/// Looks up a descriptor. One of another host or of an earlier life fails the run.
pub(crate) fn get(fd: RawFd) -> Answer<Arc<Description>> {
    let table = lock(&TABLE);
    let entry = table.entry(fd)?;
    let description = entry.description.clone();
    let owner = &table.owners[entry.owner];
    if owner.is_current() || entry.is_shared() {
        return description.ok_or(BAD_DESCRIPTOR);
    }
    let owner = owner.name.clone();
    drop(table);

    let object = match description {
        Some(description) => format!("{} that {owner} has opened", description.object.describe()),
        None => format!("a descriptor that {owner} had opened before it stopped"),
    };
    let remedy = "All hosts and their restarts share statics, so keep no client, pool or event loop in one";
    Err(refuse(&format!("used {object}. {remedy}")))
}

/// Looks up a descriptor of any host, for a call that only cleans up.
pub(super) fn get_of_any_host(fd: RawFd) -> Answer<Arc<Description>> {
    lock(&TABLE).entry(fd)?.description.clone().ok_or(BAD_DESCRIPTOR)
}

pub(super) fn close(fd: RawFd) -> Answer<()> {
    let entry = lock(&TABLE).remove(fd);
    entry.map(drop)
}

pub(super) fn duplicate(fd: RawFd, target: Target, closes_on_exec: bool) -> Answer<RawFd> {
    let description = get(fd)?;
    let target = match target {
        Target::AtLeast(minimum) => return lock(&TABLE).insert(&description, minimum, closes_on_exec),
        Target::Replace(target) => target,
    };
    let Ok(_replaced) = get(target) else {
        let remedy = "All hosts share such numbers and the standard streams, so use `dup`, and redirect no output";
        return Err(refuse(&format!("called `dup2` to set the descriptor {target}. {remedy}")));
    };

    if target != fd {
        let mut table = lock(&TABLE);
        let entry = table.entry_mut(target)?;
        entry.description = Some(description);
        entry.closes_on_exec = closes_on_exec;
    }
    Ok(target)
}

pub(super) fn closes_on_exec(fd: RawFd) -> Answer<bool> {
    Ok(lock(&TABLE).entry(fd)?.closes_on_exec)
}

pub(super) fn set_close_on_exec(fd: RawFd, closes_on_exec: bool) -> Answer<()> {
    lock(&TABLE).entry_mut(fd)?.closes_on_exec = closes_on_exec;
    Ok(())
}

pub(super) fn all_of(host: &Host) -> Vec<Arc<Description>> {
    let table = lock(&TABLE);
    let entries = table.entries.values().flatten().filter(|entry| table.owners[entry.owner].is(Some(host)));
    entries.filter_map(|entry| entry.description.clone()).collect()
}

/// Closes the descriptors of a host whose life has ended. Its later calls on them fail, except for `close`.
pub(crate) fn close_all(host: &Host) {
    let mut table = lock(&TABLE);
    let Some(owner) = table.owners.iter().rposition(|owner| owner.is(Some(host))) else { return };
    table.owners[owner].has_ended = true;

    let mut closed = Vec::new();
    for entry in table.entries.values_mut().flatten().filter(|entry| entry.owner == owner) {
        closed.extend(entry.description.take_if(|description| !description.object.is_shared()));
    }
    drop(table);

    for description in closed {
        description.object.abandon();
    }
}
