//! The text that `septa listen` prints on a terminal: which commands to type at the other end.

use std::fmt::Write;

use septa_core::{Multiaddr, ProtocolId};
use septa_driver::nat::is_public;

use crate::{output::untrusted, own_sockets::ip_of, shell};

/// The services of a listener that can be tried from the other end.
pub(super) struct Invitation {
    pub(super) echo: Option<ProtocolId>,
    pub(super) perf: bool,
}

impl Invitation {
    /// Returns the text for these addresses, which end in the peer ID.
    pub(super) fn text(&self, addresses: &[Multiaddr]) -> String {
        let key = shell::swarm_key_option();
        let mut text = String::new();
        for address in addresses {
            let ip = ip_of(address);
            let place = match ip {
                Some(ip) if ip.is_loopback() => "in another terminal of this machine, type".to_owned(),
                Some(ip) if ip.is_unspecified() => {
                    format!("on another machine, type this with the address of this machine instead of {ip}")
                }
                _ if address.is_circuit() || ip.is_some_and(is_public) => "on a machine anywhere, type".to_owned(),
                _ => "on another machine, type".to_owned(),
            };
            let _ = writeln!(text, "Listening. To talk to this node, {place}:\n\n  septa ping {address}{key}");
            if let Some(protocol) = &self.echo {
                let protocol = shell::quoted(&untrusted(protocol.as_str()));
                let _ = writeln!(text, "  septa echo {address} --protocol {protocol} --bytes 16M{key}");
            }
            if self.perf {
                let _ = writeln!(text, "  septa perf {address} --upload 1G --download 1G{key}");
            }
            text.push('\n');
        }
        if !addresses.is_empty() && addresses.iter().all(is_loopback) {
            text += "To let other machines in, start it with --listen 0.0.0.0:4001. ";
        }
        text + "Ctrl-C ends it."
    }
}

fn is_loopback(address: &Multiaddr) -> bool {
    ip_of(address).is_some_and(|ip| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(invitation: &Invitation, address: &str) -> String {
        invitation.text(&[address.parse().unwrap()])
    }

    #[test]
    fn it_says_where_to_type_what() {
        let plain = Invitation { echo: None, perf: false };
        let loopback = text(&plain, "/ip4/127.0.0.1/tcp/4001");
        assert!(loopback.contains("in another terminal of this machine"), "{loopback}");
        assert!(loopback.contains("  septa ping /ip4/127.0.0.1/tcp/4001\n"), "{loopback}");
        assert!(loopback.contains("--listen 0.0.0.0:4001") && !loopback.contains("septa echo"), "{loopback}");
        let everywhere = text(&plain, "/ip6/::/tcp/4001");
        assert!(everywhere.contains("instead of ::") && !everywhere.contains("0.0.0.0"), "{everywhere}");
        let all = Invitation { echo: Some(ProtocolId::from_static("/echo")), perf: true };
        let all = text(&all, "/ip4/192.0.2.1/tcp/4001");
        for command in
            ["septa echo /ip4/192.0.2.1/tcp/4001 --protocol /echo --bytes", "septa perf /ip4/192.0.2.1/tcp/4001"]
        {
            assert!(all.contains(command), "{all}");
        }
        assert_eq!(plain.text(&[]), "Ctrl-C ends it.");
    }
}
