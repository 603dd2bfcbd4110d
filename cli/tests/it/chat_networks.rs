//! `septa chat` with its defaults, on networks that change. `.ci/run multicast` provides the namespaces.

use crate::support::{
    Folder,
    cable::{Cable, shell},
    chat::Chat,
};

fn chats(cable: &Cable) -> [Chat; 2] {
    let chats = ["desk", "laptop"].map(|host| cable.septa(host, &["chat", "--nick", host]));
    for chat in &chats {
        chat.stderr.find(" joined");
    }
    chats
}

#[test]
#[ignore = "sends multicast: run it under interop/netns"]
fn a_chat_and_a_transfer_meet_by_multicast_with_only_ipv6() {
    let cable = Cable::new(["fd00::1/64 nodad", "fd00::2/64 nodad"]);
    let [desk, laptop] = chats(&cable);
    assert!(desk.address().starts_with("/ip6/fd00::1/tcp/"));
    laptop.write("hello\n");
    desk.stdout.find("> hello");

    let folder = Folder::new("send-ipv6");
    std::fs::write(folder.file("a"), "text").unwrap();
    let sender = cable.septa("desk", &["send", &folder.file("a")]);
    let code = sender.stdout.find("septa recv").split_whitespace().nth(1).unwrap().to_owned();
    let mut receiver = cable.septa("laptop", &["recv", &code, "--search", "50", "--out", &folder.file("b")]);
    assert_eq!(receiver.end(), Some(0), "{}", receiver.stderr.rest());
}

#[test]
#[ignore = "sends multicast: run it under interop/netns"]
fn after_a_change_of_address_multicast_heals_and_no_line_is_lost_in_silence() {
    let cable = Cable::new(["10.9.1.1/24", "10.9.1.2/24"]);
    let [desk, laptop] = chats(&cable);
    assert!(laptop.address().starts_with("/ip4/10.9.1.2/"));
    shell("ip -n laptop address flush dev eth0");
    for chat in [&desk, &laptop] {
        chat.write("into the void\n");
        chat.stderr.find(r#"does not respond; your line "into the void" may not have arrived yet"#);
    }
    shell("ip -n laptop address add 10.9.1.22/24 dev eth0");
    let mut seen = laptop.stderr.until("septa chat /ip4/10.9.1.22/").concat();
    if !seen.contains("broke") {
        seen = laptop.stderr.find("broke");
    }
    assert!(seen.contains(r#"broke; your line "into the void" may not have arrived there"#));
    assert!(desk.stderr.find("laptop#").contains(r#"broke; your line "into the void" may not have arrived there"#));
    laptop.write("back\n");
    desk.stdout.find("> back");
}

#[cfg(feature = "ssh")]
#[test]
#[ignore = "changes addresses: run it under interop/netns"]
fn the_ssh_command_follows_the_address_as_multicast_does() {
    let (cable, folder) = (Cable::new(["10.9.1.1/24", "10.9.1.2/24"]), Folder::new("ssh-address"));
    std::fs::write(folder.file("keys"), "").unwrap();
    let (keys, host_key) = (folder.file("keys"), folder.file("host"));
    let desk =
        cable.septa("desk", &["chat", "--ssh", "0.0.0.0:2222", "--authorized-keys", &keys, "--host-key", &host_key]);
    desk.stderr.find("ssh -p 2222 NICK@10.9.1.1");
    shell("ip -n desk address flush dev eth0; ip -n desk address add 10.9.1.9/24 dev eth0");
    desk.stderr.find("ssh -p 2222 NICK@10.9.1.9");
    shell("ip -n desk address add fd00::1/64 nodad dev eth0; ip -n desk -4 address flush dev eth0");
    let advice = desk.stderr.find("guests there need --ssh [::]:2222");
    drop(desk);

    let address = advice.rsplit(' ').next().unwrap();
    let desk = cable.septa("desk", &["chat", "--ssh", address, "--authorized-keys", &keys, "--host-key", &host_key]);
    desk.stderr.find("ssh -p 2222 NICK@fd00::1");
    shell("ip netns exec desk bash -c 'head -c 4 </dev/tcp/fd00::1/2222' | grep -q SSH-");
}

#[test]
#[ignore = "sends multicast: run it under interop/netns"]
fn a_chat_without_a_network_says_so_and_finds_others_by_multicast_later() {
    let cable = Cable::new(["10.9.1.1/24", "10.9.1.2/24"]);
    shell("ip -n laptop address flush dev eth0");
    let laptop = cable.septa("laptop", &["chat"]);
    laptop.stderr.find("this machine has no network address");
    shell("ip -n laptop address add 10.9.1.22/24 dev eth0");
    laptop.stderr.find("septa chat /ip4/10.9.1.22/");
    let _desk = cable.septa("desk", &["chat"]);
    laptop.stderr.find(" joined");
}
