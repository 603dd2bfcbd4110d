//! `Test::check_storage`, and the faults at calls that seeds draw.

use std::{
    fs::{self, File},
    io::{self, ErrorKind, Write},
    os::unix::fs::FileExt,
    sync::Mutex,
    thread,
};

use septa_sim_engine::{plan::FaultKind, plan_of};

use super::*;

#[derive(Clone, Copy, PartialEq, Debug)]
enum Mistake {
    None,
    /// It cannot open a file that has its size but not yet its mark.
    FirstStart,
    /// It syncs the growth of the file together with the header that relies on it.
    Growth,
    /// Its repair syncs the index together with the flag that calls it whole.
    Repair,
    IgnoresSync,
    RepeatsSync,
    IgnoresRead,
    IgnoresShortWrite,
}

const SLOT: u64 = 512;
/// Each number takes a sector.
const MARK: u64 = 0;
const IS_DIRTY: u64 = 1;
const INDEX: u64 = 2;
const CAPACITY: u64 = 3;
const COUNT: u64 = 4;
const RECORDS: u64 = 5;

/// A file of numbered records, which grows now and then and repairs an index after each crash.
struct Store {
    file: File,
    mistake: Mistake,
}

impl Store {
    fn get(&self, slot: u64) -> io::Result<u64> {
        let mut bytes = [0; 8];
        match self.file.read_exact_at(&mut bytes, (slot + 1) * SLOT - 8) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof || self.mistake == Mistake::IgnoresRead => Ok(0),
            read => read.map(|()| u64::from_le_bytes(bytes)),
        }
    }

    fn set(&self, slot: u64, value: u64) -> io::Result<()> {
        let sector = value.to_le_bytes().repeat(SLOT as usize / 8);
        match self.mistake {
            Mistake::IgnoresShortWrite => self.file.write_at(&sector, slot * SLOT).map(drop).or_else(ignore_full),
            _ => self.file.write_all_at(&sector, slot * SLOT),
        }
    }

    fn sync(&self) -> io::Result<()> {
        match (self.file.sync_all(), self.mistake) {
            (Err(_), Mistake::IgnoresSync) => Ok(()),
            (Err(_), Mistake::RepeatsSync) => self.file.sync_all(),
            (result, _) => result,
        }
    }

    fn sync_unless(&self, mistake: Mistake) -> io::Result<()> {
        if self.mistake == mistake { Ok(()) } else { self.sync() }
    }

    fn open(mistake: Mistake) -> io::Result<Self> {
        let file = File::options().read(true).write(true).create(true).truncate(false).open("db")?;
        let store = Self { file, mistake };
        let is_new = store.file.metadata()?.len() == 0;
        if store.get(MARK)? == 0 {
            assert!(is_new || mistake != Mistake::FirstStart, "not a database");
            store.file.set_len(RECORDS * SLOT)?;
            store.sync()?;
            store.set(MARK, 1)?;
        }
        store.sync()?;
        File::open(".")?.sync_all()?;

        let count = store.get(COUNT)?;
        if store.get(IS_DIRTY)? == 1 {
            store.set(INDEX, count)?;
            store.sync_unless(Mistake::Repair)?;
            store.set(IS_DIRTY, 0)?;
            store.sync()?;
        }
        assert!(store.get(INDEX)? == count, "a wrong index");
        assert!(store.file.metadata()?.len() >= store.get(CAPACITY)? * SLOT, "too short");
        store.set(IS_DIRTY, 1)?;
        store.sync().map(|()| store)
    }

    fn append(&self, number: u64) -> io::Result<()> {
        let slot = RECORDS + number;
        if slot >= self.get(CAPACITY)? {
            self.file.set_len(2 * slot * SLOT)?;
            self.sync_unless(Mistake::Growth)?;
            self.set(CAPACITY, 2 * slot)?;
        }
        self.set(slot, number + 1)?;
        self.sync()?;
        self.set(COUNT, number + 1)?;
        self.sync()
    }
}

fn ignore_full(error: io::Error) -> io::Result<()> {
    if error.kind() == ErrorKind::StorageFull { Ok(()) } else { Err(error) }
}

fn store(mistake: Mistake) -> Test {
    let test = with_process(move |cx| -> io::Result<()> {
        let store = Store::open(mistake)?;
        let count = store.get(COUNT)?;
        assert!(count >= cx.shared(|confirmed: &mut u64| *confirmed), "lost");
        for number in 0..count {
            assert!(store.get(RECORDS + number)? == number + 1, "lost");
        }
        for number in count.. {
            store.append(number)?;
            cx.shared(|confirmed: &mut u64| *confirmed = number + 1);
            thread::sleep(SECOND);
        }
        Ok(())
    });
    test.chaos_length(7 * SECOND)
}

/// Returns what a search that passes has printed, or its failure.
fn searched(test: &Test, variables: &[(&str, &str)]) -> Result<String, String> {
    let environment = |name: &str| variables.iter().find(|(it, _)| *it == name).map(|(_, value)| value.to_string());
    let printed = Mutex::new(String::new());
    test.search_storage(environment, Some(&|text| printed.lock().unwrap().push_str(text)))?;
    Ok(printed.into_inner().unwrap())
}

