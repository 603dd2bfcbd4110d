//! A write-ahead log on `septa::fs`, judged by a history.

use std::io::{self, Read, Seek, SeekFrom, Write};

use septa_core::AnyError;
use septa_driver::fs::File;
use septa_sim_engine::{
    history::{Log, Operation, Register},
    plan::FaultKind::{DiskFull, Reboot, SlowDisk, TornStore},
    play,
};
use tokio::{task::spawn_blocking, time::timeout};

use super::{SECOND, assert_contains, checked, hosting, plan, wait};
use crate::{Context, Test};

/// An entry is a number and its complement, which reveals a torn write.
const ENTRY_LEN: usize = 16;

#[derive(Clone, Copy, PartialEq)]
enum Style {
    InTask,
    OnThread,
    ConfirmsBeforeSync,
}

fn encode(value: u64) -> Vec<u8> {
    [value.to_be_bytes(), (!value).to_be_bytes()].concat()
}

/// Returns the intact entries, and cuts off the rest.
fn recover() -> io::Result<(File, Vec<u64>)> {
    let mut file = File::options().read(true).write(true).create(true).open("wal")?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;

    let mut values = Vec::new();
    for entry in bytes.chunks(ENTRY_LEN) {
        match entry.first_chunk().map(|value| u64::from_be_bytes(*value)) {
            Some(value) if entry == encode(value) => values.push(value),
            _ => break,
        }
    }
    file.set_len((values.len() * ENTRY_LEN) as u64)?;
    file.seek(SeekFrom::End(0))?;
    Ok((file, values))
}

fn append(mut file: File, value: u64, operation: Operation<()>, style: Style) -> io::Result<()> {
    match file.write_all(&encode(value)) {
        Err(error) if error.kind() == io::ErrorKind::StorageFull => {}
        Err(error) => return Err(error),
        Ok(()) if style == Style::ConfirmsBeforeSync => {
            operation.ok(());
            file.sync_data()?;
        }
        Ok(()) => {
            file.sync_data()?;
            operation.ok(());
        }
    }
    Ok(())
}

async fn keep_log(cx: Context, style: Style) -> Result<(), AnyError> {
    let history = cx.history::<Log<u64>>();
    loop {
        let read = history.read();
        let (file, values) = recover()?;
        read.ok(values);

        let value = cx.random(0..u64::MAX);
        let operation = history.append(value);
        if style == Style::InTask {
            append(file, value, operation, style)?;
        } else {
            spawn_blocking(move || append(file, value, operation, style).unwrap()).await?;
        }
        cx.sleep(SECOND / 2).await;
    }
}

/// A check of 20 seeds also fails if one of the named faults has no effect.
#[test]
fn a_correct_log_survives_disk_faults_in_a_task() {
    let test = hosting(|cx| keep_log(cx, Style::InTask));
    test.faults([Reboot, TornStore, DiskFull]).chaos_length(30 * SECOND).check(0..20);
}

#[test]
fn a_correct_log_survives_disk_faults_on_a_blocking_thread() {
    let test = hosting(|cx| keep_log(cx, Style::OnThread));
    test.faults([Reboot, TornStore, DiskFull, SlowDisk]).chaos_length(30 * SECOND).check(0..20);
}

#[test]
fn a_confirmation_before_the_sync_is_found_and_shrunk() {
    let test = hosting(|cx| keep_log(cx, Style::ConfirmsBeforeSync));
    let failure = checked(&test.faults([TornStore]).chaos_length(30 * SECOND), &[]);
    assert_contains(&failure, "no value is lost: a read lacks");
    assert_contains(&failure, "these are 2 of");
    assert_contains(&failure, "the smallest failing plan");
}

#[test]
fn a_history_has_true_times_and_a_timeout_leaves_the_outcome_unknown() {
    async fn writer(cx: Context) -> Result<(), AnyError> {
        let history = cx.history::<Register<u8>>();
        let _ = timeout(SECOND, async {
            let _write = history.write(1);
            std::future::pending::<()>().await;
        })
        .await;
        cx.sleep(9 * SECOND).await;
        history.write(2).ok(());
        Ok(())
    }

    async fn reader(cx: Context) -> Result<(), AnyError> {
        // The writer's clock stands for 20 s, which delays its second write until after this read.
        cx.chaos_for(15 * SECOND).await;
        cx.history::<Register<u8>>().read().ok(None);
        wait(cx.clone()).await?;
        cx.history::<Register<u8>>().read().ok(Some(1));
        Ok(())
    }

    let test = Test::new().host("writer", writer).observer("reader", reader);
    assert_eq!(play(&test, &plan("at 2s for 20s clock-pause 1")).result, Ok(()));
    assert_contains(&super::failure(&test), "writer  write(2) -> ok");
}

#[test]
fn a_history_without_a_read_after_the_faults_is_counted() {
    for is_answered in [true, false] {
        let test = hosting(wait).client("client", move |cx| async move {
            let history = cx.history::<Register<u8>>();
            history.write(1).ok(());
            history.read().ok(Some(1));
            cx.chaos().await;
            let read = history.read();
            if is_answered {
                read.ok(Some(1));
            }
            Ok(())
        });
        let outcome = play(&test, &plan("at 1s for 1s pause 1"));
        assert_eq!(outcome.seen.keys().any(|seen| seen.contains("no successful read")), !is_answered);
    }
}
