//! Lists as inventories and generators write them: with invalid entries, with aliases, and large.

use std::sync::Arc;

use serde_json::json;

use super::{
    files::{fleet, folder, targets},
    read,
};

/// Returns the targets of a group with this list, and why entries are skipped.
pub(super) fn listed(
    group: &str,
    name: &str,
    list: &str,
) -> Result<(Vec<String>, Vec<String>), String> {
    let group = format!("file_sd_configs: [{{files: [t/{name}]}}], {group}");
    let (folder, config) = folder(&group, &[(name, list)]);
    let file = folder.path().join("t").join(name);
    let source = &config.sources[0];
    let listing = source.read(name.as_ref(), &source.text(&file));
    let skipped = listing.map_err(|errors| errors.to_string())?.skipped;
    Ok((targets(&fleet(config)?), skipped.reasons))
}

const NAMED: &str = "relabel_configs: [{source_labels: [__name], target_label: target}]";

#[test]
fn invalid_entry_is_skipped_and_named() {
    for (item, reason) in [
        (json!({"targets": ["patch panel"]}), "[1].targets[0]: invalid host name \"patch panel\""),
        (json!({"targets": [""]}), "[1].targets[0]: "),
        (json!({"targets": ["192.0.2.4/24"]}), "192.0.2.4/24 has host bits set"),
        (json!({"targets": ["2001:db8::/64"]}), "and a monitor takes 1048576"),
        (json!({"targets": [null]}), "[1].targets[0]: expected a single value"),
        (json!({"targets": ["x".repeat(100_000)]}), "at most 253 in total"),
        (json!({"targets": "192.0.2.4"}), "[1].targets: expected a list"),
        (json!({"targets": null}), "[1]: no targets"),
        (json!({"hosts": ["192.0.2.4"]}), "[1].hosts: unknown key"),
        (json!("192.0.2.4"), "[1]: expected KEY: VALUE"),
    ] {
        let list = json!([{"targets": ["192.0.2.1"]}, item, {"targets": [" 192.0.2.2 "]}]);
        for (group, name) in [("", "a.json"), ("", "a.yml"), (NAMED, "a.json")] {
            let (targets, skipped) = listed(group, name, &list.to_string()).unwrap();
            assert_eq!(targets, ["192.0.2.1 5", "192.0.2.2 5"], "{reason}");
            assert_eq!(skipped.len(), 1, "{skipped:?}");
            let said = &skipped[0];
            let has_place = said.starts_with(&format!("{name}:1:"));
            assert!(has_place && said.contains(reason) && said.len() < 3000, "{said}");
        }
    }
}

#[test]
fn invalid_label_costs_no_target() {
    let labels =
        json!({"a-b": "x", "dc": "x", "esc": "\u{1b}", "note": "two\r\nlines\n", "tags": []});
    let list = json!([{"targets": ["192.0.2.1"], "labels": labels}]).to_string();
    for rules in ["", NAMED] {
        let group = format!("labels: {{dc: ams}}, {rules}");
        let (targets, skipped) = listed(&group, "a.json", &list).unwrap();
        assert_eq!(targets, ["192.0.2.1 note=two lines 5"]);
        assert_eq!(skipped.len(), 4, "{skipped:?}");
    }
}

#[test]
fn name_with_services_belongs_to_its_first_host() {
    let list = "- {targets: [192.0.2.1, 192.0.2.2], labels: {__name: web}}";
    let (targets, skipped) = listed(&format!("services: [sql], {NAMED}"), "a.yml", list).unwrap();
    assert_eq!(targets, ["web 5"]);
    assert!(skipped.concat().contains("192.0.2.2 is not probed"));
}

#[test]
fn namesake_with_services_in_one_list_is_reported_only_as_skipped() {
    let list = "- {targets: [192.0.2.1, 192.0.2.2], labels: {__name: web}}";
    let group = format!("file_sd_configs: [{{files: [t/a.yml]}}], services: [sql], {NAMED}");
    let (_folder, mut config) = folder(&group, &[("a.yml", list)]);
    let lists = config.read_lists(false).unwrap();
    assert_eq!(lists[0].skipped, 1);
    assert_eq!(config.find_duplicate_names(&lists).concat(), "");
}

