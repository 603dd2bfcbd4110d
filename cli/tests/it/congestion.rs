//! The option `--congestion`.
#![cfg(unix)]

use std::{env, process::Command};

use crate::support::{Listen, node::eventually, septa, stderr, stdout};

#[test]
fn each_networked_command_has_the_option_and_names_its_values() {
    let commands = "demo,listen,ping,identify,echo,perf,relay,chat,send,recv,dht find,dht provide,node,search x";
    for command in commands.split(',') {
        let words = Vec::from_iter(command.split(' ').chain(["--congestion", "reno"]));
        let error = stderr(&septa(&words));
        assert!(error.contains("write bbr or cubic"), "{command}: {error}");
    }
}

fn run(program: &str, args: &str) -> String {
    let output = Command::new(program).args(args.split(' ')).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    stdout(&output)
}

#[test]
#[ignore = "changes routes: .ci/run multicast"]
fn multicast_stage_the_choice_overrides_a_route_and_a_refusal_is_reported_once() {
    assert!(env::var_os("SEPTA_NETNS").is_some(), "run this test under interop/netns");
    run("ip", "route add local 127.61.0.1 dev lo table local congctl reno");
    run("ip", "route add local 127.61.0.2 dev lo table local congctl lock reno");
    // Any user can choose the system's default.
    let default = std::fs::read_to_string("/proc/sys/net/ipv4/tcp_congestion_control").unwrap();
    let name = if default.trim() == "bbr" { "bbr" } else { "cubic" };

    let listener = Listen::start(&["--listen", "127.61.0.1:0", "--congestion", name]);
    let _dialer = Listen::start(&["--listen", "127.0.0.1:0", "--peer", &listener.address, "--congestion", name]);
    eventually("both sockets have the algorithm", || {
        let sockets = run("ss", "-tin state established dst 127.61.0.1");
        let count = sockets.split_whitespace().filter(|word| *word == name).count();
        if count == 2 { Ok(()) } else { Err(sockets) }
    });

    let locked = Listen::start(&["--listen", "127.61.0.2:0"]);
    let output = septa(&["ping", &locked.address, "--count", "1", "--congestion", name]);
    assert!(output.status.success(), "{output:?}");
    assert_eq!(stderr(&output).matches("remove any `congctl lock`").count(), 1, "{output:?}");
}
