//! The names of hosts, and the files from which resolvers learn about them.

use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    path::Path,
};

use septa_sim_engine::plain::Stack;

/// The address of systemd's stub resolver, which leaves port 53 of the usual addresses to the program.
pub(super) const NAME_SERVER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 53);

/// Returns the addresses of a name, or `None` if it is unknown.
pub(super) fn resolve(stack: &Stack, name: &str) -> Option<Vec<IpAddr>> {
    let name = name.strip_suffix('.').unwrap_or(name);
    let loopback = || vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
    stack.resolve(name).or_else(|| name.eq_ignore_ascii_case("localhost").then(loopback))
}

/// Returns the content of a file that describes the network.
pub(in crate::platform) fn system_file(path: &Path) -> Option<Vec<u8>> {
    let text = match path.to_str()? {
        "/etc/hosts" => "127.0.0.1 localhost\n::1 localhost\n".to_owned(),
        "/etc/resolv.conf" => format!("nameserver {NAME_SERVER}\noptions edns0\n"),
        "/proc/net/route" => {
            let gateway = u32::from_ne_bytes(Stack::current()?.default_route().ok()?.gateway?.octets());
            format!(
                "Iface\tDestination\tGateway\tFlags\tRefCnt\tUse\tMetric\tMask\tMTU\tWindow\tIRTT\n\
                 eth0\t00000000\t{gateway:08X}\t0003\t0\t0\t0\t00000000\t0\t0\t0\n"
            )
        }
        _ => return None,
    };
    Some(text.into_bytes())
}
