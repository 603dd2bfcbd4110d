//! The export of spans, to a receiver on loopback.

use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    sync::{
        Arc, Mutex,
        atomic::{AtomicU16, AtomicUsize, Ordering::SeqCst},
    },
    thread,
};

use opentelemetry_proto::tonic::{collector::trace::v1::ExportTraceServiceRequest, trace::v1::Span};
use prost::Message;

use crate::support::{
    Folder, command,
    node::{Node, eventually, refused},
    septa, stderr,
};

struct Collector {
    url: String,
    status: AtomicU16,
    response_len: AtomicUsize,
    bodies: Mutex<Vec<Vec<u8>>>,
}

impl Collector {
    fn start(status: u16) -> Arc<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let collector = Arc::new(Self { url, status: status.into(), response_len: 0.into(), bodies: Mutex::default() });
        let serving = collector.clone();
        #[expect(clippy::disallowed_methods, reason = "the receiver runs beside the test")]
        thread::spawn(move || listener.incoming().flatten().for_each(|socket| drop(serving.answer(&socket))));
        collector
    }

    fn answer(&self, mut socket: &TcpStream) -> io::Result<()> {
        let mut reader = BufReader::new(socket);
        let head = Vec::from_iter((&mut reader).lines().map_while(Result::ok).take_while(|line| !line.is_empty()));
        let len = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        let mut body = vec![0; len.unwrap_or(0)];
        reader.read_exact(&mut body)?;
        if head.first().is_some_and(|line| line == "POST /v1/traces HTTP/1.1") {
            self.bodies.lock().unwrap().push(body);
        }
        let (status, len) = (self.status.load(SeqCst), self.response_len.load(SeqCst));
        write!(socket, "HTTP/1.1 {status} X\r\ncontent-length: {len}\r\n\r\n{}", " ".repeat(len))
    }

    /// Returns the spans with this name of the service with that name.
    fn spans(&self, service: &str, name: &str) -> Vec<Span> {
        let bodies = self.bodies.lock().unwrap();
        let all = bodies.iter().flat_map(|body| ExportTraceServiceRequest::decode(&body[..]).unwrap().resource_spans);
        let own = all.filter(|spans| format!("{:?}", spans.resource).contains(&format!("{service:?}")));
        own.flat_map(|spans| spans.scope_spans).flat_map(|scope| scope.spans).filter(|span| span.name == name).collect()
    }
}

fn node(folder: &Folder, name: &str, args: &[&str], variables: &[(&str, &str)]) -> Node {
    let mut command = command(&["node", "--socket", &folder.file(&format!("{name}.sock"))]);
    Node::spawn(folder, name, command.args(args).env("OTEL_BSP_SCHEDULE_DELAY", "50").envs(variables.iter().copied()))
}

fn ping(node: &Node) {
    assert!(septa(&["ping", &node.address, "--count", "1"]).status.success());
}

#[test]
fn one_trace_spans_two_processes_without_key_or_value() {
    let (folder, collector) = (Folder::for_sockets("traces"), Collector::start(200));
    let own = ["--cluster", "shop", "--key-file", &folder.key("key"), "--log", "off"];
    let mut first =
        node(&folder, "a", &[&own[..], &["--otlp", &collector.url]].concat(), &[("OTEL_SERVICE_NAME", "first")]);
    let variables = [("OTEL_SERVICE_NAME", "second"), ("OTEL_EXPORTER_OTLP_ENDPOINT", &collector.url)];
    let mut second = node(&folder, "b", &[&own[..], &["--seed", &first.address]].concat(), &variables);
    second.after("READY");
    let mut keys = (0..).map(|number| format!("secret-key-{number}"));
    eventually("a trace", || {
        first.ask(&["cache", "put", &keys.next().unwrap(), "secret-value"]);
        let (calls, served) = (collector.spans("first", "cache_call"), collector.spans("second", "serve_cache_call"));
        let has_child =
            |call: &Span| served.iter().any(|it| (&it.trace_id, &it.parent_span_id) == (&call.trace_id, &call.span_id));
        if calls.iter().any(has_child) { Ok(()) } else { Err((calls.len(), served.len())) }
    });
    second.stop();
    first.stop();
    assert!(!String::from_utf8_lossy(&collector.bodies.lock().unwrap().concat()).contains("secret-"));
    assert!(!first.log().contains("cache_call"));
}