#[track_caller]
fn assert_finds(mistake: Mistake, words: &[&str], max_faults: usize) {
    if !has_trap() {
        return;
    }
    let failure = searched(&store(mistake), &[]).unwrap_err();
    words.iter().for_each(|word| assert_contains(&failure, word));
    assert!(failure.lines().filter(|line| line.starts_with("  at ")).count() <= max_faults, "{failure}");
}

#[test]
fn a_crash_in_the_first_start_is_found() {
    assert_finds(Mistake::FirstStart, &["not a database", "power-loss app", "start=0", "file=\"db\""], 1);
}

#[test]
fn a_crash_while_the_file_grows_is_found() {
    assert_finds(Mistake::Growth, &["too short", "keeps=all-but:1"], 1);
}

#[test]
fn a_crash_within_a_recovery_is_found() {
    assert_finds(Mistake::Repair, &["a wrong index", "start=1"], 2);
}

#[test]
#[ignore = "slow; the step `stores` of .ci/run runs it"]
fn ignored_errors_are_found() {
    assert_finds(Mistake::IgnoresSync, &["disk-error app", "call=sync"], 2);
    assert_finds(Mistake::RepeatsSync, &["disk-error app", "call=sync"], 2);
    assert_finds(Mistake::IgnoresRead, &["disk-error app eio call=read"], 2);
    assert_finds(Mistake::IgnoresShortWrite, &["disk-error app enospc call=write"], 2);
}

#[test]
#[ignore = "slow; the step `stores` of .ci/run runs it"]
fn a_careful_store_passes_the_whole_search() {
    if has_trap() {
        assert_contains(&searched(&store(Mistake::None), &[]).unwrap(), "and 0 are left");
    }
}

/// A counter that replaces its file once, and exits.
fn counter(syncs_folder: bool) -> Test {
    let test = with_process(move |cx| -> io::Result<()> {
        let stored = match fs::read("count") {
            Err(error) if error.kind() == ErrorKind::NotFound => 0,
            read => read?[0],
        };
        assert!(stored >= cx.shared(|confirmed: &mut u8| *confirmed), "lost");
        let mut file = File::create("new")?;
        file.write_all(&[stored + 1])?;
        file.sync_all()?;
        fs::rename("new", "count")?;
        if syncs_folder {
            File::open(".")?.sync_all()?;
        }
        cx.shared(|confirmed: &mut u8| *confirmed = stored + 1);
        Ok(())
    });
    test.chaos_length(SECOND)
}

#[test]
fn a_power_loss_after_the_exit_is_tried_and_its_plan_replays() {
    if !has_trap() {
        return;
    }
    let test = counter(false);
    let failure = searched(&test, &[]).unwrap_err();
    let lines = failure.lines().filter(|line| line.starts_with("  at ") || line.starts_with("  heal "));
    let plan: Plan = Vec::from_iter(lines).join("\n").parse().unwrap();
    assert_contains(&play(&test, &plan).result.unwrap_err().to_string(), "lost");
}

#[test]
fn a_read_error_is_tried_once_there_is_something_to_lose() {
    if !has_trap() {
        return;
    }
    let test = with_process(|cx| -> io::Result<()> {
        let is_stored = fs::read("state").is_ok_and(|state| state == b"text");
        assert!(is_stored || !cx.shared(|confirmed: &mut bool| *confirmed), "lost");
        if !is_stored {
            fs::write("state", "text")?;
        }
        File::open("state")?.sync_all()?;
        File::open(".")?.sync_all()?;
        cx.shared(|confirmed: &mut bool| *confirmed = true);
        Ok(())
    });
    let failure = searched(&test.chaos_length(SECOND), &[]).unwrap_err();
    for words in ["lost", "disk-error app eio call=read", "repeat the whole search with"] {
        assert_contains(&failure, words);
    }
}

#[test]
fn a_program_that_trusts_what_a_killed_start_has_left_is_found() {
    if !has_trap() {
        return;
    }
    let test = with_process(|cx| -> io::Result<()> {
        if fs::exists("state")? {
            fs::read("state")?;
        } else {
            assert!(!cx.shared(|confirmed: &mut bool| *confirmed), "lost");
            let mut file = File::create("new")?;
            file.write_all(b"text")?;
            file.sync_all()?;
            fs::rename("new", "state")?;
            File::open(".")?.sync_all()?;
        }
        cx.shared(|confirmed: &mut bool| *confirmed = true);
        Ok(())
    });
    let failure = searched(&test.chaos_length(SECOND), &[]).unwrap_err();
    for words in ["lost", "kill app", "power-loss app"] {
        assert_contains(&failure, words);
    }
}

