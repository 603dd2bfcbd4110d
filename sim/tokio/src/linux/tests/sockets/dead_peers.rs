//! When and how a socket learns that its peer is gone.

use socket2::{SockRef, TcpKeepalive};
use tokio::time::{Instant, sleep, timeout};

use super::*;

#[derive(Clone, Copy)]
enum Habit {
    Reads,
    /// Writes after 5 s.
    Writes,
    WritesWithUserTimeout,
    /// Probes after 10 s, then three times at intervals of 2 s.
    KeepsAlive,
}

/// Returns the result of a read from a process, and its time.
fn noticed(habit: Habit, fault: &str) -> String {
    let client = move |_| async move {
        let mut stream = TcpStream::connect("server:7").await?;
        ping(&mut stream).await?;
        let start = Instant::now();
        let probes = TcpKeepalive::new().with_time(10 * SECOND).with_interval(2 * SECOND).with_retries(3);
        match habit {
            Habit::KeepsAlive => SockRef::from(&stream).set_tcp_keepalive(&probes)?,
            Habit::WritesWithUserTimeout => SockRef::from(&stream).set_tcp_user_timeout(Some(3 * SECOND))?,
            Habit::Reads | Habit::Writes => {}
        }
        if matches!(habit, Habit::Writes | Habit::WritesWithUserTimeout) {
            sleep(5 * SECOND).await;
            stream.write_u8(1).await?;
        }

        let read = timeout(1000 * SECOND, stream.read(&mut [0])).await.map_err(|_| "|never|")?;
        Err(format!("|{:?} at {} s|", read.map_err(|error| error.kind()), start.elapsed().as_secs()).into())
    };
    let test = Test::new()
        .process("server", |_| tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(echo()))
        .client("client", client)
        .observer("judge", wait);
    let plan = format!("seed 1\nheal 2000s\nlink latency=10ms\nat 1.5s {fault}").parse().unwrap();
    let failure = play(&test, &plan).result.unwrap_err().to_string();
    failure.split('|').nth(1).unwrap_or(&failure).to_owned()
}

#[test]
fn a_killed_process_closes_its_sockets_but_a_power_loss_is_silent() {
    assert_eq!(noticed(Habit::Reads, "for 1s kill 1"), "Ok(0) at 1 s");
    assert_eq!(noticed(Habit::Reads, "for 1s crash 1 same"), "never");
}

#[test]
fn a_rebooted_machine_answers_with_a_reset() {
    assert_eq!(noticed(Habit::Writes, "for 1s crash 1 same"), "Err(ConnectionReset) at 5 s");
    assert_eq!(noticed(Habit::Writes, "for 20s crash 1 same"), "Err(ConnectionReset) at 21 s");
    assert_eq!(noticed(Habit::KeepsAlive, "for 1s crash 1 same"), "Err(ConnectionReset) at 10 s");
    assert_eq!(noticed(Habit::KeepsAlive, "for 11s crash 1 same"), "Err(ConnectionReset) at 14 s");
}

#[test]
fn silence_times_out() {
    for fault in ["for 1500s crash 1 same", "for 1500s stall 2>1"] {
        assert_eq!(noticed(Habit::KeepsAlive, fault), "Err(TimedOut) at 16 s");
        assert_eq!(noticed(Habit::WritesWithUserTimeout, fault), "Err(TimedOut) at 8 s");
        assert_eq!(noticed(Habit::Writes, fault), "Err(TimedOut) at 929 s");
    }
}

#[test]
fn a_connection_survives_a_shorter_partition() {
    assert_eq!(noticed(Habit::KeepsAlive, "for 11s partition 1-2"), "never");
    assert_eq!(noticed(Habit::Writes, "for 20s partition 1-2"), "Ok(1) at 21 s");
}
