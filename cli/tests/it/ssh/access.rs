//! Who gets in, and what a client cannot do.

use std::{
    fs,
    io::Read,
    net::{TcpListener, TcpStream},
    process::Command,
};

use super::{Hub, keygen};
use crate::support::{ClosedPort, DEADLINE, Folder, chat::Chat};

#[test]
#[ignore = "needs OpenSSH: .ci/run ssh"]
fn each_type_of_key_gets_in_from_a_file_as_windows_saves_it() {
    let folder = Folder::new("ssh-types");
    let kinds = ["ed25519", "ecdsa -b 256", "ecdsa -b 384", "ecdsa -b 521", "rsa -b 2048"];
    let name = |kind: &str| kind.replace(' ', "");
    let lines = String::from_iter(kinds.map(|kind| format!("restrict {}", keygen(&folder, &name(kind), kind))));
    let text = format!("\u{feff}# guests\n{lines}").replace('\n', "\r\n");
    fs::write(folder.file("keys"), Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes))).unwrap();
    let hub = Hub::start_in(folder, &[]);
    kinds.iter().for_each(|kind| drop(hub.enter("ann", &name(kind), &[])));
    assert!(
        hub.refuse(hub.client("ann", "rsa-b2048", &["-oPubkeyAcceptedKeyTypes=ssh-rsa"])).contains("Permission denied")
    );
}

#[test]
#[ignore = "needs OpenSSH: .ci/run ssh"]
fn everything_but_a_known_key_and_a_shell_fails() {
    let hub = Hub::start("ssh-refusals", &[]);
    let strangers = ["c", "d", "e", "f", "g", "h"].map(|key| keygen(&hub.folder, key, "ed25519")).map(drop).len();
    let tried =
        |count| Vec::from_iter(('c'..).take(count).map(|key| format!("-i{}", hub.folder.file(&key.to_string()))));
    let (few, many) = (tried(strangers - 1), tried(strangers));
    hub.enter("ann", "a", &Vec::from_iter(few.iter().map(String::as_str)));
    hub.refuse(hub.client("ann", "a", &Vec::from_iter(many.iter().map(String::as_str))));

    let target = TcpListener::bind("127.0.0.1:0").unwrap();
    let to = target.local_addr().unwrap().to_string();
    let refused = |nick, key, args: &[&str], words| {
        let errors = hub.refuse(hub.client(nick, key, args));
        assert!(errors.contains(words), "{args:?}: {errors}");
    };
    refused("ann", "c", &[], "Permission denied (publickey)");
    hub.chat.stderr.find("none of its keys is in");
    refused("ann", "a", &["-oPreferredAuthentications=password,keyboard-interactive"], "Permission denied (publickey)");
    refused("a+b", "a", &[], "a nick has 1 to 20");
    refused("ann", "a", &["-oRemoteCommand=id"], "exec request failed");
    refused("ann", "a", &["-W", &to], "administratively prohibited");
    refused("ann", "a", &["-oExitOnForwardFailure=yes", "-R", &format!("0:{to}")], "remote port forwarding failed");
    let mut sftp = Command::new("sftp");
    sftp.args(hub.options("a")).arg("ann@127.0.0.1");
    assert!(hub.refuse(sftp).contains("subsystem request failed"));

    let local = ClosedPort::reserve().number;
    let guest = hub.enter("ann", "a", &["-L", &format!("127.0.2.1:{local}:{to}"), "-oSetEnv=A=b", "-A"]);
    let mut forwarded = TcpStream::connect(("127.0.2.1", local)).unwrap();
    forwarded.set_read_timeout(Some(DEADLINE)).unwrap();
    assert_eq!(forwarded.read(&mut [0]).unwrap_or(0), 0);
    guest.stderr.find("open failed");
    target.set_nonblocking(true).unwrap();
    assert!(target.accept().is_err());
}

#[test]
#[ignore = "needs OpenSSH: .ci/run ssh"]
fn the_file_is_reread_and_a_wrong_one_admits_no_one() {
    let hub = Hub::start("ssh-reread", &[]);
    let (mut ann, bob, file) = (hub.enter("ann", "a", &[]), hub.enter("bob", "b", &[]), hub.folder.file("keys"));
    let [of_bob, new] = [fs::read_to_string(hub.folder.file("b.pub")).unwrap(), keygen(&hub.folder, "c", "ed25519")];
    fs::write(&file, format!("{of_bob}from=\"127.0.0.1\" {new}")).unwrap();
    ann.stdout.find("your key is no longer authorized");
    assert_eq!(ann.process.wait().code(), Some(1));
    hub.chat.stderr.find("is corrected: line 2 has an option other than restrict");
    hub.refuse(hub.client("bob", "b", &[]));
    let mut again = Chat::start(&["--open", "--ssh", "0", "--authorized-keys", &file]);
    assert!(again.end() == Some(1) && again.stderr.rest().contains("line 2 has an option"));

    fs::write(&file, format!("{of_bob}{new}")).unwrap();
    hub.chat.stderr.find("keys: 2");
    hub.refuse(hub.client("ann", "a", &[]));
    let _cem = hub.enter("cem", "c", &[]);
    bob.stdout.find("cem#");
}

#[test]
#[ignore = "needs OpenSSH: .ci/run ssh"]
fn the_next_login_obeys_a_changed_file() {
    let hub = Hub::start("ssh-next-login", &[]);
    fs::write(hub.folder.file("keys"), keygen(&hub.folder, "c", "ed25519")).unwrap();
    hub.enter("cem", "c", &[]);
    fs::write(hub.folder.file("keys"), "").unwrap();
    assert!(hub.refuse(hub.client("cem", "c", &[])).contains("Permission denied"));
}

#[test]
#[ignore = "needs OpenSSH: .ci/run ssh"]
fn a_key_that_is_removed_between_login_and_shell_gets_no_shell() {
    let hub = Hub::start("ssh-late-shell", &[]);
    let sockets = Folder::for_sockets("ssh-late-shell");
    let control = format!("-S{}", sockets.file("control"));
    let login = Chat::run(hub.client("ann", "a", &["-v", "-M", "-N", &control]));
    login.stderr.find("Entering interactive session");
    fs::copy(hub.folder.file("b.pub"), hub.folder.file("keys")).unwrap();

    assert!(hub.refuse(hub.client("ann", "a", &[&control])).contains("your key is no longer authorized"));
}

#[test]
#[ignore = "needs OpenSSH: .ci/run ssh"]
fn a_pasted_rsa_host_key_works_and_never_signs_with_sha1() {
    let folder = Folder::new("ssh-rsa-host");
    fs::write(folder.file("keys"), keygen(&folder, "a", "ed25519")).unwrap();
    fs::create_dir(folder.file(".septa")).unwrap();
    keygen(&folder, ".septa/ssh_host.key", "rsa -b 2048");
    let key = folder.file(".septa/ssh_host.key");
    fs::write(&key, fs::read_to_string(&key).unwrap().replace('\n', " \t\r\n  ")).unwrap();

    let hub = Hub::start_in(folder, &[]);
    hub.enter("ann", "a", &[]);
    assert!(hub.refuse(hub.client("ann", "a", &["-oHostKeyAlgorithms=ssh-rsa"])).contains("no matching host key type"));
}
