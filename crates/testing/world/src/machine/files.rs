//! Writes a monitor's configuration and its lists of targets, and the agents' configuration.

use std::{fs, os::unix::fs::PermissionsExt as _, path::Path};

use heartprobe_agent::config::ServiceConfig;
use serde_json::{Map, Value, json};

use crate::{
    fleet::{self, CHECKS, GROUPS, HOSTS, POSTGRES, SERVICES, SPARE, SUFFIX, Set, has, members},
    scenario::{Fault, Scenario, Settings},
    state::{GroupSettings, Lists},
};

pub const CONFIG: &str = "heartprobe.yml";
pub const STORAGE: &str = "storage";
/// The hosts that the rule `balance` leaves in service.
pub const BACKENDS: &str = "backends";
/// The hosts that the rule `drain` has taken out.
pub const DRAINED: &str = "drained";
pub const DOMAIN: &str = ".example.org";

pub fn monitor_name(number: usize) -> String {
    format!("mon-{}", number + 1)
}

fn write(folder: &Path, name: &str, content: &str) {
    fs::create_dir_all(folder).unwrap();
    fs::write(folder.join(name), content).unwrap();
    fs::set_permissions(folder.join(name), fs::Permissions::from_mode(0o600)).unwrap();
}

pub fn write_config(folder: &Path, scenario: &Scenario, groups: GroupSettings) {
    let settings = scenario.settings;
    let spare = (scenario.hosts_with(Fault::MoveToGroup) != 0).then_some(SPARE);
    let names = GROUPS.into_iter().chain(spare);
    let mut config = json!({
        // eBPF and path tracing need a real kernel.
        "xdp": "off",
        "trace": "off",
        "keys": "none",
        "topology": ["site", "rack"],
        "incidents": {"resolve_after": format!("{}s", settings.resolve_after)},
        "groups": names.map(|name| group(name, groups)).collect::<Value>(),
        "actions": [
            {"name": "pager", "trigger": "incidents", "webhook": {"url": "http://pager.invalid/"}},
            {"name": "restart", "states": ["dead"], "command": {"start": ["true"], "end": ["true"]}},
        ],
    });
    if let Some(time) = settings.incident_after {
        config["defaults"]["incident_after"] = format!("{time}s").into();
    }
    if let Some(min) = settings.min_up {
        for group in crate::fleet::members(min.groups) {
            config["groups"][group]["min_up"] = min.hosts.into();
        }
    }
    if settings.parent_agents {
        config["groups"][0]["services"] = json!(SERVICES);
    }
    if settings.commands {
        let [sms, mut failover] = ["sms", "failover"].map(|name| {
            let command = json!({"start": ["true"], "end": ["true"]});
            json!({"name": name, "trigger": "incidents", "severities": ["critical"], "command": command})
        });
        failover["groups"] = json!([group("db", groups)["name"]]);
        config["actions"].as_array_mut().unwrap().extend([sms, failover]);
    }
    if settings.balancer {
        let template = "{% for host in targets %}{{ host.target }} {% endfor %}";
        write(folder, "backends.j2", template);
        let file = json!({"path": BACKENDS, "template": "backends.j2"});
        let rule = json!({"name": "balance", "labels": {"team": "data"}, "file": file});
        config["actions"].as_array_mut().unwrap().push(rule);
    }
    if settings.service_rules {
        let rules = service_rules(folder, &group("db", groups)["name"]);
        config["actions"].as_array_mut().unwrap().extend(rules);
    }
    if settings.owners {
        config["incidents"]["owner_label"] = "team".into();
    }
    if settings.monitors > 1 {
        write(folder, "cluster-key", "000102030405060708090a0b0c0d0e0f");
        let address = |number| (monitor_name(number), format!("192.0.2.{}", number + 1).into());
        config["cluster"] = json!({
            "monitors": (0..settings.monitors).map(address).collect::<Map<_, _>>(),
            "observers": settings.observers.unwrap_or(settings.monitors),
            "keys": {"current": "cluster-key"},
        });
    }
    write(folder, CONFIG, &config.to_string());
}