#[test]
fn the_last_spans_are_exported_at_the_end_if_they_are_sampled() {
    let folder = Folder::for_sockets("flush");
    for sampler in ["always_on", "always_off"] {
        let collector = Collector::start(200);
        let variables = [("OTEL_BSP_SCHEDULE_DELAY", "3600000"), ("OTEL_TRACES_SAMPLER", sampler)];
        let mut node = node(&folder, "a", &["--otlp", &collector.url], &variables);
        ping(&node);
        node.stop();
        assert_eq!(collector.spans("septa", "handshake").is_empty(), sampler == "always_off");
    }
}

#[test]
fn a_failing_export_is_reported_once_and_so_is_its_recovery() {
    let (folder, collector) = (Folder::for_sockets("export"), Collector::start(404));
    let node = node(&folder, "a", &["--otlp", &collector.url], &[]);
    eventually("two failures", || {
        ping(&node);
        collector.bodies.lock().unwrap().get(1).map(drop).ok_or(())
    });
    assert!(node.after("cannot export spans to ").contains("404"));
    collector.response_len.store(64 << 10, SeqCst);
    collector.status.store(200, SeqCst);
    ping(&node);
    node.after("the export of spans works again");
    assert_eq!(node.log().matches("export").count(), 2);
    collector.response_len.fetch_add(1, SeqCst);
    ping(&node);
    node.after("length limit exceeded");
}

#[test]
fn a_silent_collector_does_not_keep_the_process_alive() {
    let (folder, silent) = (Folder::for_sockets("silent-collector"), TcpListener::bind("127.0.0.1:0").unwrap());
    let mut node = node(&folder, "a", &["--otlp", &silent.local_addr().unwrap().to_string()], &[]);
    ping(&node);
    node.stop();
    node.after("the last spans were not exported");
}

#[test]
fn https_is_a_mistake_in_a_flag_and_a_warning_in_a_standard_variable() {
    let (folder, url) = (Folder::for_sockets("https"), "https://127.0.0.1:1");
    assert!(stderr(&refused(&mut command(&["listen", "--otlp", url]))).contains("https is not supported"));
    node(&folder, "a", &[], &[("OTEL_EXPORTER_OTLP_ENDPOINT", url)]).after("https is not supported");
}

#[test]
fn the_timeout_of_an_export_follows_its_variable() {
    let (folder, silent) = (Folder::for_sockets("export-timeout"), TcpListener::bind("127.0.0.1:0").unwrap());
    let variables = [("OTEL_EXPORTER_OTLP_TIMEOUT", "3600000"), ("OTEL_EXPORTER_OTLP_TRACES_TIMEOUT", " 50 ")];
    let node = node(&folder, "a", &["--otlp", &silent.local_addr().unwrap().to_string()], &variables);
    ping(&node);
    node.after("no response within 0.05 s");
}

#[test]
fn a_variable_is_followed_or_gets_one_warning() {
    let folder = Folder::for_sockets("variables");
    for (name, value, is_exported, warnings) in [
        ("OTEL_TRACES_EXPORTER", "console", false, 1),
        ("OTEL_TRACES_EXPORTER", "Console, OTLP", true, 1),
        ("OTEL_TRACES_EXPORTER", "none", false, 0),
        ("OTEL_EXPORTER_OTLP_PROTOCOL", "http/json", true, 1),
        ("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "http/protobuf", true, 0),
        ("OTEL_EXPORTER_OTLP_TIMEOUT", "30s", true, 1),
        ("OTEL_EXPORTER_OTLP_TIMEOUT", "0", true, 0),
        ("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip", true, 1),
        ("OTEL_EXPORTER_OTLP_CERTIFICATE", "ca.pem", true, 1),
        ("OTEL_PROPAGATORS", "b3", true, 1),
        ("OTEL_BSP_EXPORT_TIMEOUT", "1000", true, 1),
        ("OTEL_BSP_MAX_QUEUE_SIZE", "many", true, 1),
        ("OTEL_TRACES_SAMPLER", "alwaysoff", true, 1),
        ("OTEL_EXPORTER_OTLP_HEADERS", "Authorization: Bearer x", true, 1),
    ] {
        let collector = Collector::start(200);
        let mut node = node(&folder, "a", &[], &[("OTEL_EXPORTER_OTLP_ENDPOINT", &collector.url), (name, value)]);
        ping(&node);
        node.stop();
        let seen = (!collector.spans("septa", "handshake").is_empty(), node.log().matches(name).count());
        assert_eq!(seen, (is_exported, warnings), "{name}={value}");
    }
}
