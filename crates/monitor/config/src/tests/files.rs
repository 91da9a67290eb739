//! `file_sd_configs`, and the files that they name.

use std::{fs, sync::Arc};

use heartprobe_fleet::{Detail, Fleet, NameHolders};
use tempfile::TempDir;

use super::{load, read, says};
use crate::{Config, add_listed};

/// Returns a configuration beside a folder `t` with these files.
pub(super) fn folder(group: &str, files: &[(&str, &str)]) -> (TempDir, Config) {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("t")).unwrap();
    for (name, text) in files {
        fs::write(folder.path().join("t").join(name), text).unwrap();
    }
    let file = folder.path().join("hp.yml");
    fs::write(&file, format!("groups: [{{name: a, {group}}}]\nkeys: none")).unwrap();
    let config = load(&file, &[]).unwrap();
    (folder, config)
}

/// Returns the fleet with all that its files list.
pub(super) fn fleet(config: Config) -> Result<Fleet, String> {
    fleet_after(config, NameHolders::default())
}

pub(super) fn fleet_after(mut config: Config, holders: NameHolders<'_>) -> Result<Fleet, String> {
    let mut listed = Vec::new();
    for source in &config.sources {
        for file in source.files().unwrap() {
            let listing =
                source.read(&file, &source.text(&file)).map_err(|errors| errors.to_string())?;
            listed.push((source.clone(), Arc::new(listing)));
        }
    }
    let detail = config.detail;
    let mut fleet = config.take_fleet(|_| None);
    add_listed(&mut fleet, &listed, detail, None, holders, |_| None)
        .map_err(|errors| errors.to_string())?;
    Ok(fleet)
}

/// Its targets: label, own labels, and interval in seconds.
pub(super) fn targets(fleet: &Fleet) -> Vec<String> {
    let targets = fleet.iter().map(|(_, target)| {
        let labels = fleet.labels_of(target).iter();
        let labels: Vec<_> = labels.map(|(name, value)| format!("{name}={value} ")).collect();
        let interval = fleet.class_of(target).interval.as_secs();
        format!("{} {}{interval}", target.label(), labels.concat())
    });
    targets.collect()
}

/// As discovery tools write them for Prometheus.
const JSON: &str = r#"[
	{
		"targets": ["192.0.2.1", "web-2.example.org:4863"],
		"labels": {"__meta_consul_dc": "ams", "__address__": "x", "rack": "r\/1", "slot": "", "unit": "\u00b5"}
	},
	{"targets": ["192.0.2.9"], "labels": null},
	{"targets": ["192.0.2.3"], "labels": {"service": "web"}}
]"#;

#[test]
fn target_files_have_the_format_of_prometheus() {
    let (_folder, config) = folder(
        "targets: [192.0.2.9], overrides: [{match: 192.0.2.7, interval: 7s}, {match: 192.0.2.66, interval: 1m}],
         file_sd_configs: [{files: ['t/*.json']}, {files: [t/b.yml], refresh_interval: 1m}]",
        &[
            ("a.json", JSON),
            ("b.yml", "- targets:\n  - 192.0.2.7\n  - 192.0.2.1\n- {targets: [], labels: {dc: fra}}"),
            ("c.yml", "- targets: [192.0.2.99]"),
        ],
    );
    let intervals = config.sources.iter().map(|source| source.refresh_interval.as_secs());
    assert_eq!(intervals.collect::<Vec<_>>(), [300, 60]);
    let fleet = fleet(config).unwrap();
    assert_eq!(
        targets(&fleet),
        [
            "192.0.2.9 5",
            "192.0.2.1 rack=r/1 unit=µ 5",
            "web-2.example.org:4863 rack=r/1 unit=µ 5",
            "192.0.2.3 exported_service=web 5",
            "192.0.2.7 7",
        ],
        "each once"
    );
    assert_eq!(targets(&fleet.configured()), ["192.0.2.9 5"]);
}

#[test]
fn reserved_labels_get_a_free_name() {
    let list = "- targets: [192.0.2.1]\n  labels: {group: 1, exported_group: 2, service: x}";
    for (labels, rules) in [
        ("{exported_service: y}", "[]"),
        ("{exported_service: y}", "[{regex: x, action: labeldrop}]"),
    ] {
        let (_folder, config) = folder(
            &format!(
                "labels: {labels}, relabel_configs: {rules}, file_sd_configs: [{{files: [t/a.yml]}}]"
            ),
            &[("a.yml", list)],
        );
        let found = targets(&fleet(config).unwrap()).concat();
        let mut labels: Vec<&str> = found.split(' ').collect();
        labels.sort_unstable();
        let expected = [
            "192.0.2.1",
            "5",
            "exported_exported_group=1",
            "exported_exported_service=x",
            "exported_group=2",
        ];
        assert_eq!(labels, expected, "{rules}");
    }
}

