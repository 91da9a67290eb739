//! Sites and racks: parents by template, overrides by label, and the keys of incidents.

use std::time::Duration;

use heartprobe_fleet::Fleet;
use heartprobe_incident_types::{IncidentKind, Severity};
use heartprobe_yaml::problem::Problems;

use crate::{Config, parse};

fn read(text: &str) -> Result<Config, String> {
    let mut problems = Problems::new("t.yml".as_ref());
    let config = parse(text.as_bytes(), ".".as_ref(), &[], &mut problems);
    problems.into_result(config).map_err(|errors| errors.to_string())
}

/// Returns each target with its parents and its interval.
fn describe(text: &str) -> Vec<String> {
    let fleet = read(text).unwrap().take_fleet(|_| None).succeed(&Fleet::default(), &[]);
    let targets = fleet.iter().map(|(_, target)| {
        let parents = fleet.parents(target.class).iter().map(|parent| {
            parent
                .map_or("?".to_owned(), |parent| fleet.target(parent).unwrap().label().to_string())
        });
        format!(
            "{} [{}] {:?}",
            target.label(),
            parents.collect::<Vec<_>>().join(" "),
            fleet.class_of(target).interval
        )
    });
    targets.collect()
}

#[test]
fn parents_and_overrides_follow_labels() {
    let config = "
defaults: {parents: ['tor-{{ labels.rack }}', '{{labels.uplink}}']}
groups:
  - name: net
    targets: [{name: tor-r/1, address: 192.0.2.1, labels: {rack: r/1}}, {name: core, address: 192.0.2.2}]
  - name: web
    labels: {site: fra}
    overrides: [{match: {site: fra, rack: r2}, interval: 2s}, {match: c, interval: 3s}]
    targets:
      - {name: a, address: 192.0.2.10, labels: {rack: r/1, uplink: net/core}}
      - {name: b, address: 192.0.2.11, labels: {rack: r2}}
      - {name: c, address: 192.0.2.12, labels: {rack: r2}}
";
    assert_eq!(
        describe(config),
        ["tor-r/1 [] 5s", "core [] 5s", "a [tor-r/1 core] 5s", "b [?] 2s", "c [?] 3s"]
    );
}

#[test]
fn parent_can_have_braces_in_its_name() {
    let config = |parent: &str| {
        format!(
            "groups:
  - {{name: net, targets: [{{name: 'sw{{{{1}}}}', address: 192.0.2.1}}]}}
  - {{name: web, parents: ['{parent}'], targets: [{{name: a, address: 192.0.2.2}}]}}"
        )
    };
    assert_eq!(describe(&config("net/sw{{1}}"))[1], "a [sw{{1}}] 5s");
    let errors = read(&config("net/sw{{ rack }}")).unwrap_err();
    let said = "is not configured; the only placeholder here is {{ labels.NAME }}";
    assert!(format!("{errors:?}").contains(said), "{errors:?}");
}

#[test]
fn settings_of_incidents_are_read() {
    let text = "{groups: [{name: lab, targets: []}], topology: [site, rack],
        incidents: {resolve_after: 1m, max_open: 7, severities: [{groups: [lab], kinds: [down], severity: info}]}}";
    let settings = read(text).unwrap().incidents;
    assert_eq!(
        (&settings.topology[1][..], settings.resolve_after, settings.max_open),
        ("rack", Duration::from_mins(1), 7)
    );
    assert_eq!(
        (&settings.severities[0].kinds[..], settings.severities[0].severity),
        (&[IncidentKind::Down][..], Severity::Info)
    );
}

#[test]
fn backoff_follows_the_interval_unless_a_host_pages_at_once() {
    for (keys, seconds) in [
        ("", 300),
        ("interval: 2s", 120),
        ("interval: 1m, incident_after: 2m", 300),
        ("incident_after: 0s", 0),
        ("incident_after: 0s, incident_backoff: 1m", 60),
    ] {
        let text = format!("groups: [{{name: a, targets: [192.0.2.1], {keys}}}]");
        let fleet = read(&text).unwrap().take_fleet(|_| None);
        let class = fleet.class_of(fleet.iter().next().unwrap().1);
        assert_eq!(class.incident_backoff.as_secs(), seconds, "{keys}");
    }
}

#[test]
fn owner_is_named_by_a_label() {
    let owner = |name| {
        let text =
            format!("{{groups: [{{name: a, targets: []}}], incidents: {{owner_label: {name}}}}}");
        read(&text).map(|config| config.incidents.owner_label.clone())
    };
    assert_eq!(owner("team"), Ok(Some("team".to_owned())));
    assert!(owner("on call").is_err() && owner("target").is_err());
}

#[test]
fn window_takes_a_selector_of_600_hosts() {
    let names: Vec<_> = (0..600).map(|number| format!("web-{number}.example.org")).collect();
    let text = format!(
        "groups: [{{name: web, targets: []}}]
maintenance: [{{name: a, hosts: 'target=~{}', cron: '@daily', duration: 1h}}]",
        names.join("|")
    );
    let windows = read(&text).unwrap().maintenance;
    assert_eq!(windows[0].note(), "a (added by the configuration)");
}
