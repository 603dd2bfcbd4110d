//! `septa::fs` on the simulated disk, and on the real one.

use std::{
    collections::BTreeSet,
    io::{self, BufWriter, ErrorKind, Write},
    sync::{Arc, Mutex},
    time::Duration,
};

use septa_driver::fs::{self, File};

use super::DISK_SIZE;
use crate::{
    Boot, Simulation, Stalled,
    plan::{FaultKind, Plan},
};

const SECOND: Duration = Duration::from_secs(1);

fn play<F>(seed: u64, plan: &str, program: impl Fn(Boot) -> F + Send + Sync + 'static) -> Result<Simulation, Stalled>
where
    F: Future<Output = ()> + Send + 'static,
{
    let simulation = Simulation::new(seed);
    simulation.forbid_panics();
    simulation.boot("host", program);
    simulation.play(&plan.parse::<Plan>().unwrap().faults).unwrap();
    simulation.run_for(10 * SECOND)?;
    Ok(simulation)
}

fn open_log() -> File {
    File::options().append(true).create(true).open("log").unwrap()
}

#[test]
fn a_crash_damages_only_unsynced_writes_and_destructors_save_nothing() {
    struct SyncOnDrop(BufWriter<File>);

    impl Drop for SyncOnDrop {
        fn drop(&mut self) {
            assert!(fs::write("log", "clean shutdown").is_err());
            self.0.flush().unwrap();
            self.0.get_ref().sync_all().unwrap();
        }
    }

    let found = Arc::new(Mutex::new(BTreeSet::new()));
    for seed in 0..30 {
        let found = found.clone();
        let program = move |boot: Boot| {
            let mut log = open_log();
            if boot.restarts > 0 {
                found.lock().unwrap().insert(fs::read_to_string("log").unwrap());
            }
            async move {
                if boot.restarts == 0 {
                    log.write_all(b"synced").unwrap();
                    log.sync_data().unwrap();
                    log.write_all(b" written").unwrap();
                    let mut log = SyncOnDrop(BufWriter::new(log));
                    log.0.write_all(b" buffered").unwrap();
                    std::future::pending().await
                }
            }
        };
        play(seed, "at 1s for 1s crash 1 same", program).unwrap();
    }
    let found = found.lock().unwrap();
    assert!(found.contains("synced") && found.contains("synced written") && found.len() > 2, "{found:?}");
    assert!(found.iter().all(|log| log.starts_with("synced") && log.len() <= 14), "{found:?}");
}

#[test]
fn a_torn_sync_excuses_the_panic_that_follows_but_no_later_one() {
    let result = play(0, "at 0s for 1s torn-store 1 same", |boot| async move {
        assert_eq!(boot.restarts, 0, "the second life");
        boot.runtime.sleep(SECOND).await;
        for _ in 0..100 {
            open_log().sync_all().unwrap();
        }
    });
    let why = result.unwrap_err().to_string();
    assert!(why.contains("the second life"), "{why}");
}

#[test]
fn a_file_of_an_earlier_life_is_dead_and_excuses_nothing() {
    let kept = Mutex::new(None);
    let result = play(0, "at 1s for 1s crash 1 same", move |_| {
        let first = kept.lock().unwrap().get_or_insert_with(open_log).try_clone().unwrap();
        async move { first.sync_all().unwrap() }
    });
    assert!(result.unwrap_err().to_string().contains("the host has crashed"));
}

#[test]
fn a_buffered_writer_resumes_after_a_full_disk_without_repeating_bytes() {
    for seed in 0..10 {
        let simulation = play(seed, "at 0s for 2s disk-full 1", |boot| async move {
            boot.runtime.sleep(SECOND).await;
            let mut log = BufWriter::new(open_log());
            log.write_all(b"0123456789").unwrap();
            assert_eq!(log.flush().unwrap_err().kind(), ErrorKind::StorageFull);
            assert_eq!(log.get_ref().set_len(1_000).unwrap_err().kind(), ErrorKind::StorageFull);

            boot.runtime.sleep(2 * SECOND).await;
            log.flush().unwrap();
            assert_eq!(fs::read("log").unwrap(), b"0123456789");
        });
        assert!(simulation.unwrap().faults_fired().contains_key(&FaultKind::DiskFull));
    }
}

#[test]
fn a_removed_file_takes_space_until_it_is_closed() {
    fn create_half(name: &str) -> io::Result<File> {
        let file = File::create(name)?;
        file.set_len(DISK_SIZE as u64 / 2)?;
        Ok(file)
    }

    let program = |_| async {
        let first = create_half("first").unwrap();
        fs::remove_file("first").unwrap();
        assert_eq!(create_half("second").unwrap_err().kind(), ErrorKind::StorageFull);
        assert_eq!(first.write_at(b"far", u64::MAX).unwrap_err().kind(), ErrorKind::StorageFull);
        drop(first);
        create_half("second").unwrap();
    };
    play(0, "", program).unwrap();
}

#[test]
fn a_simulation_never_reaches_the_real_disk() {
    struct WriteOnDrop(std::path::PathBuf);

    impl Drop for WriteOnDrop {
        fn drop(&mut self) {
            let _ = fs::write(&self.0, "");
        }
    }

    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("file");
    let simulation = Simulation::new(0);
    let guard = WriteOnDrop(path.clone());
    simulation.block_on(async { fs::write(&path, "") }).unwrap().unwrap_err();
    simulation.host("host").spawn("never polled", Box::pin(async move { drop(guard) }));
    drop(simulation);
    assert!(!path.exists());

    fs::write(&path, "").unwrap();
    assert!(path.exists());
}

/// The simulated disk has the errors of Linux.
#[cfg(target_os = "linux")]
mod like_linux {
    use std::{
        fmt::Debug,
        io::{Read, Seek, SeekFrom},
        path::Path,
    };

    use proptest::prelude::*;

    use super::*;

    const NAMES: [&str; 4] = ["a", "b", "a/c", "b/c"];

    fn shown(result: io::Result<impl Debug>) -> String {
        // No stable kind stands for a file that is open in the wrong mode.
        format!("{:?}", result.map_err(|error| error.kind())).replace("Uncategorized", "Other")
    }

    fn call_on_file(mut file: &File, call: u8, number: u8) -> String {
        let bytes = vec![number; usize::from(number % 5)];
        let offset = u64::from(number % 16);
        let mut buffer = [0; 4];
        let result = match call % 10 {
            0 | 1 => shown(file.write(&bytes)),
            2 => shown(file.read(&mut buffer)),
            3 => shown(file.write_all_at(&bytes, offset)),
            4 => shown(file.read_exact_at(&mut buffer, offset)),
            5 => shown(file.set_len(offset)),
            6 => shown(file.seek(SeekFrom::End(3 - offset as i64))),
            7 => shown(file.try_clone().unwrap().seek(SeekFrom::Current(3 - offset as i64))),
            8 => shown(file.rewind()),
            _ => shown(file.metadata()),
        };
        format!("{result} {buffer:?}")
    }

    fn open(path: &Path, bits: u8, files: &mut Vec<File>) -> io::Result<()> {
        let [read, write, append, truncate, create, new] = [1, 2, 4, 8, 16, 32].map(|bit| bits & bit != 0);
        let mut options = File::options();
        options.read(read).write(write).append(append).truncate(truncate).create(create).create_new(new);
        let file = options.open(path)?;
        if file.metadata()?.is_file() {
            files.push(file);
        }
        Ok(())
    }

    fn list(folder: &Path) -> io::Result<BTreeSet<std::ffi::OsString>> {
        fs::read_dir(folder)?.map(|entry| Ok(entry?.file_name())).collect()
    }

    fn results(root: &Path, calls: &[(u8, usize, u8)]) -> Vec<String> {
        fs::create_dir_all(root).unwrap();
        let mut files = vec![File::create_new(root.join("a")).unwrap()];
        let mut results = Vec::new();
        for &(call, target, number) in calls {
            let path = root.join(NAMES[target]);
            results.push(match call {
                0..4 => shown(open(&path, number, &mut files)),
                4 => shown(fs::read_to_string(path)),
                5 => shown(fs::write(path, [number])),
                6 => shown(fs::rename(path, root.join(NAMES[usize::from(number % 4)]))),
                7 => shown(fs::remove_file(path)),
                8 => shown(fs::create_dir(path)),
                9 => shown(fs::remove_dir(path)),
                10 => shown(fs::remove_dir_all(path)),
                11 => shown(fs::exists(path)),
                12 => shown(list(&path)),
                13 if number < 64 => shown(File::open(root).unwrap().sync_all()),
                _ => call_on_file(&files[target % files.len()], call, number),
            });
        }
        results
    }

    proptest! {
        #[test]
        fn the_same_calls_give_the_same_results(calls in prop::collection::vec((0..34_u8, 0..4_usize, 0_u8..), 0..60)) {
            let folder = tempfile::tempdir().unwrap();
            let real = results(folder.path(), &calls);
            let program = move |_| {
                assert_eq!(results(folder.path(), &calls), real);
                async {}
            };
            play(0, "", program).unwrap();
        }
    }
}
