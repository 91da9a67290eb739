//! The commands of docs/operating.md: reload, what changed, and what is down.

use std::time::Duration;

use heartprobe_tests::{
    config::fleet,
    daemon::{Daemon, State, folder, heartprobe},
    net::Net,
    process::poll,
    racks::{Racks, rack},
    require_root,
};
use rustix::process::Signal;

const WITHIN: Duration = Duration::from_mins(1);

/// Returns the exit code and the output of a command that asks the monitor.
fn ask(net: &Net, arguments: &str) -> (Option<i32>, String) {
    let mut command = heartprobe();
    command.args(arguments.split_whitespace());
    let output = net.monitor.enter(|| command.output()).expect("it starts");
    let text = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8_lossy(&text).into_owned())
}

/// Returns the rows of `events` about the fleet, without their times, once there are `count`.
fn fleet_rows(net: &Net, count: usize) -> Vec<String> {
    let rows = || {
        let (_, events) = ask(net, "events");
        let rows = events.lines().filter(|row| row.contains(" fleet "));
        let rows = rows.map(|row| row.split_whitespace().skip(1).collect::<Vec<_>>().join(" "));
        rows.collect::<Vec<_>>()
    };
    poll(WITHIN, || (rows().len() >= count).then_some(()));
    rows()
}

#[test]
fn misspelt_rule_is_refused_or_shown_until_discovery_mends_it() {
    require_root!();
    let net = Net::new();
    let config = |targets: &str, site: &str| {
        format!(
            "groups: [{{name: web, {targets}}}]\n\
             actions: [{{name: pager, trigger: incidents, labels: {{site: {site}}}, \
             webhook: {{url: 'http://127.0.0.1:9/'}}}}]"
        )
    };
    let fixed = "labels: {site: fra}, targets: [198.19.0.1]";
    let daemon = Daemon::run_in(folder(), &net.monitor, &config(fixed, "fra"));
    daemon.configure(&config(fixed, "frq"));
    let (code, errors) = ask(&net, "reload");
    assert_eq!(code, Some(1), "{errors}");
    assert!(errors.contains("heartprobe.yml:2:") && errors.contains("site: fra?"), "{errors}");

    let list = |site| format!("- {{targets: [198.19.0.1], labels: {{site: {site}}}}}");
    daemon.write("web.yml", &list("fra"));
    daemon.configure(&config("file_sd_configs: [{files: [web.yml]}]", "frq"));
    let warning = "warning: action pager: no target has the label site: frq";
    let (code, said) = ask(&net, "reload");
    assert_eq!((code, said.contains(warning)), (Some(0), true), "{said}");
    assert!(ask(&net, "status").1.contains(warning));

    daemon.write("web.yml", &list("frq"));
    let is_mended = || (!ask(&net, "status").1.contains(warning)).then_some(());
    assert!(poll(WITHIN, is_mended).is_some());
}

#[test]
fn reload_prints_what_changed_and_the_events_keep_it() {
    require_root!();
    let net = Net::new();
    assert_eq!(ask(&net, "reload").0, Some(2), "no monitor runs");
    let config = |hosts: &str, rack: &str| {
        format!(
            "groups:\n\
             - {{name: web, targets: [{hosts}]}}\n\
             - {{name: db, labels: {{rack: {rack}}}, targets: [198.19.1.0/29]}}\n\
             - {{name: shop, probe: http, targets: ['https://198.19.0.9/']}}\n\
             - {{name: vm, file_sd_configs: [{{files: [vm.json]}}]}}\n"
        )
    };
    let files = folder();
    std::fs::write(files.path().join("vm.json"), r#"[{"targets": ["198.19.2.1"]}]"#).unwrap();
    let daemon = Daemon::run_in(files, &net.monitor, &config("198.19.0.1, 198.19.0.2", "r1"));
    let reloaded = |lines: &str| (Some(0), format!("configuration reloaded\n{lines}\n"));
    let later = "discovery reads its lists again; heartprobe events shows its changes";
    assert_eq!(ask(&net, "reload"), reloaded(&format!("no target has changed\n{later}")));

    daemon.configure("groups: [{name: web, targts: [198.19.0.1]}]");
    let (code, errors) = ask(&net, "reload");
    assert_eq!(code, Some(1), "{errors}");
    assert!(errors.contains("heartprobe.yml:1:") && errors.contains("targts"), "{errors}");

    daemon.configure(&format!("source_port: 9\n{}", config("198.19.0.1, 198.19.0.3", "r2")));
    let counts = "1 target added, 1 removed, 6 relabelled";
    let warning = "warning: changing source_port requires a restart; keeping any";
    assert_eq!(ask(&net, "reload"), reloaded(&format!("{counts}\n{later}\n{warning}")));
    daemon.write("vm.json", r#"[{"targets": ["198.19.2.1", "198.19.2.2", "198.19.2.3"]}]"#);
    let expected = [
        format!("reload fleet the fleet has changed: {counts}"),
        "discovery fleet the fleet has changed: 2 targets added".to_owned(),
    ];
    assert_eq!(fleet_rows(&net, 2), expected);

    // A start is not a change, and programs get these events only on request.
    daemon.configure(&config("198.19.0.1, 198.19.0.3", "r2"));
    let daemon = daemon.restart(Signal::TERM);
    assert_eq!(fleet_rows(&net, 2), expected);
    for question in [
        "events --csv --maintenance",
        "events --output json --maintenance",
        "events --group web",
        "report --csv",
    ] {
        let (_, answer) = ask(&net, question);
        assert!(answer.contains("web") && !answer.contains("reload"), "{question}: {answer}");
    }
    let events = daemon.json("events?fleet=true").to_string();
    assert_eq!(events.matches(r#""kind":"fleet_changed""#).count(), 2, "{events}");
}

#[test]
fn dark_rack_is_listed_whole_and_its_switch_stays_in_sight() {
    require_root!();
    let net = Net::new();
    let racks = Racks::start(&net, 1, 120);
    let files = folder();
    let defaults = fleet(&[]).lines().find(|line| line.starts_with("defaults")).unwrap().to_owned();
    let config = format!("{defaults}\n{}", racks.configure(files.path()));
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    daemon.until_targets(racks.targets().into(), "up", WITHIN);
    racks.kill(&rack(0));
    daemon.until_state("tor-r00", State::Dead);
    daemon.until_targets(120, "unknown", WITHIN);

    let manual = include_str!("../../../docs/operating.md");
    let line = manual.lines().find(|line| line.contains("# what is down")).unwrap();
    let command = line.split('#').next().unwrap().replace("heartprobe", "");
    let (_, down) = ask(&net, &command);
    assert_eq!(down.lines().count(), 1 + 121, "{down}");

    let (_, events) = ask(&net, "events --since 10m");
    let behind = events.lines().filter(|row| row.contains("behind tor-r00"));
    assert!(behind.count() < 5 && events.contains(" more "), "{events}");
    racks.revive(&rack(0));
    daemon.until_targets(racks.targets().into(), "up", WITHIN);
    for events in [events, ask(&net, "events --since 10m").1] {
        let is_death = |row: &str| row.contains(" tor-r00 ") && row.contains("-> dead");
        assert!(events.lines().any(is_death) && !events.contains("earlier ones"), "{events}");
    }
}
