//! `--snapshots s3://`, with a SeaweedFS for each test. `SEPTA_WEED` names its program.

use std::{
    collections::BTreeMap,
    env, fs,
    io::{BufRead, BufReader, Read, Write},
    iter,
    net::TcpListener,
    path::Path,
    process::{Command, Stdio},
    thread,
};

use tokio::net::TcpSocket;

use super::{
    client::assert_fails,
    fleet::{Fleet, reserve_port},
    snapshots::{Store, assert_held_back, bad_store, full_stop},
};
use crate::support::{
    Folder, PROGRAM, Running, command_of,
    node::{Node, eventually, refused},
    stdout,
};

const KEYS: [(&str, &str); 2] = [("AWS_ACCESS_KEY_ID", "tester"), ("AWS_SECRET_ACCESS_KEY", "right-secret")];
const CERTIFICATES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/certificates");
const SERVICES: [&str; 4] = ["s3", "filer", "volume", "master"];

struct Bucket {
    server: Option<Running>,
    folder: Folder,
    /// For HTTP and gRPC, of each service.
    ports: [[TcpSocket; 2]; 4],
    https_port: TcpSocket,
}

impl Bucket {
    fn without_server(name: &str) -> Self {
        let ports = SERVICES.map(|_| [reserve_port(), reserve_port()]);
        Self { server: None, folder: Folder::for_sockets(&format!("weed-{name}")), ports, https_port: reserve_port() }
    }

    fn new(name: &str) -> Self {
        let mut bucket = Self::without_server(name);
        bucket.set_reachable(true);
        bucket.request("bucket", &["--request", "PUT"]);
        // The volumes are the last part to start.
        bucket.request("bucket/other.snapshot", &["--request", "PUT", "--data", "outside of the prefix"]);
        bucket.request("bucket/shop/.keep", &["--request", "PUT", "--data", ""]);
        bucket
    }

    fn endpoint(&self) -> String {
        format!("http://{}", self.ports[0][0].local_addr().unwrap())
    }

    /// Repeats a request until it succeeds, and returns the body.
    fn request(&self, path: &str, args: &[&str]) -> Vec<u8> {
        let mut curl = command_of("curl", &["--silent", "--show-error", "--fail-with-body", "--noproxy", "*"]);
        curl.args(["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", &KEYS.map(|(_, key)| key).join(":")]);
        curl.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "--max-time", "30"]);
        curl.args(args).arg(format!("{}/{path}", self.endpoint()));
        eventually(path, || {
            let output = curl.output().expect("curl is installed");
            let log = || fs::read_to_string(self.folder.file("log"));
            if output.status.success() { Ok(output.stdout) } else { Err((output, log())) }
        })
    }

    fn serve(&self) -> Running {
        let program = env::var("SEPTA_WEED").expect("the variable names SeaweedFS");
        let mut weed = command_of(&program, &["-logtostderr", "server", "-dir=.", "-s3", "-s3.port.iceberg=0"]);
        weed.args(["-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.peers=none"]);
        weed.args(["-volume.max=100", "-volume.minFreeSpace=0", "-master.volumeSizeLimitMB=8"]);
        weed.args(["s3", "filer"].map(|name| format!("-{name}.localSocket={name}.sock")));
        for (name, ports) in SERVICES.iter().zip(&self.ports) {
            let [http, grpc] = ports.each_ref().map(|port| port.local_addr().unwrap().port());
            weed.args([format!("-{name}.port={http}"), format!("-{name}.port.grpc={grpc}")]);
        }
        weed.arg(format!("-s3.port.https={}", self.https_port.local_addr().unwrap().port()));
        weed.args([
            format!("-s3.cert.file={CERTIFICATES}/first.crt"),
            format!("-s3.key.file={CERTIFICATES}/first.key"),
        ]);
        let log = fs::File::create(self.folder.file("log")).unwrap();
        Running::start(weed.envs(KEYS).current_dir(self.folder.file("")).stdout(Stdio::null()).stderr(log))
    }
}

/// SeaweedFS has no flag that moves these sockets into the test's folder.
impl Drop for Bucket {
    fn drop(&mut self) {
        for (name, [_, grpc]) in SERVICES.iter().zip(&self.ports) {
            let _ = fs::remove_file(format!("/tmp/seaweedfs-{name}-grpc-{}.sock", grpc.local_addr().unwrap().port()));
        }
    }
}

