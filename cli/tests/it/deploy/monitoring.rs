//! The dashboard and the alerts, in a real Prometheus.

use std::{collections::BTreeSet, fs, process::Command};

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use super::{get, load::Load, path, read};
use crate::support::{Folder, Running, node::eventually};

const ALERTS: &str = "deploy/alerts.yml";

/// These depend on the speed of the machine, so they can be pending while it is busy.
const TIMED: &str = "SeptaEventLoopLags|SeptaRequestsSlow";

/// A series, with its values at each minute in promtool's notation: on a healthy node, and on a faulty one.
type Series = (&'static str, &'static str, &'static str);

const NONE: &str = "0x30";
const ONE: &str = "1x30";
/// Ten a second.
const RISING: &str = "0+600x30";
/// Some at one moment, as in a rolling update.
const ONCE: &str = "0x18 50x11";

/// A fault for each alert.
const FAULTS: &[(&str, &[Series])] = &[
    ("SeptaNodeDown", &[("up", ONE, "1x9 0x20"), ("septa_connections", NONE, "0x9 stale")]),
    ("SeptaUnhealthy", &[("septa_healthy", ONE, NONE)]),
    ("SeptaCertificateExpires", &[("septa_certificate_expires_in_seconds", "172800x30", NONE)]),
    ("SeptaClusterProblem", &[("septa_cluster_problems", "0x27 1 1 1", ONE)]),
    ("SeptaClusterSplit", &[("septa_members", "2x30", ONE), ("septa_members{instance!=\"\"}", "2x30", ONE)]),
    ("SeptaMembersLost", &[("septa_members_lost_total", ONE, "0x24 1x5")]),
    ("SeptaEventLoopLags", &[("septa_event_loop_lag_seconds", "0.01x28 2 2", ONE)]),
    ("SeptaLimitNear", &[("septa_limit_used", "900x30", "1000x30"), ("septa_limit_max", "1024x30", "1024x30")]),
    ("SeptaDialsFail", &[("septa_dials_failed_total", RISING, RISING), ("septa_dials_succeeded_total", RISING, NONE)]),
    (
        "SeptaRequestsFail",
        &[
            ("septa_requests_total{outcome=\"ok\"}", RISING, RISING),
            ("septa_requests_total{outcome=\"refused\"}", RISING, NONE),
            ("septa_requests_total{outcome=\"timed_out\"}", "0+1x30", RISING),
        ],
    ),
    (
        "SeptaRequestsSlow",
        &[
            ("septa_request_seconds_bucket{le=\"2.5\"}", RISING, NONE),
            ("septa_request_seconds_bucket{le=\"0.25\"}", RISING, NONE),
            ("septa_request_seconds_bucket{le=\"+Inf\"}", RISING, RISING),
        ],
    ),
    ("SeptaCacheCallsFail", &[("septa_cache_failures_total", ONCE, RISING)]),
    ("SeptaRequestFlood", &[("septa_requests_limited_total{reason=\"peer_rate\"}", ONCE, RISING)]),
    ("SeptaRequestFlood", &[("septa_requests_limited_total{reason=\"total_rate\"}", ONCE, RISING)]),
    ("SeptaChannelDrops", &[("septa_channel_dropped_total", ONCE, RISING)]),
    ("SeptaTopicDrops", &[("septa_topic_dropped_total", ONCE, RISING)]),
    ("SeptaClusterTopicDrops", &[("septa_cluster_topic_messages_total{outcome=\"missed\"}", ONCE, RISING)]),
    (
        "SeptaClusterTopicDrops",
        &[
            ("septa_cluster_topic_messages_total{outcome=\"unread\"}", ONCE, RISING),
            ("septa_cluster_topic_messages_total{outcome=\"received\"}", RISING, RISING),
        ],
    ),
    ("SeptaSnapshotsFail", &[("septa_snapshots_failures_total", ONCE, RISING)]),
    ("SeptaBookDamaged", &[("septa_storage_damaged", NONE, ONE)]),
    ("SeptaEventsLost", &[("septa_lost_events_total", ONCE, RISING)]),
    (
        "SeptaDhtStoreFull",
        &[
            ("septa_dht_records_dropped_total{reason=\"store_full\"}", ONCE, RISING),
            ("septa_dht_records_dropped_total{reason=\"key_full\"}", RISING, NONE),
        ],
    ),
    (
        "SeptaDecryptionFails",
        &[
            ("septa_connections_ended_total{phase=\"open\",reason=\"decryption_failed\"}", ONCE, RISING),
            ("septa_connections_ended_total{phase=\"handshake\",reason=\"decryption_failed\"}", RISING, NONE),
        ],
    ),
    ("SeptaRelayFull", &[("septa_relay_reservations_total{outcome=\"full\"}", ONCE, RISING)]),
    ("SeptaRelayFull", &[("septa_relay_circuits_total{outcome=\"full\"}", ONCE, RISING)]),
];

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The queries of the panels and of the variables, with all jobs and instances selected.
fn dashboard_queries() -> Vec<String> {
    let dashboard: Value = serde_json::from_str(&read("deploy/grafana-dashboard.json")).unwrap();
    let mut queries = Vec::new();
    for panel in list(&dashboard["panels"]).iter().filter(|panel| panel["type"] != "row") {
        assert!(!list(&panel["targets"]).is_empty(), "{panel}");
        for target in list(&panel["targets"]) {
            // NaN, which is the quantile of no observations, fails the comparison. So does a legend without its label.
            let mut query = format!("({}) >= 0", target["expr"].as_str().unwrap());
            for part in target["legendFormat"].as_str().unwrap().split("{{").skip(1) {
                let label = part.split_once("}}").unwrap().0;
                query = format!(r#"({query}) unless on ({label}) vector(0)"#);
            }
            queries.push(query);
        }
    }
    for variable in list(&dashboard["templating"]["list"]).iter().filter(|variable| variable["type"] == "query") {
        let arguments = variable["query"].as_str().unwrap().strip_prefix("label_values(").unwrap();
        let (series, label) = arguments.trim_end_matches(')').rsplit_once(", ").unwrap();
        queries.push(format!("{series} unless on ({label}) vector(0)"));
    }
    let expand =
        |query: &String| query.replace("$job", ".+").replace("$instance", ".+").replace("$__rate_interval", "1m");
    queries.iter().map(expand).collect()
}

struct Prometheus {
    address: String,
    _process: Running,
}

impl Prometheus {
    fn start(folder: &Folder, jobs: &[(&str, Vec<String>)]) -> Self {
        let job = |(name, targets): &(_, _)| json!({ "job_name": name, "static_configs": [{ "targets": targets }] });
        let config = json!({
            "global": { "scrape_interval": "2s", "evaluation_interval": "500ms" },
            "rule_files": [path(ALERTS)],
            "scrape_configs": jobs.iter().map(job).collect::<Vec<_>>(),
        });
        let [file, log] = ["prometheus.yml", "prometheus.log"].map(|name| folder.file(name));
        fs::write(&file, config.to_string()).unwrap();
        let mut command = Command::new("prometheus");
        command.args(["--config.file", &file, "--storage.tsdb.path", &folder.file("data")]);
        command.args(["--web.listen-address", "127.0.0.1:0"]).stderr(fs::File::create(&log).unwrap());
        let process = Running::start(&mut command);
        let address = eventually("the port of Prometheus", || {
            let log = fs::read_to_string(&log).unwrap();
            let line = log.split_once("\"Listening on\"").and_then(|(_, rest)| rest.split_once('\n'));
            line.and_then(|(line, _)| Some(line.split_once("address=")?.1.to_owned())).ok_or(log.clone())
        });
        eventually("Prometheus", || get(&address, "localhost", "/-/ready"));
        Self { address, _process: process }
    }

    fn api(&self, path: &str) -> Value {
        let body = get(&self.address, "localhost", &format!("/api/v1/{path}")).expect(path);
        serde_json::from_str::<Value>(&body).unwrap()["data"].take()
    }

    fn series(&self, query: &str) -> Vec<Value> {
        list(&self.api(&format!("query?query={}", utf8_percent_encode(query, NON_ALPHANUMERIC)))["result"]).to_vec()
    }

    /// Waits until each query has returned a series, and calls `meanwhile` before each attempt.
    #[track_caller]
    fn wait_for(&self, mut queries: Vec<String>, mut meanwhile: impl FnMut()) {
        eventually("series for these queries", || {
            meanwhile();
            queries.retain(|query| self.series(query).is_empty());
            if queries.is_empty() { Ok(()) } else { Err(queries.clone()) }
        });
    }
}

#[test]
#[ignore = "needs Prometheus"]
fn every_query_has_series_and_no_alert_begins_while_all_is_well() {
    let folder = Folder::for_sockets("prometheus");
    let mut load = Load::start(&folder);
    let prometheus = Prometheus::start(&folder, &load.jobs());
    let rules = list(&prometheus.api("rules")["groups"][0]["rules"]).to_vec();
    let names: BTreeSet<_> = rules.iter().map(|rule| rule["name"].as_str().unwrap()).collect();
    assert_eq!(names, FAULTS.iter().map(|(alert, _)| *alert).collect());

    let mut queries = dashboard_queries();
    for rule in &rules {
        let words = rule["query"].as_str().unwrap().split(|mark: char| !mark.is_alphanumeric() && mark != '_');
        queries.extend(words.filter(|word| word.starts_with("septa_")).map(str::to_owned));
    }
    // So the faults that promtool gets have real names and labels.
    queries.extend(FAULTS.iter().flat_map(|(_, series)| *series).map(|(name, ..)| (*name).to_owned()));
    let (mut near_limit, mut healthy): (Vec<_>, Vec<_>) =
        queries.into_iter().partition(|it| it.contains("septa_limit_"));
    // Rates need two scrapes of each of the seven nodes, and the rules get time to see them.
    healthy.push("count(count_over_time(septa_healthy[5m]) >= 3) == 7".to_owned());
    prometheus.wait_for(healthy, || load.round());
    let begun = prometheus.series(&format!("last_over_time(ALERTS{{alertname!~\"{TIMED}\"}}[5m])"));
    assert!(begun.is_empty(), "{begun:#?}");

    load.reach_a_limit();
    load.members[2].process.signal("KILL");
    near_limit.extend(["SeptaLimitNear", "SeptaNodeDown"].map(|name| format!("ALERTS{{alertname=\"{name}\"}}")));
    prometheus.wait_for(near_limit, || {});
    for rule in list(&prometheus.api("rules")["groups"][0]["rules"]) {
        assert_eq!(rule["health"], "ok", "{rule}");
    }
}

#[test]
#[ignore = "needs promtool"]
fn each_alert_fires_for_its_fault_alone() {
    let case = |name: &str, inputs: Vec<(&str, &str)>, firing: Value| {
        let input =
            |(series, values): &(&str, &str)| json!({ "series": series.replace("!=\"\"", "=\"b\""), "values": values });
        let expr = "group by (alertname) (last_over_time(ALERTS{alertstate=\"firing\"}[30m]))";
        json!({
            "name": name,
            "interval": "1m",
            "input_series": inputs.iter().map(input).collect::<Vec<_>>(),
            "promql_expr_test": [{ "expr": expr, "eval_time": "30m", "exp_samples": firing }],
        })
    };
    let mut tests = Vec::new();
    for (alert, series) in FAULTS {
        let firing = json!([{ "labels": format!("{{alertname=\"{alert}\"}}"), "value": 1 }]);
        tests.push(case(alert, series.iter().map(|(name, healthy, _)| (*name, *healthy)).collect(), json!([])));
        tests.push(case(alert, series.iter().map(|(name, _, faulty)| (*name, *faulty)).collect(), firing));
    }
    let folder = Folder::new("promtool");
    let file = folder.file("tests.yml");
    fs::write(&file, json!({ "rule_files": [path(ALERTS)], "tests": tests }).to_string()).unwrap();
    let output = Command::new("promtool").args(["test", "rules", &file]).output().expect("promtool is installed");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}

#[test]
fn each_alert_has_a_summary_and_a_section_of_the_runbook() {
    let (alerts, runbook) = (read(ALERTS), read("docs/cli/runbook.md"));
    let headings = runbook.lines().filter(|line| line.starts_with("##"));
    let anchors: Vec<_> =
        headings.map(|line| line.trim_start_matches(['#', ' ']).to_lowercase().replace(' ', "-")).collect();
    for alert in alerts.split("- alert: ").skip(1) {
        let anchor = alert.split_once("runbook: docs/cli/runbook.md#").and_then(|(_, rest)| rest.lines().next());
        assert!(alert.contains("summary: ") && anchors.iter().any(|it| Some(&**it) == anchor), "{alert}");
    }
}

/// The manual lists every metric, which the tests of the driver ensure.
#[test]
fn each_metric_of_a_loss_has_an_alert_or_a_reason_to_have_none() {
    const LOSS: [&str; 12] = [
        "drop",
        "lost",
        "fail",
        "evict",
        "refus",
        "missed",
        "trimmed",
        "panick",
        "damaged",
        "incomplete",
        "`full`",
        "unread",
    ];
    let (alerts, manual) = (read(ALERTS), read("docs/reference/metrics.md"));
    let is_loss = |text: &str| LOSS.iter().any(|word| text.contains(word));
    let mut losses = Vec::new();
    for row in manual.lines().filter(|line| line.starts_with("| `septa_")) {
        let names = Vec::from_iter(row.split('|').nth(1).unwrap().split('`').filter(|name| name.starts_with("septa_")));
        // In a row of its own, a counter can have the loss in a label.
        let has_label = names.len() == 1 && names[0].ends_with("_total") && is_loss(row);
        losses.extend(names.into_iter().filter(|name| has_label || is_loss(name)));
    }

    assert!(losses.contains(&"septa_cluster_topic_messages_total"), "{losses:?}");
    losses.retain(|name| !alerts.contains(name));
    assert!(losses.is_empty(), "add an alert to {ALERTS}, or the reason for none at its end: {losses:?}");
}
