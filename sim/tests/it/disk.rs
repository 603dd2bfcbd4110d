//! The disks of hosts, and their faults.

use std::{
    assert_matches,
    collections::BTreeSet,
    io::{self, ErrorKind},
    net::SocketAddr,
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

use septa_core::{Identity, Instant, Seed};
use septa_driver::{
    Disk, Node,
    content::{Content, ContentError},
    runtime::{Acceptor, BoxFuture, Runtime, Socket, Timer},
};
use septa_sim::{
    Boot, Simulation,
    plan::{FaultKind, Plan},
};

const MS: Duration = Duration::from_millis(1);

type Report<T> = Box<dyn Fn(T) + Send + Sync>;

/// Plays faults on a host that runs `program`, and returns what its lives reported.
fn lives<T: Send + 'static>(
    seed: u64,
    plan: &str,
    program: impl Fn(Boot, Disk, Report<T>) -> BoxFuture<'static, io::Result<()>> + Send + Sync + 'static,
) -> (Vec<T>, Vec<FaultKind>) {
    let (simulation, log) = (Simulation::new(seed), Arc::new(Mutex::new(Vec::new())));
    let shared = log.clone();
    simulation.boot("host", move |boot: Boot| {
        let (disk, log) = (Disk::new(boot.runtime.clone()), shared.clone());
        let life = program(boot, disk, Box::new(move |report| log.lock().unwrap().push(report)));
        async { life.await.unwrap() }
    });
    simulation.play(&plan.parse::<Plan>().unwrap().faults).unwrap();
    simulation.run_for(Duration::from_secs(60)).unwrap();
    (std::mem::take(&mut log.lock().unwrap()), simulation.faults_fired().into_keys().collect())
}

#[test]
fn synced_files_survive_a_crash_but_not_a_new_disk() {
    let (found, _) = lives(1, "at 1s for 1s crash 1 same\nat 3s for 1s crash 1 new", |_, disk, report| {
        Box::pin(async move {
            disk.append("log", "x").await?;
            disk.sync("/log").await?;
            disk.read("./log").await.map(report)
        })
    });
    assert_eq!(found, [&b"x"[..], b"xx", b"x"]);
}

#[test]
fn other_hosts_and_earlier_lives_cannot_touch_a_disk() {
    let simulation = Simulation::new(1);
    let disks = Arc::new(Mutex::new(Vec::new()));
    let shared = disks.clone();
    simulation.boot("host", move |boot: Boot| {
        shared.lock().unwrap().push(Disk::new(boot.runtime));
        async {}
    });
    let other = Disk::new(simulation.host("other"));
    simulation.play(&"at 1s for 1s crash 1 same".parse::<Plan>().unwrap().faults).unwrap();
    simulation.run_for(Duration::from_secs(3)).unwrap();
    let [dead, alive] = disks.lock().unwrap().clone().try_into().unwrap();
    let check = async {
        other.write("a", "x").await.unwrap();
        dead.write("b", "x").await.unwrap_err();
        assert!(alive.list(".").await.unwrap().is_empty());
    };
    simulation.block_on(check).unwrap();
}

#[test]
fn a_torn_store_strikes_in_a_sync_or_after_a_write_without_one() {
    for syncs in [true, false] {
        let outcome = |seed| {
            let (found, fired) = lives(seed, "at 1s for 1s torn-store 1 same", move |boot, disk, report| {
                Box::pin(async move {
                    if boot.restarts > 0 {
                        report(if disk.read("log").await.is_ok_and(|log| log == b"x") { "kept" } else { "lost" });
                        return Ok(());
                    }
                    boot.runtime.sleep(2000 * MS).await;
                    disk.append("log", "x").await?;
                    let runtime = boot.runtime.clone();
                    let acknowledge = async move {
                        runtime.sleep(MS / 2).await;
                        report("acknowledged");
                    };
                    boot.runtime.spawn("acknowledge", Box::pin(acknowledge));
                    if syncs {
                        panic!("the sync returned {:?}", disk.sync("log").await);
                    }
                    Ok(())
                })
            });
            assert_eq!(fired, [FaultKind::TornStore]);
            found
        };
        let outcomes: BTreeSet<_> = (0..60).map(outcome).collect();
        assert_eq!(outcomes, [vec!["acknowledged", "kept"], vec!["acknowledged", "lost"]].into());
    }
}

