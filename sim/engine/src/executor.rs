//! Owns and polls the tasks of a simulation.

use std::{
    collections::BTreeMap,
    fmt,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Wake, Waker},
};

use septa_driver::runtime::BoxFuture;

use crate::{
    current_host::HostGuard,
    environment::{Environment, Within},
    ids::{HostId, MAIN, NO_HOST, TaskId},
    panics,
    schedule::Schedule,
};

pub(crate) struct Executor {
    schedule: Arc<Schedule>,
    main: Arc<TaskWaker>,
    tasks: Mutex<Tasks>,
}

#[derive(Default)]
struct Tasks {
    live: BTreeMap<TaskId, Task>,
    last_id: TaskId,
    panics: Vec<(String, String)>,
    /// For each paused host: the number of its pauses, and the tasks that have become due meanwhile.
    paused: BTreeMap<HostId, (u32, Vec<TaskId>)>,
    environments: BTreeMap<HostId, Arc<dyn Environment>>,
}

struct Task {
    host: HostId,
    name: Box<str>,
    /// Wakes the task, and tracks whether it is scheduled.
    is_due: Arc<TaskWaker>,
    waker: Waker,
    /// `None` while it runs.
    future: Option<BoxFuture<'static, ()>>,
}

impl Executor {
    pub(crate) fn new(schedule: Arc<Schedule>) -> Self {
        let main = TaskWaker::new(MAIN, &schedule);
        Self { schedule, main, tasks: Mutex::default() }
    }

    /// Spawns a task that ends if its host crashes.
    pub(crate) fn spawn(&self, host: HostId, name: String, future: BoxFuture<'static, ()>) {
        let is_due = self.lock(|tasks| {
            let future = match tasks.environments.get(&host) {
                Some(environment) => Box::pin(Within::new(environment.clone(), future)),
                None => future,
            };
            tasks.last_id = tasks.last_id.checked_add(1).expect("fewer than 2^32 tasks");
            let is_due = TaskWaker::new(tasks.last_id, &self.schedule);
            let name = name.into();
            let waker = is_due.clone().into();
            let future = Some(future);
            let task = Task { host, name, is_due: is_due.clone(), waker, future };
            tasks.live.insert(tasks.last_id, task);
            is_due
        });
        is_due.wake_by_ref();
    }

    /// Sets the environment of the tasks that a host spawns from now until it crashes.
    pub(crate) fn set_environment(&self, host: HostId, environment: Arc<dyn Environment>) {
        self.lock(|tasks| tasks.environments.insert(host, environment));
    }

    /// See [`Environment::terminate`].
    pub(crate) fn terminate(&self, host: HostId) -> bool {
        let environment = self.lock(|tasks| tasks.environments.get(&host).cloned());
        let _host = HostGuard::enter(host);
        environment.is_some_and(|environment| environment.terminate())
    }

    /// See [`Environment::wake_if_ready`].
    pub(crate) fn wake_ready_environments(&self) {
        self.lock(|tasks| {
            for environment in tasks.environments.values() {
                environment.wake_if_ready();
            }
        });
    }

    /// See [`Environment::wake`]. Paused hosts are left out, or their pause would count as a fault that had an effect.
    pub(crate) fn wake_all_environments(&self) {
        self.lock(|tasks| {
            for (host, environment) in &tasks.environments {
                if !tasks.paused.contains_key(host) {
                    environment.wake();
                }
            }
        });
    }

    /// Returns the waker of the main task.
    pub(crate) fn main_waker(&self) -> Waker {
        self.main.clone().into()
    }

    /// Marks the main task as no longer scheduled, right before it is polled.
    pub(crate) fn begin_main(&self) {
        self.main.is_scheduled.store(false, Ordering::Relaxed);
    }

