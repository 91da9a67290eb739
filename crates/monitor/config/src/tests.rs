mod beats;
mod clusters;
mod encodings;
mod files;
mod limits;
mod lists;
mod mappings;
mod namesakes;
mod patches;
mod probes;
mod secrets;
mod settings;
mod topology;
mod transmit;

use std::{
    fs,
    time::{Duration, Instant},
};

use heartprobe_verdicts::verdict::Policy;
use probe_common::index::ClassIndex;
use proptest::prelude::*;

use super::*;

/// Reads a configuration that has no key files.
pub(super) fn read(text: &str) -> Result<Config, String> {
    testing::read(text, &[])
}

/// Returns what is said about a wrong configuration.
#[track_caller]
pub(super) fn says(text: &str) -> String {
    read(text).expect_err("it should be refused")
}

/// Returns the labels of all targets.
fn labels(mut config: Config) -> Vec<String> {
    let fleet = config.take_fleet(|_| None);
    fleet.iter().map(|(_, target)| target.label().to_string()).collect()
}

const DESIGN: &str = r#"
defaults: {interval: 5s, timeout: 1s, late_after: 250ms, critical_after: 2, dead_after: 3, up_after: 1}
groups:
  - name: web
    interval: 1s                          # any key of defaults
    labels: {dc: ams, rack: 007, ratio: 1.10, spare: off}
    targets: [192.0.2.10, "web-2.example.org:4862", 198.51.100.0/29, "[2001:db8::7]:4863"]
    overrides: [{match: 192.0.2.10, late_after: 50ms}]
"#;

#[test]
fn key_is_missed_only_for_signed_messages() {
    let list = "file_sd_configs: [{files: [hosts.json]}]";
    for (group, lacks_key) in [
        ("targets: [192.0.2.1]".to_owned(), true),
        ("probe: icmp, targets: [192.0.2.1]".to_owned(), false),
        ("probe: icmp, services: [db], targets: [192.0.2.1]".to_owned(), true),
        (list.to_owned(), true),
        (format!("probe: tcp, port: 22, {list}"), false),
        (
            format!("probe: icmp, {list}, overrides: [{{match: 192.0.2.1, probe: heartprobe}}]"),
            true,
        ),
    ] {
        let config = read(&format!("groups: [{{name: a, {group}}}]")).unwrap();
        assert_eq!(config.lacks_key(), lacks_key, "{group}");
    }
}

#[test]
fn services_need_a_key_or_the_word_none() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("heartprobe.yml");
    fs::write(folder.path().join("key"), "1".repeat(32)).unwrap();
    let errors = |text: String| {
        fs::write(&file, text).unwrap();
        load(&file, &[]).err().map(|errors| errors.to_string())
    };
    let list = "file_sd_configs: [{files: [hosts.json]}]";
    let with_services = "overrides: [{match: 192.0.2.1, services: [db]}]";
    for (top, group, is_refused) in [
        ("", "targets: [192.0.2.1]".to_owned(), false),
        ("", format!("services: [], {list}, overrides: [{{match: a, interval: 9s}}]"), false),
        ("", "services: [db], targets: [192.0.2.1]".to_owned(), true),
        ("", format!("targets: [192.0.2.1], {with_services}"), true),
        ("", format!("{list}, {with_services}"), true),
        ("defaults: {services: [db]}", list.to_owned(), true),
        ("services: {auto: on}", "targets: [192.0.2.1]".to_owned(), true),
    ] {
        let config = format!("{top}\ngroups: [{{name: a, {group}}}]\n");
        let error = errors(config.clone());
        assert_eq!(error.is_some(), is_refused, "{config}{error:?}");
        assert!(error.is_none_or(|error| error.contains("heartprobe keygen --out")));
        assert_eq!(errors(format!("{config}keys: none")), None);
        assert_eq!(errors(format!("{config}keys: {{current: key}}")), None);
    }
    let key = "0123456789abcdef0123456789abcdef";
    let error = errors(format!("keys: {key}\ngroups: [{{name: a, {list}}}]")).unwrap();
    assert!(error.contains("expected {current: FILE}") && !error.contains(key), "{error}");
}