/// Returns the rules of `docs/guides/services.md`. A file takes the place of `agent_check`, which
/// needs a real socket.
fn service_rules(folder: &Path, group: &Value) -> [Value; 2] {
    let template = "{% for group in groups %}{% for host in group.out %}\
                    {{ host.target }} {% endfor %}{% endfor %}";
    write(folder, "drained.j2", template);
    let services = [SERVICES[POSTGRES]];
    [
        json!({
            "name": "drain", "groups": [group], "services": services,
            "states": ["zombie", "maintenance"], "at_most": "34%",
            "file": {"path": DRAINED, "template": "drained.j2"},
        }),
        json!({
            "name": "revive", "groups": [group], "services": services,
            "states": ["zombie"], "for": "1m", "repeat": "2m", "at_most": "50%",
            "command": {"start": ["true"]},
        }),
    ]
}

/// Writes the agents' configuration, and returns the services that an agent reads from it.
pub fn agent_services(settings: Settings) -> Vec<ServiceConfig> {
    let Some(report) = settings.report else {
        return Vec::new();
    };
    let (interval, timeout) = report.check_times();
    let services = SERVICES.into_iter().zip(CHECKS).filter_map(|(name, check)| {
        let mut service = json!({
            "name": name, "check": {"command": [check?.0]},
            "interval": format!("{interval}s"), "timeout": format!("{timeout}s"),
        });
        if settings.on_failure {
            service["on_failure"] = json!({
                "restart": format!("{name}.service"),
                "failures": Settings::RESTART_AFTER / interval,
                "wait": format!("{}s", Settings::RESTART_AFTER),
            });
        }
        Some(service)
    });
    let config = json!({
        "host": "any", "monitors": ["192.0.2.1"], "report": report.name(),
        "services": services.collect::<Value>(),
    });
    let folder = Path::new("agents");
    write(folder, "agent.yml", &config.to_string());
    let config = heartprobe_agent::config::load(&folder.join("agent.yml"));
    config.expect("the configuration is valid").services
}

/// Returns the hosts that a rule has written to a file.
pub fn read_hosts(file: &Path) -> Set {
    let text = fs::read_to_string(file).unwrap_or_default();
    let hosts = text.split_whitespace().map(|name| fleet::with_label("target", name));
    hosts.fold(0, |all, host| all | host)
}

fn group(name: &str, settings: GroupSettings) -> Value {
    let hosts = fleet::with_label("group", name);
    let mut group = json!({
        "name": name.to_owned() + if settings.renamed & hosts == 0 { "" } else { SUFFIX },
        "file_sd_configs": [{"files": [format!("{name}.json")]}],
        "relabel_configs": [{"source_labels": ["__meta_name"], "target_label": "target"}],
    });
    if name != "switches" {
        group["parents"] = json!(["tor-{{ labels.rack }}"]);
    }
    if name == "db" {
        group["services"] = json!(SERVICES);
    } else {
        group["probe"] = "icmp".into();
    }
    if settings.by_tcp & hosts != 0 {
        group["probe"] = "tcp".into();
        group["port"] = 22.into();
    }
    group
}

pub fn write_lists(folder: &Path, lists: Option<Lists>) {
    for group in GROUPS.into_iter().chain([SPARE]) {
        let file = format!("{group}.json");
        let Some(lists) = lists else {
            let _ = fs::remove_file(folder.join(file));
            continue;
        };
        let hosts = match group {
            SPARE => lists.moved,
            _ => fleet::with_label("group", group) & !lists.moved,
        };
        let entries = members(hosts & lists.listed).map(|host| entry(host, lists));
        let entries = members(hosts & lists.namesakes).map(namesake).chain(entries);
        write(folder, &file, &entries.collect::<Value>().to_string());
    }
}

fn namesake(host: usize) -> Value {
    let address = fleet::namesake_address(host).to_string();
    json!({"targets": [address], "labels": {"__meta_name": HOSTS[host].name}})
}

fn entry(host: usize, lists: Lists) -> Value {
    let target = if has(lists.by_name, host) {
        HOSTS[host].name.clone() + DOMAIN
    } else {
        lists.addresses.of(host).to_string()
    };
    let mut labels = Value::from_iter(HOSTS[host].labels);
    labels["__meta_name"] = fleet::name(host, has(lists.renamed, host)).into();
    json!({"targets": [target], "labels": labels})
}
