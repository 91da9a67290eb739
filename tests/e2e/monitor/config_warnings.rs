//! Configurations that are valid, but would page the wrong people or nobody.

use std::fs;

use heartprobe_tests::daemon::{folder, heartprobe};

/// Returns all that `check-config` prints for a fleet with these further keys.
fn check(keys: &str) -> String {
    let folder = folder();
    let file = folder.path().join("heartprobe.yml");
    let groups = "groups: [{name: a, labels: {team: a}, targets: [127.0.0.1]}, {name: b, targets: [127.0.1.0/29]}]";
    fs::write(&file, format!("{groups}\n{keys}")).unwrap();
    let output = heartprobe()
        .args(["check-config", "--config.file"])
        .arg(file)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn owner_label_that_no_target_has() {
    for (label, warns) in [("taem", true), ("team", false)] {
        let said = check(&format!("incidents: {{owner_label: {label}}}"));
        assert_eq!(
            said.contains("warning: incidents.owner_label"),
            warns,
            "{said}"
        );
    }
}

#[test]
fn unexpanded_variable() {
    let webhook = "{url: 'http://127.0.0.1:9/', format: pagerduty, routing_key: '${PD_KEY}'}";
    let said = check(&format!(
        "actions: [{{name: a, trigger: incidents, webhook: {webhook}}}]"
    ));
    let warning = "actions[0].webhook.routing_key: environment variables are not expanded";
    assert!(said.contains(warning) && !said.contains("PD_KEY"), "{said}");
}

#[test]
fn cluster_of_two_monitors() {
    let folder = heartprobe_tests::cluster::folder_with_key('1');
    let key = folder.path().join("cluster-key");
    for (third, warns) in [("", true), (", c: 127.0.0.3", false)] {
        let said = check(&format!(
            "cluster: {{monitors: {{a: 127.0.0.1, b: 127.0.0.2{third}}}, keys: {{current: {}}}}}",
            key.display()
        ));
        let warning = "warning: cluster.monitors: two monitors give no redundancy";
        assert_eq!(said.contains(warning), warns, "{said}");
    }
}