#[test]
fn hosts_with_one_name_get_distinct_names() {
    let list = "
- {targets: ['192.0.2.1/32', '192.0.2.1', '192.0.2.2'], labels: {__name: web}}
- {targets: ['2001:db8::1/128'], labels: {__name: db}}
- {targets: [198.51.100.0/31], labels: {__name: rack}}";
    let (targets, skipped) = listed(NAMED, "a.yml", list).unwrap();
    assert_eq!(targets, ["web@192.0.2.1 5", "web@192.0.2.2 5", "db 5"]);
    assert_eq!(
        skipped,
        [
            "a.yml:4:14: [2].targets[0]: 198.51.100.0/31 is a network, and its hosts are named by their addresses; remove name"
        ]
    );
}

#[test]
fn each_target_with_contradicting_overrides_is_skipped() {
    let group =
        "overrides: [{match: 192.0.2.0/30, interval: 2s}, {match: 192.0.2.0/29, timeout: 3s}]";
    let list = "- targets: [192.0.2.1, 192.0.2.2, 192.0.2.5]";
    let (targets, skipped) = listed(group, "a.yml", list).unwrap();
    assert_eq!((targets, skipped.len()), (vec!["192.0.2.5 5".into()], 2));
}

#[test]
fn list_with_only_invalid_targets_is_an_error() {
    let list = "- hosts: [192.0.2.1]\n- targets: [a b]";
    assert_eq!(listed("", "a.yml", list).unwrap_err().lines().count(), 2);
    let rules = "relabel_configs: [{source_labels: [__address__], regex: web, action: drop}]";
    let (targets, skipped) = listed(rules, "a.yml", "- targets: [web, a b]").unwrap();
    assert_eq!((targets.len(), skipped.len()), (0, 1));
}

#[test]
fn list_with_a_syntax_error_has_no_partial_result() {
    for end in ["- targets: [192.0.2.2", "---\n- targets: [192.0.2.2]", "x: y"] {
        let said = listed("", "a.yml", &format!("- targets: [192.0.2.1]\n{end}"));
        assert_eq!(said.unwrap_err().lines().count(), 1, "{end}");
    }
}

#[test]
fn comments_aliases_and_empty_labels_are_valid_yaml() {
    let comments = "# a line\n".repeat(100);
    let mut list = format!(
        "{comments}-\n{comments}  targets:\n{comments}  - web\n  labels: &same {{dc: ams}}\n"
    );
    list.extend((0..11_000).map(|n| {
        format!(
            "- {{targets: [a{n}], labels: *same}}\n- {{targets: [b{n}], labels: {{<<: *same}}}}\n"
        )
    }));
    list += "- labels:\n  targets: [db]\n";
    let (targets, skipped) = listed("", "a.yml", &list).unwrap();
    assert_eq!((targets.len(), skipped.len()), (22_002, 0));
    assert_eq!(targets[21_999..], ["a10999 dc=ams 5", "b10999 dc=ams 5", "db 5"]);
    read(&format!("groups:\n{comments}- name: a\n  labels:\n  targets:\n{comments}  - web"))
        .unwrap();
}

#[test]
fn label_can_be_a_block_of_text() {
    for style in [">", "|"] {
        let text = format!(
            "groups:\n- name: a\n  targets: []\n  labels:\n    note: {style}\n      some\n      words\n"
        );
        assert_eq!(&*read(&text).unwrap().groups[0].labels[0].1, "some words");
    }
}

#[test]
fn rules_that_multiply_labels_are_refused() {
    let double = |n| format!("{{action: labelmap, replacement: 'x{n}_$1'}},");
    let sources = "a,".repeat(5000);
    let references = "$1".repeat(5000);
    for rules in [
        "{source_labels: [a, a], target_label: a},".repeat(40),
        "{source_labels: [a], replacement: $1$1, target_label: a},".repeat(40),
        (0..40).map(double).collect(),
        format!("{{source_labels: [{sources}], replacement: '{references}', target_label: a}}"),
    ] {
        let list = "- {targets: [web], labels: {a: x}}";
        let said = listed(&format!("relabel_configs: [{rules}]"), "a.yml", list).unwrap_err();
        assert!(said.starts_with("a.yml:1:14: [0].targets[0]: relabel_configs["), "{said}");
        assert!(said.contains("larger than 65536 bytes"), "{said}");
    }
}