#[test]
fn host_with_services_keeps_its_name_when_it_is_listed_at_two_addresses() {
    let (_folder, mut config) = folder(
        "services: [sql], relabel_configs: [{target_label: target, replacement: db}], \
         file_sd_configs: [{files: ['t/*.yml']}]",
        &[("a.yml", "- targets: [192.0.2.1]"), ("b.yml", "- targets: ['2001:db8::1']")],
    );
    let lists = config.read_lists(false).unwrap();
    let said = config.find_duplicate_names(&lists).concat();
    assert!(said.contains("2001:db8::1 is not probed"), "{said}");
    config.add(&lists);
    assert_eq!(config.targets.len(), 1);
    assert_eq!(config.targets[0].show().to_string(), "db");
}

#[test]
fn host_with_the_name_of_another_one_is_reported() {
    let rules = "relabel_configs: [{source_labels: [name], target_label: target}]";
    let (folder, mut config) = folder(
        &format!(
            "targets: [{{name: db1, address: 192.0.2.1}}], {rules}, file_sd_configs: [{{files: ['t/*.yml']}}]"
        ),
        &[
            ("a.yml", "- {targets: [192.0.2.1], labels: {name: db1}}"),
            ("b.yml", "- {targets: [192.0.2.2], labels: {name: db2}}"),
            (
                "c.yml",
                "- {targets: [192.0.2.3], labels: {name: db1}}\n- {targets: [192.0.2.4], labels: {name: db2.}}",
            ),
        ],
    );
    let lists = config.read_lists(false).unwrap();
    let said = config.find_duplicate_names(&lists).concat();
    assert_eq!(
        said.replace(folder.path().to_str().unwrap(), "DIR"),
        "DIR/t/c.yml: duplicate name db1: it is also that of 192.0.2.1, so 192.0.2.3 is not probed"
    );
    config.add(&lists);
    let names: Vec<_> = config.targets.iter().map(|target| target.show().to_string()).collect();
    assert_eq!(names, ["db1", "db2@192.0.2.2", "db2.@192.0.2.4"]);
}

#[test]
fn overrides_match_names_that_files_give() {
    let (_folder, config) = folder(
        "overrides: [{match: db1, interval: 7s}], file_sd_configs: [{files: [t/a.yml]}],
         relabel_configs: [{source_labels: [__meta_name], target_label: target}]",
        &[(
            "a.yml",
            "- {targets: [192.0.2.1], labels: {__meta_name: db1}}\n- targets: [192.0.2.2]",
        )],
    );
    assert_eq!(targets(&fleet(config).unwrap()), ["db1 7", "192.0.2.2 5"]);
}

#[test]
fn ports_in_files_are_ignored_by_icmp() {
    let (_folder, config) = folder(
        "probe: icmp, file_sd_configs: [{files: [t/a.yml]}]",
        &[("a.yml", "- targets: ['192.0.2.1:9100', '192.0.2.1:9256', 'web-2:9100']")],
    );
    assert_eq!(targets(&fleet(config).unwrap()), ["192.0.2.1 5", "web-2 5"]);
}

#[test]
fn million_targets_in_files_are_reported_in_sum() {
    let (_folder, config) =
        folder("file_sd_configs: [{files: [t/a.yml]}]", &[("a.yml", "- targets: [10.0.0.0/15]")]);
    assert_eq!(config.detail(), Detail::All);
    assert_eq!(fleet(config).unwrap().detail, Detail::Exceptions);
}

#[test]
fn file_errors_name_their_place() {
    for (text, said) in [
        ("", "DIR/t/a.yml: empty; a file without targets holds an empty list: []"),
        ("targets: []", "DIR/t/a.yml:1:1: expected a list: [..], found a mapping"),
        (
            "- target: []\n- targets: [224.0.0.9, 'a b', x: 1]\n  labels: {dc: ams, 1x: x}",
            "DIR/t/a.yml:1:3: [0].target: unknown key; did you mean targets?\n\
             DIR/t/a.yml:2:13: [1].targets[0]: 224.0.0.9 is a multicast address; list the hosts one by one\n\
             DIR/t/a.yml:2:24: [1].targets[1]: invalid host name \"a b\": ' ' is not allowed\n\
             DIR/t/a.yml:2:31: [1].targets[2]: expected a single value, found a mapping\n\
             DIR/t/a.yml:3:12: [1].labels.dc: the group already has a label dc; choose another name\n\
             DIR/t/a.yml:3:21: [1].labels.1x: invalid label name: expected letters, digits and _, not starting with a digit",
        ),
        (
            "- targets: [192.0.2.1]",
            "DIR/t/a.yml:1:13: [0].targets[0]: DIR/hp.yml:1:116: groups[0].overrides[1].timeout: interval 2s is shorter than timeout 3s; make the timeout 2s or less, or the interval longer",
        ),
    ] {
        let (folder, config) = folder(
            "labels: {dc: nyc}, overrides: [{match: 192.0.2.1, interval: 2s}, {match: 192.0.2.0/30, timeout: 3s}], file_sd_configs: [{files: [t/a.yml]}]",
            &[("a.yml", text)],
        );
        let found = fleet(config).unwrap_err();
        let found = found.replace(folder.path().to_str().unwrap(), "DIR");
        assert_eq!(found, said, "{text}");
    }
}