#[test]
fn complete_example_is_read() {
    let config = read(DESIGN).unwrap();
    assert_eq!(config.xdp, Some(HookChoice::Auto));
    assert!(!config.keyed && config.keys == [Key::default(); 2]);
    let texts = [("dc", "ams"), ("rack", "007"), ("ratio", "1.10"), ("spare", "off")];
    assert_eq!(
        *config.groups[0].labels,
        texts.map(|(name, value)| (name.into(), value.into())),
        "labels are texts, whatever YAML takes them for"
    );
    assert_eq!(config.classes.len(), 2);
    assert_eq!(config.classes[0].late_after, Duration::from_millis(50));
    assert_eq!(config.classes[1].late_after, Duration::from_millis(250));
    assert_eq!(config.classes[1].interval, Duration::from_secs(1));
    assert_eq!(config.classes[1].policy, Policy::default());
    assert_eq!(config.targets[0].class, ClassIndex(0));
    assert!(config.targets[1..].iter().all(|target| target.class == ClassIndex(1)));
    let names: Vec<_> = config.names(&config.targets).collect();
    let place = Place { line: 7, column: 27 };
    assert_eq!(names, [("web-2.example.org", place)]);
    assert_eq!(
        labels(config),
        [
            "192.0.2.10",
            "web-2.example.org",
            "198.51.100.1",
            "198.51.100.2",
            "198.51.100.3",
            "198.51.100.4",
            "198.51.100.5",
            "198.51.100.6",
            "[2001:db8::7]:4863",
        ]
    );
}

#[test]
fn labels_are_texts() {
    let config = read(
        "groups: [{name: a, port: 7, targets: [Web.Example.org, 192.0.2.1, '192.0.2.2:4862', '2001:0DB8::1', '[2001:db8::2]']}]",
    )
    .unwrap();
    let named: Vec<_> = config.targets.iter().map(|t| t.name.is_some()).collect();
    assert_eq!(named, [true, false, false, true, false]);
    assert_eq!(config.names(&config.targets).next().unwrap().0, "web.example.org");
    let shown =
        ["Web.Example.org:7", "192.0.2.1:7", "192.0.2.2", "[2001:0DB8::1]:7", "[2001:db8::2]:7"];
    assert_eq!(labels(config), shown);
}

#[test]
fn probe_kind_is_read() {
    let config = read(
        "defaults: {port: 7, witnesses: 2}
groups:
- {name: routers, probe: icmp, targets: [192.0.2.1, a.example]}
- {name: hosts, targets: [192.0.2.1], overrides: [{match: 192.0.2.1, probe: heartprobe}]}",
    )
    .unwrap();
    let of_classes: Vec<_> =
        config.classes.iter().map(|class| (class.probe, class.witnesses)).collect();
    assert_eq!(of_classes, [(Probe::Icmp, 0), (Probe::Heartprobe, 2)]);
    assert_eq!(labels(config), ["192.0.2.1", "a.example", "192.0.2.1:7"]);
    assert_eq!(
        says(
            "groups:
- {name: a, probe: icmp, port: 7, targets: ['192.0.2.1:7']}
- {name: b, probe: icmp, targets: [{address: 192.0.2.1, port: 7}], overrides: [{match: 192.0.2.1, witnesses: 1}]}"
        ),
        "hp.yml:2:32: groups[0].port: has no effect with this probe, which uses no reflector of heartprobe; remove it\n\
         hp.yml:2:45: groups[0].targets[0]: 192.0.2.1:7 has port 7, but ICMP has no ports; remove it\n\
         hp.yml:3:36: groups[1].targets[0]: 192.0.2.1 has port 7, but ICMP has no ports; remove it\n\
         hp.yml:3:110: groups[1].overrides[0].witnesses: has no effect with this probe, which uses no reflector of heartprobe; remove it"
    );
}

#[test]
fn parents_are_read_and_never_the_target_itself() {
    let config = read(
        "groups:
- {name: core, targets: [192.0.2.1]}
- {name: web, parents: [core/192.0.2.1], targets: [192.0.2.2], overrides: [{match: 192.0.2.2, parents: []}]}",
    );
    assert!(config.unwrap().classes[1].parents.is_empty());
    assert_eq!(
        says(
            "groups:
- {name: a, parents: [b/192.0.2.2], targets: [192.0.2.1]}
- {name: b, parents: [a/192.0.2.1], targets: [192.0.2.2]}
- {name: c, parents: [c/192.0.2.9, c], targets: [192.0.2.3]}"
        ),
        "hp.yml:2:47: parents: a/192.0.2.1 is its own parent\n\
         hp.yml:3:47: parents: b/192.0.2.2 is its own parent\n\
         hp.yml:4:36: groups[2].parents[1]: invalid parent \"c\": expected GROUP/TARGET\n\
         hp.yml:4:50: parents: c/192.0.2.9 is not configured"
    );
}