#[test]
fn a_full_disk_refuses_writes_that_need_space() {
    let outcome = |seed| {
        let (mut found, fired) = lives(seed, "at 1s for 2s disk-full 1", |boot, disk, report| {
            Box::pin(async move {
                disk.write("a", "old").await?;
                boot.runtime.sleep(2000 * MS).await;
                assert_eq!(disk.append("a", "123").await.unwrap_err().kind(), ErrorKind::StorageFull);
                disk.rename("a", "b").await?;
                boot.runtime.sleep(2000 * MS).await;
                disk.append("b", "!").await?;
                disk.read("b").await.map(|bytes| report(String::from_utf8(bytes).unwrap()))
            })
        });
        assert_eq!(fired, [FaultKind::DiskFull]);
        found.remove(0)
    };
    assert!((0..40).map(outcome).collect::<BTreeSet<_>>().iter().eq(["old!", "old1!", "old12!"]));
}

#[test]
fn operations_take_time_and_more_on_a_slow_disk() {
    let times = |plan| {
        let (times, fired) = lives(1, plan, |Boot { runtime, .. }, disk, report| {
            Box::pin(async move {
                runtime.sleep(MS).await;
                let report = Arc::new(report);
                for _ in 0..20 {
                    let start = runtime.now();
                    disk.sync(".").await?;
                    let (synced, clock, report) = (runtime.now(), runtime.clone(), report.clone());
                    let time = |from: Instant, to: Instant| Duration::from_nanos(to.as_nanos() - from.as_nanos());
                    runtime.spawn_blocking(Box::new(move || report([time(start, synced), time(synced, clock.now())])));
                }
                Ok(())
            })
        });
        assert!(times.len() == 20 && times.iter().all(|[sync, _]| *sync >= MS));
        ([0, 1].map(|place| times.iter().map(|times| times[place]).max().unwrap()), fired)
    };
    let ([sync, work], fired) = times("at 30s for 1s slow-disk 1 by=500ms\nat 0s for 50s disk-full 1");
    assert!(sync <= 10 * MS && work.is_zero() && fired.is_empty());
    let (longest, fired) = times("at 0s for 50s slow-disk 1 by=500ms");
    assert!(longest.iter().all(|time| *time > 250 * MS && *time <= 510 * MS), "{longest:?}");
    assert_eq!(fired, [FaultKind::SlowDisk]);
}

#[test]
fn content_survives_a_crash_in_any_of_its_syncs() {
    let mut steps = BTreeSet::new();
    for seed in 0..150 {
        // The first life syncs its input, and the second opens a new store.
        let plan = format!("at 1s for 1s crash 1 same\nat {}us for 1s torn-store 1 same", 2_000_000 + seed % 5 * 600);
        let (done, _) = lives(seed, &plan, |boot, disk, report| {
            Box::pin(async move {
                if boot.restarts == 0 {
                    disk.create_dir_all("in/empty").await?;
                    disk.write("in/a", "bytes").await?;
                    return disk.sync("in/a").await;
                }
                let node = Node::builder(boot.identity).build(boot.runtime).unwrap();
                let files = Content::builder(&node).store("store").disk(&disk).open().await.unwrap();
                let id = files.id_of("in").await.unwrap();
                let is_saved = disk.list("out").await.is_ok();
                report((boot.restarts, if is_saved { 2 } else { u8::from(files.has(id)) }));
                if !files.has(id) {
                    files.add("in").copy().await.unwrap();
                    report((boot.restarts, 1));
                }
                if !is_saved {
                    files.fetch(id).save("out").await.unwrap();
                    report((boot.restarts, 2));
                }
                assert_eq!(files.id_of("/store/../out").await.unwrap(), id);
                Ok(())
            })
        });
        assert!(done.is_sorted_by_key(|(_, step)| step) && done.last().unwrap().1 == 2, "seed {seed}: {done:?}");
        steps.extend(done.iter().find(|(restarts, _)| *restarts == 2).map(|(_, step)| *step));
    }
    assert_eq!(steps, [0, 1, 2].into());
}

