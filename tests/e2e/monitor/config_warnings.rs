//! Configurations that are valid, but would page the wrong people or nobody.

use std::fs;

use heartprobe_tests::{
    daemon::{Daemon, folder, heartprobe},
    net::Net,
    require_root,
};

/// Returns all that `check-config` prints for a fleet with these further keys.
fn check(keys: &str) -> String {
    let folder = folder();
    let file = folder.path().join("heartprobe.yml");
    let groups = "groups: [{name: a, labels: {team: a}, targets: [127.0.0.1]}, {name: b, targets: [127.0.1.0/29]}]";
    fs::write(&file, format!("{groups}\n{keys}")).unwrap();
    let output = heartprobe().args(["check-config", "--config.file"]).arg(file).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn owner_label_that_no_target_has() {
    for (label, warns) in [("taem", true), ("team", false)] {
        let said = check(&format!("incidents: {{owner_label: {label}}}"));
        assert_eq!(said.contains("warning: incidents.owner_label"), warns, "{said}");
    }
}

#[test]
fn unexpanded_variable() {
    let webhook = "{url: 'http://127.0.0.1:9/', format: pagerduty, routing_key: '${PD_KEY}'}";
    let said = check(&format!("actions: [{{name: a, trigger: incidents, webhook: {webhook}}}]"));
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

#[test]
fn rule_for_a_service_that_no_host_has_yet() {
    let said = check(
        "keys: none\nservices: {auto: on}\n\
         actions: [{name: a, services: [ap], agent_check: {listen: '127.0.0.1:9'}}]",
    );
    let warning = "warning: action a: none of its hosts has the service ap";
    assert!(said.contains(warning), "{said}");
}

#[test]
fn service_that_two_discovered_groups_declare() {
    require_root!();
    let net = Net::new();
    let folder = folder();
    let list = folder.path().join("hosts.json");
    fs::write(&list, r#"[{"targets": ["198.19.0.1", "198.19.0.2"]}]"#).unwrap();
    let source = format!("file_sd_configs: [{{files: [{}]}}]", list.display());
    let config = |services: &str| {
        format!(
            "groups: [{{name: all, services: [{services}], {source}}}, {{name: web, services: [app], {source}}}]"
        )
    };
    let file = folder.path().join("heartprobe.yml");
    let daemon = Daemon::run_in(folder, &net.monitor, &config("agent, app"));
    let warning = "group web gets no verdict of the service app on the hosts that group all lists";
    daemon.logged_once(warning);
    let warns = |arguments: &[&str]| {
        let output = net.monitor.enter(|| heartprobe().args(arguments).output()).unwrap();
        assert!(arguments == ["status"] || output.status.success(), "{output:?}");
        String::from_utf8_lossy(&output.stdout).contains(warning)
    };
    let check = ["check-config", "--config.file", file.to_str().unwrap()];
    assert!(warns(&check) && warns(&["status"]));
    daemon.configure(&config("agent"));
    daemon.reload_and_wait();
    assert!(!warns(&check) && !warns(&["status"]));
}