#[test]
fn names_are_resolved_when_the_fleet_is_made() {
    let mut config = read("groups: [{name: a, targets: [a.example:9, b.example]}]").unwrap();
    let fleet = config.take_fleet(|name| (name == "a.example").then_some([192, 0, 2, 1].into()));
    let addresses: Vec<_> = fleet.iter().map(|(_, target)| target.address).collect();
    assert_eq!(addresses, [Some(([192, 0, 2, 1], 9).into()), None]);
}

#[test]
fn unknown_keys_are_refused() {
    assert_eq!(
        says("groups: [{name: a, intervall: 1s, targets: []}]\ninterval: 5s\nzzz: 1"),
        "hp.yml:1:20: groups[0].intervall: unknown key; did you mean interval?\n\
         hp.yml:2:1: interval: unknown key; interval belongs under defaults or under a group\n\
         hp.yml:3:1: zzz: unknown key; the keys here are groups, keys, engine, probers, pumps, source_ports, source_port, dscp, xdp, interfaces, trace, services, cluster, metrics, defaults, topology, incidents, maintenance"
    );
}

#[test]
fn duplicates_name_both_places() {
    assert_eq!(
        says(
            "groups:\n- name: a\n  targets:\n  - 192.0.2.0/29\n  - 192.0.2.1\n  - a.example\n  - A.example:4862\n  - 192.0.2.2:4863\n  - 192.0.2.0/30"
        ),
        "hp.yml:5:5: groups[0].targets[1]: duplicate target 192.0.2.1: already defined at hp.yml:4:5\n\
         hp.yml:7:5: groups[0].targets[3]: duplicate target A.example: already defined at hp.yml:6:5\n\
         hp.yml:9:5: groups[0].targets[5]: duplicate target 192.0.2.1 and 1 more: already defined at hp.yml:4:5"
    );
    assert_eq!(
        says("groups: [{name: a, targets: [a.example, a.example.]}]"),
        "hp.yml:1:41: groups[0].targets[1]: duplicate target a.example.: already defined at hp.yml:1:30"
    );
    assert_eq!(
        says(
            "groups: [{name: a, targets: [{name: a., address: 192.0.2.1}, {name: a, address: 192.0.2.2}]}]"
        ),
        "hp.yml:1:62: groups[0].targets[1]: duplicate target a: already defined at hp.yml:1:30",
        "beats do not tell these from each other"
    );
    assert_eq!(
        says("groups: [{name: a, targets: [192.0.2.1, {name: 192.0.2.1, address: 192.0.2.2}]}]"),
        "hp.yml:1:41: groups[0].targets[1]: duplicate target 192.0.2.1: already defined at hp.yml:1:30"
    );
    let two = "groups: [{name: a, targets: [192.0.2.1]}, {name: b, targets: [192.0.2.1]}]";
    assert_eq!(read(two).unwrap().targets.len(), 2, "of two groups");
}

#[test]
fn many_problems_are_found_fast_and_reported_in_part() {
    let start = Instant::now();
    let targets = "192.0.2.1, ".repeat(100_000);
    let said = says(&format!("groups: [{{name: a, targets: [{targets}]}}]"));
    let lines: Vec<&str> = said.lines().collect();
    assert_eq!(lines.len(), 101);
    assert!(lines[0].starts_with("hp.yml:1:41: groups[0].targets[1]: duplicate target"));
    assert!(lines[99].contains("groups[0].targets[100]:"));
    assert_eq!(lines[100], "hp.yml: there are more problems; these are the first 100");
    // Unoptimised code on a busy machine: this finds only what grows with the square.
    let elapsed = start.elapsed();
    assert!(elapsed < Duration::from_mins(1), "{elapsed:?}");
}

#[test]
fn invisible_characters_are_refused() {
    assert_eq!(
        says(
            "groups:\n- {name: \"a\\nb\", labels: {x: \"\\e[2J\"}, services: [\"w\\tb\"], targets: [\"a\\r\"]}"
        ),
        "hp.yml:2:10: groups[0].name: invisible characters such as line breaks are not allowed\n\
         hp.yml:2:30: groups[0].labels.x: invisible characters such as line breaks are not allowed\n\
         hp.yml:2:51: groups[0].services[0]: invisible characters such as line breaks are not allowed\n\
         hp.yml:2:70: groups[0].targets[0]: invalid host name \"a\\r\": '\\r' is not allowed"
    );
    assert!(says("groups: []\n\"\\e[2J\": 1").contains("\\u{1b}[2J: unknown key"));
    assert_eq!(
        says("groups: [{name: a, targets: [{name: \"web\\u202e1\", address: 192.0.2.1}]}]"),
        "hp.yml:1:37: groups[0].targets[0].name: invisible characters such as line breaks are not allowed"
    );
}

