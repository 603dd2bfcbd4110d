//! The thread of Linux behind a simulated one. The simulator holds it before its first instruction and after its last.

use std::{
    ffi::{c_int, c_void},
    mem, ptr,
    sync::OnceLock,
};

use libc::{pthread_attr_t, pthread_key_t, pthread_t};

use crate::{
    abi::{Answer, Errno},
    trap::selector::free_signal_stack,
};

/// Added to each stack, since the simulator answers a thread's calls on it.
const EXTRA_STACK: usize = 256 << 10;
/// `PTHREAD_DESTRUCTOR_ITERATIONS`: how often glibc goes through the destructors of keys when a thread ends.
const DESTRUCTOR_ROUNDS: u32 = 4;

/// The main function of a thread. `pthread_exit` unwinds through it.
pub(crate) type Start = unsafe extern "C-unwind" fn(*mut c_void) -> *mut c_void;

unsafe extern "C" {
    fn pthread_attr_getdetachstate(attributes: *const pthread_attr_t, out: *mut c_int) -> c_int;
}

/// The simulator's code at both ends of a thread.
pub trait Lifecycle: Send {
    /// Is called before the thread has allocated anything.
    fn begin(&self);

    /// Is called after the destructors of the thread's thread-locals. It must leave the real kernel in place.
    fn end(&self);
}

/// A thread that a program has asked for.
#[derive(Debug)]
pub struct NewThread {
    start: Start,
    argument: *mut c_void,
    stack_size: usize,
    /// The program will not join it.
    pub is_detached: bool,
}

struct Running {
    thread: NewThread,
    lifecycle: Box<dyn Lifecycle>,
    rounds: u32,
}

impl NewThread {
    /// # Safety
    /// The arguments must be those of a call of `pthread_create`.
    pub(crate) unsafe fn new(attributes: *const pthread_attr_t, start: Start, argument: *mut c_void) -> Self {
        let mut stack_size = 0;
        let mut state = libc::PTHREAD_CREATE_JOINABLE;
        let defaults = default_attributes();
        // SAFETY: the attributes are null or initialised, and the results go to local variables.
        unsafe {
            let attributes = attributes.as_ref().unwrap_or(&defaults);
            libc::pthread_attr_getstacksize(attributes, &mut stack_size);
            pthread_attr_getdetachstate(attributes, &mut state);
        }
        Self { start, argument, stack_size, is_detached: state == libc::PTHREAD_CREATE_DETACHED }
    }

    /// Creates the thread. It needs the real kernel.
    ///
    /// # Errors
    /// The system has refused another thread.
    pub fn start(self, lifecycle: Box<dyn Lifecycle>) -> Answer<RealThread> {
        let stack_size = self.stack_size.saturating_add(EXTRA_STACK);
        let running = Box::into_raw(Box::new(Running { thread: self, lifecycle, rounds: 0 }));
        let mut attributes = default_attributes();
        let mut id = 0;
        // SAFETY: `run` takes this argument, and glibc lets the main function of a thread unwind.
        let error = unsafe {
            let run = mem::transmute::<Start, extern "C" fn(*mut c_void) -> *mut c_void>(run);
            libc::pthread_attr_setstacksize(&mut attributes, stack_size);
            libc::pthread_create(&mut id, &attributes, run, running.cast())
        };
        if error != 0 {
            // SAFETY: no thread has received the box.
            drop(unsafe { Box::from_raw(running) });
            return Err(Errno(error));
        }
        Ok(RealThread(id))
    }
}

/// A thread of Linux that has not been joined.
#[derive(Debug)]
pub struct RealThread(pthread_t);

impl RealThread {
    /// Returns the value by which the program knows the thread.
    pub fn id(&self) -> pthread_t {
        self.0
    }

    /// Waits until Linux has ended the thread, frees it, and returns its result. It needs the real kernel.
    pub fn join(self) -> usize {
        let mut result = ptr::null_mut();
        // SAFETY: the thread is joinable, and only this value joins it.
        unsafe { libc::pthread_join(self.0, &mut result) };
        result.expose_provenance()
    }
}

/// They own no memory, so they need not be destroyed.
fn default_attributes() -> pthread_attr_t {
    // SAFETY: the type is plain data, which the call initialises.
    unsafe {
        let mut attributes = mem::zeroed();
        libc::pthread_attr_init(&mut attributes);
        attributes
    }
}

/// Returns the key whose destructor is [`end`].
fn key() -> pthread_key_t {
    static KEY: OnceLock<pthread_key_t> = OnceLock::new();
    *KEY.get_or_init(|| {
        let mut key = 0;
        // SAFETY: only `run` and `end` give it a value, which is the one that `end` takes.
        let error = unsafe { libc::pthread_key_create(&mut key, Some(end)) };
        assert_eq!(error, 0, "the program has used up the keys of thread-locals");
        key
    })
}

/// # Safety
/// `running` must be a `Box<Running>`, which this thread then owns.
unsafe extern "C-unwind" fn run(running: *mut c_void) -> *mut c_void {
    // SAFETY: see above. The program has provided the function with its argument.
    unsafe {
        let Running { thread, lifecycle, .. } = &*running.cast();
        lifecycle.begin();
        libc::pthread_setspecific(key(), running);
        (thread.start)(thread.argument)
    }
}

/// Asks for further rounds until the last, so that the destructors of the program's keys come first.
///
/// # Safety
/// The same as for [`run`].
unsafe extern "C" fn end(running: *mut c_void) {
    // SAFETY: see above.
    let mut running = unsafe { Box::from_raw(running.cast::<Running>()) };
    running.rounds += 1;
    if running.rounds == DESTRUCTOR_ROUNDS {
        running.lifecycle.end();
        return free_signal_stack();
    }
    // SAFETY: the key exists, and its destructor takes this box.
    unsafe { libc::pthread_setspecific(key(), Box::into_raw(running).cast()) };
}
