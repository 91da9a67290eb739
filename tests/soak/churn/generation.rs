//! What one round adds to the fleet. No later generation uses any of its names.

use std::{
    fs,
    ops::Range,
    path::{Path, PathBuf},
};

use heartprobe_tests::service::monotonic;
use probe_common::{siphash::identity, wire::Message};
use serde_json::{Value, json};

use crate::hosts::{self, Hosts};

/// Half of them are in the generation's group, and the others in one group that lasts.
pub const HOSTS: usize = 100;

/// Where the rules send their messages.
pub const RECEIVER: &str = "127.0.0.1:8080";

/// At these ages, in rounds, every tenth host dies, and half of those return.
const DEATH: usize = 3;
const RETURN: usize = 14;

/// A generation, by its number.
#[derive(Clone, Copy)]
pub struct Generation(pub usize);

impl Generation {
    /// Returns the generations whose names occur in a text.
    pub fn named_in(text: &str) -> impl Iterator<Item = Self> {
        let kinds = ["group-", "lasting-", "host-", "rack-", "service-", "job-", "rule-"];
        let rests = kinds.into_iter().flat_map(|kind| text.split(kind).skip(1));
        rests.filter_map(|rest| {
            let number = rest.split(|char: char| !char.is_ascii_digit()).next()?;
            number.parse().ok().map(Self)
        })
    }

    pub fn group(self) -> String {
        format!("group-{}", self.0)
    }

    fn service(self) -> String {
        format!("service-{}", self.0)
    }

    fn host_name(self, host: usize) -> String {
        format!("host-{}-{host}.example.org", self.0)
    }

    /// Returns the number of a host among all [`Hosts`]. Addresses repeat after many generations.
    const fn slot(self, host: usize) -> usize {
        (self.0 * HOSTS + host) % hosts::MOST
    }

    /// Returns its files: that of its group, and that of the lasting group.
    pub fn lists(self, folder: &Path) -> [PathBuf; 2] {
        ["group", "lasting"].map(|kind| folder.join(format!("inventory/{kind}-{}.json", self.0)))
    }

    /// Writes its files.
    pub fn list(self, folder: &Path) {
        let entry = |host| {
            let labels = json!({
                "__meta_name": self.host_name(host),
                "rack": format!("rack-{}-{}", self.0, host / 25),
            });
            json!({"targets": [Hosts::address(self.slot(host)).to_string()], "labels": labels})
        };
        fs::create_dir_all(folder.join("inventory")).expect("the folder is ours");
        let halves = [0..HOSTS / 2, HOSTS / 2..HOSTS];
        for (file, hosts) in self.lists(folder).into_iter().zip(halves) {
            let new = folder.join("inventory.new");
            let list = hosts.map(entry).collect::<Value>().to_string();
            let written = fs::write(&new, list).and_then(|()| fs::rename(new, file));
            written.expect("the disk has room");
        }
    }

    /// Lets its hosts live or die as they do at this age.
    pub fn set_age(self, age: usize, hosts: &Hosts) {
        for host in (0..HOSTS).step_by(10) {
            let has_returned = age >= RETURN && host % 20 == 0;
            hosts.set(self.slot(host), age < DEATH || has_returned);
        }
    }

    /// Returns a heartbeat of each of its living hosts.
    pub fn beats(self, hosts: &Hosts, seq: u32) -> impl Iterator<Item = Message> {
        let living = (0..HOSTS).filter(move |&host| hosts.is_alive(self.slot(host)));
        living.map(move |host| {
            let service =
                if host < HOSTS / 2 { identity(&self.service()) } else { identity("agent") };
            let host = identity(&self.host_name(host));
            Message { boot: host as u32 | 1, ..Message::beat(host, service, seq, 1, monotonic()) }
        })
    }
}

/// Returns the configuration for these generations.
pub fn configuration(living: Range<usize>) -> String {
    let group = |name: &str, service: &str, files: &str| {
        json!({
            "name": name,
            "services": [service],
            "file_sd_configs": [{"files": [format!("inventory/{files}.json")]}],
            "relabel_configs": [{"source_labels": ["__meta_name"], "target_label": "target"}],
        })
    };
    let webhook = json!({"url": format!("http://{RECEIVER}/")});
    let mut groups = vec![group("lasting", "agent", "lasting-*")];
    let mut jobs = Vec::new();
    let mut rules = vec![
        json!({"name": "page", "trigger": "incidents", "webhook": webhook}),
        json!({"name": "drain", "groups": ["lasting"], "per_minute": 6_000, "webhook": webhook}),
    ];
    for generation in living.map(Generation) {
        let name = generation.group();
        let number = generation.0;
        groups.push(group(&name, &generation.service(), &name));
        let hosts = format!("group={name}");
        jobs.push(json!({"name": format!("job-{number}"), "hosts": hosts, "every": "1d"}));
        rules.push(json!({"name": format!("rule-{number}"), "groups": [name], "webhook": webhook}));
    }
    let config = json!({
        "defaults": {"interval": "1s", "timeout": "500ms", "session_timeout": "4s"},
        "keys": {"current": "key"},
        "topology": ["rack"],
        "incidents": {"resolve_after": "0s"},
        "groups": groups,
        "jobs": jobs,
        "actions": rules,
    });
    config.to_string()
}

#[test]
fn generations_are_found_in_a_series() {
    let series = r#"up{group="lasting",target="host-12-50.example.org",rule="rule-3"} 1"#;
    let named: Vec<_> = Generation::named_in(series).map(|named| named.0).collect();
    assert_eq!(named, [12, 3]);
}