#[test]
fn invalid_targets_are_refused() {
    assert_eq!(
        says("groups: [{name: a, targets: [192.0.2.7/24, 192.0.2.0/33, 10.0.0.0/8, [x], null]}]"),
        "hp.yml:1:30: groups[0].targets[0]: 192.0.2.7/24 has host bits set; write 192.0.2.0/24 for the network or 192.0.2.7 for the host\n\
         hp.yml:1:44: groups[0].targets[1]: invalid prefix length \"33\": expected 0 to 32, as in 192.0.2.0/32\n\
         hp.yml:1:58: groups[0].targets[2]: 10.0.0.0/8 has 16777214 targets; with the 0 before it, that exceeds the limit of 1048576 targets per monitor\n\
         hp.yml:1:70: groups[0].targets[3]: expected a single value, found a list\n\
         hp.yml:1:75: groups[0].targets[4]: expected a single value, found nothing"
    );
}

#[test]
fn key_files_are_read_or_refused() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("hp.yml");
    let groups = "groups: [{name: a, targets: []}]";
    fs::write(folder.path().join("key"), "000102030405060708090a0b0c0d0e0f\n").unwrap();
    fs::write(folder.path().join("bad"), "nonsense").unwrap();

    fs::write(&file, format!("keys: {{current: key}}\n{groups}")).unwrap();
    let config = load(&file, &[]).unwrap();
    let key = Key::from_bytes(std::array::from_fn(|i| i as u8));
    assert!(config.keyed && config.keys == [key; 2]);

    fs::write(&file, format!("keys: {{current: bad, previous: none}}\n{groups}")).unwrap();
    let said = load(&file, &[]).unwrap_err().to_string();
    let said = said.replace(folder.path().to_str().unwrap(), "DIR");
    assert_eq!(
        said,
        "DIR/hp.yml:1:17: keys.current: DIR/bad: expected a key of 32 hex digits, found 8 characters, 2 of them hex digits; create one with: heartprobe keygen --out FILE\n\
         DIR/hp.yml:1:32: keys.previous: there is no such file; write the name of a file that holds the secret, not the secret itself"
    );
    assert_eq!(
        says(&format!("keys: {{previous: key}}\n{groups}")).lines().count(),
        2,
        "unreadable, and no current one"
    );
}

#[test]
fn missing_file_is_named() {
    let said = load(path::Path::new("/nonexistent/hp.yml"), &[]).unwrap_err();
    assert_eq!(
        said.to_string(),
        "/nonexistent/hp.yml: cannot read the configuration: No such file or directory (os error 2); create one with: heartprobe init --config.file /nonexistent/hp.yml"
    );
}

#[test]
fn endless_file_is_refused() {
    let said = heartprobe_os::files::read(path::Path::new("/dev/zero"), 1 << 20).unwrap_err();
    assert_eq!(said.to_string(), "it is larger than 1 MiB");
}

#[test]
fn overrides_change_matching_targets() {
    assert_eq!(
        says(
            "groups: [{name: a, targets: [192.0.2.1, 'b.example:9'], overrides: [{match: 192.0.2.2}, {match: 'b.example:9'}, {port: 9}, x, {match: b.example}, {match: c.example}]}]"
        ),
        "hp.yml:1:77: groups[0].overrides[0].match: 192.0.2.2 matches no target of the group\n\
         hp.yml:1:97: groups[0].overrides[1].match: \"b.example:9\" has a port, but an override applies to every port of a host; remove :9\n\
         hp.yml:1:113: groups[0].overrides[2].match: missing; write the address, name or network that it is for\n\
         hp.yml:1:124: groups[0].overrides[3]: expected KEY: VALUE, such as match: .., found a single value\n\
         hp.yml:1:155: groups[0].overrides[5].match: c.example matches no target of the group"
    );
    let config = read(
        "groups: [{name: a, targets: [192.0.2.0/30, b.example], overrides: [{match: 192.0.2.1, up_after: 3, port: 9}, {match: 192.0.2.0/24, up_after: 2}, {match: B.example, up_after: 2}]}]",
    )
    .unwrap();
    let seen: Vec<_> = config
        .targets
        .iter()
        .map(|t| (config.classes[t.class.get()].policy.up_after, t.port))
        .collect();
    assert_eq!(seen, [(2, 9), (2, 4862), (2, 4862)], "later ones win, key by key");
    assert_eq!(config.classes.len(), 1, "what is alike is one class");
}