#[test]
fn shards_divide_the_groups_and_a_time_limit_leaves_some() {
    if !has_trap() {
        return;
    }
    let test = counter(true);
    let outside_recoveries = |variables| {
        let summary = searched(&test, variables).unwrap();
        let numbers = Vec::from_iter(summary.rsplit("; ").next().unwrap().split(' ').flat_map(str::parse::<u32>));
        numbers[1] - numbers[0]
    };
    let [all, first, second] = [&[][..], &[("SEPTA_SHARD", "0/2")], &[("SEPTA_SHARD", "1/2")]].map(outside_recoveries);
    assert!(first > 0 && second > 0 && first + second == all, "{first} {second} {all}");

    let summary = searched(&test, &[("SEPTA_MINUTES", "0.000001")]).unwrap();
    assert_contains(&summary, &format!("0 groups of calls were tried in 1 runs, and {all} are left"));
    assert_contains(&summary, "warning: the time limit");
}

#[test]
fn a_program_that_never_recovers_fails_although_it_is_restarted() {
    if !has_trap() {
        return;
    }
    let test = with_process(|_| -> io::Result<()> {
        if fs::read("state").is_ok_and(|state| state.is_empty()) {
            return Err(io::Error::other("an empty state"));
        }
        fs::write("state", "text")?;
        thread::sleep(100 * SECOND);
        Ok(())
    });
    assert_contains(&searched(&test.restart_on_exit().chaos_length(SECOND), &[]).unwrap_err(), "does not recover");
}

#[test]
fn a_host_is_searched_too_and_one_without_files_is_refused() {
    let careless = hosting(|cx| async move {
        let is_stored = septa_driver::fs::read("state").is_ok();
        assert!(is_stored || !cx.shared(|confirmed: &mut bool| *confirmed), "lost");
        septa_driver::fs::write("state", "text")?;
        cx.shared(|confirmed: &mut bool| *confirmed = true);
        Ok(())
    });
    assert_contains(&searched(&careless.chaos_length(SECOND), &[]).unwrap_err(), "lost");
    assert_contains(
        &searched(&hosting(|_| async { Ok(()) }).chaos_length(SECOND), &[]).unwrap_err(),
        "no host has used",
    );
}

fn first_failure(test: &Test, seeds: u64) -> Option<String> {
    (0..seeds).find_map(|seed| play(test, &plan_of(test, seed, None)).result.err()).map(|failed| failed.to_string())
}

#[test]
fn seeds_strike_the_first_start_only_once_the_faults_have_begun() {
    if !has_trap() {
        return;
    }
    for kind in [FaultKind::Reboot, FaultKind::TornStore, FaultKind::Kill] {
        assert_contains(&first_failure(&store(Mistake::FirstStart).faults([kind]), 100).unwrap(), "not a database");
    }

    let late =
        Test::new().process("app", |_| Store::open(Mistake::FirstStart).map(drop)).observer("judge", async |cx| {
            cx.sleep(SECOND).await;
            wait(cx).await
        });
    assert_eq!(first_failure(&late.faults([FaultKind::Kill]).chaos_length(SECOND), 40), None);
}

#[test]
fn seeds_fail_calls_only_if_the_test_asks() {
    if !has_trap() {
        return;
    }
    let test = store(Mistake::IgnoresRead);
    let has_error = |seed| plan_of(&test, seed, None).faults.iter().any(|it| it.fault.kind() == FaultKind::DiskError);
    assert!(!(0..200).any(has_error));
    assert!(first_failure(&test.faults([FaultKind::DiskError, FaultKind::TornStore]), 100).is_some());
}

/// Returns what a program has found after a power loss, in several seeds.
fn states(before: fn() -> io::Result<()>, file: &'static str) -> Vec<String> {
    let test = with_process(move |cx| -> io::Result<()> {
        match cx.restarts() {
            0 => before()?,
            _ => println!("found {}", fs::read(file)?.escape_ascii()),
        }
        thread::sleep(100 * SECOND);
        Ok(())
    });
    let in_seed = |seed| lines(&test, &Plan { seed, ..plan("at 1s for 1s crash 1 same") });
    (0..16).flat_map(in_seed).filter_map(|line| Some(line.split_once("found ")?.1.to_owned())).collect()
}

fn put(path: &str, text: &str) -> io::Result<File> {
    let mut file = File::create(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all().map(|()| file)
}

#[test]
fn a_power_loss_can_keep_a_length_without_its_data() {
    if has_trap() {
        assert!(states(|| put("log", "a")?.write_all(b"bc"), "log").contains(&"a\\x00\\x00".to_owned()));
    }
}

#[test]
fn a_sync_in_another_folder_does_not_save_a_rename() {
    let rename = || {
        fs::create_dir("a").and(fs::create_dir("b"))?;
        put("a/state", "old").and(put("b/first", ""))?;
        put("a/next", "new")?;
        fs::rename("a/next", "a/state")?;
        put("b/log", "").and(File::open("b")?.sync_all())
    };
    if has_trap() {
        let states = states(rename, "a/state");
        assert!(["old", "new"].iter().all(|state| states.contains(&state.to_string())), "{states:?}");
    }
}