impl Store for Bucket {
    /// Without the endpoint a node would call AWS, and without the keys a cloud's metadata service.
    fn configure<'c>(&self, node: &'c mut Command) -> &'c mut Command {
        node.envs(KEYS).env("AWS_ENDPOINT_URL", self.endpoint());
        node.envs([("SEPTA_SNAPSHOTS", "s3://bucket/shop"), ("NO_PROXY", "127.0.0.1,localhost")])
    }

    fn objects(&self) -> BTreeMap<String, Vec<u8>> {
        let listing = String::from_utf8(self.request("bucket", &[])).unwrap();
        let names = listing.split("<Key>shop/").skip(1).map(|rest| rest.split_once('<').unwrap().0);
        names
            .filter(|name| *name != ".keep")
            .map(|name| (name.to_owned(), self.request(&format!("bucket/shop/{name}"), &[])))
            .collect()
    }

    fn put(&self, name: &str, content: &[u8]) {
        let file = self.folder.file("upload");
        fs::write(&file, content).unwrap();
        self.request(&format!("bucket/shop/{name}"), &["--upload-file", &file]);
    }

    fn set_reachable(&mut self, is_reachable: bool) {
        self.server = is_reachable.then(|| self.serve());
    }
}

#[test]
#[ignore = "needs SeaweedFS: .ci/run s3"]
fn a_full_stop_keeps_the_state() {
    full_stop(&Fleet::new("s3-full-stop", 3), &Bucket::new("full-stop"));
}

#[test]
#[ignore = "needs SeaweedFS: .ci/run s3"]
fn a_bad_store_keeps_a_node_from_being_ready_and_is_not_changed() {
    bad_store(&Fleet::new("s3-bad-store", 1), &mut Bucket::new("bad-store"));
}

#[test]
#[ignore = "needs SeaweedFS: .ci/run s3"]
fn wrong_keys_or_a_wrong_bucket_keep_a_node_from_being_ready() {
    let (fleet, bucket) = (Fleet::new("s3-wrong", 1), Bucket::new("wrong"));
    for (variable, value, words) in [
        ("AWS_ACCESS_KEY_ID", "stranger", "InvalidAccessKeyId"),
        ("AWS_SECRET_ACCESS_KEY", "wrong-secret", "SignatureDoesNotMatch"),
        ("SEPTA_SNAPSHOTS", "s3://missing/shop", "NoSuchBucket"),
        // SeaweedFS turns the backslash of a put into a slash.
        ("SEPTA_SNAPSHOTS", "s3://bucket/shpo", "has no object; check the prefix"),
    ] {
        let mut node = fleet.spawn(0, bucket.configure(&mut fleet.command(&[PROGRAM], 0, &[0])).env(variable, value));
        assert_held_back(&node, words);
        node.stop();
        assert!(!node.log().contains("-secret") && !node.log().contains("</"));
    }
    assert!(bucket.objects().is_empty());
}

/// Fills `root` with what the last stage of the Dockerfile copies, and with the libraries of its base image.
///
/// The build stage's root certificates are played by the certificate of the test's server.
fn unpack_image(root: &Path) {
    let dockerfile = include_str!("../../../../Dockerfile");
    let copy = |from: &str, to: &str| {
        let to = root.join(to.trim_start_matches('/'));
        fs::create_dir_all(to.parent().unwrap()).unwrap();
        // Copying onto an earlier link would empty the original.
        assert!(!to.exists(), "{to:?} is in the image twice");
        fs::hard_link(fs::canonicalize(from).unwrap(), &to).or_else(|_| fs::copy(from, &to).map(drop)).unwrap();
    };
    for line in dockerfile.rsplit("\nFROM ").next().unwrap().lines() {
        match line.strip_prefix("COPY --from=build ").and_then(|paths| paths.split_once(' ')) {
            Some(("/src/target/release/septa", to)) => copy(PROGRAM, to),
            Some(("/etc/ssl/certs/ca-certificates.crt", to)) => copy(&format!("{CERTIFICATES}/first.crt"), to),
            Some((from, _)) => panic!("the test does not know {from}"),
            None => {}
        }
    }
    let libraries = stdout(&command_of("ldd", &[PROGRAM]).output().unwrap());
    // The image has no list of this machine's other folders, such as that of a newer compiler.
    let (folder, _) = libraries.split_whitespace().find_map(|word| word.split_once("/libc.so")).unwrap();
    for library in libraries.split_whitespace().filter(|word| word.starts_with('/')) {
        let name = library.rsplit('/').next().unwrap();
        let is_in_base = ["ld-linux", "libc.so", "libm.so", "libgcc_s.so"].iter().any(|known| name.starts_with(known));
        assert!(is_in_base, "the base image may lack {library}");
        let to = if name.starts_with("ld-linux") { library.into() } else { format!("{folder}/{name}") };
        copy(library, &to);
    }
    // The container's runtime writes this one.
    fs::create_dir_all(root.join("etc")).unwrap();
    fs::write(root.join("etc/hosts"), "127.0.0.1 localhost\n").unwrap();
}

