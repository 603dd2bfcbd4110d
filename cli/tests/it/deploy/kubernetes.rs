//! The Kubernetes manifest, and the image that it runs.

use std::{env, fs, path::Path, process::Command};

use septa_core::{node, yamux::MemoryLimits};

use super::{get, read};
use crate::support::{Folder, Running, node::eventually};

const MANIFEST: &str = "deploy/kubernetes.yaml";

/// Returns the word after the last of `marks`, each of which is searched for after the one before it.
#[track_caller]
fn after(text: &str, marks: &[&str]) -> String {
    let rest = marks.iter().fold(text, |text, mark| text.split_once(mark).expect(mark).1);
    rest.split([' ', ',', '"', '\n']).find(|word| !word.is_empty()).expect("a value").to_owned()
}

/// The command of the container, and that of its preStop hook.
fn commands(manifest: &str) -> [Vec<String>; 2] {
    let lists = manifest.lines().filter_map(|line| line.trim().strip_prefix("command: "));
    lists.map(|list| serde_json::from_str(list).unwrap()).collect::<Vec<_>>().try_into().unwrap()
}

#[test]
fn the_memory_limit_holds_the_limits_of_the_node() {
    let (manifest, page) = (read(MANIFEST), read("docs/cli/kubernetes.md"));
    let mib = |marks: &[&str]| after(&manifest, marks).strip_suffix("Mi").unwrap().parse::<usize>().unwrap();
    let uses = [
        ("`--cache-memory`", mib(&["\"--cache-memory\""])),
        ("`--state-memory`", mib(&["\"--state-memory\""])),
        ("`hard_cap`", MemoryLimits::default().hard_cap >> 20),
        ("`book.max_bytes`", node::Config::default().book.max_bytes >> 20),
    ];
    let (sum, limit) = (uses.iter().map(|(_, mib)| mib).sum::<usize>(), mib(&["limits:", "memory:"]));
    assert!(limit >= sum + sum / 2, "{limit} MiB for {uses:?}");
    for (row, mib) in uses.into_iter().chain([("fragmentation", limit - sum), ("the limit", limit)]) {
        assert!(page.contains(&format!("{row} | {mib} |")), "the page lacks {mib} for {row}");
    }
}

#[test]
fn the_image_fits_the_package_and_the_manifest() {
    let (image, manifest) = (read("Dockerfile"), read(MANIFEST));
    assert_eq!(after(&image, &["FROM rust:"]).split('-').next(), Some(env!("CARGO_PKG_RUST_VERSION")));
    assert_eq!(after(&image, &["cargo build --locked --release -p"]), env!("CARGO_PKG_NAME"));
    assert_eq!(after(&image, &["\nUSER"]), after(&manifest, &["runAsUser:"]));
    let program = Path::new(env!("CARGO_BIN_EXE_septa")).file_name().unwrap().to_str().unwrap();
    let built = format!("{}/target/release/{program}", after(&image, &["WORKDIR"]));
    assert_eq!(after(&image, &["COPY --from=build ", &built]), format!("/usr/local/bin/{program}"));
    assert!(image.contains(&format!("\nENTRYPOINT [\"{program}\"]\n")));
    assert_eq!(commands(&manifest).map(|command| command[0].clone()), [program; 2]);
}

/// A host of `interop/netns`, with the manifest's volumes in an `/etc` and a `/run` of its own.
struct Pod {
    ip: &'static str,
    network: &'static str,
    folder: Folder,
}

impl Pod {
    fn new(ip: &'static str, network: &'static str, manifest: &str, key: &str) -> Self {
        let folder = Folder::for_sockets(&format!("pod-{ip}"));
        let [secret, run] =
            ["key", "run"].map(|name| after(manifest, &[&format!("name: {name}, mountPath:")])[1..].to_owned());
        [&secret, &run].map(|volume| fs::create_dir_all(folder.file(volume))).into_iter().for_each(Result::unwrap);
        fs::copy(key, folder.file(&format!("{secret}/key"))).unwrap();
        let service = after(manifest, &["kind: Service", "name:"]);
        fs::write(folder.file("etc/hosts"), format!("10.1.0.1 {service}\n10.1.0.2 {service}\n")).unwrap();
        fs::write(folder.file("etc/nsswitch.conf"), "hosts: files\n").unwrap();
        Self { ip, network, folder }
    }

    /// Runs a command as process 1, and writes its id on the outside to the file `pid`.
    fn run(&self, command: &[String], pid: &str) -> Running {
        let script = r#"read -r pid _ </proc/self/stat; echo "$pid" >"$0"
            mount -n --bind run /run; mount -n --bind etc /etc; exec "$@""#;
        let mut pod = Command::new("nsenter");
        pod.args([&format!("--net={}", self.network), "unshare", "--mount", "--pid", "--kill-child"]);
        pod.args(["sh", "-ec", script, pid, env!("CARGO_BIN_EXE_septa")]).args(&command[1..]);
        Running::start(pod.current_dir(self.folder.file("")).env_clear().env("PATH", env::var_os("PATH").unwrap()))
    }
}

#[test]
#[ignore = "listens on all addresses: run it in interop/netns"]
fn the_pods_answer_their_probes_and_scrapes_and_leave() {
    assert!(env::var_os("SEPTA_NETNS").is_some(), "run this in interop/netns");
    let (manifest, keys) = (read(MANIFEST), Folder::for_sockets("pod-key"));
    let ([container, pre_stop], key) = (commands(&manifest), keys.key("key"));
    let pods = [("10.1.0.2", "/run/netns/left"), ("10.1.0.1", "/proc/self/ns/net")]
        .map(|(ip, network)| Pod::new(ip, network, &manifest, &key));
    let mut processes = pods.each_ref().map(|pod| pod.run(&container, "pid"));

    let page = |pod: &Pod, port: &str, path: &str| get(&format!("{}:{port}", pod.ip), "shop.example", path);
    let probe = |pod: &Pod, kind: &str| {
        let [name, path] = ["port:", "path:"].map(|field| after(&manifest, &[kind, "httpGet:", field]));
        page(pod, &after(&manifest, &[&format!("name: {name}, containerPort:")]), &path)
    };
    let [port, path] = ["port", "path"].map(|name| after(&manifest, &[&format!("prometheus.io/{name}:")]));
    let wait_for_members = |pod: &Pod, count: usize| {
        eventually("the scrape", || match page(pod, &port, &path) {
            Ok(text) if text.contains(&format!("\nsepta_members {count}\n")) => Ok(()),
            other => Err(other),
        });
    };
    for pod in &pods {
        eventually("readiness", || probe(pod, "readinessProbe:"));
        probe(pod, "livenessProbe:").unwrap();
        wait_for_members(pod, 2);
    }

    assert!(pods[0].run(&pre_stop, "hook-pid").wait().success());
    assert!(probe(&pods[0], "readinessProbe:").unwrap_err().to_string().contains(" 503 "));
    probe(&pods[0], "livenessProbe:").unwrap();
    wait_for_members(&pods[1], 1);
    for (pod, process) in pods.iter().zip(&mut processes) {
        let pid = fs::read_to_string(pod.folder.file("pid")).unwrap();
        assert!(Command::new("kill").args(["-TERM", pid.trim()]).status().unwrap().success());
        assert_eq!(process.wait().code(), Some(0));
    }
}
