//! Lists of targets, and `relabel_configs`, make the same targets as in a real Prometheus.

use std::{collections::BTreeMap, fmt::Write as _, fs, process::Command, time::Duration};

use heartprobe_tests::{
    daemon::{Daemon, folder, heartprobe},
    dns::{Dns, dnsmasq},
    net::Net,
    process::{Process, poll},
    prometheus::Prometheus,
    require_root,
};
use serde_json::Value;

const LIST: &str = r#"[
    {"targets": ["198.19.0.1:4862", "198.19.0.2:4862"],
     "labels": {"env": "prod", "rack": "r07", "owner": "Jörg & Zoë", "copy": "prod", "__meta_os": "linux"}},
    {"targets": ["198.19.0.3:4862"], "labels": {"env": "Test-1", "rack": "r٣", "empty": ""}}
]"#;

const RULES: [&str; 19] = [
    "{source_labels: [env], regex: prod, action: keep}",
    "{source_labels: [env], regex: pro, action: keep}",
    "{source_labels: [env], regex: prod|x, action: drop}",
    "{source_labels: [env, none, rack], target_label: place}",
    "{source_labels: [env, rack], separator: '/', regex: '(.+)/r(.*)', target_label: place, replacement: '${2}-$1$$'}",
    r"{source_labels: [rack], regex: 'r(\d+)', target_label: digits}",
    r"{source_labels: [owner], regex: '(\w+)(\W*).*', target_label: word, replacement: '$1|$2'}",
    "{source_labels: [owner], regex: '([[:alpha:]&&a-z]+).*', target_label: word}",
    "{source_labels: [env], regex: 'prod', target_label: rack, replacement: ''}",
    "{source_labels: [env, rack], regex: '(\\w+);(.*)', target_label: 'in_$1', replacement: $2}",
    "{source_labels: [__address__], modulus: 7, target_label: shard, action: hashmod}",
    "{source_labels: [owner], target_label: owner, action: lowercase}",
    "{source_labels: [owner], target_label: owner, action: uppercase}",
    "{source_labels: [copy], target_label: env, action: keepequal}",
    "{source_labels: [copy], target_label: env, action: dropequal}",
    "{regex: __meta_(.+), action: labelmap}",
    "{regex: '(e)n(v)', replacement: '${2}_$1', action: labelmap}",
    "{regex: env|ra.., action: labeldrop}",
    "{regex: __.+|env, action: labelkeep}",
];

/// Whether these are refused is the same, too.
const QUESTIONABLE_RULES: [&str; 20] = [
    "{source_labels: [env], regex: a}",
    "{source_labels: [env], target_label: a-b}",
    "{source_labels: [a-b], target_label: a}",
    "{source_labels: [env], target_label: 'x$1'}",
    "{source_labels: [env], target_label: '${1}x'}",
    "{source_labels: [env], target_label: '1x$1'}",
    "{source_labels: [env], target_label: 'x-$1'}",
    "{source_labels: [env], action: Keep}",
    "{source_labels: [env], action: keep, target_label: a, modulus: 3}",
    "{action: drop}",
    "{source_labels: [env], regex: '(a', action: keep}",
    "{regex: a, action: labeldrop, source_labels: [env]}",
    "{regex: a, action: labelkeep, separator: ';', replacement: $1}",
    "{regex: a, action: labelkeep, replacement: a}",
    "{source_labels: [env], target_label: a, action: keepequal, regex: a}",
    "{source_labels: [env], target_label: a, action: dropequal, separator: ;}",
    "{source_labels: [env], target_label: a, action: uppercase, replacement: b}",
    "{source_labels: [env], target_label: a, action: hashmod}",
    "{regex: a(.), replacement: 'a-$1', action: labelmap}",
    "{regex: a(.), replacement: 'a_$1', action: labelmap}",
];

