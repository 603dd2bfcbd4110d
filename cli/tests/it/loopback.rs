//! A node that listens only on loopback, and works with other machines.

use crate::support::{
    Folder,
    cable::{Cable, shell},
    node::Node,
};

const WARNING: &str = "listens only on loopback";

#[test]
fn a_member_warns_of_an_announced_address_that_cannot_lead_to_it() {
    let folder = Folder::for_sockets("announced-loopback");
    let member = ["--cluster", "shop", "--key-file", &folder.key("key")];
    let mut public = Node::start(&folder, "a", &[&member[..], &["--announce", "192.0.2.1:5000"]].concat());
    assert!(public.after(WARNING).ends_with("--listen /ip4/0.0.0.0/tcp/5000"));
    public.stop();

    let first = Node::start(&folder, "b", &member);
    let mut second = Node::start(&folder, "c", &[&member[..], &["--seed", &first.address]].concat());
    second.after("READY");
    second.stop();
    assert!(!(first.log() + &second.log()).contains(WARNING));
}

#[test]
#[ignore = "needs two hosts: run it under interop/netns"]
fn a_node_on_loopback_warns_of_a_remote_seed_without_multicast() {
    let folder = Folder::for_sockets("remote-seed");
    let cable = Cable::between(["seed-host", "seed-guest"].map(String::from), ["10.9.3.1/24", "10.9.3.2/24"]);
    let [host, guest] = &cable.0;
    shell(&format!("until ip -n {guest} link show eth0 | grep -q state.UP; do sleep 0.05; done"));
    let member = ["node", "--cluster", "shop", "--key-file", &folder.key("key")];
    let seed = cable.septa(host, &[&member[..], &["--listen", "0.0.0.0:4001", "--dht", "test"]].concat());
    let address = seed.stdout.find("LISTENING ").replace("LISTENING /ip4/0.0.0.0", "/ip4/10.9.3.1");
    seed.stdout.find("READY");

    let server = ["node", "--socket", &folder.file("a.sock"), "--dht", "test"];
    for (node, args) in [
        (&member[..], &["--seed", "10.9.3.1:4001"][..]),
        (&member, &["--seed", "10.9.3.1:4001", "--listen", "127.0.0.1:4002"]),
        // The resolver takes this name for its IP address.
        (&member, &["--seed", "/dns4/10.9.3.1/tcp/4001"]),
        (&server, &["--seed", &address]),
    ] {
        let warning = cable.septa(guest, &[node, args].concat()).stderr.find(WARNING);
        let advice = Vec::from_iter(warning.split_once("start it with ").unwrap().1.split(' '));

        let advised = cable.septa(guest, &[node, &args[..2], &advice].concat());
        let own = advised.stdout.find("LISTENING ").replace("LISTENING /ip4/0.0.0.0", "/ip4/10.9.3.2");
        assert_eq!(cable.septa(host, &["ping", &own, "--count", "1"]).end(), Some(0));
    }
}