#[test]
fn overrides_match_the_names_of_targets() {
    let config = read(
        "groups: [{name: a, targets: [{name: cache-0, address: 192.0.2.1}, {name: Core switch, address: b.example}], overrides: [{match: cache-0, up_after: 2}, {match: b.example, up_after: 3}, {match: core switch, dead_after: 9}]}]",
    )
    .unwrap();
    let policies = config.targets.iter().map(|target| config.classes[target.class.get()].policy);
    let seen: Vec<_> = policies.map(|it| (it.up_after, it.dead_after)).collect();
    assert_eq!(seen, [(2, 3), (3, 9)]);
    assert_eq!(
        says(
            "groups: [{name: a, targets: [192.0.2.1], overrides: [{match: 192.0.2.300}, {match: Core switch}]}]"
        ),
        "hp.yml:1:62: groups[0].overrides[0].match: invalid IPv4 address \"192.0.2.300\": expected four numbers from 0 to 255\n\
         hp.yml:1:84: groups[0].overrides[1].match: Core switch matches no target of the group"
    );
}

#[test]
fn groups_are_read_or_refused() {
    let missing = "groups: missing; a configuration needs at least one group of targets";
    assert_eq!(says(""), format!("hp.yml:1:1: {missing}"));
    assert_eq!(says("engine: socket"), format!("hp.yml:1:1: {missing}"));
    assert_eq!(says("groups: []"), "hp.yml:1:9: groups: expected at least one group");
    assert_eq!(
        says(
            "groups:\n- {name: a, targets: []}\n- {name: a, targets: []}\n- {targets: []}\n- {name: ''}\n- x"
        ),
        "hp.yml:3:10: groups[1].name: duplicate group \"a\": already defined at hp.yml:2:10; merge them or choose another name\n\
         hp.yml:4:3: groups[2].name: missing; a group needs a name\n\
         hp.yml:5:3: groups[3].targets: missing; write a list of addresses, names and networks\n\
         hp.yml:5:10: groups[3].name: empty; a group needs a name\n\
         hp.yml:6:3: groups[4]: expected KEY: VALUE, such as name: .., found a single value"
    );
}

#[test]
fn label_names_are_checked() {
    assert_eq!(
        says("groups: [{name: a, labels: {group: x, 9x: y, __z: 1, ok: null}, targets: []}]"),
        "hp.yml:1:29: groups[0].labels.group: label group is reserved; choose another name\n\
         hp.yml:1:39: groups[0].labels.9x: invalid label name: expected letters, digits and _, not starting with a digit\n\
         hp.yml:1:46: groups[0].labels.__z: label __z is reserved; choose another name\n\
         hp.yml:1:58: groups[0].labels.ok: expected a single value, found nothing"
    );
}

#[test]
fn switches_accept_on_off_true_and_false() {
    for [on, off] in [["on", "off"], ["true", "false"]] {
        let config = read(&format!(
            "xdp: {off}\nservices: {{auto: {on}}}\ndefaults: {{pings: {off}, confirm_interval: {off}, witnesses: {off}}}\n\
             groups: [{{name: a, targets: [192.0.2.1]}}, {{name: b, pings: {on}, targets: [192.0.2.1]}}]"
        ))
        .unwrap();
        assert_eq!(config.xdp, None);
        assert!(config.beats.adopt > 0);
        let classes = config.classes.iter();
        let read = classes.map(|c| (c.pinged, c.confirm_interval, c.witnesses));
        let read: Vec<_> = read.collect();
        assert_eq!(read, [(false, None, 0), (true, None, 0)]);
    }
}

#[test]
fn detail_of_series_is_read_or_refused() {
    let groups = "groups: [{name: a, targets: [192.0.2.1]}]";
    let detail = |text: &str| read(&format!("{text}\n{groups}")).unwrap().detail();
    assert_eq!(detail(""), Detail::All);
    assert_eq!(detail("metrics: {detail: groups}"), Detail::Groups);
    let block = "groups: [{name: a, targets: [10.0.0.0/15]}]";
    assert_eq!(read(block).unwrap().detail(), Detail::Exceptions);
    assert_eq!(
        says(&format!("metrics: {{detail: none, deatil: all}}\n{groups}")),
        "hp.yml:1:19: metrics.detail: unknown value \"none\"; expected one of all, exceptions, groups\n\
         hp.yml:1:25: metrics.deatil: unknown key; did you mean detail?"
    );
}