#[test]
fn only_files_named_yaml_can_have_yaml() {
    for (text, said) in [
        ("- targets: [192.0.2.1]", "1:2: not JSON: invalid number"),
        ("[{\"targets\": [\"192.0.2.1\"],\n}]", "2:1: not JSON: key must be a string"),
        (
            r#"[{"targets": [], "labels": {"slot": 7}}]"#,
            "1:37: [0].labels.slot: expected a single value, found a number or a boolean; put it in quotes",
        ),
        ("null", "1:1: expected a list; a file without targets holds an empty one: []"),
        (
            r#"[null, {}, {"targets": null}]"#,
            "1:2: [0]: no targets; write targets: [..], or remove this item\n\
             1:8: [1]: no targets; write targets: [..], or remove this item\n\
             1:12: [2]: no targets; write targets: [..], or remove this item",
        ),
        ("[]", ""),
        (r#"[{"targets": [], "labels": {"slot": null}}]"#, ""),
    ] {
        let (folder, config) =
            folder("file_sd_configs: [{files: [t/a.json]}]", &[("a.json", text)]);
        let found = fleet(config).err().unwrap_or_default();
        let place = format!("{}/t/a.json:", folder.path().display());
        assert_eq!(found.replace(&place, ""), said, "{text}");
    }
}

#[test]
fn wrong_rules_are_explained() {
    for (rule, said) in [
        (
            "{source_labels: [env], regex: prod}",
            "1:51: .target_label: missing; a rule without an action changes the label with this name",
        ),
        (
            "{source_labels: [env-1], target_label: a-b}",
            "1:68: .source_labels[0]: invalid label name: expected letters, digits and _, not starting with a digit\n\
             1:90: .target_label: invalid label name: expected letters, digits and _, not starting with a digit",
        ),
        (
            "{regex: '(a', action: drop}",
            "1:59: .regex: invalid regular expression \"(a\": unclosed group",
        ),
        (
            "{action: hashmod, target_label: a}",
            "1:51: .modulus: required for hashmod: a number above 0",
        ),
        (
            "{action: labeldrop, source_labels: [a]}",
            "1:86: .source_labels: not used by this action; remove it",
        ),
    ] {
        let text = format!("groups: [{{name: a, targets: [], relabel_configs: [{rule}]}}]");
        let errors = says(&text).replace("hp.yml:", "");
        let errors = errors.replace("groups[0].relabel_configs[0]", "");
        assert_eq!(errors, said, "{rule}");
    }
}

#[test]
fn patterns_that_prometheus_refuses_are_refused() {
    assert_eq!(
        says(
            "groups: [{name: a, file_sd_configs: [{files: ['*/a.yml', a.txt, '[a.yml', x.json], refresh_interval: 5}, {}, {files: []}, a.yml]}]"
        ),
        "hp.yml:1:47: groups[0].file_sd_configs[0].files[0]: invalid pattern \"*/a.yml\": only the last part of the path can have *\n\
         hp.yml:1:58: groups[0].file_sd_configs[0].files[1]: invalid file name \"a.txt\": expected one that ends with .json, .yml or .yaml\n\
         hp.yml:1:65: groups[0].file_sd_configs[0].files[2]: invalid pattern \"[a.yml\": invalid range pattern\n\
         hp.yml:1:102: groups[0].file_sd_configs[0].refresh_interval: missing unit in \"5\": write 5s or 5ms\n\
         hp.yml:1:106: groups[0].file_sd_configs[1].files: missing; write a list such as [targets/*.yml]\n\
         hp.yml:1:118: groups[0].file_sd_configs[2].files: missing; write a list such as [targets/*.yml]\n\
         hp.yml:1:123: groups[0].file_sd_configs[3]: expected KEY: VALUE, such as files: .., found a single value"
    );
    let config = read("groups: [{name: a, file_sd_configs: [{files: [/x/a-*.yaml]}]}]").unwrap();
    assert_eq!(config.sources[0].lists.to_string(), "/x/a-*.yaml");
}

#[test]
fn rules_that_prometheus_accepts_work() {
    for (rule, expected) in [
        ("{target_label: a, replacement: null}", "b={y}"),
        ("{source_labels: [a, a], separator: , target_label: b}", "a=x.1 b=x.1x.1"),
        ("{source_labels: [c], regex: ~, action: keep}", "a=x.1 b={y}"),
        ("{action: labeldrop, regex: a, source_labels: , target_label: , modulus: 0}", "b={y}"),
        (r"{source_labels: [a], regex: '\Qx.\E(1)', target_label: a}", "a=1 b={y}"),
        ("{source_labels: [b], regex: '{(.*)}', target_label: b}", "a=x.1 b=y"),
    ] {
        let (_folder, config) = folder(
            &format!("relabel_configs: [{rule}], file_sd_configs: [{{files: [t/a.yml]}}]"),
            &[("a.yml", "- {targets: [192.0.2.1], labels: {a: x.1, b: '{y}'}}")],
        );
        let found = targets(&fleet(config).unwrap());
        assert_eq!(found, [format!("192.0.2.1 {expected} 5")], "{rule}");
    }
}