#[test]
fn content_needs_the_disk_once_it_is_used_and_locks_its_store() {
    let simulation = Simulation::new(1);
    let host = simulation.host("host");
    let [one, other] =
        [1, 2].map(|key| Node::builder(Identity::from_ed25519_seed([key; 32])).build(host.clone()).unwrap());
    let disk = Disk::new(host);
    let check = async {
        let first = Content::builder(&one).store("store").disk(&disk).open().await.unwrap();
        let error = Content::builder(&other).open().await.unwrap_err();
        assert!(error.to_string().contains("ContentBuilder::disk"), "{error}");
        let open = || Content::builder(&other).store("/store").disk(&disk).open();
        assert_matches!(open().await, Err(ContentError::InUse(_)));
        first.shutdown().await;
        drop(open().await.unwrap());
    };
    simulation.block_on(check).unwrap();
}

/// A host with the files of this machine.
#[derive(Debug)]
struct RealFiles(Arc<dyn Runtime>);

impl Runtime for RealFiles {
    fn now(&self) -> Instant {
        self.0.now()
    }

    fn unix_time(&self) -> Duration {
        self.0.unix_time()
    }

    fn timer(&self) -> Box<dyn Timer> {
        self.0.timer()
    }

    fn spawn(&self, name: &str, task: BoxFuture<'static, ()>) {
        self.0.spawn(name, task);
    }

    fn spawn_blocking(&self, work: Box<dyn FnOnce() + Send>) {
        self.0.spawn_blocking(work);
    }

    fn connect(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Socket>> {
        self.0.connect(addr)
    }

    fn listen(&self, addr: SocketAddr) -> BoxFuture<'static, io::Result<Box<dyn Acceptor>>> {
        self.0.listen(addr)
    }

    fn resolve(&self, host: &str, port: u16) -> BoxFuture<'static, io::Result<Vec<SocketAddr>>> {
        self.0.resolve(host, port)
    }

    fn seed(&self) -> Seed {
        self.0.seed()
    }
}

async fn operate(disk: &Disk, operation: u64, path: &Path, other: &Path, bytes: &str) -> Result<String, ErrorKind> {
    let done = match operation % 12 {
        0 => return disk.read(path).await.map(|bytes| format!("{bytes:?}")).map_err(|error| error.kind()),
        1 => return disk.list(path).await.map(|names| format!("{names:?}")).map_err(|error| error.kind()),
        2 => disk.write(path, bytes).await,
        3 => disk.append(path, bytes).await,
        4 => disk.rename(path, other).await,
        5 => disk.remove(path).await,
        6 => disk.create_dir_all(path).await,
        7 => disk.write_at(path, operation % 5, bytes).await,
        8 => disk.set_len(path, operation % 5).await,
        9 => {
            let part = disk.read_at(path, operation % 5, 2).await.map_err(|error| error.kind())?;
            return Ok(format!("{part:?} of {}", disk.size(path).await.unwrap()));
        }
        // A real sync is slow.
        _ if operation % 96 == 11 => disk.sync(path).await,
        _ => Ok(()),
    };
    done.map(|()| String::new()).map_err(|error| error.kind())
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "the simulator has the errors of Linux")]
fn results_and_errors_are_those_of_real_files() {
    let mut errors = BTreeSet::new();
    for seed in 0..60 {
        let (simulation, root) = (Simulation::new(seed), tempfile::tempdir().unwrap());
        let host = simulation.host("host");
        let mut rng = host.seed().public_stream();
        let (simulated, real) = (Disk::new(host.clone()), Disk::new(Arc::new(RealFiles(host))));
        let compare = async {
            for step in 0..100 {
                let paths = ["a", "b", "c", "a/a", "a/b", "b/a", "a/a/a", "a/../b"];
                let [path, other] = [(); 2].map(|()| Path::new(paths[rng.next_u64() as usize % paths.len()]));
                let (operation, bytes) = (rng.next_u64(), step.to_string());
                let expected =
                    operate(&real, operation, &root.path().join(path), &root.path().join(other), &bytes).await;
                let found = operate(&simulated, operation, path, other, &bytes).await;
                assert_eq!(found, expected, "seed {seed}, step {step}: {} on {path:?}, {other:?}", operation % 12);
                errors.extend(found.err());
            }
        };
        simulation.block_on(compare).unwrap();
    }
    assert_eq!(errors.len(), 6, "{errors:?}");
}
