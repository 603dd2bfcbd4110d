//! The limits that the program sets for its own process, as `/proc` shows them.

use std::fs;

use crate::support::{Folder, PROGRAM, Reader, Running, command_of};

/// Returns the soft and the hard limit.
fn limit(limits: &str, name: &str) -> [u64; 2] {
    let mut values = limits.lines().find_map(|line| line.strip_prefix(name)).expect(name).split_whitespace();
    [(); 2].map(|()| values.next().unwrap().parse().unwrap_or(u64::MAX))
}

#[test]
fn commands_that_last_dump_no_memory_and_can_open_many_files() {
    let folder = Folder::for_sockets("process");
    let own = fs::read_to_string("/proc/self/limits").unwrap();
    let [_, most_core] = limit(&own, "Max core file size");
    let [_, most_files] = limit(&own, "Max open files");
    folder.key("key");
    for line in [
        "listen",
        "relay --listen 127.0.0.1:0 --identity relay.key",
        "node --cluster shop --key-file key",
        "node --home home --listen 127.0.0.1:0",
        "dht provide name:printer --network test --no-mdns --listen 127.0.0.1:0",
    ] {
        // The shell prints its ID, which the program keeps.
        let script = format!("ulimit -Sc $(ulimit -Hc) && ulimit -Sn 256 && echo $$ && exec \"$0\" {line}");
        let (mut lines, stdout) = Reader::new();
        let mut shell = command_of("sh", &["-c", &script, PROGRAM]);
        let process = Running::start(shell.current_dir(folder.file("")).stdout(stdout));
        drop(shell);
        let id = lines.line();
        lines.line();

        let read = |name| fs::read_to_string(format!("/proc/{id}/{name}")).unwrap();
        assert_eq!(limit(&read("limits"), "Max core file size"), [0, most_core], "{line}");
        assert_eq!(read("coredump_filter"), "00000000\n", "{line}");
        assert_eq!(limit(&read("limits"), "Max open files"), [most_files.min(1 << 20), most_files], "{line}");
        assert!(process.sockets() > 0, "tools can still read its descriptors");
    }
}