/// Files of targets: valid ones, and those that Prometheus refuses.
const FILES: [(&str, &str); 20] = [
    ("labels.json", r#"[{"targets": ["198.19.0.1:1"], "labels": {"a": "\u00e9\/", "b": null}}]"#),
    ("labels.yml", "- targets: ['198.19.0.1:1']\n  labels: {a: 1.10, b: on, c: null, d: ''}"),
    ("json-in.yaml", r#"[{"targets": ["198.19.0.1:1"], "labels": {"a": "1"}}]"#),
    ("yaml-in.json", "- targets: ['198.19.0.1:1']"),
    ("comment.json", "[{\"targets\": [\"198.19.0.1:1\"]}] # hosts"),
    ("comma.json", r#"[{"targets": ["198.19.0.1:1"],}]"#),
    ("two.json", r#"[{"targets": ["198.19.0.1:1"]}] []"#),
    ("duplicate-key.yml", "- targets: ['198.19.0.1:1']\n  targets: ['198.19.0.2:1']"),
    ("duplicate-label.yml", "- {targets: ['198.19.0.1:1'], labels: {a: 1, a: 2}}"),
    ("no-labels.json", r#"[{"targets": ["198.19.0.1:1"], "labels": null}]"#),
    ("no-targets.json", r#"[{"targets": null}, {}]"#),
    ("null.json", "null"),
    ("null.yml", "null"),
    ("empty.json", ""),
    ("empty.yml", ""),
    ("no-list.json", r#"{"targets": ["198.19.0.1:1"]}"#),
    ("no-list.yml", "targets: ['198.19.0.1:1']"),
    ("one-target.yml", "- targets: '198.19.0.1:1'"),
    ("anchor.yml", "- &a {targets: ['198.19.0.1:1']}\n- *a"),
    ("byte-order-mark.yml", "\u{feff}- targets: ['198.19.0.1:1']"),
];

/// Prometheus refuses these as a whole. Here, a fault in one entry does not cost the others.
const PARTLY_VALID_FILES: [(&str, &str); 6] = [
    ("unquoted.json", r#"[{"targets": ["198.19.0.1:1"], "labels": {"a": 1}}]"#),
    ("unknown-key.json", r#"[{"targets": ["198.19.0.1:1"], "port": "1"}]"#),
    ("unknown-key.yml", "- {targets: ['198.19.0.1:1'], port: 1}"),
    ("invalid-label.yml", "- {targets: ['198.19.0.1:1'], labels: {1a: 1}}"),
    ("nothing.json", r#"[null, {"targets": ["198.19.0.1:1"]}]"#),
    ("nothing.yml", "-\n- targets: ['198.19.0.1:1']"),
];

/// What is asked of a name server.
const LOOKUPS: [&str; 10] = [
    "{names: [_hp._udp.example.org]}",
    "{names: [_hp._udp.example.org.], type: SRV, port: 7}",
    "{names: [_hp._udp]}",
    "{names: [web.example.org], type: A, port: 4862}",
    "{names: [web.example.org], type: AAAA, port: 4862}",
    "{names: [alias.example.org], type: A, port: 4862}",
    "{names: [example.org], type: MX, port: 25}",
    "{names: [gone.example.org], type: A, port: 4862}",
    "{names: [web.example.org]}",
    "{names: [gone.example.org, web.example.org, mail.example.org], type: A, port: 4862}",
];

const RECORDS: [&str; 8] = [
    "--srv-host=_hp._udp.example.org,web-1.example.org,4862,1,5",
    "--srv-host=_hp._udp.example.org,web-2.example.org,4863,2",
    "--host-record=web.example.org,198.19.0.1,2001:db8:1::1",
    "--host-record=web.example.org,198.19.0.2",
    "--host-record=mail.example.org,198.19.0.3",
    "--mx-host=example.org,mail.example.org,10",
    "--mx-host=example.org,mail-2.example.org,20",
    "--cname=alias.example.org,web.example.org",
];

/// Shows the address among the labels.
const SHOW_ADDRESS: &str = "{source_labels: [__address__], target_label: address}";

/// The labels of the targets, by the number of their case.
type Targets = BTreeMap<String, Vec<String>>;

/// Starts heartprobe and Prometheus with a group and a job for each case, and compares their targets. A case is named, and has the
/// keys that both read.
fn compare(net: &Net, etc: &Dns, cases: &[(&str, String)]) {
    let mut jobs = "scrape_configs:\n".to_owned();
    let mut groups = "groups:\n".to_owned();
    for (number, (_, keys)) in cases.iter().enumerate() {
        writeln!(jobs, "- {{job_name: case{number}, {keys}}}").unwrap();
        writeln!(groups, "- {{name: case{number}, {keys}}}").unwrap();
    }
    let daemon = Daemon::run_by(etc.heartprobe(), &net.monitor, &groups);
    let of_heartprobe = || {
        let page = daemon.get("/api/v1/targets?limit=1000").unwrap();
        let page: Value = serde_json::from_str(&page.body).unwrap();
        let targets = page["targets"].as_array().unwrap().iter();
        by_case(targets.map(|target| (&target["group"], &target["labels"])))
    };
    let prometheus = Prometheus::start_by(etc.program("prometheus"), &net.monitor, &jobs);
    let of_prometheus = || {
        let mut targets = prometheus.targets();
        for target in &mut targets {
            let labels = target["labels"].as_object_mut().unwrap();
            labels.remove("instance");
            labels.remove("job");
        }
        let targets = targets.iter();
        by_case(targets.map(|target| (&target["scrapePool"], &target["labels"])))
    };
    // Prometheus finds its targets within some seconds.
    let same = poll(Duration::from_secs(30), || {
        let targets = of_prometheus();
        (!targets.is_empty() && targets == of_heartprobe()).then_some(())
    });
    if same.is_none() {
        let ours = of_heartprobe();
        let theirs = of_prometheus();
        assert!(!theirs.is_empty(), "{}", prometheus.log());
        let results = cases.iter().enumerate().map(|(number, (name, _))| {
            let case = format!("case{number}");
            (name, ours.get(&case), theirs.get(&case))
        });
        let different: Vec<_> = results.filter(|(_, a, b)| a != b).collect();
        assert!(different.is_empty(), "ours, then theirs: {different:?}");
    }
}

fn by_case<'a>(targets: impl Iterator<Item = (&'a Value, &'a Value)>) -> Targets {
    let mut cases = Targets::new();
    for (case, labels) in targets {
        let known = cases.entry(case.as_str().unwrap().to_owned()).or_default();
        known.push(labels.to_string());
    }
    for labels in cases.values_mut() {
        labels.sort();
    }
    cases
}

#[test]
fn rules_make_the_same_targets_as_in_prometheus() {
    require_root!("prometheus");
    let net = Net::new();
    let folder = folder();
    let list = folder.path().join("list.json");
    fs::write(&list, LIST).unwrap();
    let case = |rule| {
        let files = format!("file_sd_configs: [{{files: ['{}']}}]", list.display());
        (rule, format!("{files}, relabel_configs: [{rule}, {SHOW_ADDRESS}]"))
    };
    compare(&net, &Dns::start(&net.monitor), &RULES.map(case));
}

#[test]
fn rules_that_prometheus_refuses_are_refused() {
    require_root!("promtool");
    let folder = folder();
    let accepts = |command: &mut Command, config: String| {
        let file = folder.path().join("config.yml");
        fs::write(&file, config).unwrap();
        command.arg(file).output().unwrap().status.success()
    };
    for rule in QUESTIONABLE_RULES {
        let rules = format!("relabel_configs: [{rule}]");
        let is_accepted = accepts(
            Command::new("promtool").args(["check", "config"]),
            format!("scrape_configs: [{{job_name: a, {rules}}}]"),
        );
        let is_accepted_here = accepts(
            heartprobe().args(["check-config", "--no-dns", "--config.file"]),
            format!("groups: [{{name: a, targets: [], {rules}}}]"),
        );
        assert_eq!(is_accepted_here, is_accepted, "{rule}");
    }
}

#[test]
fn files_are_read_as_by_prometheus() {
    require_root!("prometheus");
    let net = Net::new();
    let folder = folder();
    let case = |(name, text)| {
        let file = folder.path().join(name);
        fs::write(&file, text).unwrap();
        let files = format!("file_sd_configs: [{{files: ['{}']}}]", file.display());
        (name, format!("{files}, relabel_configs: [{SHOW_ADDRESS}]"))
    };
    compare(&net, &Dns::start(&net.monitor), &FILES.map(case));
}

#[test]
fn partly_valid_files_keep_their_targets_and_count_the_fault() {
    require_root!();
    let net = Net::new();
    let folder = folder();
    let mut groups = "groups:\n".to_owned();
    for (number, (name, text)) in PARTLY_VALID_FILES.into_iter().enumerate() {
        let file = folder.path().join(name);
        fs::write(&file, text).unwrap();
        let files = format!("file_sd_configs: [{{files: ['{}']}}]", file.display());
        writeln!(groups, "- {{name: case{number}, {files}}}").unwrap();
    }
    let etc = Dns::start(&net.monitor);
    let daemon = Daemon::run_by(etc.heartprobe(), &net.monitor, &groups);
    let skipped = "heartprobe_file_sd_skipped_entries";
    daemon.until("each fault counts", Duration::from_secs(30), |scrape| {
        scrape.sum(skipped, &[]) == 6
    });
    let page = daemon.get("/api/v1/targets").unwrap();
    let page: Value = serde_json::from_str(&page.body).unwrap();
    assert_eq!(page["targets"].as_array().unwrap().len(), 6);
}

#[test]
fn dns_records_make_the_same_targets_as_in_prometheus() {
    require_root!("prometheus", "dnsmasq");
    let net = Net::new();
    let etc = Dns::start(&net.monitor);
    etc.write("resolv.conf", "nameserver 127.0.0.2\nsearch example.org\n");
    let _server = Process::start(&net.monitor, dnsmasq().args(RECORDS));
    let show = "{regex: __meta_dns_(.+), action: labelmap}";
    let case = |lookup| {
        let lists = format!("dns_sd_configs: [{lookup}]");
        (lookup, format!("{lists}, relabel_configs: [{show}, {SHOW_ADDRESS}]"))
    };
    compare(&net, &etc, &LOOKUPS.map(case));
}