#[test]
fn syntax_error_is_reported_alone() {
    for text in ["groups: [", "a: 1\na: 2", "groups:\n\t- x", "a: 1\n---\nb: 2"] {
        let said = says(text);
        assert!(said.starts_with("hp.yml:"), "{said}");
        assert_eq!(said.lines().count(), 1, "{said}");
        assert!(!said.contains(" at line"), "{said}");
        assert!(!said.contains("Options"), "{said}");
    }
    let mut problems = Problems::new(path::Path::new("hp.yml"));
    assert!(parse(b"a: 1\nb: \xff", path::Path::new(""), &[], &mut problems).is_none());
    assert_eq!(
        problems.into_errors().to_string(),
        "hp.yml:2:1: this line is not UTF-8; save the file as UTF-8"
    );
}

#[test]
fn million_targets_are_read_fast() {
    let start = Instant::now();
    let config = read("groups: [{name: a, targets: [10.0.0.0/12, 192.0.2.1, 192.0.2.2], overrides: [{match: 10.1.0.0/16, up_after: 2}]}]").unwrap();
    let elapsed = start.elapsed();
    assert_eq!(config.targets.len(), budget::MOST_TARGETS);
    let ends = [0, (1 << 20) - 3].map(|number: usize| config.targets[number].host.clone());
    let expected = [[10, 0, 0, 1], [10, 15, 255, 254]].map(|ip| TargetHost::Ip(ip.into()));
    assert_eq!(ends, expected);
    let strict = config.targets.iter().filter(|t| t.class == ClassIndex(1)).count();
    assert_eq!(strict, 1 << 16);
    // Unoptimised code on a busy machine: this finds only what grows with the square.
    assert!(elapsed < Duration::from_secs(30), "{elapsed:?}");
    let one_more =
        "groups: [{name: a, targets: [10.0.0.0/12, 192.0.2.1, 192.0.2.2, 192.0.2.3, 192.0.2.4]}]";
    assert_eq!(
        says(one_more),
        "hp.yml:1:65: groups[0].targets[3]: 192.0.2.3 has 1 target; with the 1048576 before it, that exceeds the limit of 1048576 targets per monitor"
    );
}

proptest! {
    #[test]
    fn any_bytes_are_read_without_panic(text: Vec<u8>) {
        let mut problems = Problems::new(path::Path::new("hp.yml"));
        let config = parse(&text, path::Path::new(""), &[], &mut problems);
        prop_assert!(config.is_none() || problems.len() > 0);
    }

    #[test]
    fn any_yaml_is_read_without_panic(text in "(groups|name|targets|overrides|match|port|interval|keys|[-:{}\\[\\], \n&*!'\"0-9s./]|<<){0,60}") {
        let _ = read(&text);
    }

    #[test]
    fn any_damaged_example_is_read_without_panic(start in 0..DESIGN.len(), len in 0..20_usize, put in "[ -~]{0,3}") {
        let end = (start + len).min(DESIGN.len());
        let _ = read(&format!("{}{put}{}", &DESIGN[..start], &DESIGN[end..]));
    }
}

#[test]
fn each_group_has_its_own_threshold() {
    let config = read(
        "\
defaults: {mass_failure_threshold: 80%}
groups:
- {name: a, targets: [192.0.2.1]}
- {name: b, targets: [192.0.2.2], mass_failure: off}",
    );
    let config = config.unwrap();
    let thresholds = config.classes.iter().map(|class| {
        let policy = class.mass_failure_policy();
        policy.map(|policy| policy.threshold)
    });
    assert_eq!(thresholds.collect::<Vec<_>>(), [Some(80), None]);
    assert_eq!(
        says(
            "groups: [{name: a, targets: [192.0.2.1], mass_failure: no, mass_failure_threshold: 5%}]"
        ),
        "hp.yml:1:56: groups[0].mass_failure: unknown value \"no\"; expected one of tell, hold, off\n\
         hp.yml:1:84: groups[0].mass_failure_threshold: invalid percentage \"5%\": expected 10% to 100%, without a fraction"
    );
}
