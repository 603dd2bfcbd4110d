//! Hosts in network namespaces, for tests that run under `interop/netns`.

use std::{env, process::Command};

use super::{PROGRAM, chat::Chat, command_of};

pub(crate) fn shell(script: &str) {
    assert!(env::var_os("SEPTA_NETNS").is_some(), "run this test under interop/netns");
    assert!(Command::new("bash").args(["-euc", script]).status().unwrap().success(), "{script}");
}

/// Two hosts with a cable between them and no other network.
pub(crate) struct Cable(pub(crate) [String; 2]);

impl Cable {
    /// Creates the hosts `desk` and `laptop`.
    pub(crate) fn new(addresses: [&str; 2]) -> Self {
        Self::between(["desk", "laptop"].map(String::from), addresses)
    }

    pub(crate) fn between(hosts: [String; 2], addresses: [&str; 2]) -> Self {
        let [a, b] = &hosts;
        shell(&format!("ip netns add {a}; ip netns add {b}"));
        shell(&format!("ip link add eth0 netns {a} type veth peer name eth0 netns {b}"));
        for (host, address) in hosts.iter().zip(addresses) {
            shell(&format!("ip -n {host} link set lo up; ip -n {host} link set eth0 up"));
            shell(&format!("ip -n {host} address add {address} dev eth0"));
        }
        Self(hosts)
    }

    pub(crate) fn septa(&self, host: &str, args: &[&str]) -> Chat {
        let mut command = command_of("nsenter", &[&format!("--net=/run/netns/{host}"), PROGRAM]);
        command.args(args);
        Chat::run(command)
    }
}

impl Drop for Cable {
    fn drop(&mut self) {
        for host in &self.0 {
            shell(&format!("ip netns delete {host}"));
        }
    }
}
