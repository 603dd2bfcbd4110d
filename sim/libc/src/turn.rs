//! Passes control from one thread of a run to the next.
//!
//! Only one of them runs at a time. Waking a thread on another core, which is idle, costs far more than a switch on the
//! same core. So all threads of a run stay on one core.

use std::{
    cell::Cell,
    mem, ptr,
    sync::{
        OnceLock,
        atomic::{AtomicI32, AtomicU32, Ordering},
    },
};

use libc::cpu_set_t;

/// After this many turns, Linux chooses the core again. Otherwise two runs could share one core while others are idle.
const TURNS_PER_CHOICE: u32 = 1024;
const NO_CORE: i32 = -1;

static TURNS: AtomicU32 = AtomicU32::new(0);
static CORE_OF_RUN: AtomicI32 = AtomicI32::new(NO_CORE);
/// The cores that the run was allowed before its first turn. `None` if Linux does not tell.
static ALLOWED_CORES: OnceLock<Option<cpu_set_t>> = OnceLock::new();

thread_local! {
    static CORE_OF_THREAD: Cell<i32> = const { Cell::new(NO_CORE) };
}

/// The permission for one thread to run. Its methods need the real kernel, and allocate nothing.
///
/// A channel would not do: it parks its thread, and the program may be in the middle of doing that.
#[derive(Default, Debug)]
pub struct Turn(AtomicU32);

impl Turn {
    /// Creates a turn that has not been given.
    pub const fn new() -> Self {
        Self(AtomicU32::new(0))
    }

    /// Lets the owner continue.
    pub fn give(&self) {
        self.0.store(1, Ordering::Release);
        self.futex(libc::FUTEX_WAKE, 1);
    }

    /// Blocks until this turn is given.
    pub fn wait(&self) {
        while self.0.swap(0, Ordering::Acquire) == 0 {
            self.futex(libc::FUTEX_WAIT, 0);
        }
    }

    /// Gives `next` its turn, and blocks until this one is given.
    pub fn pass_to(&self, next: &Self) {
        let Some(allowed) = ALLOWED_CORES.get_or_init(allowed_cores) else {
            next.give();
            return self.wait();
        };

        let chooses_core = TURNS.fetch_add(1, Ordering::Relaxed).is_multiple_of(TURNS_PER_CHOICE);
        if chooses_core {
            set_cores(allowed);
            CORE_OF_THREAD.set(NO_CORE);
        } else {
            move_to(CORE_OF_RUN.load(Ordering::Relaxed));
        }
        next.give();
        self.wait();
        if chooses_core {
            // SAFETY: it takes no pointers.
            CORE_OF_RUN.store(unsafe { libc::sched_getcpu() }, Ordering::Relaxed);
        }
    }

    fn futex(&self, operation: i32, value: u32) {
        let operation = operation | libc::FUTEX_PRIVATE_FLAG;
        // SAFETY: the word is an atomic, and there is no timeout.
        unsafe { libc::syscall(libc::SYS_futex, self.0.as_ptr(), operation, value, ptr::null::<libc::timespec>()) };
    }
}

fn allowed_cores() -> Option<cpu_set_t> {
    // SAFETY: zeros are an empty set, and the size is its own.
    unsafe {
        let mut cores = mem::zeroed();
        (libc::sched_getaffinity(0, size_of::<cpu_set_t>(), &mut cores) == 0).then_some(cores)
    }
}

fn move_to(core: i32) {
    if CORE_OF_THREAD.replace(core) == core || !(0..libc::CPU_SETSIZE).contains(&core) {
        return;
    }
    // SAFETY: zeros are an empty set, which has room for this core. The parameters are a local value.
    unsafe {
        let mut cores = mem::zeroed();
        libc::CPU_SET(core as usize, &mut cores);
        set_cores(&cores);
        // With this policy, a woken thread does not preempt its waker, which is about to wait anyway.
        libc::sched_setscheduler(0, libc::SCHED_BATCH, &libc::sched_param { sched_priority: 0 });
    }
}

/// A failure only costs speed.
fn set_cores(cores: &cpu_set_t) {
    // SAFETY: the size is that of the set.
    unsafe { libc::sched_setaffinity(0, size_of::<cpu_set_t>(), cores) };
}