#[test]
fn large_list_with_labels_is_read_and_shares_their_texts() {
    const COUNT: usize = 1 << 18;
    let item = |n: usize| {
        let address = format!("10.{}.{}.{}", n >> 16, (n >> 8) & 255, n & 255);
        let labels = format!(r#""dc":"a","rack":"r{}","os":"b","env":"c","serial":"{n}""#, n / 40);
        format!(r#"{{"targets":["{address}"],"labels":{{{labels}}}}}"#)
    };
    let list = format!("[{}]", (0..COUNT).map(item).collect::<Vec<_>>().join(","));
    let (_folder, config) = folder("file_sd_configs: [{files: [t/a.json]}]", &[("a.json", &list)]);
    let fleet = fleet(config).unwrap();
    assert_eq!((fleet.len(), fleet.labels.len()), (COUNT, COUNT));
    let [first, last] = [0, COUNT - 1].map(|set| &fleet.labels[set][0].1);
    assert!(Arc::ptr_eq(first, last));
}

#[test]
fn urls_with_the_same_digest_are_all_probed() {
    let urls: Vec<_> = (0..1_000).map(|id| format!("http://192.0.2.1/p?id={id}")).collect();
    let list = |urls: &[String]| json!([{"targets": urls}]).to_string();
    let (one_list, skipped) = listed("probe: http", "a.json", &list(&urls)).unwrap();
    assert_eq!((one_list.len(), skipped.len()), (1_000, 0));
    assert!(one_list[130].starts_with("http://192.0.2.1/p?redacted-28e8 "));
    let is_longer = |name: &&String| name.len() > one_list[130].len();
    assert_eq!(one_list.iter().filter(is_longer).count(), 13);

    let configured = |urls: Vec<&String>| {
        let (_folder, config) = folder(&format!("probe: http, targets: {}", json!(urls)), &[]);
        targets(&fleet(config).unwrap())
    };
    let forward = configured(urls.iter().collect());
    assert_eq!(forward.iter().filter(is_longer).count(), 26);
    assert!(configured(urls.iter().rev().collect()).iter().rev().eq(&forward));

    let group = format!(
        "probe: http, targets: {}, file_sd_configs: [{{files: [t/*.json]}}]",
        json!(urls[..600])
    );
    let lists = [("a.json", &*list(&urls[100..500])), ("b.json", &list(&urls))];
    let (_folder, config) = folder(&group, &lists);
    let mixed = targets(&fleet(config).unwrap());
    assert_eq!(mixed.len(), 1_000);
    for (name, (listed, configured)) in mixed.iter().zip(one_list.iter().zip(&forward)) {
        assert!(name == listed || name == configured, "{name}");
    }
}

#[test]
fn second_page_with_one_name_is_reported() {
    let group = format!("probe: http, {NAMED}");
    let list = |urls: &[&str]| json!([{"targets": urls, "labels": {"__name": "shop"}}]).to_string();
    let login = "http://192.0.2.1:81/login";
    for second in ["http://192.0.2.1:81/cart?sesame", "https://192.0.2.1:81/login"] {
        let (probed, skipped) = listed(&group, "a.json", &list(&[login, login, second])).unwrap();
        assert_eq!((probed.len(), skipped.len()), (1, 1), "{skipped:?}");
        assert!(skipped[0].contains("is not probed") && !skipped[0].contains("sesame"));

        let group = format!("file_sd_configs: [{{files: [t/*.json]}}], {group}");
        let lists = [("a.json", &*list(&[login])), ("b.json", &list(&[second]))];
        let (_folder, mut config) = folder(&group, &lists);
        let lists = config.read_lists(false).unwrap();
        let problems = config.find_duplicate_names(&lists).concat();
        assert!(problems.contains("b.json: duplicate name shop"), "{problems}");
    }
}

#[test]
fn addresses_of_the_other_family_are_named_but_are_no_error() {
    let (folder, config) = folder(
        "source_address: 192.0.2.9, file_sd_configs: [{files: [t/a.yml]}]",
        &[("a.yml", "- targets: [192.0.2.1, '2001:db8::1', '2001:db8::2']")],
    );
    let source = &config.sources[0];
    let text = source.text(&folder.path().join("t/a.yml"));
    let skipped = source.read("a.yml".as_ref(), &text).unwrap().skipped;
    assert!(skipped.other_family.unwrap().contains("skips 2001:db8::1 and 1 more"));
    assert_eq!(skipped.count, 0);
}