#[test]
#[ignore = "needs SeaweedFS: .ci/run s3"]
fn the_program_of_the_image_reaches_a_bucket_over_https() {
    let (fleet, bucket) = (Fleet::new("s3-image", 1), Bucket::new("image"));
    let root = fleet.folder.file("");
    unpack_image(Path::new(&root));
    // Keys that S3 allows, and its client does not.
    bucket.put("odd%09name", b"");
    let https = format!("https://localhost:{}", bucket.https_port.local_addr().unwrap().port());
    let in_image = |endpoint: &str| {
        let mut command =
            command_of("unshare", &["--root", &root, "/usr/local/bin/septa", "node", "--cluster", "shop"]);
        command
            .args(["--key-file", "/key", "--socket", "/image.sock"])
            .env_remove("SSL_CERT_FILE")
            .env_remove("SSL_CERT_DIR");
        bucket.configure(&mut command).env("AWS_ENDPOINT_URL", endpoint);
        command
    };
    let assert_saves = |command: &mut Command| {
        let mut node = Node::spawn(&fleet.folder, "image", command);
        node.ask(&["state", "set", "k", "v"]);
        node.ask(&["state", "flush"]);
        node.stop();
    };
    assert_saves(&mut in_image(&https));

    println!("without root certificates, the cause is named, and the advice and plain HTTP work");
    fs::rename(format!("{root}/etc/ssl/certs/ca-certificates.crt"), format!("{root}/authority.pem")).unwrap();
    assert_fails(refused(&mut in_image(&https)), 2, "install the package ca-certificates");
    assert_saves(in_image(&https).env("AWS_CA_BUNDLE", "/authority.pem"));
    assert_saves(&mut in_image(&bucket.endpoint()));
}

#[test]
fn a_bucket_that_is_down_is_logged_once() {
    let (fleet, bucket) = (Fleet::new("s3-down", 1), Bucket::without_server("down"));
    let node = fleet.spawn(0, bucket.configure(&mut fleet.command(&[PROGRAM], 0, &[0])));
    node.after("cannot list s3://bucket/shop");
    assert_eq!(node.log().to_lowercase().matches("connect").count(), 1);
}

#[test]
fn a_url_that_names_no_bucket_is_refused() {
    let (fleet, bucket) = (Fleet::new("s3-url", 1), Bucket::without_server("url"));
    for url in [
        "s3://",
        "s3:///shop",
        "s3:/bucket/shop",
        "S3:bucket",
        &bucket.endpoint(),
        &bucket.endpoint().replace("http", "s3"),
    ] {
        let output = refused(bucket.configure(&mut fleet.command(&[PROGRAM], 0, &[0])).args(["--snapshots", url]));
        assert_fails(output, 2, "s3://BUCKET/PREFIX");
    }
}

#[test]
fn a_web_server_that_answers_everything_with_a_page_is_no_store() {
    let (fleet, server) = (Fleet::new("s3-page", 1), TcpListener::bind("127.0.0.1:0").unwrap());
    let mut command = fleet.command(&[PROGRAM], 0, &[0]);
    let endpoint = format!("http://{}", server.local_addr().unwrap());
    Bucket::without_server("page").configure(&mut command).env("AWS_ENDPOINT_URL", endpoint);
    thread::spawn(move || {
        // The log must follow when the cause changes.
        let statuses = iter::once("403 Forbidden").chain(iter::repeat("200 OK"));
        for (mut client, status) in server.incoming().flatten().map(BufReader::new).zip(statuses) {
            client.by_ref().lines().map_while(Result::ok).find(String::is_empty);
            let page = "ETag: \"1\"\r\nConnection: close\r\nContent-Length: 13\r\n\r\n<html></html>";
            let _ = write!(client.get_mut(), "HTTP/1.1 {status}\r\n{page}");
            let _ = client.read_to_end(&mut Vec::new());
        }
    });
    let node = fleet.spawn(0, &mut command);
    node.after("403 Forbidden");
    assert_held_back(&node, "has no object");
}