    /// Polls a task once. A panic ends that task alone and is kept for
    /// [`take_panics`](Self::take_panics). Returns its host instead if that is paused.
    pub(crate) fn run(&self, id: TaskId) -> Option<HostId> {
        let mut paused = None;
        let Some((host, waker, mut future)) = self.lock(|tasks| {
            let task = tasks.live.get_mut(&id)?;
            if let Some((_, held)) = tasks.paused.get_mut(&task.host) {
                held.push(id);
                paused = Some(task.host);
                return None;
            }
            task.is_due.is_scheduled.store(false, Ordering::Relaxed);
            Some((task.host, task.waker.clone(), task.future.take()?))
        }) else {
            return paused;
        };
        let _host = HostGuard::enter(host);
        let outcome = catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(&mut Context::from_waker(&waker))));
        match outcome {
            Ok(Poll::Pending) => self.lock(|tasks| {
                if let Some(task) = tasks.live.get_mut(&id) {
                    task.future = Some(future);
                }
            }),
            Ok(Poll::Ready(())) => {
                let task = self.lock(|tasks| tasks.live.remove(&id));
                let name =
                    || task.map_or_else(String::new, |task| format!("{}, when dropped after completion", task.name));
                self.contain(name, Box::new(move || drop(future)));
            }
            Err(payload) => {
                let message = panics::describe(&*payload);
                let task = self.lock(|tasks| {
                    let task = tasks.live.remove(&id);
                    tasks.panics.extend(task.as_ref().map(|task| (task.name.to_string(), message)));
                    task
                });
                drop(task);
                // Dropping a future that panicked may panic again.
                let _ = catch_unwind(AssertUnwindSafe(|| drop(future)));
            }
        }
        None
    }

    /// Holds back the tasks of a host until [`resume`](Self::resume) was called for every pause.
    pub(crate) fn pause(&self, host: HostId) {
        self.lock(|tasks| tasks.paused.entry(host).or_default().0 += 1);
    }

    pub(crate) fn resume(&self, host: HostId) {
        let ended = self.lock(|tasks| {
            let (pauses, _) = tasks.paused.get_mut(&host)?;
            *pauses -= 1;
            if *pauses == 0 { tasks.paused.remove(&host) } else { None }
        });
        ended.into_iter().flat_map(|(_, held)| held).for_each(|id| self.schedule.run(id));
    }

    /// Runs `work` now. A panic is kept under `name` for [`take_panics`](Self::take_panics).
    pub(crate) fn contain(&self, name: impl FnOnce() -> String, work: Box<dyn FnOnce() + Send>) {
        if let Err(payload) = catch_unwind(AssertUnwindSafe(work)) {
            let panic = (name(), panics::describe(&*payload));
            self.lock(|tasks| tasks.panics.push(panic));
        }
    }

    /// Drops all tasks of a host, as a crash does. None of them may be running.
    pub(crate) fn end_host(&self, host: HostId) {
        self.lock(|tasks| tasks.environments.remove(&host));
        let ended: Vec<Task> = self.lock(|tasks| {
            let of_host: Vec<TaskId> =
                tasks.live.iter().filter(|(_, task)| task.host == host).map(|(id, _)| *id).collect();
            of_host.iter().filter_map(|id| tasks.live.remove(id)).collect()
        });
        for task in ended {
            self.end(task);
        }
    }

    fn end(&self, task: Task) {
        let _host = HostGuard::enter(task.host);
        let name = task.name.clone();
        self.contain(|| format!("{name}, when dropped"), Box::new(move || drop(task)));
    }

    /// Wakes the tasks of a host that are not scheduled, and returns their number.
    pub(crate) fn wake_host(&self, host: HostId) -> u64 {
        let idle = |task: &&Task| task.host == host && !task.is_due.is_scheduled.load(Ordering::Relaxed);
        let wakers: Vec<Waker> =
            self.lock(|tasks| tasks.live.values().filter(idle).map(|task| task.waker.clone()).collect());
        wakers.iter().for_each(Waker::wake_by_ref);
        wakers.len() as u64
    }

    /// Returns the host and the name of a task.
    pub(crate) fn describe(&self, id: TaskId) -> Option<(HostId, String)> {
        match id {
            MAIN => Some((NO_HOST, "the main task".to_owned())),
            _ => self.lock(|tasks| tasks.live.get(&id).map(|task| (task.host, task.name.to_string()))),
        }
    }

    pub(crate) fn names(&self) -> Vec<String> {
        self.lock(|tasks| tasks.live.values().map(|task| task.name.to_string()).collect())
    }

    /// How many tasks of a host are alive.
    pub(crate) fn count_of(&self, host: HostId) -> usize {
        self.lock(|tasks| tasks.live.values().filter(|task| task.host == host).count())
    }

    pub(crate) fn has_panics(&self) -> bool {
        self.lock(|tasks| !tasks.panics.is_empty())
    }

    pub(crate) fn take_panics(&self) -> Vec<(String, String)> {
        self.lock(|tasks| std::mem::take(&mut tasks.panics))
    }

    /// Drops every task, which breaks the reference cycle between tasks and runtimes. Panics are kept.
    pub(crate) fn clear(&self) {
        loop {
            let live = self.lock(|tasks| std::mem::take(&mut tasks.live));
            if live.is_empty() {
                self.lock(|tasks| std::mem::take(&mut tasks.environments));
                return;
            }
            live.into_values().for_each(|task| self.end(task));
        }
    }

    fn lock<T>(&self, f: impl FnOnce(&mut Tasks) -> T) -> T {
        f(&mut self.tasks.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl fmt::Debug for Executor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Executor").field("tasks", &self.names()).finish_non_exhaustive()
    }
}

struct TaskWaker {
    id: TaskId,
    /// Prevents a second entry in the schedule.
    is_scheduled: AtomicBool,
    schedule: Arc<Schedule>,
}

impl TaskWaker {
    fn new(id: TaskId, schedule: &Arc<Schedule>) -> Arc<Self> {
        Arc::new(Self { id, is_scheduled: AtomicBool::new(false), schedule: schedule.clone() })
    }
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !self.is_scheduled.swap(true, Ordering::Relaxed) {
            self.schedule.run(self.id);
        }
    }
}
